/**
 * Counts the open exchanges of one side of the relay, and their bytes. One shard may use up the limits, for example while it
 * has no leader. So shards that use little get a reserve beyond them.
 */

import type { RelayLimits } from "./relay-limits.ts";

interface Amount {
  open: number;
  bytes: number;
}

/** The reserve, and the most that one shard may have to get a place in it, as parts of the limits. */
const [reservePart, modestPart] = [1 / 4, 1 / 32];

export class RelayLoad {
  readonly #limits: RelayLimits;
  readonly #all: Amount = { open: 0, bytes: 0 };
  readonly #byGroup = new Map<number, Amount>();

  constructor(limits: RelayLimits) {
    this.#limits = limits;
  }

  get open(): number {
    return this.#all.open;
  }

  /** Whether another exchange of the group with that many bytes may begin. */
  hasRoom(group: number, bytes: number): boolean {
    const { exchangesMax, requestsBytesMax } = this.#limits;
    const fits = (used: Amount, part: number): boolean =>
      used.open + 1 <= exchangesMax * part && used.bytes + bytes <= requestsBytesMax * part;
    if (fits(this.#all, 1)) return true;
    const own = this.#byGroup.get(group) ?? { open: 0, bytes: 0 };
    return fits(own, modestPart) && fits(this.#all, 1 + reservePart);
  }

  /** Negative numbers give back. */
  add(group: number, open: number, bytes: number): void {
    const own = this.#byGroup.get(group) ?? { open: 0, bytes: 0 };
    for (const amount of [this.#all, own]) {
      amount.open += open;
      amount.bytes += bytes;
    }
    if (own.open === 0 && own.bytes === 0) this.#byGroup.delete(group);
    else this.#byGroup.set(group, own);
  }
}
