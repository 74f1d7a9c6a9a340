/**
 * The calls of objects that have no answer yet. The node may send what they have changed again and again, until there is a
 * leader. So the answer to the revocation of a token waits for them, as it does for writes (`server/replica/members/barriers.ts`).
 */

import type { AskedCall, ObjectAnswer, ObjectPort } from "./object-port.ts";

export class PendingCalls implements ObjectPort {
  readonly #objects: ObjectPort;
  readonly #nowMs: () => number;
  /** When each call began, the oldest first. */
  readonly #begun = new Set<{ readonly ms: number }>();

  constructor(objects: ObjectPort, nowMs: () => number) {
    this.#objects = objects;
    this.#nowMs = nowMs;
  }

  /** When the oldest call began. Null if there is none. */
  get oldestMs(): number | null {
    for (const { ms } of this.#begun) return ms;
    return null;
  }

  async call(asked: AskedCall): Promise<ObjectAnswer> {
    const begun = { ms: this.#nowMs() };
    this.#begun.add(begun);
    try {
      return await this.#objects.call(asked);
    } finally {
      this.#begun.delete(begun);
    }
  }
}
