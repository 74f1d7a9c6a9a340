/** Random values and queries, and their results by definition: every value is evaluated, without a plan. */

import {
  compareScalars,
  BadValue,
  checkerOf,
  fieldReader,
  matcherOf,
  orderOf,
  UnknownDefault,
  type JsonObject,
  type Order,
  type Scalar,
  type WireQuery,
} from "../../../../client/wire/query.ts";
import type { Random } from "../../../raft/random.ts";

const long = "x".repeat(257);
const scalars: Scalar[] = [
  null,
  false,
  true,
  -1,
  0,
  0.5,
  2,
  "",
  "a",
  "a\u0001",
  "ab",
  "B",
  " A",
  "aB ",
  "😀",
  "\uffff",
];
const fields = ["a", "b", "c.d"];
const foldingSets = [
  ["toLowerCase"],
  ["toLowerCase", "trimStart", "trimEnd"],
  ["toUpperCase", "trimEnd"],
  ["NFKC", "toLowerCase"],
] as const;
const typeSets = [
  ["null", "boolean", "number", "object"],
  ["null", "number", "string"],
  ["boolean", "number", "string", "object"],
  ["null", "boolean", "number", "string"],
] as const;

/** At most 8 may have one prefix. */
export const indexSets: readonly (readonly { fields: string[]; unique?: true; flat?: true }[])[] = [
  [],
  [["a"], ["b", "a"], ["a", "b", "c.d"], ["c.d"], ["tags[]", "b"], ["a", "items[].sku"]].map(
    (each) => ({ fields: each }),
  ),
  [
    { fields: ["b", "id"], unique: true },
    { fields: ["id"], unique: true },
    { fields: ["a"], flat: true },
    { fields: ["KEY"] },
    { fields: ["a", "c.d"] },
  ],
];

export class RandomQueries {
  readonly #random: Random;

  constructor(random: Random) {
    this.#random = random;
  }

  pick<T>(from: readonly T[]): T {
    return from[this.#random.below(from.length)] as T;
  }

  #once(times: number): boolean {
    return this.#random.below(times) === 0;
  }

