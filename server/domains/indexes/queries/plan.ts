/**
 * Chooses the ranges that a query scans. A *plan* is an index, or the keys themselves, with one *run* for each range. It only
 * narrows and orders the scan: the filter still sees each row, so a plan never changes a result.
 *
 * The *terms* of a query are its orders, and then the key. A run is sorted by the first `depth` terms, and ends when its rows have
 * passed the end of the page in those terms.
 *
 * An index has null for a missing field, but the query sees a default there. So the entries with null get runs of their own.
 * It also has null for an array or an object, which the filter tells from null. Older values can lie outside of the runs. The scan
 * searches for older spellings (`strays.ts`), and an audit for older types comes before the scan (`type-audits.ts`).
 */

import { Buffer } from "node:buffer";
import { textAfterPrefix } from "../../../../client/wire/key-order.ts";
import { defaultMayHave } from "../../../../client/wire/missing-fields.ts";
import {
  isConnective,
  keyField,
  queryLimits,
  type EvaluatedQuery,
  type Order,
  type Scalar,
  type WireQuery,
} from "../../../../client/wire/query.ts";
import { afterKey } from "../../../state/commands/key-range.ts";
import { keyBytesMax } from "../../../state/commands/row.ts";
import { indexFieldsMax, isFieldPath } from "../state/field-index.ts";
import type { FieldIndex } from "../state/index-list.ts";
import type { FieldSelection } from "../state/index-view.ts";
import {
  boundsOf,
  fieldsIn,
  fitsEntry,
  passes,
  requiredIn,
  shownForNull,
  valuesOf,
  type RequiredTests,
  type Tests,
} from "./required-tests.ts";
import { keepsSpelling, mayStray, type Narrowing } from "./strays.ts";

export interface PrefixQuery extends EvaluatedQuery {
  readonly prefix: string;
  /** No plan may narrow or sort by these fields, because it could miss their older values. */
  readonly unsure?: readonly string[];
}

/** The gaps of a search in a range would not fit into the conditions of a transaction. */
const maySortBy = (field: string, query: PrefixQuery): boolean =>
  query.unsure?.includes(field) !== true && !(query.conditions === true && mayStray(field, query));

/** Without an index, `start` and `end` are whole keys. */
export interface Run extends FieldSelection {
  /** The values of the first terms, which are equal in all matches of the run. */
  readonly leads: readonly Scalar[];
  readonly depth: number;
  /** The run is sorted by all terms. */
  readonly isSorted: boolean;
  readonly reverse: boolean;
  /** The entries with null in the next field belong to other runs. */
  readonly skipsNull?: boolean;
  /** Other runs have the same range, and the last of `leads` tells which rows belong to this run. */
  readonly isShared?: boolean;
}

export interface Plan {
  readonly index: FieldIndex | null;
  readonly runs: readonly Run[];
  /** The places at which the runs may leave out strays. */
  readonly searched: readonly Narrowing[];
  /** The fields that narrow the scan. */
  readonly narrowing: readonly string[];
  /** Each run has at most one row. */
  readonly isUnique: boolean;
  /** The entries have all fields that the query reads. */
  readonly isCovering: boolean;
}

/** Each run is a condition of a transaction, which has at most 128. */
const runsMaxOf = ({ conditions }: WireQuery): number =>
  conditions === true ? 100 : queryLimits.listValues;

/** The stored values of the first fields, and the values that the query sees in those that have only one. */
interface Fixed {
  readonly equals: readonly Scalar[];
  readonly shown: ReadonlyMap<string, Scalar>;
}

const nothingFixed: Fixed = { equals: [], shown: new Map() };

const fixing = ({ equals, shown }: Fixed, field: string, stored: Scalar, seen?: Scalar): Fixed => ({
  equals: [...equals, stored],
  shown: seen !== undefined && fitsEntry(seen) ? new Map(shown).set(field, seen) : shown,
});

