/** The keys that got a new deadline in one generation. The memory is fixed, so the set may claim other keys too. */

import { hashOfText } from "../tables/text-hash.ts";

const setBytes = 128 << 10;

export class TouchedKeys {
  /** One bit for each hash. Null while the set is empty. */
  #bits: Uint8Array | null = null;

  add(key: string): void {
    const hash = hashOfText(key);
    const at = (hash >>> 3) % setBytes;
    this.#bits ??= new Uint8Array(setBytes);
    this.#bits[at] = (this.#bits[at] as number) | (1 << (hash & 7));
  }

  mayHave(key: string): boolean {
    if (this.#bits === null) return false;
    const hash = hashOfText(key);
    return ((this.#bits[(hash >>> 3) % setBytes] as number) & (1 << (hash & 7))) !== 0;
  }
}
