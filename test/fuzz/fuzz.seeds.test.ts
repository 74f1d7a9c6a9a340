/**
 * Every fuzz target for a moment, always with the same inputs: whether a change passes must not depend on a draw.
 * `npm run fuzz` looks for new ones.
 */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { sharedNumbers } from "../harness/share.ts";
import { fuzz, type Target, tryInput } from "./target.ts";
import { targets } from "./targets.ts";

const fixedSeed = 20_261_121;
/** The gate also runs on slow processors. */
const runMsMax = 30_000;

async function run(target: Target, seed: number, runs: number): Promise<void> {
  const { finding } = await fuzz(target, { seed, isOver: (done) => done >= runs, runMsMax });
  if (finding === null) return;
  const base64 = Buffer.from(finding.input).toString("base64");
  const again = `npm run fuzz -- --target ${target.name} --input '${base64}'`;
  throw new Error(`seed ${seed}; ${again}: ${String(finding.error)}`, { cause: finding.error });
}

for (const target of targets) {
  test(`${target.name} with a fixed seed`, async () => {
    await target.open?.();
    try {
      const share = [...sharedNumbers(target.testRuns)];
      await run(target, fixedSeed + (share[0] ?? 0), Math.max(1, share.length));
    } finally {
      await target.close?.();
    }
  });
}

test("deno-kv accepts the rows of a damaged message that enqueues a value", async () => {
  const target = targets.find(({ name }) => name === "deno-kv");
  assert.ok(target);
  assert.is(await tryInput(target, Buffer.from("AAAAAKh6", "base64"), { runMsMax }), null);
});

test("series-rows ends with an assertion if a branch has itself as a descendant", async () => {
  const target = targets.find(({ name }) => name === "series-rows");
  assert.ok(target);
  assert.is(await tryInput(target, Buffer.from("Vp+SfuwAVYST", "base64"), { runMsMax }), null);
});

test("a run fails if it uses too much processor time", async () => {
  const check = (): void => {
    const before = process.cpuUsage();
    while (process.cpuUsage(before).user < 30_000);
  };
  const target = { name: "busy", tapeBytesMax: 1, testRuns: 1, check };
  const failed = await tryInput(target, new Uint8Array(), { runMsMax: 20 });
  assert.match(String(failed?.reason), "ms of processor time");
});

test("a fault is found and made small", async () => {
  const target: Target = {
    name: "needle",
    tapeBytesMax: 256,
    testRuns: 1,
    check: (input) => {
      const at = input.indexOf(7);
      if (at >= 0 && (input[at + 1] ?? 0) > 100) throw new Error("found");
    },
  };
  const { finding } = await fuzz(target, { seed: fixedSeed, isOver: (runs) => runs >= 10_000 });
  assert.ok(finding !== null);
  assert.is(finding?.input.byteLength, 2);
  assert.is(finding?.input[0], 7);
});

test.run();
