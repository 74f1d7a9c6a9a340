/** Requests that arrive independently of each other and of the responses: a Poisson process. */

import type { Worker } from "node:worker_threads";
import type { SeededRandom } from "../../../lab/world/random.ts";
import { must } from "../../../server/base/assert.ts";
import { profiledLoad } from "../own.ts";
import { keyOf, type BenchOperation, type Caller } from "../subject.ts";
import { nowMs } from "./pacer.ts";

/** Arrivals in this first part of a round are not counted, because the cluster was idle before. */
const leadInMs = 100;

interface Arrival {
  /** From the start of the round. */
  readonly atMs: number;
  readonly operation: BenchOperation;
  readonly key: string;
}

/** Milliseconds from the planned start to the response. `generator`: to the time at which the generator was ready to send. */
export type Samples = Record<BenchOperation | "generator", number[]>;

interface Pace {
  readonly perSecond: number;
  readonly readShare: number;
  readonly seconds: number;
}

export function planRound(random: SeededRandom, pace: Pace): Arrival[] {
  const { perSecond, readShare, seconds } = pace;
  const gapMs = (): number => (-1_000 * Math.log(1 - random.float())) / perSecond;
  const plan: Arrival[] = [];
  for (let atMs = 0; atMs < leadInMs + 1_000 * seconds; atMs += gapMs()) {
    const operation = random.float() < readShare ? "get" : "put";
    plan.push({ atMs, operation, key: keyOf(random.below(profiledLoad.keyCount)) });
  }
  return plan;
}

/**
 * Returns the samples of each second of the plan. If all callers are busy, an arrival waits, and that time counts.
 * A rejected request counts as infinitely slow.
 */
export function offer(
  plan: readonly Arrival[],
  callers: readonly Caller[],
  pacer: Worker,
): Promise<Samples[]> {
  const secondOf = (atMs: number): number => Math.floor((atMs - leadInMs) / 1_000);
  const length = secondOf(plan.at(-1)?.atMs ?? 0) + 1;
  const samples = Array.from({ length }, (): Samples => ({ put: [], get: [], generator: [] }));
  const { promise, resolve, reject } = Promise.withResolvers<Samples[]>();
  const free = [...callers];
  const waiting: Arrival[] = [];
  let left = plan.length;
  const startMs = nowMs();
  const record = (kind: keyof Samples, { atMs }: Arrival, endMs: number): void => {
    samples[secondOf(atMs)]?.[kind].push(endMs - startMs - atMs);
  };
  const sendWaiting = async (caller: Caller): Promise<void> => {
    for (let next = waiting.shift(); next !== undefined; next = waiting.shift()) {
      const isDone = await caller.call(next.operation, next.key);
      record(next.operation, next, isDone ? nowMs() : Infinity);
      if (--left === 0) resolve(samples);
    }
    free.push(caller);
  };
  const arrive = (at: number): void => {
    const arrival = must(plan[at], "the pacer follows the plan");
    record("generator", arrival, nowMs());
    waiting.push(arrival);
    const caller = free.pop();
    if (caller !== undefined) sendWaiting(caller).catch(reject);
  };
  const timesMs = plan.map(({ atMs }) => startMs + atMs);
  pacer.on("message", arrive).postMessage(timesMs, []);
  return promise.finally(() => pacer.off("message", arrive));
}
