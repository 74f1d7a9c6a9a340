/**
 * # The agreed time of day
 *
 * Keys are deleted by this time, so it may be late or unknown, but a minority of wrong clocks must never make it early.
 * It is the latest time that the wall clocks of a majority have reached: the median of three clocks, or the earlier of two.
 * Every voter counts toward the size of that majority. A learner counts only while it is heard.
 *
 * Each pulse has the wall clock of its sender. The monotonic clock of this node carries that *reading* forward, so a reading
 * is late by the travel time of its pulse. Only *current* readings count, because the peer may have been corrected since:
 *
 *   - A reading ends with its connection, or when two pulses are missing.
 *   - All readings end when a clock of this node jumps, as after a suspend, and when a peer jumps ahead of this node.
 *     Otherwise two clocks that were wrong one after the other could form a majority. The node then asks for new pulses.
 *
 * A pulse that has waited during a pause of this node would make the time late. So it does not replace a recent, current reading.
 *
 * The first majority may have a clock that is behind. If the missing members could outvote it, the time stays unknown for
 * another second. No highest time is kept: after a correction, the time goes back.
 */

import type { Clock } from "../../ports.ts";
import type { Member } from "../../raft/configuration.ts";
import type { NodeId } from "../../raft/entry.ts";
import { calmPulseMs } from "./pulse.ts";

/** Clocks that are this close agree. */
const toleranceMs = 1_000;
/** Health reports a larger difference between two clocks. */
export const clockSkewMsMax = 2_000;
const jumpMsMin = 250;
const readingMsMax = 2 * calmPulseMs + 2_000;
/** A longer gap between two looks at the clocks is a pause of this node. */
const pauseMsMin = 150;
/** A reading with this much time left outlasts the next pulse. */
const keptMsMin = calmPulseMs + 500;
/** How long the first majority waits for the missing members. */
const settleMs = 1_000;

export interface WallClockOptions {
  readonly self: NodeId;
  readonly clock: Pick<Clock, "monotonicMs" | "wallMs">;
  readonly members: () => readonly Pick<Member, "id" | "role">[];
  /** A gap of this length between two ticks may be a jump of the monotonic clock. */
  readonly stallMs: number;
  /** Called when all readings have ended. */
  readonly wantPulses: () => void;
}

interface Reading {
  /** The wall clock of the peer, minus the monotonic clock of this node. */
  readonly offsetMs: number;
  /** The monotonic time until which the reading is current. */
  untilMs: number;
}

/** The agreed time is the wall clock of this node, kept between two offsets from its monotonic clock. */
interface Agreement {
  readonly lowMs: number;
  readonly highMs: number;
  /** The offset of the latest clock among the peers. */
  readonly topMs: number;
  /** The missing members could not change the time. */
  readonly isFirm: boolean;
}

const latestFirst = (a: number, b: number): number => b - a;

export class WallClocks {
  readonly #options: WallClockOptions;
  readonly #readings = new Map<NodeId, Reading>();
  /** The clocks of this node at the last look. */
  #monotonicMs: number;
  #wallMs: number;
  /** Their difference after the last jump. */
  #ownOffsetMs: number;
  /** Null while no majority is heard. */
  #heardSinceMs: number | null = null;
  #agreement: Agreement | null = null;
  #awaitedUntilMs = Infinity;
  /** The monotonic times of the last pause. */
  #pause = { startMs: -Infinity, endMs: -Infinity };

  constructor(options: WallClockOptions) {
    this.#options = options;
    this.#monotonicMs = options.clock.monotonicMs();
    this.#wallMs = options.clock.wallMs();
    this.#ownOffsetMs = this.#wallMs - this.#monotonicMs;
    this.#agree();
  }

