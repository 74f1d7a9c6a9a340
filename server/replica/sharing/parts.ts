/** The parts of queues, caches and buffers that each of several replicas on a node gets. */

import type { Limits } from "../../limits.ts";

/** All replicas together have at most the caches and buffers of this many replicas that are alone. */
const cacheBudget = 4;

/** A power of two, so that few new replicas change it. Each change empties caches. */
export const cachePartOf = (replicas: number): number =>
  Math.min(1, cacheBudget / 2 ** Math.ceil(Math.log2(replicas)));

/** `part` of `whole`, but at least `min`, unless `whole` itself is less. */
const partOf = (whole: number, part: number, min: number): number =>
  Math.max(Math.floor(whole * part), Math.min(whole, min));

/** The limits that depend on the number of replicas. Below the minimums, a replica would do much more work for a write. */
export function limitsOfOne(whole: Limits, replicas: number): Partial<Limits> {
  const queue = (name: keyof Limits): number =>
    partOf(whole[name], 1 / replicas, whole.appendBytesMax);
  const cache = (name: keyof Limits, min: number): number =>
    partOf(whole[name], cachePartOf(replicas), min);
  return {
    uncommittedBytesMax: queue("uncommittedBytesMax"),
    inflightBytesMax: queue("inflightBytesMax"),
    flushBytes: cache("flushBytes", 128 << 10),
    checkpointBytes: cache("checkpointBytes", 4 << 20),
    watchChangesMax: cache("watchChangesMax", 1_024),
    watchBytesMax: cache("watchBytesMax", 256 << 10),
    historySegmentChanges: cache("historySegmentChanges", 4_096),
    logTailBytesMin: cache("logTailBytesMin", 1 << 20),
    logBytesMax: cache("logBytesMax", 8 << 20),
  };
}
