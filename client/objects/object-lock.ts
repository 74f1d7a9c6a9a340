/**
 * The lock of an object that several nodes change all the time. Without the lock, the leader would be faster
 * than the other nodes every time, and their calls would never succeed. A client without a node uses it too.
 *
 * A node that was too slow waits in the queue of the lock. While it holds the lock, the transactions of the other nodes
 * fail, so they wait in the queue too. A node keeps the lock for many calls. An object that only one node calls needs no
 * lock.
 */

import type { Lock, LockOptions } from "../locks/lock.ts";
import { KvError } from "../values/error.ts";

/** A node keeps the lock for this time, if it has calls for so long. */
const keepMs = 100;
/** After it has released the lock, this node expects for this time that other nodes still change the object. */
const busyMs = 1_000;
/** If a node dies while it holds the lock, the others wait this long. */
const ttlMs = 2_000;
/** A method that takes at least this time gets a longer lock, because its node renews nothing meanwhile, and may cause an election. */
const [slowMs, electionMs] = [250, 3_000];

export interface ObjectLockOptions {
  /** The name of the lock. */
  readonly name: string;
  readonly kv: { lock(name: string, options: LockOptions): Promise<Lock> };
  readonly clock: { monotonicMs(): number };
}

export class ObjectLock {
  readonly #options: ObjectLockOptions;
  #lock: Lock | null = null;
  #endMs = -Infinity;
  #busyUntilMs = -Infinity;

  constructor(options: ObjectLockOptions) {
    this.#options = options;
  }

  /** The condition of every transaction: no other node holds the lock. */
  get condition(): { readonly lock: string; readonly token: number } {
    return { lock: this.#options.name, token: this.#lock?.token ?? 0 };
  }

  get isHeld(): boolean {
    return this.#lock !== null;
  }

  /** Whether other nodes have changed the object a moment ago. */
  get isBusy(): boolean {
    return this.#options.clock.monotonicMs() < this.#busyUntilMs;
  }

  /** Waits for the lock. Rejects with `conflict` if it is not free in time. `runMs` is the expected time of the methods. */
  async begin(waitMs: number, runMs: number): Promise<void> {
    if (this.#lock?.signal.aborted === false) return;
    this.#lock = null;
    const ttl = runMs < slowMs ? ttlMs : ttlMs + electionMs + Math.ceil(2 * runMs);
    const { name, kv, clock } = this.#options;
    this.#lock = await kv.lock(name, { ttl, wait: Math.max(1, Math.ceil(waitMs)) });
    this.#endMs = clock.monotonicMs() + keepMs;
  }

  /** Call it after each transaction. `hasCalls`: this node has more calls. */
  async mayEnd(hasCalls: boolean): Promise<void> {
    const lock = this.#lock;
    const nowMs = this.#options.clock.monotonicMs();
    if (lock === null || (hasCalls && nowMs < this.#endMs)) return;
    this.#lock = null;
    this.#busyUntilMs = nowMs + busyMs;
    try {
      await lock.release();
    } catch (error) {
      // The lock expires.
      if (!KvError.is(error)) throw error;
    }
  }
}