/** Pairs of a stored value with which the field can match, and the value that the query then sees. Null if the tests fix no values. */
function variantsOf(
  field: string,
  required: RequiredTests,
  query: WireQuery,
): (readonly [stored: Scalar, seen?: Scalar | undefined])[] | null {
  if (field.includes("[]")) {
    const name = field.replace(/\[\]$/, "");
    const has = required.get(name)?.has;
    return has !== undefined && fitsEntry(has) && !defaultMayHave(name, has, query)
      ? [[has]]
      : null;
  }
  const values = valuesOf(required.get(field));
  if (values?.every(fitsEntry) !== true) return null;
  const variants = values.filter((each) => each !== null).map((each) => [each, each] as const);
  const shown = shownForNull(field, query);
  if (shown === "unknown") return [...variants, [null]];
  const wanted = shown.filter((each) => values.includes(each));
  if (wanted.length === 0) return variants;
  return [...variants, [null, wanted.length === 1 ? wanted[0] : undefined]];
}

const termsOf = ({ orderBy = [], totals }: WireQuery): Order[] =>
  totals ? [] : [...orderBy, { field: keyField, sort: orderBy.at(-1)?.sort ?? "asc" }];

/** Whether the order of the entries puts null where the term does. */
function sortsNullAsStored({ field, sort, nulls }: Order, query: WireQuery): boolean {
  if (field === keyField) return true;
  const shown = shownForNull(field, query);
  const isInPlace = nulls === undefined || (nulls === "first") === (sort === "asc");
  return isInPlace && shown !== "unknown" && shown.length === 1;
}

function runOf(
  fixed: Fixed,
  {
    index,
    query,
    skipsNull,
  }: { index: FieldIndex | null; query: PrefixQuery; skipsNull?: boolean },
): Run {
  const { equals, shown } = fixed;
  const terms = termsOf(query);
  const leadCount = terms.findIndex(({ field, mode }) => !shown.has(field) || mode !== undefined);
  const leads = terms.slice(0, leadCount).map(({ field }) => shown.get(field) as Scalar);
  const direction = terms[leads.length]?.sort;
  let [depth, isSorted] = [leads.length, false];
  for (const field of [...(index?.fields.slice(equals.length) ?? []), keyField]) {
    const term = terms[depth];
    if (term?.field !== field || term.mode !== undefined || term.sort !== direction) break;
    if (!(skipsNull === true && depth === leads.length) && !sortsNullAsStored(term, query)) break;
    if (field !== keyField && !maySortBy(field, query)) break;
    // A search finds only the strays in the first sorted field.
    if (depth > leads.length && mayStray(field, query)) break;
    depth++;
    isSorted = field === keyField;
    // A strict index sorts long texts that begin alike by their hash.
    if (index?.isStrict === true) break;
  }
  return { equals, leads, depth, isSorted, reverse: depth > leads.length && direction === "desc" };
}

/** The runs for the entries that begin with `fixed`. */
function runsOf(index: FieldIndex, fixed: Fixed, query: PrefixQuery, tests?: Tests): Run[] {
  const next = index.fields[fixed.equals.length];
  const whole = runOf(fixed, { index, query });
  if (next === undefined) return [whole];
  const bounds = boundsOf(tests);
  const others = runOf(fixed, { index, query, skipsNull: true });
  if (bounds === null && others.depth === whole.depth) return [whole];
  const shown = shownForNull(next, query);
  const nullRun = (seen?: Scalar): Run => runOf(fixing(fixed, next, null, seen), { index, query });
  // An array or an object passes no bound, but may pass a test that null fails.
  const mayPass = (value: Scalar): boolean =>
    (value === null && bounds === null) || passes(value, tests);
  const wanted = shown === "unknown" ? [undefined] : shown.filter(mayPass);
  const ofNull = wanted.map(nullRun);
  // A stray must belong to one search.
  const canShare =
    ofNull.every(({ leads }) => leads.length > whole.leads.length) &&
    !mayStray(index.fields[fixed.equals.length + 1] ?? keyField, query);
  return [
    { ...others, ...bounds, skipsNull: bounds === null },
    ...(ofNull.length <= 1 ? ofNull : canShare ? ofNull.map(shared) : [nullRun()]),
  ];
}

