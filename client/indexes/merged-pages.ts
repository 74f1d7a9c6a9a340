/**
 * Merges the queries for the spellings of an equality (`spellings.ts`) into one listing, in the order of the remaining fields.
 *
 * The *parts* are read one after the other, and the given spelling first. A write moves a key only from that spelling to the stored
 * one, so it cannot hide the key from both.
 *
 * A page may end within a page of a part. So the cursor has, for each part, the cursor of its page and the place of its last row.
 */

import type { Page, RowFilter } from "../keys/listing.ts";
import { attempt } from "../values/attempt.ts";
import { entryOfJson, type Entry, type JsonEntry } from "../values/entry.ts";
import { badArgument } from "../values/error.ts";
import { compareAsNodes } from "../wire/key-order.ts";
import type { Defaults } from "../wire/query.ts";
import { shardHash } from "../wire/shard-key.ts";
import type { FieldValue } from "./field-types.ts";
import { shownAt } from "./index-defaults.ts";
import { indexedJsonIn } from "./stored-fields.ts";

/** The values by which a row is sorted. The last one is its key. */
type Place = readonly FieldValue[];

export interface MergeOrder {
  /** All fields of the index. */
  readonly fields: readonly string[];
  /** The number of fields that `equals` fixes. */
  readonly fixed: number;
  readonly reverse: boolean;
  readonly defaults: Defaults;
}

/** Among equal rows, the given spelling comes first. But an array can have both spellings, and its key must get one place. */
function placeOf({ key, value }: Entry, part: number, order: MergeOrder): Place {
  const { fields, fixed, reverse } = order;
  const json = fixed < fields.length ? indexedJsonIn(value) : undefined;
  const rank = fields.some((field) => field.includes("[]")) ? 0 : reverse ? -part : part;
  return [...fields.slice(fixed).map((field) => shownAt(json, field, order.defaults)), rank, key];
}

const typeOrder = ["object", "boolean", "number", "string"];

function compareValues(one: FieldValue, other: FieldValue): number {
  if (typeof one === "string" && typeof other === "string") return compareAsNodes(one, other);
  const byType = typeOrder.indexOf(typeof one) - typeOrder.indexOf(typeof other);
  return byType || Number(one) - Number(other);
}

function comparePlaces(one: Place, other: Place, { reverse }: MergeOrder): number {
  const differences = one.map((value, at) => compareValues(value, other[at] ?? null));
  return (differences.find((each) => each !== 0) ?? 0) * (reverse ? -1 : 1);
}

/** Merges whole lists, one for each spelling. */
export function mergedEntries(lists: readonly (readonly Entry[])[], order: MergeOrder): Entry[] {
  const placed = lists
    .flatMap((list, part) => list.map((entry) => ({ entry, place: placeOf(entry, part, order) })))
    .sort((one, other) => comparePlaces(one.place, other.place, order));
  return [...new Map(placed.map(({ entry }) => [entry.key, entry])).values()];
}

export interface Merge extends MergeOrder {
  /** Each function returns the pages of one spelling, with their values. */
  readonly parts: readonly ((cursor: string | undefined, limit: number) => AsyncIterable<Page>)[];
  /** Identifies the query, so that the cursor of another query is rejected. */
  readonly query: string;
  readonly cursor: string | undefined;
  readonly limit: number;
  readonly filter: RowFilter | undefined;
}

/** The cursor of the page with the next row, and the place of the last row that was taken from this page. Null after the last row. */
type PartCursor = readonly [page: string | null, taken: Place | null] | null;

class Part {
  cursor: PartCursor;
  /** The rows of the page that are left. */
  rows: { readonly row: JsonEntry; readonly place: Place }[] = [];
  revisions: readonly number[] = [];
  #nextPage: string | undefined;
  readonly #merge: Merge;
  readonly #number: number;

  constructor(merge: Merge, number: number, cursor: PartCursor) {
    this.#merge = merge;
    this.#number = number;
    this.cursor = cursor;
  }

  get needsPage(): boolean {
    return this.rows.length === 0 && this.cursor !== null;
  }

