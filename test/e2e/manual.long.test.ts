/** The manual's programs do what their comments say. `manual.release.test.ts` has the other runtimes. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { Cluster } from "./cluster.ts";
import { assertPrograms, readmePrograms } from "./readme-programs.ts";
import { scenario } from "./scope.ts";

const programs = readmePrograms("ts");

test("the manual has programs that say what they print", () => {
  const pages = readmePrograms("html");
  assert.ok(programs.length >= 4 && pages.length >= 1);
  for (const { name, prints } of [...programs, ...pages])
    assert.ok(prints.length > 0, `program ${name}`);
});

scenario("the manual's programs print on bun what they say", async (scope) => {
  const { nodes } = await Cluster.start(scope);
  await assertPrograms(scope, programs, { runtime: "bun", nodes });
});

test.run();
