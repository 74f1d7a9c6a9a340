/** Changes the entries of one index, with their back rows and their counts. */

import { noBytes } from "../commands/row.ts";
import type { RowReader } from "../rows/rows.ts";
import { encodeFields, type JsonObject } from "./field-encoding.ts";
import type { FieldIndex } from "./index-list.ts";
import {
  backKey,
  entryKey,
  progressIn,
  putProgress,
  putText,
  textOf,
  type IndexWrite,
} from "./index-rows.ts";

/** The encoded fields of a value that is no JSON object. */
export const skippedFields = "";

export const fieldsOf = ({ paths }: FieldIndex, object: JsonObject | null): string =>
  object === null ? skippedFields : encodeFields(object, paths);

/** The encoded fields that the index has for a key. Null if it does not know the key. */
export function storedFields(rows: RowReader, id: number, key: string): string | null {
  const back = rows.get(backKey(id, key));
  return back && textOf(back);
}

/** Serves one log entry. Call `finish` after the last change. */
export class IndexEntries {
  readonly #write: IndexWrite;
  readonly #id: number;
  #addedEntries = 0;
  #addedSkipped = 0;
  #changedRows = 0;

  constructor(write: IndexWrite, id: number) {
    this.#write = write;
    this.#id = id;
  }

  /** `fields` is null if the key no longer exists. */
  set(key: string, fields: string | null): void {
    const before = storedFields(this.#write.rows, this.#id, key);
    if (before === fields) return;
    this.#changedRows++;
    if (before !== null) this.#remove(key, before);
    if (fields === null) this.#write.rows.remove(backKey(this.#id, key));
    else this.#add(key, fields);
  }

  #remove(key: string, fields: string): void {
    if (fields === skippedFields) return void this.#addedSkipped--;
    this.#write.rows.remove(entryKey(this.#id, fields, key));
    this.#addedEntries--;
    this.#changedRows++;
  }

  #add(key: string, fields: string): void {
    const { rows, revision } = this.#write;
    putText(this.#write, backKey(this.#id, key), fields);
    if (fields === skippedFields) return void this.#addedSkipped++;
    rows.put({ key: entryKey(this.#id, fields, key), value: noBytes, contentType: null }, revision);
    this.#addedEntries++;
    this.#changedRows++;
  }

  /** Stores the counts. Returns the number of changed rows. */
  finish(): number {
    if (this.#addedEntries !== 0 || this.#addedSkipped !== 0) {
      const { entries, skipped, after } = progressIn(this.#write.rows, this.#id);
      putProgress(this.#write, this.#id, {
        entries: entries + this.#addedEntries,
        skipped: skipped + this.#addedSkipped,
        after,
      });
    }
    return this.#changedRows;
  }
}
