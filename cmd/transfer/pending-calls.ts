/**
 * Stores the index keys of pending calls (`client/objects/call-rows.ts`) after all other keys of an import. An export has them
 * before the records and the states. A service that runs would drop a call without its record, or run it on a missing object,
 * or deliver a message again whose receipt is still missing.
 *
 * From the first index key on, the service changes the imported keys. So an import that stops then must not store these again, and
 * continues with `--only-calls`. An index key may be stored twice, because the service deletes one whose call has run.
 */

import { placeOfIndexKey } from "../../client/objects/call-rows.ts";
import type { Batches } from "./batches.ts";
import type { Exported } from "./entry.ts";

export class PendingCallWriter implements Batches {
  /** Whether all keys except for index keys are stored, so that index keys may have been stored too. */
  hasOnlyCallsLeft: boolean;
  readonly #batches: Batches;
  readonly #held: { readonly entry: Exported; readonly line: number | null }[] = [];

  /** With `onlyCalls`, all other keys are left out. */
  constructor(batches: Batches, onlyCalls = false) {
    this.hasOnlyCallsLeft = onlyCalls;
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
    if (placeOfIndexKey(entry.key) === null)
      return this.hasOnlyCallsLeft ? undefined : this.#batches.add(entry, line);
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
    this.hasOnlyCallsLeft ||= this.#held.length > 0;
    for (const { entry, line } of this.#held) await this.#batches.add(entry, line);
    await this.flush();
  }
}
