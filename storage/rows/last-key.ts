/**
 * Remembers the last key of one range. Each new job asks for the last job of its millisecond (`server/state/jobs/job-ordinals.ts`).
 * Without this cache, each job would query the table, and sort the changed rows.
 */

import { compareKeys, type KeyRange } from "../../server/state/commands/key-range.ts";
import type { Row } from "../../server/state/commands/row.ts";

interface ReverseReader {
  /** The key exists. */
  get(key: string): Row;
  scan(range: KeyRange): Iterable<Row>;
}

export class LastKey {
  /** `key` is null if the range is empty. */
  #known: { readonly range: KeyRange; key: string | null } | null = null;

  /** Call it when a key is added or deleted. */
  changed(key: string, exists: boolean): void {
    const known = this.#known;
    if (known === null) return;
    const { start, end } = known.range;
    if (!exists) {
      if (key === known.key) this.#known = null;
    } else if (compareKeys(key, known.key ?? start) >= 0 && compareKeys(key, end) < 0) {
      known.key = key;
    }
  }

  clear(): void {
    this.#known = null;
  }

  /** Yields the rows of `range` as `reader.scan` does: the last one first. */
  *scan(range: KeyRange, reader: ReverseReader): Generator<Row> {
    const { start, end } = range;
    if (this.#known?.range.start !== start || this.#known.range.end !== end) {
      const [last] = reader.scan(range);
      this.#known = { range, key: last?.key ?? null };
    }
    const { key } = this.#known;
    if (key === null) return;
    yield reader.get(key);
    yield* reader.scan({ start, end: key });
  }
}
