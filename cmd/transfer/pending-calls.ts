/**
 * Stores the index keys of pending calls (`client/objects/call-rows.ts`) after all other keys of an import. An export has them
 * before the records and the states. A service that runs would drop a call without its record, or run it on a missing object.
 */

import { placeOfIndexKey } from "../../client/objects/call-rows.ts";
import type { Batches } from "./batches.ts";
import type { Exported } from "./entry.ts";

export class PendingCallWriter implements Batches {
  readonly #batches: Batches;
  readonly #held: { readonly entry: Exported; readonly line: number | null }[] = [];

  constructor(batches: Batches) {
    this.#batches = batches;
  }

  get count(): number {
    return this.#batches.count;
  }

  get line(): number | null {
    const { line } = this.#batches;
    return this.#held.length === 0 ? line : this.firstLineFor(line ?? Infinity);
  }

  /** The line with which an import continues if all other keys before `line` are stored. Null for a document. */
  firstLineFor(line: number): number | null {
    const [held = { line }] = this.#held;
    return held.line === null ? null : Math.min(held.line, line);
  }

  async add(entry: Exported, line: number | null): Promise<void> {
    if (placeOfIndexKey(entry.key) === null) return this.#batches.add(entry, line);
    // The value is a view of a larger buffer, which must not stay in memory.
    this.#held.push({ entry: { ...entry, value: Uint8Array.from(entry.value) }, line });
  }

  /** Stores all keys except for the index keys. */
  flush(): Promise<void> {
    return this.#batches.flush();
  }

  /** Stores all keys. Call it at the end of the input. */
  async finish(): Promise<void> {
    await this.flush();
    for (const { entry, line } of this.#held) await this.#batches.add(entry, line);
    await this.flush();
  }
}
