/**
 * The time of an archive. One wall clock may be wrong, or jump. So the time runs by the monotonic clock, and is set only when
 * the wall clocks of this machine and of a node agree. If they differ from the start, the nodes are believed, because they
 * have acknowledged the writes.
 */

import { pause } from "../../../client/values/time.ts";
import { renderTime } from "../../../server/store/format/time-text.ts";
import { isoTime } from "../read/heads.ts";
import type { ArchiverPorts, GroupSource, GroupState } from "./ports.ts";

/** Two clocks agree if they differ by at most this. */
export const clockToleranceMs = 2_000;

export class ArchiveClock {
  readonly #clock: ArchiverPorts["clock"];
  /** The time minus the monotonic clock. */
  #offsetMs: number;
  /** By how much the last node was ahead of this machine. 0 if they agreed. */
  #nodeAheadMs = 0;
  #lastMs = 0;

  constructor(clock: ArchiverPorts["clock"]) {
    this.#clock = clock;
    this.#offsetMs = clock.wallMs() - clock.monotonicMs();
  }

  /** Like `stateOf`, but takes the time of the nodes if no node agrees with this machine. */
  async firstStateOf(cluster: GroupSource): Promise<GroupState> {
    const found = await this.stateOf(cluster);
    if (this.#nodeAheadMs === 0) return found;
    const [askedMs, ownOffsetMs] = [this.monotonicMs, this.#clock.wallMs() - this.monotonicMs];
    const isAlone = (await cluster.wallTimesMs()).every((ms) => this.#aheadMs(ms, askedMs) !== 0);
    this.#offsetMs = ownOffsetMs + (isAlone ? this.#nodeAheadMs : 0);
    return found;
  }

  get monotonicMs(): number {
    return this.#clock.monotonicMs();
  }

  /** The best knowledge of the time. It goes back if both clocks are set back. */
  get wallMs(): number {
    const [ownMs, steadyMs] = [this.#clock.wallMs(), this.monotonicMs + this.#offsetMs];
    return Math.abs(ownMs - steadyMs) <= clockToleranceMs ? ownMs : Math.round(steadyMs);
  }

  /** The time for a head. It never goes back within an archive, because a restore searches by it. */
  get stampMs(): number {
    return (this.#lastMs = Math.max(this.#lastMs, this.wallMs));
  }

  /** The earliest time of any clock, so that a clock that is ahead deletes nothing too soon. */
  get earliestMs(): number {
    return Math.min(this.wallMs, this.#clock.wallMs() + Math.min(0, this.#nodeAheadMs));
  }

  /** Null if the clocks are in order. */
  get problem(): string | null {
    if (this.#nodeAheadMs !== 0) {
      const distance = renderTime(Math.round(Math.abs(this.#nodeAheadMs) / 1_000) * 1_000);
      const side = this.#nodeAheadMs > 0 ? "behind" : "ahead of";
      return `the clock of the archiver is ${distance} ${side} the clock of the leader; correct the wrong one`;
    }
    if (this.#lastMs <= this.wallMs + clockToleranceMs) return null;
    return `the archive has times up to ${isoTime(this.#lastMs)}, because a clock was ahead; until then, restore the newest state or a revision, or use another location`;
  }

  /** The archive has heads up to this time. */
  continueAfter(timeMs: number): void {
    this.#lastMs = Math.max(this.#lastMs, timeMs);
  }

  /** Asks for the state of group 0, and compares the clock of the responding node. */
  async stateOf(cluster: GroupSource): Promise<GroupState> {
    const askedMs = this.monotonicMs;
    const found = await cluster.state();
    this.#nodeAheadMs = this.#aheadMs(found.state.wallMs, askedMs);
    if (this.#nodeAheadMs === 0) this.#offsetMs = this.#clock.wallMs() - this.monotonicMs;
    return found;
  }

  /** A node has read `nodeMs` at some moment since `askedMs`. */
  #aheadMs(nodeMs: number, askedMs: number): number {
    const aheadMs = nodeMs - this.#clock.wallMs();
    const waitedMs = this.monotonicMs - askedMs;
    return aheadMs > clockToleranceMs || aheadMs < -clockToleranceMs - waitedMs ? aheadMs : 0;
  }

  /** The returned function cancels the timer. */
  readonly after = (ms: number, run: () => void): (() => void) => {
    const timer = this.#clock.after(ms, run);
    return () => timer.cancel();
  };

  pause(ms: number, signal: AbortSignal): Promise<void> {
    return pause(ms, signal, this.after);
  }

  /** Waits for `work`, for at most `ms`. */
  async within(ms: number, work: Promise<unknown>): Promise<void> {
    const done = new AbortController();
    await Promise.race([work, this.pause(ms, done.signal)]).finally(() => done.abort());
  }
}
