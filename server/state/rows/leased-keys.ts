/** The keys that are attached to each lease. */

import { compareKeys } from "../commands/key-range.ts";
import { isHidden } from "./hidden-rows.ts";

export interface LeasedKeysReader {
  readonly count: number;
  countOf(lease: number): number;
  /** Sorted, so that all nodes delete them in the same order. */
  keysOf(lease: number): readonly string[];
}

/** A summary of the rows that are attached to a lease, for the list of leases. */
export interface LeaseContent {
  /** Number of all rows. */
  readonly count: number;
  /** The keys of the hidden rows among them: places in queues, and access tokens. */
  readonly hidden: readonly string[];
}

/** The keys of leases in memory. */
export class LeasedKeys implements LeasedKeysReader {
  readonly #leases = new Map<string, number>();
  readonly #keys = new Map<number, Set<string>>();

  get count(): number {
    return this.#leases.size;
  }

  countOf(lease: number): number {
    return this.#keys.get(lease)?.size ?? 0;
  }

  keysOf(lease: number): string[] {
    return [...(this.#keys.get(lease) ?? [])].sort(compareKeys);
  }

  contentOf(lease: number): LeaseContent {
    return { count: this.countOf(lease), hidden: [...this.attachedTo(lease)].filter(isHidden) };
  }

  /** Also has the places in queues. Read it at once, because it follows each change. */
  attachedTo(lease: number): Iterable<string> {
    return this.#keys.get(lease) ?? [];
  }

  /** Attaches a key to a lease. Undefined detaches it. */
  set(key: string, lease: number | undefined): void {
    const before = this.#leases.get(key);
    if (before === lease) return;
    if (before !== undefined) this.#detach(key, before);
    if (lease === undefined) return;
    this.#leases.set(key, lease);
    const keys = this.#keys.get(lease);
    if (keys) keys.add(key);
    else this.#keys.set(lease, new Set([key]));
  }

  #detach(key: string, lease: number): void {
    this.#leases.delete(key);
    const keys = this.#keys.get(lease);
    keys?.delete(key);
    if (keys?.size === 0) this.#keys.delete(lease);
  }
}
