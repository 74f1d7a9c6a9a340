/** Real keys of `age` in simulated time. Their key exchange runs on other threads, so the simulation waits for it. */

import { setImmediate as nextTurn } from "node:timers/promises";
import { ageKeyOf, newIdentity } from "../../../../cmd/archive/key/age-key.ts";
import type { ArchiveKey } from "../../../../cmd/archive/key/archive-key.ts";
import { must } from "../../../../server/base/assert.ts";
import { bytesOf } from "../forgeries.ts";

export const newKey = async (): Promise<ArchiveKey> =>
  must(await ageKeyOf(await newIdentity()), "a new key is valid");

export class SimKeys {
  readonly right: ArchiveKey;
  readonly wrong: ArchiveKey;
  /** The right key for the checks, during which no simulated time passes. */
  readonly reader: ArchiveKey;
  #last: Promise<unknown> = Promise.resolve();
  #pending = 0;

  constructor(right: ArchiveKey, wrong: ArchiveKey) {
    this.reader = right;
    this.right = this.#inOrder(right);
    this.wrong = this.#inOrder(wrong);
  }

  /** Resolves when all work of this moment is done. */
  async settled(): Promise<void> {
    do await nextTurn();
    while (this.#pending > 0);
  }

  /** No simulated time passes during a queued call, so such a call must not wait for the store. */
  #inOrder(key: ArchiveKey): ArchiveKey {
    const queued = <T>(work: () => Promise<T>): Promise<T> => {
      this.#pending++;
      // Each result is used up before the next work begins, however long that work takes.
      const result = this.#last.then(work);
      this.#last = result
        .catch(() => {})
        .then(() => nextTurn())
        .then(() => this.#pending--);
      return result;
    };
    return {
      fingerprint: key.fingerprint,
      encrypt: (content) => queued(() => key.encrypt(content)),
      async decrypt(parts) {
        const bytes = await bytesOf(parts);
        return queued(() => key.decrypt([bytes]));
      },
    };
  }
}
