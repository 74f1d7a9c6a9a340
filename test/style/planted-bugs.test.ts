/** The simulator's planted bugs quote the source: each quotation has to stand there exactly once. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { plantedBugs } from "../sim/planted-bugs.ts";
import { regressions } from "../sim/planted-regressions.ts";
import { root } from "../e2e/executable.ts";

const bugs = [...plantedBugs, ...regressions];

test("a planted bug changes something", () => {
  const idle = bugs.filter(({ find, replace }) => find === replace);
  assert.equal(idle, []);
});

test("every planted bug finds its place in the source", () => {
  const lost = bugs.flatMap((bug) =>
    (bug.also ? [bug, bug.also] : [bug])
      .filter(({ file, find }) => readFileSync(join(root, file), "utf8").split(find).length !== 2)
      .map(({ file, find }) => `"${bug.name}": not exactly once in ${file}: ${find}`),
  );
  assert.equal(lost, []);
});

test("every regression names a test that exists", () => {
  const lost = regressions.filter(
    ({ testFile, testName }) =>
      !readFileSync(join(root, testFile), "utf8").includes(JSON.stringify(testName)),
  );
  assert.equal(lost, []);
});

test.run();
