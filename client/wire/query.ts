/**
 * A query as JSON (`POST /v1/query`), its checks and its meaning. The nodes and the client share this file.
 * No log entry depends on it.
 *
 *     { "where": { "org": "a", "due": { "lt": 5 }, "OR": [{ "KEY": "t1" }, { "labels": { "has": "bug" } }] },
 *       "orderBy": [{ "field": "due", "sort": "asc" }], "limit": 20 }
 *
 * Values sort as in an index: null, false, true, numbers, texts. A missing field is null. An array or an object equals no value,
 * not even null, and fails a query that would sort, group or sum it.
 * A `key` in this file lacks the prefix of the query.
 */

import { folderOf, foldingNames, type Folding } from "./foldings.ts";
import { compareAsNodes } from "./key-order.ts";

export type Scalar = null | boolean | number | string;
export type JsonObject = Readonly<Record<string, unknown>>;

/** Stands for the key in a filter and in an order. */
export const keyField = "KEY";

export const queryLimits = {
  /** The tests in a filter. */
  parts: 64,
  /** The values in `in` and `notIn`. */
  listValues: 1_000,
  /** The UTF-16 units of a field's name, and of the text in `startsWith`, `endsWith` and `contains`. */
  textUnits: 1_024,
  orders: 4,
  /** The rows of a page. */
  rows: 1_000,
  groups: 1_000,
  /** The default of `scanMax`. */
  scanned: 50_000,
  /** The keys that a query with `conditions` scans. */
  scannedInTransaction: 1_000,
} as const;

export interface Order {
  readonly field: string;
  readonly sort: "asc" | "desc";
  /** By default, null is the smallest value. */
  readonly nulls?: "first" | "last" | undefined;
  /** Ignores letter case and accents. */
  readonly mode?: "insensitive" | undefined;
}

/** The values that a read shows for missing fields. A default of `a.b` applies only if `a` is an object, or has a default that is an object. */
export interface Defaults {
  readonly defaults?: JsonObject | undefined;
  /** The fields whose default the caller cannot tell. The query fails if its result depends on such a default. */
  readonly unknownDefaults?: readonly string[] | undefined;
  /** For the fields in which a read converts other types. The query fails if its result depends on a value or an element of another type. */
  readonly storedTypes?: Readonly<Record<string, readonly StoredType[]>> | undefined;
  /** For the fields in which a read changes the spelling of a text. The query sees the changed text. */
  readonly foldings?: Readonly<Record<string, readonly Folding[]>> | undefined;
}

/** An `instant` is a text as `toISOString` returns it. An array is an `object`. */
export const storedTypeNames = [
  "null",
  "boolean",
  "number",
  "string",
  "instant",
  "object",
] as const;
export type StoredType = (typeof storedTypeNames)[number];

export interface WireQuery extends Defaults {
  readonly where?: JsonObject | undefined;
  /** No key with a slash matches. */
  readonly flat?: boolean | undefined;
  /** The names that each value of the store has. The query fails if a key with a slash matches and lacks one, because it belongs to another store. */
  readonly required?: readonly string[] | undefined;
  /** The key breaks ties, in the direction of the last order. */
  readonly orderBy?: readonly Order[] | undefined;
  /** Without it, the query fails if a page cannot hold all matches. */
  readonly limit?: number | undefined;
  readonly cursor?: string | undefined;
  /** Asks for counts and sums in place of rows. */
  readonly totals?: { readonly by?: string | undefined; readonly sum?: string | undefined };
  /** With false, the scan does not look for one more match, and `more` is false. */
  readonly tellsMore?: boolean | undefined;
  readonly scanMax?: number | undefined;
  /** Asks for the conditions that hold as long as the scanned keys are unchanged. It implies `tellsMore: false` if there is a `limit`. */
  readonly conditions?: boolean | undefined;
  /** At `scanMax` or at the limit of bytes, the page ends with `next` instead of failing. It needs a `limit`, and no `orderBy`. */
  readonly mayEndEarly?: boolean | undefined;
  /** Indexed fields. The query fails if its defaults, types or foldings apply to one of them in any key, also outside of the result. */
  readonly audit?: readonly string[] | undefined;
}