const unsorted = { leads: [], depth: 0, isSorted: false, reverse: false } as const;

const shared = (run: Run): Run => ({ ...run, isShared: true });

/** A query cannot name other fields. */
export const isQueryField = (field: string): boolean =>
  field !== keyField &&
  !isConnective(field) &&
  !/^\$\.|\[.*\]/.test(field.replace(/(?<=[^.])\[\](?=\.|$)/, ""));

function covers({ fields }: FieldIndex, { where, totals, conditions }: WireQuery): boolean {
  if (totals === undefined || conditions === true) return false;
  if (fields.some((a) => a.includes("[]") || fields.some((b) => b.startsWith(`${a}.`))))
    return false;
  const has = (field: string | undefined): boolean =>
    field === undefined || field === keyField || fields.includes(field);
  const tested = [...fieldsIn(where)];
  return (
    has(totals.by) && has(totals.sum) && tested.every(([name, usesHas]) => has(name) && !usesHas)
  );
}

function planOf(index: FieldIndex, query: PrefixQuery, required: RequiredTests): Plan | null {
  if (!index.fields.every(isQueryField)) return null;
  const runsMax = runsMaxOf(query);
  let [all, fixedCount] = [[nothingFixed], 0];
  const searched: Narrowing[] = [];
  for (const field of index.fields) {
    const variants = query.unsure?.includes(field) ? null : variantsOf(field, required, query);
    if (variants === null || all.length * variants.length > runsMax) break;
    const shown = variants.filter(([stored]) => keepsSpelling(field, stored, query));
    for (const { equals } of mayStray(field, query) ? all : [])
      searched.push({ run: { ...unsorted, equals }, values: shown.map(([stored]) => stored) });
    all = all.flatMap((fixed) => shown.map((each) => fixing(fixed, field, ...each)));
    fixedCount++;
  }
  const rest = index.fields.slice(fixedCount);
  // An index of an array has several entries for a key, and none for an empty array.
  if (rest.some((field) => field.includes("[]"))) return null;
  const tests =
    rest[0] !== undefined && maySortBy(rest[0], query) ? required.get(rest[0]) : undefined;
  const runs = all.flatMap((fixed) => runsOf(index, fixed, query, tests));
  if (query.conditions === true && runs.length > runsMax) return null;
  for (const run of runs) {
    const narrows = run.depth > run.leads.length || (run.start ?? run.end) !== undefined;
    const next = index.fields[run.equals.length];
    if (narrows && next !== undefined && mayStray(next, query)) searched.push({ run });
  }
  return {
    index,
    runs,
    searched,
    narrowing: index.fields.slice(0, fixedCount + Number(boundsOf(tests) !== null)),
    isUnique:
      index.unique === true && rest.length === 0 && !all.some((each) => each.equals.includes(null)),
    isCovering: covers(index, query),
  };
}

