/**
 * Some results hold only while the machine runs: if it or its disk stalls for an election timeout, an election is correct.
 * A thread of the test sleeps and syncs a file in turn. It notices such a stall, but not a node that blocks itself.
 */

import { once } from "node:events";
import { join } from "node:path";
import { Worker } from "node:worker_threads";
import * as assert from "uvu/assert";
import { skipped } from "../harness/skipped.ts";
import type { ClusterNode } from "./cluster.ts";
import type { Scope } from "./scope.ts";

/** Half an election timeout. */
const stallMs = 500;

const witness = `
const { parentPort, workerData } = require("node:worker_threads");
const { openSync, writeSync, fdatasyncSync } = require("node:fs");
const file = openSync(workerData, "w");
let [lastMs, longestMs] = [performance.now(), 0];
function step() {
  writeSync(file, "x");
  fdatasyncSync(file);
  longestMs = Math.max(longestMs, performance.now() - lastMs);
  lastMs = performance.now();
  return longestMs;
}
setInterval(step, 50);
parentPort.on("message", () => parentPort.postMessage(step()));
parentPort.postMessage(0);
`;

/** The returned function runs a check once. It passes on a failure, unless the machine has stalled since this call. */
export async function watchMachine(scope: Scope): Promise<(check: () => void) => Promise<void>> {
  const workerData = join(scope.temporaryDirectory(), "witness");
  const thread = new Worker(witness, { eval: true, workerData });
  scope.onEnd(async () => void (await thread.terminate()));
  await once(thread, "message");
  let hasStalled = false;
  return async (check) => {
    if (hasStalled) return;
    try {
      check();
    } catch (error) {
      thread.postMessage(null, []);
      const [longestMs] = (await once(thread, "message")) as [number];
      if (longestMs < stallMs) throw error;
      hasStalled = true;
      skipped(`one check, because the machine has stalled for ${Math.round(longestMs)} ms`);
    }
  };
}

/** The returned function asserts that the nodes are still in their term, unless the machine has stalled since this call. */
export async function watchTerm(
  scope: Scope,
  nodes: readonly ClusterNode[],
): Promise<() => Promise<void>> {
  const termsNow = () => Promise.all(nodes.map(async (node) => (await node.status()).term));
  const unlessStalled = await watchMachine(scope);
  const before = await termsNow();
  return async () => {
    const after = await termsNow();
    await unlessStalled(() => assert.equal(after, before, "there was an election"));
  };
}