export interface Total {
  /** The value of `by`. Null without `by`. */
  readonly value: Scalar;
  readonly count: number;
  readonly sum: number;
}

/** `Row` is a row as a listing has it, with its whole key. */
export interface QueryResponse<Row = object> {
  readonly rows: readonly (Row & { readonly cursor: string })[];
  readonly more: boolean;
  /** Present with `more`: the cursor of the next page. */
  readonly next?: string | undefined;
  /** In the order of their values. Without `by`, there is exactly one. */
  readonly totals?: readonly Total[] | undefined;
  readonly scanned: number;
  /** The fields of the scanned index. Null if the node has scanned keys. */
  readonly index: readonly string[] | null;
  /** After a long scan: the fields of an index that would shorten it. */
  readonly advisedIndex?: readonly string[] | undefined;
  /** The conditions `unchanged`, as the JSON of a transaction has them. */
  readonly conditions?: readonly object[] | undefined;
  readonly revision?: number | undefined;
  /** In place of `revision`, if the query has read several shards. */
  readonly revisions?: readonly number[] | undefined;
}

export class BadQuery extends Error {}

/** The result for a row depends on one of `unknownDefaults`, or on a value that is outside of its `storedTypes`. */
export class UnknownDefault extends Error {
  readonly field: string;
  readonly reason: Reason;

  constructor(field: string, reason: Reason = "unknownDefaults") {
    super(`the result depends on the field \`${field}\`, which is in \`${reason}\``);
    this.field = field;
    this.reason = reason;
  }

  /** The message for the row with this whole key. */
  detailFor(key: string): string {
    const [subject, field] = [`the value of ${JSON.stringify(key)}`, JSON.stringify(this.field)];
    if (this.reason === "unknownDefaults")
      return `${subject} lacks the field ${field}, whose default is unknown; write the field into all values, or give it a constant default`;
    return `${subject} stores the field ${field} in another form than the query compares; call migrateAll([${field}]) on a store whose schema converts the field, as z.coerce does, or correct the value`;
  }
}

type Reason = "unknownDefaults" | "storedTypes";

/** A match does not fit the query. */
export class BadValue extends Error {
  /** The part of the query. */
  readonly reason: string;

  constructor(reason: string, message: string) {
    super(message);
    this.reason = reason;
  }

  /** The message for the row with this whole key. */
  detailFor(key: string): string {
    return `the value of ${JSON.stringify(key)} ${this.message}`;
  }
}

export const isJsonObject = (value: unknown): value is JsonObject =>
  typeof value === "object" && value !== null && !Array.isArray(value);

const scalarOf = (part: unknown): Scalar => (typeof part === "object" ? null : (part as Scalar));

/** A name from a request, for a message. */
const quoted = (name: string): string => `\`${JSON.stringify(name.slice(0, 64)).slice(1, -1)}\``;

// ------------------------------------------------------------------ fields

/** The part of a value that has an unknown default, or that a read converts. */
class Unknown {
  readonly field: string;
  readonly reason: Reason;

  constructor(field: string, reason: Reason = "unknownDefaults") {
    this.field = field;
    this.reason = reason;
  }
}

const instantForm = /^(\d{4}|[+-]\d{6})-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z$/;

export const storedTypesOf = (field: string, { storedTypes = {} }: Defaults) =>
  Object.hasOwn(storedTypes, field) ? storedTypes[field] : undefined;

/** A lone text counts as an element, so `tags` and `tags[]` share their foldings. */
export function foldingsOf(field: string, { foldings = {} }: Defaults) {
  const bare = field.replace(/\[\]$/, "");
  const name = [bare, `${bare}[]`].find((each) => Object.hasOwn(foldings, each));
  return name === undefined ? undefined : foldings[name];
}