  async readPage(limit: number): Promise<void> {
    const [merge, number] = [this.#merge, this.#number];
    const [from, taken] = this.cursor ?? [null, null];
    for await (const page of merge.parts[number]?.(from ?? undefined, limit) ?? []) {
      const rows = page.rows.map((row) => ({
        row,
        place: placeOf(entryOfJson(row), number, merge),
      }));
      const orders = rows.map(({ place }) => (taken ? comparePlaces(place, taken, merge) : 1));
      // The nodes sort long texts only by their beginning, so the taken row is the better mark, if it is still there.
      const next = orders.indexOf(0) + 1 || orders.findIndex((order) => order > 0);
      this.rows = next < 0 ? [] : rows.slice(next);
      this.revisions = page.revisions;
      this.#nextPage = page.cursor;
      break;
    }
    // The page may be shorter than the one from which the rows were taken.
    if (this.rows.length === 0) this.#leavePage(taken);
  }

  take(): void {
    const place = this.rows.shift()?.place ?? null;
    if (this.rows.length === 0) this.#leavePage(null);
    else this.cursor = [this.cursor?.[0] ?? null, place];
  }

  #leavePage(taken: Place | null): void {
    this.cursor = this.#nextPage === undefined ? null : [this.#nextPage, taken];
  }
}

export async function* mergedPages(merge: Merge): AsyncGenerator<Page, void> {
  const parts = partCursorsIn(merge).map((cursor, number) => new Part(merge, number, cursor));
  const hasRows = (): boolean => parts.some(({ cursor }) => cursor !== null);
  for (let left = merge.limit; left > 0 && hasRows();) {
    for (const part of parts) while (part.needsPage) await part.readPage(merge.limit);
    const revisions = oldestRevisions(parts);
    const rows: JsonEntry[] = [];
    while (rows.length < left && !parts.some(({ needsPage }) => needsPage)) {
      const row = takeFirst(parts, merge);
      if (row === undefined) break;
      // A key that a write has respelled can be in the pages of two parts.
      const kept = merge.filter?.select([row], revisions) ?? [row];
      merge.filter?.remember(kept);
      rows.push(...kept);
    }
    left -= rows.length;
    const cursors = parts.map(({ cursor }) => cursor);
    yield {
      rows,
      prefixes: [],
      revisions,
      cursor: hasRows() ? cursorOf(merge, cursors) : undefined,
    };
  }
}

function takeFirst(parts: readonly Part[], order: MergeOrder): JsonEntry | undefined {
  const heads = parts.flatMap((part) => (part.rows[0] ? [{ part, ...part.rows[0] }] : []));
  const [first] = heads.sort((one, other) => comparePlaces(one.place, other.place, order));
  for (const { part, place } of heads)
    if (first !== undefined && comparePlaces(place, first.place, order) === 0) part.take();
  return first?.row;
}

const oldestRevisions = (parts: readonly Part[]): readonly number[] =>
  parts
    .map(({ revisions }) => revisions)
    .filter(({ length }) => length > 0)
    .reduce((oldest, each) => oldest.map((revision, at) => Math.min(revision, each[at] ?? 0)));

const hashOf = ({ query, reverse }: Merge): number => shardHash(`${reverse} ${query}`);

/** Like a cursor of the nodes, it is base64url. */
const cursorOf = (merge: Merge, cursors: readonly PartCursor[]): string =>
  btoa(encodeURI(JSON.stringify([hashOf(merge), ...cursors])))
    .replaceAll("+", "-")
    .replaceAll("/", "_")
    .replaceAll("=", "");

const isPartCursor = (json: unknown): json is PartCursor =>
  json === null ||
  (Array.isArray(json) &&
    (json[0] === null || typeof json[0] === "string") &&
    (json[1] === null || Array.isArray(json[1])));

function partCursorsIn(merge: Merge): readonly PartCursor[] {
  const { cursor, parts } = merge;
  if (!cursor) return parts.map(() => [null, null]);
  const decode = (): unknown[] => [
    ...JSON.parse(decodeURI(atob(cursor.replaceAll("-", "+").replaceAll("_", "/")))),
  ];
  const [hash, ...cursors] = attempt(decode)?.value ?? [];
  if (hash === hashOf(merge) && cursors.length === parts.length && cursors.every(isPartCursor))
    return cursors;
  const advice = "keep the values, bounds and direction with the cursor";
  throw badArgument(`the \`cursor\` belongs to another query; ${advice}`, "cursor");
}
