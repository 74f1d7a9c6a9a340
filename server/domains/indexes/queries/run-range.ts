/** The entries or keys of a run, and the condition that they are unchanged. */

import { indexedStartOf, type Place, type RowOrder } from "../../../../client/wire/query.ts";
import { afterPrefix, compareKeys, type KeyRange } from "../../../state/commands/key-range.ts";
import { rangeBehind } from "../../../state/keys/listing.ts";
import { rangeOf } from "../../../store/options.ts";
import { encodeField } from "../state/field-encoding.ts";
import { definitionOf } from "../state/field-index.ts";
import { entryRange } from "../state/index-view.ts";
import type { Plan, PrefixQuery, Run } from "./plan.ts";
import { fitsEntry } from "./required-tests.ts";

export const emptyRange: KeyRange = { start: "", end: "" };

export function rangeOfRun(prefix: string, { index }: Plan, run: Run): KeyRange {
  if (index !== null) return entryRange(index.id, run);
  const { start, end } = run;
  return rangeOf({
    prefix,
    ...(typeof start === "string" && { start }),
    ...(typeof end === "string" && { end }),
  });
}

/** The beginning of the entries that a run with `skipsNull` leaves out. */
export const nullsOf = ({ index }: Plan, { equals, skipsNull }: Run): string | null =>
  index !== null && skipsNull === true
    ? entryRange(index.id, { equals: [...equals, null] }).start
    : null;

/** Compares the first terms of a row with those of `place`. */
export const compareStart = ({ compare }: RowOrder, start: Place, place: Place): number =>
  compare([...start, ...place.slice(start.length)], place);

/** The position of the first long text among the terms by which an index sorts the run, or -1. The entries are in order only up to the beginning of that text. */
function longTextIn({ leads, depth, isSorted }: Run, place: Place, query: PrefixQuery): number {
  // A listing sorts as its index does.
  if (query.isListing === true) return -1;
  const end = depth - Number(isSorted);
  return place.findIndex((value, at) => at >= leads.length && at < end && !fitsEntry(value));
}

/** Whether all rows of the run after the row at `place` are also after `bound`. */
export function hasPassed(
  run: Run,
  place: Place,
  bound: Place,
  { query, order }: Pick<Seek, "query" | "order">,
): boolean {
  const { leads, depth, isSorted } = run;
  const long = longTextIn(run, place, query);
  if (long < 0) {
    const side = compareStart(order, [...leads, ...place.slice(leads.length, depth)], bound);
    return side > 0 || (side === 0 && isSorted);
  }
  const cut = (whole: Place): Place => whole.with(long, indexedStartOf(whole[long] ?? null));
  return (
    compareStart(order, [...leads, ...cut(place).slice(leads.length, long + 1)], cut(bound)) > 0
  );
}

interface Seek {
  readonly query: PrefixQuery;
  readonly plan: Plan;
  readonly order: RowOrder;
  /** The place of the cursor. */
  readonly after: Place | null;
}

/** The part of a run that can have rows of the page. */
export function rangeToScan(run: Run, { query, plan, order, after }: Seek): KeyRange {
  const whole = rangeOfRun(query.prefix, plan, run);
  // A condition cannot leave out the entries with null, so they are counted.
  const nulls = query.conditions === true ? null : nullsOf(plan, run);
  const range = nulls === null ? whole : rangeBehind(whole, nulls, false, true);
  if (after === null) return range;
  const { leads, reverse } = run;
  const long = longTextIn(run, after, query);
  const { depth, isSorted } = long < 0 ? run : { depth: long + 1, isSorted: false };
  let side = compareStart(order, leads, after);
  if (side === 0 && nulls !== null && after[leads.length] === null)
    side = compareStart(order, [...leads, false], after);
  if (side !== 0 || depth === leads.length) return side < 0 ? emptyRange : range;

  const values = after.slice(leads.length, depth);
  const key = isSorted ? query.prefix + String(values.pop()) : "";
  if (plan.index === null) return rangeBehind(range, key, reverse);
  const fields =
    entryRange(plan.index.id, { equals: run.equals }).start + values.map(encodeField).join("");
  if (isSorted) return rangeBehind(range, `${fields}\0${key}`, reverse);
  // Without the end of a text, this also begins the entries of a strict index that have a hash.
  const lead = typeof values.at(-1) === "string" ? fields.slice(0, -1) : fields;
  if (reverse) return rangeBehind(range, afterPrefix(lead), true);
  return compareKeys(lead, range.start) > 0 ? { ...range, start: lead } : range;
}

/** The condition `unchanged` as JSON. `last` is the key at which the run has ended early. */
export function conditionOf(
  prefix: string,
  { index }: Plan,
  { equals, start, end, reverse }: Pick<Run, "equals" | "start" | "end" | "reverse">,
  seen: { readonly revision: number; readonly count: number; readonly last: string | undefined },
): object {
  const { prefix: _, ...definition } = index === null ? { prefix } : definitionOf(index);
  const selection = index === null ? { start, end } : { ...definition, equals, start, end };
  return { prefix, unchanged: { ...selection, reverse, ...seen } };
}