/** Turns the stored part of a field into the part that a read shows. Undefined if they are equal. */
function partConverter(field: string, given: Defaults) {
  const [guard, foldings] = [typeGuard(field, given), foldingsOf(field, given)];
  if (foldings === undefined) return guard;
  const fold = folderOf(foldings);
  const folded = (part: unknown): unknown => (typeof part === "string" ? fold(part) : part);
  return (stored: unknown): unknown => {
    const part = guard === undefined ? stored : guard(stored);
    return Array.isArray(part) ? part.map(folded) : folded(part);
  };
}

export const fitsTypes = (part: unknown, types: readonly StoredType[]): boolean =>
  types.includes((part === null ? "null" : typeof part) as StoredType) ||
  (typeof part === "string" && types.includes("instant") && instantForm.test(part));

/** Replaces a stored part of another type with `Unknown`. The types of `tags[]` apply to the elements of `tags`. */
function typeGuard(field: string, given: Defaults) {
  const [ofValue, ofElement] = [field, `${field}[]`].map((name) => {
    const [types, unknown] = [storedTypesOf(name, given), new Unknown(name, "storedTypes")];
    return types && ((part: unknown): unknown => (fitsTypes(part, types) ? part : unknown));
  });
  if (ofElement === undefined) return ofValue;
  return (part: unknown) => (Array.isArray(part) ? part.map(ofElement) : (ofValue?.(part) ?? part));
}

type Reader<Part = unknown> = (row: JsonObject, key: string) => Part;

function namesOf(field: string): string[] {
  const names = field.split(".");
  const isValid =
    field.length <= queryLimits.textUnits &&
    field.isWellFormed() &&
    !names.includes("") &&
    !/^\$\.|\[.*\]/.test(field.replace(/(?<=[^.])\[\](?=\.)/, ""));
  if (isValid) return names;
  throw new BadQuery(
    `${quoted(field)} is no field; write it as in \`address.city\`, and test an array with \`has\`, as in \`tags\` or \`orders[].sku\``,
  );
}

/** A field such as `orders[].sku` gives an array. */
function partReader(field: string, given: Defaults): Reader {
  const { defaults = {}, unknownDefaults = [] } = given;
  if (field === keyField) return (_, key) => key;
  const names = namesOf(field);
  return names.reduceRight<(part: unknown) => unknown>(
    (inner, written, at) => {
      const name = written.replace(/\[\]$/, "");
      const path = [...names.slice(0, at), name].join(".");
      const known = Object.hasOwn(defaults, path) ? (defaults[path] ?? null) : null;
      const unknown = unknownDefaults.includes(path) ? new Unknown(path) : null;
      const next =
        name === written ? inner : (part: unknown) => [part].flat().map((each) => inner(each));
      const stored = (at === names.length - 1 && partConverter(field, given)) || next;
      return (part) => {
        if (!isJsonObject(part)) return null;
        return Object.hasOwn(part, name) ? stored(part[name]) : (unknown ?? next(known));
      };
    },
    (part) => part ?? null,
  );
}

/** Throws `BadQuery`. The reader gives null for an array or an object, as an index does, and throws `UnknownDefault`. */
export function fieldReader(field: string, defaults: Defaults = {}): Reader<Scalar> {
  if (field.includes("[]")) throw new BadQuery(`only \`has\` takes ${quoted(field)}`);
  const read = partReader(field, defaults);
  return (row, key) => {
    const part = read(row, key);
    if (part instanceof Unknown) throw new UnknownDefault(part.field, part.reason);
    return scalarOf(part);
  };
}

/** Tells whether the field or one of its elements has an unknown default, is outside of its `storedTypes`, or is folded. */
export function otherFormFinder(field: string, given: Defaults): Reader<boolean> {
  const [readShown, readStored] = [partReader(field, given), partReader(field, {})];
  return (row, key) => {
    const stored = [readStored(row, key)].flat(2);
    const differs = (part: unknown, at: number): boolean =>
      part instanceof Unknown || (typeof part === "string" && part !== stored[at]);
    return [readShown(row, key)].flat(2).some(differs);
  };
}

