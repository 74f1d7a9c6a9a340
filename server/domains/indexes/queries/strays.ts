/**
 * An index has a field as it is stored, and a query sees the field as it is read. A *stray* is an entry for which the two differ, so
 * that it lies outside of the runs although its row may belong to the result. Older code has stored it in one of two ways:
 *
 *   another type       "5" where `storedTypes` has only numbers. The filter then fails the query, as it does without an index.
 *   another spelling   " Ada" where `foldings` make "ada" of it. The filter then finds the row.
 *
 * After its runs, a plan *searches* each such field by which it narrows or sorts. A search skips the other entries, so it costs a
 * few seeks in an index without strays.
 *
 * An entry does not tell a stored null from a missing field, or an instant with an offset from its neighbours. To find these strays,
 * each query would have to read the other entries too. So a search leaves the nulls at the first row that lacks the field, and
 * takes all texts for instants.
 */

import { folderOf } from "../../../../client/wire/foldings.ts";
import { textAfterPrefix } from "../../../../client/wire/key-order.ts";
import {
  fieldReader,
  foldingsOf,
  storedTypesOf,
  type Place,
  type RowOrder,
  type Scalar,
  type StoredType,
  type WireQuery,
} from "../../../../client/wire/query.ts";
import { afterPrefix, compareKeys, type KeyRange } from "../../../state/commands/key-range.ts";
import type { Row } from "../../../state/commands/row.ts";
import { encodeField, objectIn, textStart, typePrefixOf } from "../state/field-encoding.ts";
import { fieldTextLengthMax } from "../state/field-index.ts";
import type { FieldIndex } from "../state/index-list.ts";
import { entriesPrefix } from "../state/index-rows.ts";
import { entryRange } from "../state/index-view.ts";
import { decodeFields } from "./entry-fields.ts";
import { FoldedTexts, lastWith, type TextRange } from "./folded-texts.ts";
import type { Run } from "./plan.ts";
import { fitsEntry, unlessUnknown } from "./required-tests.ts";
import { compareStart } from "./run-range.ts";

/** The field after `run.equals`, by which a plan narrows or sorts. */
export interface Narrowing {
  readonly run: Run;
  /** The values for which the plan has runs. Without them, `run` is a run of the plan. */
  readonly values?: readonly Scalar[];
}

/** The places between which the rows of a page lie. */
interface Window {
  readonly order: RowOrder;
  readonly after: Place | null;
  readonly bound: Place | null;
}

export interface Search {
  readonly range: KeyRange;
  /** Null for a stray. For another entry, the start of the part that is left to search. */
  skip(entry: string, row: Row): string | null;
  /** Leaves out the strays that cannot be on the page. */
  narrow?(window: Window): void;
}

export const mayStray = (field: string, query: WireQuery): boolean =>
  storedTypesOf(field, query) !== undefined || foldingsOf(field, query) !== undefined;

/** Whether a read shows this stored value of the field as it is spelled. */
export function keepsSpelling(field: string, stored: Scalar, query: WireQuery): boolean {
  const foldings = foldingsOf(field, query);
  return typeof stored !== "string" || !foldings || folderOf(foldings)(stored) === stored;
}

/** The value that an entry has after the fields of `run.equals`. */
export const nextValueOf = ({ id }: FieldIndex, { equals }: Run, entry: string): Scalar =>
  decodeFields(entry.slice(entriesPrefix(id).length, entry.lastIndexOf("\0")))?.[equals.length] ??
  null;

export function searchesOf(index: FieldIndex, query: WireQuery, narrowing: Narrowing): Search[] {
  const { run, values } = narrowing;
  const field = index.fields[run.equals.length] as string;
  const types = storedTypesOf(field, query);
  const ranges = values?.flatMap((it) => (typeof it === "string" ? { least: it, most: it } : []));
  const texts = foldingsOf(field, query) === undefined ? [] : (ranges ?? textsOf(run));
  return [
    ...(types === undefined ? [] : [typeSearch(index, run, types)]),
    ...texts.map((range) => spellingSearch(index, query, { run, range })),
  ];
}

function textsOf({ start = "", end }: Run): TextRange[] {
  if (typeof start !== "string" || (end !== undefined && typeof end !== "string")) return [];
  const isBeginning = end === textAfterPrefix(start);
  return [{ least: start, most: isBeginning ? lastWith(start) : (end ?? lastWith("")) }];
}

function typeSearch(index: FieldIndex, run: Run, types: readonly StoredType[]): Search {
  const range = entryRange(index.id, { equals: run.equals });
  const field = index.fields[run.equals.length] as string;
  function isStray(value: Scalar, row: Row): boolean {
    if (value !== null) {
      const isInstant = typeof value === "string" && types.includes("instant");
      return !isInstant && !types.includes(typeof value as StoredType);
    }
    const read = fieldReader(field, { storedTypes: { [field]: types } });
    return unlessUnknown(() => read(objectIn(row.value) ?? {}, "")) === "unknown";
  }
  return {
    range,
    skip(entry, row) {
      const value = nextValueOf(index, run, entry);
      return isStray(value, row) ? null : afterPrefix(range.start + typePrefixOf(value));
    },
  };
}

function spellingSearch(
  index: FieldIndex,
  query: WireQuery,
  { run, range: wanted }: { readonly run: Run; readonly range: TextRange },
): Search {
  const foldings = foldingsOf(index.fields[run.equals.length] as string, query) ?? [];
  const fixed = entryRange(index.id, { equals: run.equals }).start;
  const range = entryRange(index.id, { equals: run.equals, start: "" });
  let texts: FoldedTexts | null = new FoldedTexts(foldings, wanted);
  return {
    range,
    skip(entry) {
      const text = nextValueOf(index, run, entry) as string;
      if (fitsEntry(text) ? texts?.has(text) : texts?.mayBegin(text)) return null;
      const next = texts?.after(text);
      return next === undefined ? range.end : fixed + encodeField(next).slice(0, -1);
    },
    narrow(window) {
      const narrowed = textsOnPage(run, wanted, window);
      texts = narrowed && new FoldedTexts(foldings, narrowed);
    },
  };
}

/** Null if the page has no text of the range. */
function textsOnPage(
  run: Run,
  range: TextRange,
  { order, after, bound }: Window,
): TextRange | null {
  const { leads, depth, reverse } = run;
  let { least, most } = range;
  for (const [place, sign] of [[after, -1] as const, [bound, 1] as const]) {
    if (place === null || depth === leads.length) continue;
    const text = place[leads.length];
    if (typeof text !== "string" || compareStart(order, leads, place) !== 0) {
      // All texts of the run are on one side of this place.
      if (sign * compareStart(order, [...leads, ""], place) > 0) return null;
    } else if (sign < 0 !== reverse) {
      const first = textStart(text, fieldTextLengthMax);
      if (compareKeys(first, least) > 0) least = first;
    } else {
      // A place has only the beginning of a long text.
      const last = fitsEntry(text) ? text : lastWith(textStart(text, fieldTextLengthMax));
      if (compareKeys(last, most) < 0) most = last;
    }
  }
  return compareKeys(least, most) <= 0 ? { least, most } : null;
}
