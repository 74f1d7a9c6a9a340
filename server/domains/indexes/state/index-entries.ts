/** Changes the entries of one index, with their back rows and their counts. */

import { noBytes } from "../../../state/commands/row.ts";
import type { RowReader } from "../../../state/rows/rows.ts";
import { encodeFields, tuplesOf, type JsonObject } from "./field-encoding.ts";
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

/** The text of a back row. */
export function fieldsOf({ paths, isStrict }: FieldIndex, object: JsonObject | null): string {
  if (object === null) return skippedFields;
  if (!isStrict) return encodeFields(object, paths);
  return `${tuplesOf(object, paths)
    .map(({ encoded }) => encoded)
    .join("\0")}\0`;
}

/** The encoded fields of each entry that the text of a back row names. */
export const entriesIn = (fields: string | null): string[] =>
  fields === null ? [] : fields.split("\0").filter((each) => each !== "");

/** The entries of the back row `fields` that the back row `other` lacks. */
export function entriesOnlyIn(fields: string | null, other: string | null): string[] {
  const shared = entriesIn(other);
  return entriesIn(fields).filter((each) => !shared.includes(each));
}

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

  /** `fields` is null if the key no longer exists. Returns whether a row has changed. */
  set(key: string, fields: string | null): boolean {
    const before = storedFields(this.#write.rows, this.#id, key);
    if (before === fields) return false;
    const { rows, revision } = this.#write;
    const [removed, added] = [entriesOnlyIn(before, fields), entriesOnlyIn(fields, before)];
    for (const each of removed) rows.remove(entryKey(this.#id, each, key));
    if (fields === null) rows.remove(backKey(this.#id, key));
    else putText(this.#write, backKey(this.#id, key), fields);
    for (const each of added)
      rows.put({ key: entryKey(this.#id, each, key), value: noBytes, contentType: null }, revision);
    this.#addedEntries += added.length - removed.length;
    this.#addedSkipped += Number(fields === skippedFields) - Number(before === skippedFields);
    this.#changedRows += 1 + removed.length + added.length;
    return true;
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
