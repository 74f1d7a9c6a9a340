/**
 * Measures stalls of the machine. A thread sleeps and syncs a file in turn, and records each cycle that took long. It notices
 * a paused machine, a process that gets no processor, and a hung disk. It does not notice a test or a node that blocks itself.
 * Busy cores hardly delay it, because the kernel soon runs a thread that has slept.
 */

import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Worker } from "node:worker_threads";
import type { TimePeriod } from "./timeouts.ts";

const program = `
const { parentPort, workerData: { path, everyMs, stallMs } } = require("node:worker_threads");
const { openSync, unlinkSync, writeSync, fdatasyncSync } = require("node:fs");
const file = openSync(path, "wx");
unlinkSync(path);
const stalls = [];
let lastMs = performance.now();
function cycle() {
  writeSync(file, "x");
  fdatasyncSync(file);
  const [tookMs, toMs] = [performance.now() - lastMs, Date.now()];
  lastMs += tookMs;
  if (tookMs >= stallMs) stalls.push({ fromMs: toMs - tookMs, toMs });
  return stalls;
}
setInterval(cycle, everyMs);
parentPort.on("message", () => parentPort.postMessage(cycle()));
parentPort.postMessage(stalls);
`;

export interface StallWitness {
  /** All stalls so far. If the disk hangs, it waits for the end of that stall. */
  readonly stalls: () => Promise<readonly TimePeriod[]>;
  readonly stop: () => Promise<void>;
}

/** A cycle that takes at least `stallMs` is a stall. The file is on the disk of the temporary directory. */
export async function startWitness(stallMs: number): Promise<StallWitness> {
  const path = join(tmpdir(), `kv-witness-${randomUUID()}`);
  const workerData = { path, everyMs: stallMs / 10, stallMs };
  const thread = new Worker(program, { eval: true, workerData });
  await once(thread, "message");
  return {
    async stalls() {
      thread.postMessage(null, []);
      const [stalls] = (await once(thread, "message")) as [TimePeriod[]];
      return stalls;
    },
    stop: async () => void (await thread.terminate()),
  };
}

/** The time of `wait` during which the machine has stalled. */
export function stalledMs(wait: TimePeriod, stalls: readonly TimePeriod[]): number {
  return stalls
    .map(({ fromMs, toMs }) => Math.min(toMs, wait.toMs) - Math.max(fromMs, wait.fromMs))
    .reduce((sum, overlapMs) => sum + Math.max(0, overlapMs), 0);
}

/** Stalls must have taken more than a tenth of the wait: a few seconds do not explain a file that hangs for ten minutes. */
export const isExcused = (wait: TimePeriod, stalls: readonly TimePeriod[]): boolean =>
  stalledMs(wait, stalls) > (wait.toMs - wait.fromMs) / 10;
