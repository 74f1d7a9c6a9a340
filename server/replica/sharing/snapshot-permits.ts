/**
 * Lets the replicas of a node send snapshots one at a time, in the order in which they ask. A second queue does so for
 * receiving.
 *
 * - **No deadlock.** A transfer takes the sender's permit first, and the receiver's permit second. So a transfer that has a
 *   receiver's permit waits for nothing.
 * - **Nothing holds a permit for ever.** A permit lapses if its transfer makes no progress for a while and another replica waits.
 *   The waiting replica finds that out, because the stuck one may not run at all. A replica that stops asking loses its place.
 * - **No starvation.** A sender that waits for a busy receiver makes no progress either, and lets others go first. But it
 *   waits twice as long each time, until it reaches the head of the receiver's queue.
 */

import type { Limits } from "../../limits.ts";

export class PermitQueue {
  /** Time without progress after which a permit may be taken away. */
  readonly patienceMs: number;
  /** The first one has the permit, or gets it when it asks again. */
  readonly places: SnapshotPermit[] = [];

  constructor({ snapshotTimeoutMs }: Pick<Limits, "snapshotTimeoutMs">) {
    this.patienceMs = snapshotTimeoutMs / 2;
  }
}

/** The place of one replica in a queue. */
export class SnapshotPermit {
  readonly #queue: PermitQueue;
  #isHeld = false;
  /** After this time, a replica that waits may remove this one from the queue. */
  #untilMs = 0;

  constructor(queue: PermitQueue) {
    this.#queue = queue;
  }

  /** False after the permit was taken away. */
  get isHeld(): boolean {
    return this.#isHeld;
  }

  /** Returns whether this replica has the permit. If not, it has a place in the queue for as long as it asks again. */
  take(nowMs: number): boolean {
    if (this.#isHeld) return true;
    const { places, patienceMs } = this.#queue;
    if (!places.includes(this)) places.push(this);
    this.#untilMs = nowMs + patienceMs;
    for (let first = places[0]; first && first.#untilMs < nowMs; first = places[0]) first.leave();
    this.#isHeld = places[0] === this;
    return this.#isHeld;
  }

  /** Call it when the transfer makes progress. Keeps the permit for `factor` times the usual time. */
  keep(nowMs: number, factor = 1): void {
    if (this.#isHeld) this.#untilMs = nowMs + factor * this.#queue.patienceMs;
  }

  /** Releases the permit, or the place in the queue. */
  leave(): void {
    const { places } = this.#queue;
    const at = places.indexOf(this);
    if (at >= 0) places.splice(at, 1);
    this.#isHeld = false;
  }
}