  #some<T>(max: number, make: () => T): T[] {
    return Array.from({ length: this.#random.below(max + 1) }, make);
  }

  #scalar(): Scalar {
    if (this.#once(12)) return long + this.pick(["a", "b"]);
    return this.pick(this.#once(2) ? scalars : [0, 2, "a"]);
  }

  name(): string {
    return `${this.pick(["k", "k/", "😀"])}${this.#random.below(15)}`;
  }

  value(name: string): JsonObject {
    const maybe = () => (this.#once(4) ? undefined : this.#scalar());
    // Only some keys have them, so that a query can leave them out. A unique index rejects them in `b`.
    const any = () => (name.startsWith("😀") && this.#once(3) ? this.pick([{}, [], [0]]) : maybe());
    return JSON.parse(
      JSON.stringify({
        id: name,
        a: any(),
        b: maybe(),
        c: this.#once(4) ? maybe() : { d: any() },
        n: this.pick([1, 2, 0.25]),
        tags: this.#once(4) ? maybe() : this.#some(3, () => this.#scalar()),
        items: this.#some(2, () => ({ sku: maybe() })),
      }),
    ) as JsonObject;
  }

  #tests(value: () => Scalar): unknown {
    const bound = () => value() ?? 0;
    return this.pick([
      value,
      value,
      () => ({ in: this.#some(3, value) }),
      () => ({ not: value() }),
      () => ({ [this.pick(["lt", "lte", "gt", "gte"])]: bound() }),
      () => ({ [this.pick(["gt", "gte"])]: bound(), [this.pick(["lt", "lte"])]: bound() }),
      () => ({ startsWith: this.pick(["", "a", "k", long]) }),
      () => ({ equals: "b", mode: "insensitive" }),
    ])();
  }

  #part(): [string, unknown] {
    const has = () => ({ has: this.#scalar() ?? 0 });
    if (this.#once(6)) return [this.pick(["tags", "tags", "items[].sku", "a"]), has()];
    if (this.#once(8)) return [this.pick(["a", "c.d"]), this.pick([null, { not: null }])];
    if (this.#once(6)) return [this.pick(["KEY", "id"]), this.#tests(() => this.name())];
    if (this.#once(8))
      return [this.pick(["AND", "OR", "NOT"]), this.#some(2, () => this.#filter())];
    return [this.pick(fields), this.#tests(() => this.#scalar())];
  }

  #filter(): JsonObject {
    return Object.fromEntries(this.#some(2, () => this.#part()));
  }

  defaults(): JsonObject {
    const all = { a: this.#scalar(), b: 2, c: { d: 0 }, "c.d": "a", tags: [0], "items[].sku": 2 };
    return Object.fromEntries(Object.entries(all).filter(() => this.#once(2)));
  }

  #byField<T>(sets: readonly T[]): Record<string, T> {
    const names = [...fields, "id", "tags[]", "items[].sku"].filter(() => this.#once(2));
    return Object.fromEntries(names.map((name) => [name, this.pick(sets)]));
  }

  query(): WireQuery {
    const filter = {
      where: this.#once(3)
        ? this.#filter()
        : { AND: [this.#filter(), { KEY: { not: { gte: "😀" } } }] },
      ...(this.#once(5) && { flat: true }),
      ...(this.#once(2) && { defaults: this.defaults() }),
      ...(this.#once(10) && { unknownDefaults: [this.pick([...fields, "c", "tags"])] }),
      ...(this.#once(2) && { foldings: this.#byField(foldingSets) }),
      ...(this.#once(8) && { storedTypes: this.#byField(typeSets) }),
    };
    if (this.#once(4)) {
      const totals = {
        by: this.pick([undefined, ...fields]),
        sum: this.pick([undefined, undefined, "n", "n", "a"]),
      };
      return { ...filter, totals };
    }
    const sort = this.pick(["asc", "desc"] as const);
    const order = (field: string): Order => ({
      field,
      sort: this.#once(6) ? "desc" : sort,
      nulls: this.pick([undefined, undefined, "first", "last"] as const),
      mode: this.#once(12) ? "insensitive" : undefined,
    });
    const sorted = this.pick([
      "",
      "a",
      "b",
      "c.d",
      "KEY",
      "id",
      "b a",
      "a b",
      "b c.d",
      "a b c.d",
      "a KEY",
    ]);
    const orderBy = sorted.split(" ").filter(Boolean).map(order);
    return { ...filter, orderBy, limit: this.pick([1, 3, 10]) };
  }
}

/** All matching names in their order, or the totals. "unknown" if a value depends on an unknown default, or does not fit the query. */
export function expectedOf(
  query: WireQuery,
  values: ReadonlyMap<string, JsonObject>,
  limit = Infinity,
) {
  const [matches, { placeOf, compare }] = [matcherOf(query), orderOf(query)];
  try {
    const found = [...values].filter(([name, value]) => matches(value, name));
    if (query.totals === undefined) {
      const places = found.map(([name, value]) => placeOf(value, name));
      const names = places
        .sort(compare)
        .slice(0, limit)
        .map((place) => place.at(-1) as string);
      for (const name of names) checkerOf(query)(values.get(name) as JsonObject, name);
      return names;
    }
    for (const [name, value] of found) checkerOf(query)(value, name);
    const { by, sum } = query.totals;
    const read = (field: string | undefined, [name, value]: [string, JsonObject]) =>
      field === undefined ? null : fieldReader(field, query)(value, name);
    const groups = Map.groupBy(found, (each) => read(by, each));
    if (by === undefined && groups.size === 0) groups.set(null, []);
    return Array.from(groups, ([value, rows]) => ({
      value,
      count: rows.length,
      sum: rows
        .map((each) => read(sum, each))
        .reduce<number>((all, n) => all + (typeof n === "number" ? n : 0), 0),
    })).sort((a, b) => compareScalars(a.value, b.value));
  } catch (error) {
    if (error instanceof UnknownDefault || error instanceof BadValue) return "unknown";
    throw error;
  }
}
