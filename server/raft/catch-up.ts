/**
 * Limits how fast a leader sends committed entries to followers that lag behind, while clients write. With the *brake*, it also
 * limits how fast clients write.
 */

import type { Index } from "./entry.ts";

/** The limit as a multiple of the bytes that clients write. */
const share = 2;
/** The multiple while clients wait for commits. It is greater than 1, so the followers still catch up. */
const strainedShare = 1.5;
/** The part of the minimum that remains while clients wait for commits. */
const strainedPart = 1 / 4;
/** Number of ticks over which the write rate is averaged. */
const smoothingTicks = 16;
/**
 * After this many ticks without a commit there is no limit. Either no client writes, or writes wait for the
 * followers that lag behind.
 */
const quietTicks = 8;
/** The brake holds writes back for at most this many ticks at a time. */
const heldTicksMax = 3;

/**
 * Clients do not wait for committed entries to reach every follower. But they do wait for the leader's
 * processor and for the disks, which sending old entries keeps busy.
 */
export class CatchUp {
  /** Clients may write half as much as before, but at least `bytesMin` in a tick. */
  isBraking = false;
  readonly #bytesMin: number;
  /** Bytes that clients have written beyond what the brake allows. */
  #excessBytes = 0;
  #budget = Infinity;
  #appendedBytes = 0;
  #bytesPerTick = 0;
  #commitIndex = 0;
  /** The last index in the log at the last tick. */
  #lastIndex = 0;
  #isStrained = false;
  #ticksSinceCommit = quietTicks;

  /** `bytesMin` can be sent in each tick, even if clients write less. */
  constructor(bytesMin: number) {
    this.#bytesMin = bytesMin;
  }

  /** Entry bytes that may still be sent before the next tick. */
  get budget(): number {
    return this.#budget;
  }

  /** The average bytes that clients write in a tick without the brake. */
  get bytesPerTick(): number {
    return this.#bytesPerTick;
  }

  /** Proposals must wait. It changes only between ticks, so forwarded writes have the same chance as the leader's own. */
  get holdsWrites(): boolean {
    return this.#excessBytes >= this.#brakedBytes;
  }

  get #brakedBytes(): number {
    return Math.max(1, this.#bytesMin, this.#bytesPerTick / 2);
  }

  /** No entry was committed for `quietTicks`. */
  get isQuiet(): boolean {
    return this.#ticksSinceCommit >= quietTicks;
  }

  /** Entries from before the last tick are not committed yet, so clients wait. */
  get isStrained(): boolean {
    return this.#isStrained;
  }

  appended(bytes: number): void {
    this.#appendedBytes += bytes;
  }

  sent(bytes: number): void {
    this.#budget -= bytes;
  }

  tick(commitIndex: Index, lastIndex: Index): void {
    if (this.isBraking) {
      const excess = Math.max(0, this.#excessBytes + this.#appendedBytes - this.#brakedBytes);
      this.#excessBytes = Math.min(excess, heldTicksMax * this.#brakedBytes);
    } else {
      this.#excessBytes = 0;
      this.#bytesPerTick += (this.#appendedBytes - this.#bytesPerTick) / smoothingTicks;
    }
    this.#appendedBytes = 0;
    this.#ticksSinceCommit = commitIndex > this.#commitIndex ? 0 : this.#ticksSinceCommit + 1;
    this.#commitIndex = commitIndex;
    this.#isStrained = commitIndex < this.#lastIndex;
    this.#lastIndex = lastIndex;
    // A large entry may exceed the budget. Then the next ticks have less.
    this.#budget = Math.min(0, this.#budget) + this.#nextBudget();
  }

  #nextBudget(): number {
    if (this.isQuiet) return Infinity;
    if (!this.#isStrained) return Math.max(this.#bytesMin, share * this.#bytesPerTick);
    return Math.max(strainedPart * this.#bytesMin, strainedShare * this.#bytesPerTick);
  }
}
