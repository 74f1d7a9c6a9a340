/** Pauses the deliveries of this process while a backup chooses its cut. Calls, alarms and messages that have arrived go on. */

import type { Clock } from "../../../server/ports.ts";

/** A pause ends after this time, whatever has become of its backup. */
export const pauseMsMax = 10_000;

export class DeliveryPauses {
  readonly #clock: Pick<Clock, "after">;
  /** Each promise resolves when its pause ends. */
  readonly #pauses = new Set<Promise<void>>();
  readonly #running = new Set<Promise<unknown>>();

  constructor(clock: Pick<Clock, "after">) {
    this.#clock = clock;
  }

  /** No delivery begins until `signal` aborts, or for `pauseMsMax`. Resolves when the deliveries in flight have ended. */
  async pause(signal: AbortSignal): Promise<void> {
    if (signal.aborted) return;
    const { promise, resolve } = Promise.withResolvers<void>();
    const end = (): void => {
      timer.cancel();
      this.#pauses.delete(promise);
      resolve();
    };
    const timer = this.#clock.after(pauseMsMax, end);
    signal.addEventListener("abort", end, { once: true });
    this.#pauses.add(promise);
    await Promise.allSettled(this.#running);
  }

  /** Calls `deliver` as soon as there is no pause. */
  async outside<T>(deliver: () => Promise<T>): Promise<T> {
    while (this.#pauses.size > 0) await Promise.all(this.#pauses);
    const running = deliver();
    this.#running.add(running);
    try {
      return await running;
    } finally {
      this.#running.delete(running);
    }
  }
}
