/** A single node has no port that keeps its process alive, and its temporary directory ends with the process. */

import { execFile } from "node:child_process";
import { mkdirSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { scenario } from "../../e2e/scope.ts";

const programPath = fileURLToPath(new URL("single-ending.ts", import.meta.url));
const before = process.versions["deno"] === undefined ? [] : ["run", "--allow-all"];

for (const ending of ["return", "exit"]) {
  scenario(`a program that ends by ${ending} removes only its own directory`, async (scope) => {
    const directory = scope.temporaryDirectory();
    mkdirSync(join(directory, "kv-single-other"));
    const options = { env: { ...process.env, TMPDIR: directory }, timeout: 55_000 };
    const args = [...before, programPath, ending];
    const { stdout } = await promisify(execFile)(process.execPath, args, options);
    assert.is(stdout, "hello 2\n");
    const left = readdirSync(directory).filter((name) => name.startsWith("kv-"));
    assert.equal(left, ["kv-single-other"]);
  });
}

scenario("the process lives while the program waits for a method or a response", async (scope) => {
  const path = fileURLToPath(new URL("single-waits.ts", import.meta.url));
  const args = [...before, path, scope.temporaryDirectory()];
  const { stdout } = await promisify(execFile)(process.execPath, args, { timeout: 180_000 });
  assert.is(stdout, "called\ncreated\nexpired\ncalled\n");
});

test.run();
