/**
 * Decides when flushed frames are written. Each replica flushes in its own turn, and a write costs more than all other work
 * of an idle replica. So a shard that flushes right after another one waits for the end of this turn of the event loop, and
 * shares one write with the shards that follow. Group 0, the relay, and a shard that is alone at work never wait.
 */

import type { Clock } from "../../ports.ts";
import type { SubqueueName } from "./fair-subqueues.ts";

/** Flushes within this time count as one burst. The clock is cheaper than a callback at the end of each turn. */
const burstMs = 1;

export class SharedWrites {
  readonly #clock: Clock;
  readonly #write: () => void;
  /** The shard that has queued a frame since the last flush. 0 if a frame must not wait. Null if there is none. */
  #queuedBy: number | null = null;
  /** The shard that has flushed last, and when. */
  #lastGroup = 0;
  #lastMs = -Infinity;
  #isWriteDue = false;

  /** `write` writes the queued frames of all connections. */
  constructor(clock: Clock, write: () => void) {
    this.#clock = clock;
    this.#write = write;
  }

  queued(subqueue: SubqueueName): void {
    if (this.#queuedBy !== 0) this.#queuedBy = typeof subqueue === "number" ? subqueue : 0;
  }

  flush(): void {
    const group = this.#queuedBy;
    this.#queuedBy = null;
    if (group === null) return;
    if (group === 0) return this.#write();
    const nowMs = this.#clock.monotonicMs();
    const isBurst = group !== this.#lastGroup && nowMs - this.#lastMs < burstMs;
    this.#lastGroup = group;
    this.#lastMs = nowMs;
    if (this.#isWriteDue) return;
    if (!isBurst) return this.#write();
    this.#isWriteDue = true;
    this.#clock.soon(() => this.writeDue());
  }

  /** Writes now what was flushed and still waits. */
  writeDue(): void {
    if (!this.#isWriteDue) return;
    this.#isWriteDue = false;
    this.#write();
  }
}
