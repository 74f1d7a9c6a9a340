/**
 * The time of the log: the leader stamps each entry with it, and keys expire by it. No wall clock moves it,
 * because a wall clock may jump or be wrong:
 *
 *   - The first entry of a cluster gets the time of the leader's wall clock.
 *   - From the newest stamp that a node has seen, the time advances by the node's monotonic clock.
 *   - After a restart of all nodes the time continues from the newest stamp, so it has stood still meanwhile.
 *     A key may expire late, but never early.
 *   - A node adopts the stamps of another leader even if its own time is ahead. Otherwise a key that was
 *     written under that leader would expire early when this node leads.
 */

import type { Clock, LogStore } from "../../ports.ts";
import type { LogEntry, Term } from "../../raft/entry.ts";
import type { StateMachine } from "../../state/port/port.ts";

/** The time of the newest entry in the log or, if the log is empty, of the newest applied one. */
export function newestLogTime({
  log,
  machine,
}: {
  readonly log: LogStore;
  readonly machine: StateMachine;
}): number {
  const { firstIndex, lastIndex } = log;
  const [newest] = lastIndex < firstIndex ? [] : log.entries(lastIndex, lastIndex, 1);
  return newest?.timeMs ?? machine.applied.appliedTimeMs;
}

/** A stamp that was heard this long ago still tells the time. After a pause of the machine, its clock lags behind. */
const recentMs = 10_000;

export class LogTime {
  readonly #clock: Clock;
  /** A stamp, and the monotonic time at which this node saw it. */
  #seen: { readonly timeMs: number; readonly atMs: number } | null = null;

  /** The wall time at which this node has last got a new stamp of another node. Null after a start, or after an old stamp. */
  #heardMs: number | null = null;

  /** `timeMs` is the time of the newest entry; 0 if there is none. */
  constructor(clock: Clock, timeMs: number) {
    this.#clock = clock;
    if (timeMs > 0) this.observe(timeMs);
  }

  /** Continues from the stamp of another node. */
  observe(timeMs: number): void {
    this.#seen = { timeMs, atMs: this.#clock.monotonicMs() };
  }

  /**
   * Called with entries that are in the log now. If this node leads, `ownTerm` is its term: it has stamped the
   * entries of that term itself, so only older ones count. `commitIndex` is the newest entry that is known to be committed.
   */
  observeEntries(entries: readonly LogEntry[], ownTerm: Term | null, commitIndex: number): void {
    const [oldest] = entries;
    if (oldest === undefined || oldest.term === ownTerm) return;
    const newest = entries.findLast(({ term }) => term !== ownTerm) ?? oldest;
    // The first leader of a cluster has no time yet when it makes its first entry.
    if (newest.timeMs === 0) return;
    // The first entry of a term repeats the stamp before it, so alone it would only set the time back.
    if (entries.some(({ kind, term }) => kind !== "noop" && term !== ownTerm))
      this.observe(newest.timeMs);
    // A node that catches up gets committed entries of any age.
    const mayBeOld = newest.kind === "noop" || (newest.index <= commitIndex && !this.isRecent);
    this.#heardMs = mayBeOld ? null : this.#clock.wallMs();
  }

  /** Whether this node has got a new stamp of another node in the last seconds. */
  get isRecent(): boolean {
    const ageMs = this.#clock.wallMs() - (this.#heardMs ?? -Infinity);
    return ageMs >= 0 && ageMs < recentMs;
  }

  /** The current time of the log. It is at least `leastMs`, the newest stamp in the log. */
  nowMs(leastMs: number): number {
    const atMs = this.#clock.monotonicMs();
    this.#seen ??= { timeMs: this.#clock.wallMs(), atMs };
    const now = this.#seen.timeMs + Math.max(0, atMs - this.#seen.atMs);
    if (now >= leastMs) return Math.floor(now);
    this.observe(leastMs);
    return leastMs;
  }
}