  /** Whole milliseconds since 1970. Null while the time is unknown. */
  timeOfDayMs(): number | null {
    this.#look();
    if (this.#agreement === null) return null;
    const { lowMs, highMs } = this.#agreement;
    const nowMs = this.#monotonicMs;
    return Math.floor(Math.min(Math.max(this.#wallMs, nowMs + lowMs), nowMs + highMs));
  }

  /**
   * The time of day for work that cannot wait for an agreement. Without one, it is the median of the last readings, which also
   * decide between current clocks that disagree. `ownMs`, the wall clock of this node, is preferred if it agrees, because it runs evenly.
   */
  estimateMs(ownMs: number): number {
    let ms = this.timeOfDayMs() ?? this.#lastMedianMs();
    if (this.#agreement?.isFirm === false) {
      const latestMs = Math.max(this.#wallMs, this.#monotonicMs + this.#agreement.topMs);
      ms = Math.max(ms, Math.min(this.#lastMedianMs(), Math.floor(latestMs)));
    }
    return Math.abs(ms - ownMs) <= toleranceMs ? ownMs : ms;
  }

  /** Whether the first agreement since the start is still to come. Until then, the estimate may be one wrong clock. */
  get isAwaited(): boolean {
    return this.#monotonicMs < this.#awaitedUntilMs;
  }

  /** Call it with each message of a member. Pulses may be lost, so the wait for them has a limit. */
  contacted(): void {
    if (this.#awaitedUntilMs === Infinity)
      this.#awaitedUntilMs = this.#options.clock.monotonicMs() + settleMs;
  }

  /** The peers whose clocks are clearly ahead of this node. A delayed pulse cannot put a peer into this list. */
  get peersAhead(): NodeId[] {
    this.#look();
    const leastMs = this.#wallMs - this.#monotonicMs + clockSkewMsMax;
    return [...this.#readings.keys()].filter(
      (id) => (this.#currentOffsetMs(id) ?? leastMs) > leastMs,
    );
  }

  isCurrent(id: NodeId): boolean {
    return this.#currentOffsetMs(id) !== null;
  }

  tick(): void {
    this.#look();
    this.#agree();
  }

  heard(from: NodeId, wallMs: number): void {
    this.#look();
    if (this.#hasWaited(from, wallMs)) return;
    const offsetMs = wallMs - this.#monotonicMs;
    const movedMs = offsetMs - (this.#readings.get(from)?.offsetMs ?? -Infinity);
    if (Math.min(movedMs, wallMs - this.#wallMs) >= jumpMsMin) this.#endReadings();
    this.#readings.set(from, { offsetMs, untilMs: this.#monotonicMs + readingMsMax });
    this.#agree();
  }

  disconnected(id: NodeId): void {
    const agreedMs = this.timeOfDayMs();
    const reading = this.#readings.get(id);
    if (reading === undefined) return;
    const aheadMs = this.#monotonicMs + reading.offsetMs - (agreedMs ?? Infinity);
    // A clock that the others have outvoted is useless for an estimate.
    if (this.#agreement?.isFirm && aheadMs > toleranceMs) this.#readings.delete(id);
    else reading.untilMs = -Infinity;
    this.#agree();
  }

  /** Whether a recent reading says that this pulse has arrived during the pause that has just ended. */
  #hasWaited(from: NodeId, wallMs: number): boolean {
    const reading = this.#readings.get(from);
    if (reading === undefined || reading.untilMs - this.#monotonicMs < keptMsMin) return false;
    const { startMs, endMs } = this.#pause;
    const arrivedMs = wallMs - reading.offsetMs;
    return startMs <= arrivedMs && arrivedMs < endMs && this.#monotonicMs - endMs < pauseMsMin;
  }

  /** Reads the clocks of this node, and notices a jump. */
  #look(): void {
    const { clock, stallMs } = this.#options;
    const beforeMs = this.#monotonicMs;
    this.#monotonicMs = clock.monotonicMs();
    this.#wallMs = clock.wallMs();
    if (this.#monotonicMs - beforeMs > pauseMsMin)
      this.#pause = { startMs: beforeMs, endMs: this.#monotonicMs };
    const offsetMs = this.#wallMs - this.#monotonicMs;
    const isSteady = Math.abs(offsetMs - this.#ownOffsetMs) < jumpMsMin;
    if (isSteady && this.#monotonicMs - beforeMs < stallMs) return;
    this.#ownOffsetMs = offsetMs;
    this.#endReadings();
  }

  #endReadings(): void {
    for (const reading of this.#readings.values()) reading.untilMs = -Infinity;
    this.#heardSinceMs = null;
    this.#agree();
    this.#options.wantPulses();
  }

  #currentOffsetMs(id: NodeId): number | null {
    const reading = this.#readings.get(id);
    return reading !== undefined && this.#monotonicMs < reading.untilMs ? reading.offsetMs : null;
  }

  #agree(): void {
    const members = this.#options.members();
    const peers: number[] = [];
    let missingVoters = 0;
    for (const { id, role } of members) {
      const offsetMs = this.#currentOffsetMs(id);
      if (offsetMs !== null) peers.push(offsetMs);
      else if (role === "voter" && id !== this.#options.self) missingVoters++;
    }
    // With this node, that many peers are a majority.
    const needed = (1 + peers.length + missingVoters) >> 1;
    if (peers.length < needed) {
      this.#agreement = this.#heardSinceMs = null;
      return;
    }
    peers.sort(latestFirst);
    const all = [...peers, this.#wallMs - this.#monotonicMs].sort(latestFirst);
    // The median of all members, if the missing clocks were all ahead, or all behind.
    const middle = members.length >> 1;
    const latestMs = all[middle - (members.length - all.length)] ?? Infinity;
    const isFirm = latestMs - (all[middle] ?? -Infinity) <= toleranceMs;
    this.#heardSinceMs ??= this.#monotonicMs;
    this.#agreement = null;
    if (!isFirm && this.#monotonicMs - this.#heardSinceMs < settleMs) return;
    const [lowMs = -Infinity, highMs = Infinity] = [peers[needed], peers[needed - 1]];
    this.#agreement = { lowMs, highMs, topMs: peers[0] ?? -Infinity, isFirm };
    this.#awaitedUntilMs = -Infinity;
  }

  /** If the number of clocks is even, the earlier of the two middle clocks counts. */
  #lastMedianMs(): number {
    const times = [this.#wallMs];
    for (const { id } of this.#options.members()) {
      const reading = this.#readings.get(id);
      if (reading !== undefined) times.push(this.#monotonicMs + reading.offsetMs);
    }
    return Math.floor(times.sort(latestFirst)[times.length >> 1] ?? this.#wallMs);
  }
}
