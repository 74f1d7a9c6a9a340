/** The declarations of the package compile with TypeScript 5.2, the oldest version that the manual names. */

import { readdirSync, readFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { codeOnly } from "./source.ts";

/** Types that came with TypeScript 5.4, 5.6 and 5.7. */
const newerTypes =
  /\b(?:NoInfer|(?:Async)?IteratorObject|(?:Array|Map|Set)Iterator|\w+\d+Array|DataView)</;

test("the client names no type of a newer TypeScript", () => {
  const folder = new URL("../../client/", import.meta.url);
  const files = readdirSync(folder, { recursive: true, encoding: "utf8" });
  const found = files
    .filter((name) => name.endsWith(".ts"))
    .filter((name) => newerTypes.test(codeOnly(readFileSync(new URL(name, folder), "utf8"))));
  assert.equal(found, []);
});

test.run();