export function planOfKeys(query: PrefixQuery, required = requiredIn(query.where)): Plan {
  const { prefix } = query;
  const run = runOf(nothingFixed, { index: null, query });
  const tests = required.get(keyField) ?? {};
  // A condition of a transaction takes only bounds that could be keys.
  const keyOf = (rest: Scalar | undefined): string | undefined => {
    const key = typeof rest === "string" && !rest.includes("\0") ? prefix + rest : undefined;
    return key !== undefined && Buffer.byteLength(key) < keyBytesMax - 1 ? key : undefined;
  };
  const plan = { index: null, searched: [], narrowing: [keyField], isCovering: false };
  const keys = valuesOf(tests)?.map(keyOf);
  if (keys?.every((key) => key !== undefined) && keys.length <= runsMaxOf(query)) {
    const runs = keys.map((key) => ({ ...run, start: key, end: afterKey(key) }));
    return { ...plan, runs, isUnique: true };
  }
  const [beginning, last] = [keyOf(tests.startsWith), keyOf(tests.lte)];
  const start = beginning ?? keyOf(tests.gte ?? tests.gt);
  const end =
    beginning === undefined
      ? (keyOf(tests.lt) ?? (last === undefined ? undefined : afterKey(last)))
      : textAfterPrefix(beginning);
  const narrowing = (start ?? end) === undefined ? [] : plan.narrowing;
  return { ...plan, narrowing, runs: [{ ...run, start, end }], isUnique: false };
}

/** The fields by which the index of a plan narrows or sorts. */
export function fieldsUsedBy({ index, runs, narrowing }: Plan): readonly string[] {
  const sorted = runs.map(({ equals, leads, depth }) =>
    depth > leads.length ? equals.length + depth - leads.length : 0,
  );
  return index?.fields.slice(0, Math.max(narrowing.length, ...sorted)) ?? [];
}

/** The earlier a figure, the more it counts. */
const meritsOf = ({ index, runs, narrowing, isUnique, isCovering }: Plan): number[] => [
  Number(isUnique || runs.length === 0),
  Number(narrowing.length > 0),
  Number(runs.some(({ depth, leads }) => depth > leads.length)),
  narrowing.length,
  Number(isCovering),
  runs[0]?.depth ?? 0,
  // Keys need no search for each entry.
  Number(index === null),
];

/** The best plan comes first. The others are better only if their ranges turn out to be small. */
export function plansOf(indexes: readonly FieldIndex[], query: PrefixQuery): [Plan, ...Plan[]] {
  const required = requiredIn(query.where);
  const plans = indexes.flatMap((index) => planOf(index, query, required) ?? []);
  const [best, ...others] = [...plans, planOfKeys(query, required)]
    .map((plan) => ({ plan, merits: meritsOf(plan) }))
    .sort((a, b) => a.merits.reduce((order, each, at) => order || (b.merits[at] ?? 0) - each, 0))
    .map(({ plan }) => plan) as [Plan, ...Plan[]];
  const isRival = ({ narrowing }: Plan): boolean =>
    !best.isUnique && narrowing.some((field) => !best.narrowing.includes(field));
  return [best, ...others.filter(isRival)];
}

/** The fields of an index that would serve the query better than `plan`. Undefined if there is no such index. */
export function advisedIndex(query: WireQuery, plan: Plan): string[] | undefined {
  const required = requiredIn(query.where);
  const named = (isWanted: (tests: Tests) => boolean): string[] =>
    [...required].flatMap(([field, tests]) => (isWanted(tests) ? [field] : []));
  const arrays = named(({ has }) => has !== undefined)
    .map((field) => (field.includes("[]") ? field : `${field}[]`))
    .filter((field) => variantsOf(field, required, query) !== null);
  const isIndexable = (field: string): boolean => isQueryField(field) && isFieldPath(field);
  const fixed = named((tests) => valuesOf(tests) !== undefined).filter(isIndexable);
  const sorted = query.orderBy?.[0]?.mode === undefined ? query.orderBy?.[0]?.field : undefined;
  const bounded = named((tests) => boundsOf(tests) !== null);
  const last = [sorted ?? [], bounded]
    .flat()
    .find((field) => isIndexable(field) && !fixed.includes(field));
  const first = [...fixed, ...arrays.filter(isIndexable).slice(0, 1)];
  const fields =
    last === undefined
      ? first.slice(0, indexFieldsMax)
      : [...first.slice(0, indexFieldsMax - 1), last];
  const used = plan.index?.fields.slice(0, fields.length) ?? [];
  return fields.every((field) => used.includes(field)) ? undefined : fields;
}
