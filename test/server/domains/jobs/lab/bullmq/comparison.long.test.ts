/**
 * Each row of the table "Coming from BullMQ" is one scenario, which runs on kv and on the real BullMQ. Its log says which
 * jobs ran, how often and in which order. Both logs are equal, unless the row names the difference.
 *
 * kv runs in simulated time, and BullMQ in real time. So a scenario only waits for events. To show that a job does not run,
 * it lets a worker ask for a job, or it waits until the queue is empty.
 */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { simulate } from "../../../../../../lab/simulate.ts";
import { root } from "../../../../../e2e/executable.ts";
import { scopedTest } from "../../../../../e2e/scope.ts";
import { lacksProgram } from "../../../../../harness/skipped.ts";
import { whyNoRedisServer } from "../../../../../lab/redis/server.ts";
import { addingScenarios } from "./adding-scenarios.ts";
import { bullSide } from "./bull-side.ts";
import { endingScenarios } from "./ending-scenarios.ts";
import { kvSide } from "./kv-side.ts";
import { whyNoBullMq } from "./package.ts";
import { queueScenarios } from "./queue-scenarios.ts";

const scenarios = [...addingScenarios, ...endingScenarios, ...queueScenarios];
const lack = whyNoRedisServer() ?? whyNoBullMq();

test("each row of the table has a scenario, and names a difference exactly if the logs differ", () => {
  const sections = readFileSync(join(root, "docs/use/jobs.md"), "utf8").split("\n## ");
  const section = sections.find((each) => each.startsWith("Coming from BullMQ")) ?? "";
  const lines = section.split("\n").filter((line) => line.startsWith("|"));
  const rows = lines.slice(2).map((line) => line.split("|").map((cell) => cell.trim()));
  assert.equal(
    rows.map(([, row, , difference]) => [row, difference]),
    scenarios.map(({ row, log }) => [
      row,
      typeof log === "string" || log.bull === log.kv ? "" : log.difference,
    ]),
  );
});

// All simulations come first, because they replace the timers of this process.
for (const { row, play, log } of scenarios) {
  test(`kv: ${row}`, async () => {
    let played = "";
    await simulate({ nodes: 3, seeds: 1 }, async (lab) => {
      const side = kvSide(lab);
      await play(side);
      played = side.log.join(", ");
      await side.stop();
    });
    assert.is(played, typeof log === "string" ? log : log.kv);
  });
}

for (const { row, play, log } of scenarios) {
  scopedTest(`BullMQ: ${row}`, async (scope) => {
    if (lack !== null) return lacksProgram(lack);
    const side = await bullSide(scope);
    await play(side);
    assert.is(side.log.join(", "), typeof log === "string" ? log : log.bull);
  });
}

test.run();
