/**
 * An index has a text as it is stored, and a query sees it with its `foldings`. A *stray* is an entry for which the two differ, as
 * " Ada" and "ada" do. It lies outside of the runs, although its row may belong to the result.
 *
 * After its runs, a plan *searches* each such field by which it narrows or sorts. A search skips the other entries, so it costs a
 * few seeks in an index without strays.
 *
 * A *gap* reaches from a seek to the next entry that is no stray. Each stray lies in a gap, also one that is written later. So the
 * gaps are the conditions of a transaction.
 */

import { folderOf, type Folding } from "../../../../client/wire/foldings.ts";
import { textAfterPrefix } from "../../../../client/wire/key-order.ts";
import {
  foldingsOf,
  type Place,
  type RowOrder,
  type Scalar,
  type WireQuery,
} from "../../../../client/wire/query.ts";
import { compareKeys, type KeyRange } from "../../../state/commands/key-range.ts";
import { encodeField, textStart } from "../state/field-encoding.ts";
import { fieldTextLengthMax } from "../state/field-index.ts";
import type { FieldIndex } from "../state/index-list.ts";
import { entriesPrefix } from "../state/index-rows.ts";
import { entryRange } from "../state/index-view.ts";
import { decodeFields } from "./entry-fields.ts";
import { FoldedTexts, lastWith, type TextRange } from "./folded-texts.ts";
import type { Run } from "./plan.ts";
import { fitsEntry } from "./required-tests.ts";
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

interface Gap {
  readonly start: string;
  /** Missing if the gap reaches beyond the last text. */
  end?: string;
  /** The strays in it. */
  count: number;
}

export const mayStray = (field: string, query: WireQuery): boolean =>
  foldingsOf(field, query) !== undefined;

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
  const ranges = values?.flatMap((it) => (typeof it === "string" ? { least: it, most: it } : []));
  return (ranges ?? textsOf(run)).map((wanted) => new Search(index, query, run, wanted));
}

function textsOf({ start = "", end }: Run): TextRange[] {
  if (typeof start !== "string" || (end !== undefined && typeof end !== "string")) return [];
  const isBeginning = end === textAfterPrefix(start);
  return [{ least: start, most: isBeginning ? lastWith(start) : (end ?? lastWith("")) }];
}

export class Search {
  readonly range: KeyRange;
  /** Empty outside of a transaction. */
  readonly gaps: Gap[];
  readonly #index: FieldIndex;
  readonly #run: Run;
  readonly #foldings: readonly Folding[];
  readonly #wanted: TextRange;
  #texts: FoldedTexts | null;

  constructor(index: FieldIndex, query: WireQuery, run: Run, wanted: TextRange) {
    this.range = entryRange(index.id, { equals: run.equals, start: "" });
    this.gaps = query.conditions === true ? [{ start: "", count: 0 }] : [];
    this.#index = index;
    this.#run = run;
    this.#foldings = foldingsOf(index.fields[run.equals.length] as string, query) ?? [];
    this.#wanted = wanted;
    this.#texts = new FoldedTexts(this.#foldings, wanted);
  }

  /** Leaves out the strays that cannot be on the page. */
  narrow(window: Window): void {
    const narrowed = textsOnPage(this.#run, this.#wanted, window);
    this.#texts = narrowed && new FoldedTexts(this.#foldings, narrowed);
  }

  isStray(entry: string): boolean {
    const text = nextValueOf(this.#index, this.#run, entry) as string;
    return (fitsEntry(text) ? this.#texts?.has(text) : this.#texts?.mayBegin(text)) === true;
  }

  noteStray(): void {
    const gap = this.gaps.at(-1);
    if (gap !== undefined) gap.count++;
  }

  /** Passes an entry that is no stray. Returns the start of the part that is left to search. */
  pass(entry: string): string {
    const text = nextValueOf(this.#index, this.#run, entry) as string;
    const [next, gap] = [this.#texts?.after(text), this.gaps.at(-1)];
    if (gap !== undefined) gap.end = text;
    if (next === undefined) return this.range.end;
    if (gap?.start === text && gap.count === 0) this.gaps.pop();
    if (gap !== undefined) this.gaps.push({ start: next, count: 0 });
    const fixed = entryRange(this.#index.id, { equals: this.#run.equals }).start;
    return fixed + encodeField(next).slice(0, -1);
  }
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
      // An entry has only the beginning of a long text.
      const last = fitsEntry(text) ? text : lastWith(textStart(text, fieldTextLengthMax));
      if (compareKeys(last, most) < 0) most = last;
    }
  }
  return compareKeys(least, most) <= 0 ? { least, most } : null;
}
