/** Collects the result of a query in bounded memory. A scan adds rows, and the merge of shards adds their results. */

import {
  compareScalars,
  queryLimits,
  type Place,
  type RowOrder,
  type Scalar,
  type Total,
  type WireQuery,
} from "../../../../client/wire/query.ts";
import type { Failure } from "../../../store/failure.ts";

export const resultBytesMax = 8 << 20;

export const tooLarge = (detail: string): Failure => ({ ok: false, code: "too_large", detail });

export interface PlacedItem<Item> {
  readonly item: Item;
  readonly place: Place;
  readonly bytes: number;
}

/** The cursor of an item repeats its sorted texts. Short ones count as overhead. */
const longTextBytesIn = (place: Place): number =>
  place.reduce<number>(
    (all, it) => all + (typeof it === "string" && it.length > 1_024 ? it.length : 0),
    0,
  );

/** Keeps the first items of an order, which arrive in any order. */
export class Page<Item> {
  readonly items: PlacedItem<Item>[] = [];
  bytes = 0;
  /** The page has all matches up to this place, and further matches may follow it. Null if the page has all matches. */
  end: Place | null = null;
  readonly #query: WireQuery;
  readonly #compare: RowOrder["compare"];
  readonly #limit: number;
  readonly #bytesMax: number;
  readonly #looksAhead: boolean;

  constructor(query: WireQuery, { compare }: RowOrder, bytesMax = resultBytesMax) {
    this.#bytesMax = Math.min(bytesMax, resultBytesMax);
    this.#query = query;
    this.#compare = compare;
    this.#limit = query.limit ?? queryLimits.rows;
    this.#looksAhead =
      query.limit === undefined || (query.tellsMore !== false && query.conditions !== true);
  }

  /** No row after this place can change the result. */
  get bound(): Place | null {
    return this.end ?? (this.#looksAhead ? null : (this.items[this.#limit - 1]?.place ?? null));
  }

  /** The place after which the next page begins. Null on the last page, or if the query has not asked. */
  get next(): Place | null {
    return this.#looksAhead || this.items.length < this.#limit ? this.end : null;
  }

  admits(place: Place): boolean {
    return this.end === null || this.#compare(place, this.end) <= 0;
  }

  add(item: Item, place: Place, itemBytes: number): void {
    if (!this.admits(place)) return;
    const bytes = itemBytes + longTextBytesIn(place);
    const { items } = this;
    // The first look is at the last item, because most rows arrive in order.
    let [low, high] = [0, items.length];
    for (let at = high - 1; low < high; at = (low + high) >> 1) {
      if (this.#compare((items[at] as PlacedItem<Item>).place, place) < 0) low = at + 1;
      else high = at;
    }
    items.splice(low, 0, { item, place, bytes });
    this.bytes += bytes;
    while (items.length > this.#limit || (this.bytes > this.#bytesMax && items.length > 1))
      this.endAt((items.at(-2) as PlacedItem<Item>).place);
  }

  endAt(place: Place): void {
    if (this.end !== null && this.#compare(this.end, place) <= 0) return;
    this.end = place;
    const { items } = this;
    for (let last = items.at(-1); last && this.#compare(last.place, place) > 0; last = items.at(-1))
      this.bytes -= items.pop()?.bytes ?? 0;
  }

  /** Null unless the result would be a part of what the query has asked for. */
  get failure(): Failure | null {
    const { limit, mayEndEarly } = this.#query;
    if (this.end === null || mayEndEarly === true) return null;
    if (this.items.length < this.#limit)
      return tooLarge(
        "the matches have more than 8 MiB; give a lower `limit`, and follow the cursor",
      );
    if (limit !== undefined) return null;
    return tooLarge(
      `more than ${queryLimits.rows} keys match; give a \`limit\`, and follow the cursor`,
    );
  }
}

/** A sum that is rounded only once, so that it is equal in every order of its numbers (Shewchuk, "Adaptive Precision Floating-Point Arithmetic"). */
class ExactSum {
  /** They have no bits in common, and grow in size. */
  readonly #parts: number[] = [];

  add(number: number): void {
    const parts = this.#parts;
    let [sum, kept] = [number, 0];
    for (const part of parts) {
      const rounded = sum + part;
      const lost = Math.abs(sum) < Math.abs(part) ? sum - (rounded - part) : part - (rounded - sum);
      if (lost !== 0 && Number.isFinite(lost)) parts[kept++] = lost;
      sum = rounded;
    }
    parts[kept] = sum;
    if (parts.length > kept + 1) parts.length = kept + 1;
  }

  get value(): number {
    const parts = [...this.#parts];
    let [sum, lost] = [parts.pop() ?? 0, 0];
    while (lost === 0 && parts.length > 0) {
      const [before, part] = [sum, parts.pop() as number];
      sum += part;
      lost = part - (sum - before);
    }
    // If `lost` is half of the last bit, the next part decides the rounding.
    const isBeyondHalf = lost !== 0 && Math.sign(lost) === Math.sign(parts.at(-1) ?? 0);
    return isBeyondHalf && sum + 2 * lost - sum === 2 * lost ? sum + 2 * lost : sum;
  }
}

const roundedSum = tooLarge(
  "`sum` would round integers beyond 2^53; narrow the filter, or add the values in the program",
);

export class Totals {
  bytes = 0;
  /** Set as soon as the totals have too many groups, or a number that may be rounded. */
  failure: Failure | null = null;
  readonly #groups = new Map<Scalar, { count: number; readonly sum: ExactSum }>();

  constructor({ totals }: WireQuery) {
    if (totals?.by === undefined) this.add(null, 0, 0);
  }

  add(value: Scalar, count: number, sum: number): void {
    const group = this.#groups.get(value) ?? this.#newGroup(value);
    group.count += count;
    if (sum !== 0) group.sum.add(sum);
    if (Math.abs(sum) > Number.MAX_SAFE_INTEGER) this.failure ??= roundedSum;
  }

  #newGroup(value: Scalar) {
    const group = { count: 0, sum: new ExactSum() };
    this.bytes += typeof value === "string" ? value.length : 0;
    if (typeof value === "number" && Math.abs(value) > Number.MAX_SAFE_INTEGER)
      this.failure = tooLarge("`by` cannot tell integers beyond 2^53 apart; store them as text");
    else if (this.#groups.size === queryLimits.groups || this.bytes > resultBytesMax)
      this.failure = tooLarge(
        `\`by\` has more than ${queryLimits.groups} values, or more than 8 MiB; narrow the filter`,
      );
    else this.#groups.set(value, group);
    return group;
  }

  result(): Failure | { readonly ok: true; readonly totals: Total[] } {
    const totals = Array.from(this.#groups, ([value, { count, sum }]) => ({
      value,
      count,
      sum: sum.value,
    }));
    if (!totals.every(({ sum }) => Math.abs(sum) <= Number.MAX_SAFE_INTEGER)) return roundedSum;
    return (
      this.failure ?? { ok: true, totals: totals.sort((a, b) => compareScalars(a.value, b.value)) }
    );
  }
}