const rankOf = (value: Scalar): number =>
  value === null ? 0 : typeof value === "boolean" ? 1 : typeof value === "number" ? 2 : 3;

/** The order of an index. */
export function compareScalars(a: Scalar, b: Scalar): number {
  if (a === b) return 0;
  if (typeof a === "string" && typeof b === "string") return compareAsNodes(a, b);
  return rankOf(a) - rankOf(b) || (Number(a) < Number(b) ? -1 : 1);
}

// ------------------------------------------------------------------ filters

/** `Unknown` is the third value of the logic, so a row that fails another test needs no default. */
type Verdict = boolean | Unknown;
type Test<Subject> = (subject: Subject, key: string) => Verdict;
type Fold = <Part>(part: Part) => Part | Scalar;

/** `decisive` is false for "all", and true for "any". */
function joined<Subject>(tests: readonly Test<Subject>[], decisive: boolean): Test<Subject> {
  if (tests.length === 1) return tests[0] as Test<Subject>;
  return (subject, key) => {
    let verdict: Verdict = !decisive;
    for (const test of tests) {
      const each = test(subject, key);
      if (each === decisive) return each;
      if (each !== !decisive) verdict = each;
    }
    return verdict;
  };
}

const negated =
  <Subject>(test: Test<Subject>): Test<Subject> =>
  (subject, key) => {
    const verdict = test(subject, key);
    return typeof verdict === "boolean" ? !verdict : verdict;
  };

const exact: Fold = (value) => value;
// `toLowerCase` gives a sigma another form at the end of a word, so a part of a word would not match.
const caseless: Fold = (value) =>
  typeof value === "string" ? value.toLowerCase().replaceAll("ς", "σ") : value;

const rangeTests = new Map<string, (order: number) => boolean>([
  ["lt", (order) => order < 0],
  ["lte", (order) => order <= 0],
  ["gt", (order) => order > 0],
  ["gte", (order) => order >= 0],
]);

const textTests = new Map<string, (text: string, part: string) => boolean>([
  ["startsWith", (text, part) => text.startsWith(part)],
  ["endsWith", (text, part) => text.endsWith(part)],
  ["contains", (text, part) => text.includes(part)],
]);

/** Several integers of 64 bits have this double. */
const isRounded = (part: unknown): boolean =>
  typeof part === "number" && Math.abs(part) >= 2 ** 53 && Math.abs(part) <= 2 ** 64;

function operandOf(given: unknown, name: string): Scalar {
  if (isRounded(given))
    throw new BadQuery(`\`${name}\` cannot compare integers beyond 2^53; store them as text`);
  const isScalar =
    typeof given === "string"
      ? given.isWellFormed()
      : given === null || typeof given === "boolean" || Number.isFinite(given);
  if (isScalar) return given as Scalar;
  throw new BadQuery(`\`${name}\` takes null, true, false, a number or valid Unicode text`);
}

function operatorTest(name: string, given: unknown, fold: Fold): Test<unknown> {
  if (name === "in" || name === "notIn") {
    if (!Array.isArray(given) || given.length > queryLimits.listValues)
      throw new BadQuery(`\`${name}\` takes an array of at most ${queryLimits.listValues} values`);
    const values = new Set<unknown>(Array.from(given, (each) => fold(operandOf(each, name))));
    const isWanted = name === "in";
    return (part) => values.has(fold(part)) === isWanted;
  }
  const [rangeTest, textTest] = [rangeTests.get(name), textTests.get(name)];
  if (name !== "equals" && name !== "has" && !rangeTest && !textTest)
    throw new BadQuery(`${quoted(name)} is no operator`);
  const value = fold(operandOf(given, name));
  if (name === "equals") return (part) => fold(part) === value;
  if (value === null) throw new BadQuery(`\`${name}\` cannot take null`);
  if (rangeTest) {
    return (part) => {
      if (typeof part !== typeof value) return false;
      // An index has U+FFFD for half of a surrogate pair.
      const stored = typeof part === "string" ? part.toWellFormed() : (part as Scalar);
      return rangeTest(compareScalars(fold(stored), value));
    };
  }
  if (textTest) {
    if (typeof value !== "string" || value.length > queryLimits.textUnits)
      throw new BadQuery(`\`${name}\` takes a text of at most ${queryLimits.textUnits} characters`);
    return (part) => typeof part === "string" && textTest(fold(part) as string, value);
  }
  const isValue = (element: unknown): boolean => fold(element) === value;
  return (part) =>
    Array.isArray(part)
      ? part.some(isValue) || ((part.find((each) => each instanceof Unknown) as Unknown) ?? false)
      : isValue(part);
}

