/**
 * The size of a round that works off a backlog. A *round* is some entries that are in flight together, and so share syncs and
 * messages. A request that arrives meanwhile waits for all of them, so the size adapts to keep a round short.
 */

const entriesMax = 5;
const [fastRoundMs, slowRoundMs] = [25, 40];

/** The entries of the next round, after a round of `entries` has taken `tookMs`. */
export function nextRoundSize(entries: number, tookMs: number): number {
  if (tookMs < fastRoundMs) return Math.min(entriesMax, entries + 1);
  return tookMs > slowRoundMs ? Math.max(1, entries - 1) : entries;
}
