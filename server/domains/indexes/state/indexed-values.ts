/**
 * # Indexes of values
 *
 * An index orders the keys under a prefix by fields of their JSON values. It consists of ordinary hidden rows (`index-rows.ts`),
 * so hashes, snapshots, backups and standbys have it without knowing it. Only a strict index can reject a write
 * (`strict-indexes.ts`).
 *
 *   put ───────────────────────────────► moves the entry of its key at once
 *   removal ─► queue of removed keys ──► a *sweep* slice deletes the entry later
 *   create ──► *build* slices ──────────► add the entries of older keys; then the index is *ready*
 *   upgrade ─► *widen* slices ──────────► add the keys that a strict index of 2.0.0 has omitted
 *   drop ────► *clear* slices ──────────► delete its rows
 *
 * Invariant: in a ready index, each existing key has exactly the entries of its current value. Every other entry is *dead*: its
 * key does not exist, and is in the queue. Queries skip dead entries (`index-view.ts`).
 *
 * A removal leaves its entries, because one command can remove 10,000 keys, whose entries are scattered over the disk.
 *
 * The leader proposes the slices (`server/replica/loop/slices.ts`). A slice names no keys. It reads the rows when it is
 * applied, so it may be lost or repeated (`slices.ts`).
 */

import type { Index } from "../../../raft/entry.ts";
import type { RowRevisions } from "../../../state/commands/row.ts";
import { RowsLayer } from "../../../state/rows/rows-layer.ts";
import type { NewRow, Rows, ValueChecks } from "../../../state/rows/rows.ts";
import type { JsonObject } from "./field-encoding.ts";
import { fieldsOf, IndexEntries } from "./index-entries.ts";
import {
  covers,
  type DecodedList,
  type FieldIndex,
  indexesCovering,
  indexListIn,
  isCovered,
} from "./index-list.ts";
import type { IndexWrite } from "./index-rows.ts";
import { addRemovedKeys } from "./removed-keys.ts";
import { buildBytesMax, extraEntriesIn, extraEntriesMax, sliceKeys } from "./slices.ts";
import {
  checksOf,
  claimPrefixesOf,
  holdersAt,
  isIndexed,
  type IndexRules,
} from "./strict-indexes.ts";
import { workloadOf, type Workload } from "../../../state/rows/memos.ts";
import type { OpenLayer } from "../../../state/keys/execute.ts";

export interface IndexedWrite extends IndexWrite {
  readonly list: DecodedList;
  readonly work: Workload;
  readonly rules: IndexRules;
}

export const indexLayer: OpenLayer = (watched, { entry, rules }, rows) => {
  const list = indexListIn(rows);
  if (list.indexes.length === 0) return null;
  const work = workloadOf(rows);
  return new IndexedValues(watched, {
    rows,
    revision: entry.index,
    list,
    work,
    rules: rules.indexes,
  });
};

/** The rows of one command for keys, which keep the indexes. Call `finish` after the last change. */
class IndexedValues extends RowsLayer {
  readonly #write: IndexedWrite;
  readonly #checks: ValueChecks | undefined;
  readonly #entries = new Map<number, IndexEntries>();
  readonly #removed: string[] = [];

  constructor(watched: Rows, write: IndexedWrite) {
    super(watched);
    this.#write = write;
    this.#checks = checksOf(write.rows, write.list, write.rules);
  }

  override get checks(): ValueChecks | undefined {
    return this.#checks;
  }

  override put(row: NewRow, revision: Index): RowRevisions | null {
    const before = super.put(row, revision);
    let object: JsonObject | null | undefined;
    for (const fieldIndex of this.#write.list.indexesAt(row.key)) {
      // Slices may have to visit a new key. Bytes limit a build slice too, and so do long arrays.
      if (before === null)
        this.#write.work.slices +=
          1 / sliceKeys + (fieldIndex.isReady ? 0 : row.value.byteLength / buildBytesMax);
      if (!covers(fieldIndex, row.key)) continue;
      if (object === undefined) object = this.#write.rules.objectIn(row.value);
      const fields = fieldsOf(fieldIndex, object);
      if (before === null && fieldIndex.isStrict)
        this.#write.work.slices += extraEntriesIn(fields) / extraEntriesMax;
      if (!isIndexed(this.#write.rows, fieldIndex, row.key)) continue;
      const hasChanged = this.#entriesOf(fieldIndex.id).set(row.key, fields);
      if (hasChanged) this.#removeDeadHolders(fieldIndex, object);
    }
    return before;
  }

  #removeDeadHolders(fieldIndex: FieldIndex, object: JsonObject | null): void {
    const { rows } = this.#write;
    for (const prefix of claimPrefixesOf(fieldIndex, object)) {
      for (const key of holdersAt(rows, prefix))
        if (rows.revisions(key) === null) this.#entriesOf(fieldIndex.id).set(key, null);
    }
  }

  override remove(key: string, why?: "delete" | "expire"): RowRevisions | null {
    const before = super.remove(key, why);
    if (before !== null && isCovered(this.#write.list, key)) this.#removed.push(key);
    return before;
  }

  finish(): void {
    for (const entries of this.#entries.values()) this.#write.work.rows += entries.finish();
    if (this.#removed.length === 0) return;
    const ids = new Set<number>();
    for (const key of this.#removed)
      for (const { id } of indexesCovering(this.#write.list, key)) ids.add(id);
    addRemovedKeys(this.#write, this.#removed, [...ids]);
  }

  #entriesOf(id: number): IndexEntries {
    const entries = this.#entries.get(id) ?? new IndexEntries(this.#write, id);
    this.#entries.set(id, entries);
    return entries;
  }
}