/** No request has this part. */
export interface EvaluatedQuery extends WireQuery {
  /** The query is the listing of an index, in which an array or an object counts as null, and a long text sorts by its beginning. */
  readonly isListing?: boolean;
}

/** Throws `BadQuery`. The matcher throws `UnknownDefault`. */
export function matcherOf(query: EvaluatedQuery): Reader<boolean> {
  let parts = 0;
  function countPart(): void {
    if (++parts > queryLimits.parts)
      throw new BadQuery(`a filter has at most ${queryLimits.parts} parts`);
  }

  function valueTest(field: string, given: unknown, outerFold: Fold): Test<unknown> {
    const { mode, ...operators } = isJsonObject(given) ? given : ({ equals: given } as JsonObject);
    if (mode !== undefined && mode !== "insensitive")
      throw new BadQuery('`mode` can only be "insensitive"');
    const fold = mode === undefined ? outerFold : caseless;
    const tests = Object.entries(operators).map(([name, operand]) => {
      countPart();
      if (name === "not") return negated(valueTest(field, operand, fold));
      if (name !== "has" && field.includes("[]"))
        throw new BadQuery(`only \`has\` takes ${quoted(field)}`);
      const test = operatorTest(name, operand, fold);
      if (query.isListing !== true || name === "has") return test;
      return (part: unknown, key: string) => test(scalarOf(part), key);
    });
    if (tests.length === 0) throw new BadQuery(`${quoted(field)} has no test`);
    return joined(tests, false);
  }

  function partTest(name: string, given: unknown): Test<JsonObject> {
    if (!isConnective(name)) {
      const [read, test] = [partReader(name, query), valueTest(name, given, exact)];
      return (row, key) => {
        const part = read(row, key);
        return part instanceof Unknown ? part : test(part, key);
      };
    }
    countPart();
    const tests = (Array.isArray(given) ? Array.from(given) : [given]).map((each) => {
      if (isJsonObject(each) && Object.keys(each).length === 0) countPart();
      return filterTest(each);
    });
    return name === "NOT" ? negated(joined(tests, true)) : joined(tests, name === "OR");
  }

  function filterTest(given: unknown): Test<JsonObject> {
    if (!isJsonObject(given)) throw new BadQuery("a filter must be an object");
    const tests = Object.entries(given).map(([name, each]) => partTest(name, each));
    return joined(tests, false);
  }

  const test = filterTest(query.where === undefined ? {} : query.where);
  return (row, key) => {
    if (query.flat === true && key.includes("/")) return false;
    const verdict = test(row, key);
    if (typeof verdict === "boolean") return verdict;
    throw new UnknownDefault(verdict.field, verdict.reason);
  };
}

