/**
 * Recomputes the indexes of values from the keys of a state. Equal hashes would miss a bug that all nodes share.
 *
 * This file reads the stored rows (`server/domains/indexes/state/index-rows.ts`) without the code of the product, except for the
 * encoding of a single field. It knows only what the simulated clients write: ASCII keys, and fields without dots.
 */

import { claim } from "../../lab/world/trace.ts";
import type { FieldValue } from "../../server/domains/indexes/state/field-index.ts";
import type { Row } from "../../server/state/commands/row.ts";
import { encodeField } from "../../server/domains/indexes/state/field-encoding.ts";
import type { IndexList, StoredIndex } from "../../server/domains/indexes/state/index-list.ts";
import type { IndexProgress } from "../../server/domains/indexes/state/index-rows.ts";

const utf8 = new TextDecoder();
/** Most values are the same in the next check. */
const texts = new WeakMap<Uint8Array, string>();

function textOf({ value }: Row): string {
  let text = texts.get(value);
  if (text === undefined) texts.set(value, (text = utf8.decode(value)));
  return text;
}

/** The rows of one index. */
class StoredRows {
  /** Each has the encoded fields, NUL and the key. */
  readonly entries = new Set<string>();
  readonly backRows = new Map<string, string>();
  progress: IndexProgress = { entries: 0, skipped: 0, after: null };
}

class SortedState {
  readonly values = new Map<string, string>();
  readonly byId = new Map<number, StoredRows>();
  list: IndexList<StoredIndex> = { lastId: 0, indexes: [], dropped: [] };
  queueEnds: readonly [number, number] = [0, 0];
  readonly parts = new Map<number, string[]>();

  add(row: Row): void {
    const { key } = row;
    if (!key.startsWith("\0")) return void this.values.set(key, textOf(row));
    const [name = "", number = ""] = key.split("/", 2);
    if (name === "\0index") {
      const { entries, backRows } = this.rowsOf(Number(number));
      const rest = key.slice(name.length + number.length + 2);
      if (rest.startsWith("e")) entries.add(rest.slice(1));
      else backRows.set(rest.slice(1), textOf(row));
    } else if (name === "\0index-progress")
      this.rowsOf(Number(number)).progress = JSON.parse(textOf(row));
    else if (key === "\0index-list") this.list = JSON.parse(textOf(row));
    else if (key === "\0index-removed") this.queueEnds = JSON.parse(textOf(row));
    else if (name === "\0index-removed")
      this.parts.set(Number.parseInt(number, 16), textOf(row).split("\0"));
  }

  rowsOf(id: number): StoredRows {
    const rows = this.byId.get(id) ?? new StoredRows();
    this.byId.set(id, rows);
    return rows;
  }
}

/** The work that is left for the steps. */
export interface IndexBacklog {
  readonly builds: number;
  readonly clears: number;
  readonly removedKeys: number;
}

/** Throws if an index does not match the keys. `rows` are all rows of a state, including the hidden rows. */
export function checkIndexes(rows: Iterable<Row>): IndexBacklog {
  const state = new SortedState();
  for (const row of rows) state.add(row);
  const { indexes, dropped } = state.list;
  for (const id of state.byId.keys()) {
    const isListed = [...indexes, ...dropped].some((each) => each.id === id);
    claim(isListed, () => `rows of the dropped index ${id} are left`);
  }
  const [first, end] = state.queueEnds;
  const numbers = [...state.parts.keys()];
  claim(
    numbers.length === end - first && numbers.every((each) => each >= first && each < end),
    () => `the queue of removed keys from ${first} to ${end} has the parts ${numbers.join()}`,
  );
  const removed = [...state.parts.values()].flat();
  for (const fieldIndex of indexes) {
    checkBackRows(state, fieldIndex, new Set(removed));
    checkEntries(fieldIndex.id, state.rowsOf(fieldIndex.id));
  }
  const [collision] = collisionsOf(state);
  claim(collision === undefined, () => `a unique index has one value for ${collision?.join()}`);
  const builds = indexes.filter(({ isReady, blocked }) => !isReady && !blocked).length;
  return { builds, clears: dropped.length, removedKeys: removed.length };
}

