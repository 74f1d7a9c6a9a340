/** The simulators of single groups still find a sample of their planted bugs. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { plantedBugs } from "./planted-bugs.ts";
import { sample, testSample } from "./planted-sample.ts";

test("the sample has bugs of every simulator", () => {
  const simulatorsOf = (bugs: typeof plantedBugs) => new Set(bugs.map((bug) => bug.simulator));
  assert.equal(simulatorsOf(sample), simulatorsOf(plantedBugs));
});

testSample("nodes");

test.run();