/** Checks a match that would be in the result. The checker throws `BadValue`. */
export function checkerOf(query: EvaluatedQuery): Reader<void> {
  const { required = [], orderBy = [], totals: { by, sum } = {} } = query;
  const used = [
    ...(query.isListing === true ? [] : orderBy).map(({ field }) => ["orderBy", field] as const),
    ...(by === undefined ? [] : [["by", by] as const]),
    ...(sum === undefined ? [] : [["sum", sum] as const]),
  ].map(([part, field]) => ({ part, field, read: partReader(field, query) }));
  return (row, key) => {
    const lacked = key.includes("/") ? required.find((it) => !Object.hasOwn(row, it)) : undefined;
    if (lacked !== undefined)
      throw new BadValue(
        "required",
        `lacks the required field ${quoted(lacked)}; if the key belongs to a nested store, set \`flat\`, or else repair the value`,
      );
    for (const { part, field, read } of used) {
      const value = read(row, key);
      if (part === "orderBy" && isRounded(value))
        throw new BadValue(
          part,
          `has an integer beyond 2^53 in ${quoted(field)}, which \`orderBy\` cannot compare; store such integers as text`,
        );
      const fits = part === "sum" ? typeof value === "number" : typeof value !== "object";
      if (fits || value === null || value instanceof Unknown) continue;
      const kind = part === "sum" ? "no number" : "an object or an array";
      throw new BadValue(
        part,
        `has ${kind} in ${quoted(field)}, so \`${part}\` cannot use it; name another field, or leave such values out with the filter`,
      );
    }
  };
}

/** `NOT` with several filters means that none matches. */
export const isConnective = (name: string): boolean =>
  name === "AND" || name === "OR" || name === "NOT";

// ------------------------------------------------------------------ orders

/** The sorted values of a row, and then its key. */
export type Place = readonly Scalar[];

export interface RowOrder {
  /** Throws `UnknownDefault`. */
  readonly placeOf: Reader<Place>;
  readonly compare: (a: Place, b: Place) => number;
}

/** An index has only this many code points of a text. */
const sortedPointsMax = 257;

/** The part of a value by which an index sorts it. */
export const indexedStartOf = (value: Scalar): Scalar =>
  typeof value !== "string" || value.length <= sortedPointsMax
    ? value
    : Array.from(value.slice(0, 2 * sortedPointsMax))
        .slice(0, sortedPointsMax)
        .join("");

function sortedForm(value: Scalar, { mode }: Order): Scalar {
  if (typeof value !== "string") return value;
  const text = value.toWellFormed();
  return mode === undefined ? text : text.normalize("NFD").replace(/\p{M}/gu, "").toLowerCase();
}

/** Throws `BadQuery`. */
export function orderOf(query: EvaluatedQuery): RowOrder {
  const { orderBy = [], isListing = false } = query;
  const readers = orderBy.map((order): Reader<Scalar> => {
    const read = fieldReader(order.field, query);
    const isCut = isListing && order.field !== keyField;
    return (row, key) => sortedForm(isCut ? indexedStartOf(read(row, key)) : read(row, key), order);
  });
  readers.push((_, key) => key);
  const signs = [...orderBy, orderBy.at(-1)].map((order) => (order?.sort === "desc" ? -1 : 1));
  return {
    placeOf: (row, key) => readers.map((read) => read(row, key)),
    compare(a, b) {
      for (let at = 0; at < signs.length; at++) {
        const left = a[at] as Scalar;
        const right = b[at] as Scalar;
        if (left === right) continue;
        const nulls = left === null || right === null ? orderBy[at]?.nulls : undefined;
        if (nulls !== undefined) return (left === null) === (nulls === "first") ? -1 : 1;
        return compareScalars(left, right) * (signs[at] as number);
      }
      return 0;
    },
  };
}

// ------------------------------------------------------------------ the whole query

type Checks = Readonly<Record<string, readonly [form: string, (value: unknown) => boolean]>>;

const isText = (value: unknown): boolean => typeof value === "string";
const flag = ["true or false", (value: unknown) => typeof value === "boolean"] as const;
const fieldName = ["the name of a field", isText] as const;

const oneOf = (...texts: string[]) =>
  [
    texts.map((each) => `"${each}"`).join(" or "),
    (value: unknown) => texts.includes(value as string),
  ] as const;

const integerUpTo = (max: number) =>
  [
    `an integer from 1 to ${max}`,
    (value: unknown) =>
      Number.isInteger(value) && (value as number) >= 1 && (value as number) <= max,
  ] as const;