/** Each group of keys that have one value in a unique index. A build counts only the keys that it has passed. */
export function collisionsIn(rows: Iterable<Row>): string[][] {
  const state = new SortedState();
  for (const row of rows) if (!row.key.startsWith("\0index/")) state.add(row);
  return collisionsOf(state);
}

function collisionsOf(state: SortedState): string[][] {
  const holders = new Map<string, string[]>();
  for (const fieldIndex of state.list.indexes.filter(({ unique }) => unique)) {
    for (const [key, value] of state.values) {
      if (!isDue(state, fieldIndex, key)) continue;
      for (const tuple of tuplesIn(value, fieldIndex.fields) ?? []) {
        const name = JSON.stringify([fieldIndex.id, tuple]);
        if (!tuple.includes(null)) holders.set(name, [...(holders.get(name) ?? []), key]);
      }
    }
  }
  return [...holders.values()].filter((keys) => keys.length > 1);
}

const belongs = ({ prefix, flat }: StoredIndex, key: string): boolean =>
  key.startsWith(prefix) && !(flat && key.slice(prefix.length).includes("/"));

const isDue = (state: SortedState, fieldIndex: StoredIndex, key: string): boolean =>
  belongs(fieldIndex, key) &&
  (fieldIndex.isReady || key <= (state.rowsOf(fieldIndex.id).progress.after ?? ""));

function checkBackRows(
  state: SortedState,
  fieldIndex: StoredIndex,
  removed: ReadonlySet<string>,
): void {
  const { id } = fieldIndex;
  const { backRows } = state.rowsOf(id);
  for (const key of state.values.keys()) {
    claim(!isDue(state, fieldIndex, key) || backRows.has(key), () => `index ${id} lacks ${key}`);
  }
  for (const [key, stored] of backRows) {
    claim(belongs(fieldIndex, key), () => `index ${id} has ${key}, which it does not cover`);
    const value = state.values.get(key);
    if (value === undefined)
      claim(removed.has(key), () => `index ${id} has the removed key ${key}, which is not queued`);
    else
      claim(stored === fieldsIn(value, fieldIndex), () => `index ${id} has old fields of ${key}`);
  }
}

/** The fields of each entry. Null if the value is no JSON object. Only the first field may be an array. */
function tuplesIn(
  value: string,
  [first = "", ...others]: readonly string[],
): FieldValue[][] | null {
  if (!value.startsWith("{") || !value.endsWith("}")) return null;
  const object = JSON.parse(value) as Record<string, FieldValue>;
  const rest = others.map((name) => object[name] ?? null);
  if (!first.endsWith("[]")) return [[object[first] ?? null, ...rest]];
  const elements = new Set([object[first.slice(0, -2)] ?? []].flat());
  return Array.from(elements, (element) => [element, ...rest]);
}

/** The text of a back row. */
function fieldsIn(value: string, { fields, unique }: StoredIndex): string {
  const entries = tuplesIn(value, fields)?.map((tuple) => tuple.map(encodeField).join(""));
  const isStrict = unique === true || fields.join().includes("[]");
  return entries === undefined ? "" : entries.join("\0") + (isStrict ? "\0" : "");
}

function checkEntries(id: number, { entries, backRows, progress }: StoredRows): void {
  let [skipped, named] = [0, 0];
  for (const [key, text] of backRows) {
    if (text === "") skipped++;
    for (const fields of text.split("\0").filter((each) => each !== "")) {
      claim(entries.has(`${fields}\0${key}`), () => `index ${id} lacks an entry of ${key}`);
      named++;
    }
  }
  claim(entries.size === named, () => `index ${id} has an entry without a back row`);
  claim(
    progress.entries === entries.size && progress.skipped === skipped,
    () =>
      `index ${id} has ${entries.size} entries and ${skipped} skipped keys, but counts ${JSON.stringify(progress)}`,
  );
}
