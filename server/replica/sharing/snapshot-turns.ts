/**
 * Lets the replicas of a node send snapshots one at a time, in the order in which they ask. A second queue does so for
 * receiving.
 *
 * - **No deadlock.** A transfer takes the sender's turn first, and the receiver's turn second. So a transfer that has a
 *   receiver's turn waits for nothing.
 * - **Nothing holds a turn for ever.** A turn lapses if its transfer makes no progress for a while and another replica waits.
 *   The waiting replica finds that out, because the stuck one may not run at all. A replica that stops asking loses its place.
 * - **No starvation.** A sender that waits for a busy receiver makes no progress either, and lets others go first. But it
 *   waits twice as long each time, until it reaches the head of the receiver's queue.
 */

import type { Limits } from "../../limits.ts";

export class TurnQueue {
  /** Time without progress after which a turn may be taken away. */
  readonly patienceMs: number;
  /** The first one has the turn, or gets it when it asks again. */
  readonly places: SnapshotTurn[] = [];

  constructor({ snapshotTimeoutMs }: Pick<Limits, "snapshotTimeoutMs">) {
    this.patienceMs = snapshotTimeoutMs / 2;
  }
}

/** The place of one replica in a queue. */
export class SnapshotTurn {
  readonly #queue: TurnQueue;
  #isHeld = false;
  /** After this time, a replica that waits may remove this one from the queue. */
  #untilMs = 0;

  constructor(queue: TurnQueue) {
    this.#queue = queue;
  }

  /** False after the turn was taken away. */
  get isHeld(): boolean {
    return this.#isHeld;
  }

  /** Returns whether this replica has the turn. If not, it has a place in the queue for as long as it asks again. */
  take(nowMs: number): boolean {
    if (this.#isHeld) return true;
    const { places, patienceMs } = this.#queue;
    if (!places.includes(this)) places.push(this);
    this.#untilMs = nowMs + patienceMs;
    for (let first = places[0]; first && first.#untilMs < nowMs; first = places[0]) first.leave();
    this.#isHeld = places[0] === this;
    return this.#isHeld;
  }

  /** Call it when the transfer makes progress. Keeps the turn for `factor` times the usual time. */
  keep(nowMs: number, factor = 1): void {
    if (this.#isHeld) this.#untilMs = nowMs + factor * this.#queue.patienceMs;
  }

  /** Releases the turn, or the place in the queue. */
  leave(): void {
    const { places } = this.#queue;
    const at = places.indexOf(this);
    if (at >= 0) places.splice(at, 1);
    this.#isHeld = false;
  }
}
