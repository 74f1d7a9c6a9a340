/** Evaluates a query in the client. It reads the stored bytes and not the decoded value, because the nodes do so. */

import { indexedJsonIn } from "../indexes/stored-fields.ts";
import { KvError } from "../values/error.ts";
import {
  BadValue,
  checkerOf,
  isJsonObject,
  matcherOf,
  orderOf,
  UnknownDefault,
} from "../wire/query.ts";
import type { JsonObject, Place, RowOrder, WireQuery } from "../wire/query.ts";

/** `key` has the prefix of the store. */
export interface StoredRow {
  readonly key: string;
  readonly value: Uint8Array;
}

/** Each method throws `conflict` if its result depends on a default that the client does not know, or if a match does not fit the query. */
export class StoredRows {
  readonly #prefix: string;
  readonly #matches: ReturnType<typeof matcherOf>;
  readonly #check: ReturnType<typeof checkerOf>;
  readonly #order: RowOrder;

  constructor(prefix: string, query: WireQuery) {
    this.#prefix = prefix;
    this.#matches = matcherOf(query);
    this.#check = checkerOf(query);
    this.#order = orderOf(query);
  }

  matches(row: StoredRow): boolean {
    return this.#read(row, this.#matches) ?? false;
  }

  /** The row is a match in the result. */
  check(row: StoredRow): void {
    this.#read(row, this.#check);
  }

  /** All rows must match. */
  sorted<Row extends StoredRow>(rows: readonly Row[]): Row[] {
    return rows
      .map((row) => ({ row, place: this.#read(row, this.#order.placeOf) as Place }))
      .sort((a, b) => this.#order.compare(a.place, b.place))
      .map(({ row }) => row);
  }

  /** Undefined if the value is no JSON object. */
  #read<R>({ key, value }: StoredRow, read: (json: JsonObject, key: string) => R): R | undefined {
    const json = indexedJsonIn(value);
    try {
      return isJsonObject(json) ? read(json, key.slice(this.#prefix.length)) : undefined;
    } catch (error) {
      if (!(error instanceof UnknownDefault || error instanceof BadValue)) throw error;
      throw new KvError("conflict", error.detailFor(key), { field: error.reason, key });
    }
  }
}