/** The fields of 64 tests and their parents fit. */
const defaultsMax = 512;

const namesByField = (names: readonly unknown[]) =>
  [
    `an object with at most ${defaultsMax} fields, each with some of ${names.join(", ")}`,
    (value: unknown) =>
      isJsonObject(value) &&
      Object.keys(value).length <= defaultsMax &&
      Object.values(value).every(
        (list) =>
          Array.isArray(list) &&
          list.length <= names.length &&
          list.every((name) => names.includes(name)),
      ),
  ] as const;

const fieldNames = [
  `an array of at most ${defaultsMax} fields`,
  (value: unknown) => Array.isArray(value) && value.length <= defaultsMax && value.every(isText),
] as const;

const orderChecks: Checks = {
  field: fieldName,
  sort: oneOf("asc", "desc"),
  nulls: oneOf("first", "last"),
  mode: oneOf("insensitive"),
};

const queryChecks: Checks = {
  where: ["an object", isJsonObject],
  flat: flag,
  required: fieldNames,
  orderBy: [
    `an array of at most ${queryLimits.orders} orders`,
    (value) => Array.isArray(value) && value.length <= queryLimits.orders,
  ],
  defaults: [
    `an object with at most ${defaultsMax} fields`,
    (value) => isJsonObject(value) && Object.keys(value).length <= defaultsMax,
  ],
  unknownDefaults: fieldNames,
  storedTypes: namesByField(storedTypeNames),
  foldings: namesByField(foldingNames),
  limit: integerUpTo(queryLimits.rows),
  cursor: ["a text", isText],
  totals: ["an object", isJsonObject],
  tellsMore: flag,
  scanMax: integerUpTo(Number.MAX_SAFE_INTEGER),
  conditions: flag,
  mayEndEarly: flag,
  audit: fieldNames,
};

function checkParts(given: unknown, noun: string, checks: Checks): void {
  if (!isJsonObject(given)) throw new BadQuery(`${noun} must be an object`);
  for (const [name, value] of Object.entries(given)) {
    const check = Object.hasOwn(checks, name) ? checks[name] : undefined;
    if (check === undefined) throw new BadQuery(`${quoted(name)} is no part of ${noun}`);
    if (value === undefined || check[1](value)) continue;
    const isDigits = typeof value === "string" && check[1](Number(value));
    throw new BadQuery(`\`${name}\` must be ${check[0]}${isDigits ? ", but is a text" : ""}`);
  }
}

/** The parts that would have no effect beside a part. */
const exclusions = {
  totals: ["orderBy", "limit", "cursor", "mayEndEarly"],
  conditions: ["cursor", "mayEndEarly", "audit"],
  mayEndEarly: ["orderBy"],
} as const;

/** Checks everything except the content of the cursor. Throws `BadQuery`. */
export function parseQuery(json: unknown): WireQuery {
  checkParts(json, "a query", queryChecks);
  const query = json as WireQuery;
  for (const order of query.orderBy ?? []) {
    checkParts(order, "an order", orderChecks);
    if (order.field === undefined || order.sort === undefined)
      throw new BadQuery("an order needs `field` and `sort`");
  }
  checkParts(query.totals ?? {}, "`totals`", { by: fieldName, sum: fieldName });
  const has = (name: string): boolean => {
    const value = (json as JsonObject)[name];
    return Array.isArray(value) ? value.length > 0 : value !== undefined && value !== false;
  };
  for (const [name, others] of Object.entries(exclusions)) {
    const other = has(name) ? others.find(has) : undefined;
    if (other !== undefined) throw new BadQuery(`a query with \`${name}\` takes no \`${other}\``);
  }
  if (has("mayEndEarly") && !has("limit")) throw new BadQuery("`mayEndEarly` needs a `limit`");
  matcherOf(query);
  orderOf(query);
  for (const field of Object.values(query.totals ?? {}))
    if (field !== undefined) fieldReader(field);
  return query;
}
