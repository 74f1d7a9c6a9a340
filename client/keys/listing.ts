/** Listings. The client fetches them in pages, and remembers from which revision to watch. */

import { isJsonRow, type JsonEntry } from "../values/entry.ts";
import { badArgument } from "../values/error.ts";
import type { ListOptions } from "../requests/options.ts";
import { jsonOf, notOfNode } from "../requests/reply.ts";
import { ClusterPin } from "../requests/cluster-pin.ts";
import { queryText, readParameters, selectionParameters } from "../requests/request-parts.ts";
import type { RequestPort } from "../requests/port.ts";

const pageRowsDefault = 1_000;
const pageRowsMax = 10_000;

export interface Listing<T> extends AsyncGenerator<T, void> {
  /**
   * A watch with this `since` misses no change after the listing. It may repeat changes that the listing
   * includes already, unless that is of one instant. Known as soon as the loop has begun, and throws `bad_request` before that.
   */
  readonly revision: number;
  /** With a `delimiter`: the groups that were found so far. */
  readonly prefixes: readonly string[];
}

export interface Page {
  readonly rows: readonly JsonEntry[];
  readonly prefixes: readonly string[];
  /** The revision of the state that was read. */
  readonly revision: number;
}

export interface PageOptions extends ListOptions {
  readonly keysOnly?: boolean;
  /** All pages come from this cluster. */
  readonly pin?: ClusterPin;
}

export function checkListLimit(limit: number): void {
  if (limit === Infinity || (Number.isSafeInteger(limit) && limit >= 0)) return;
  throw badArgument("`limit` is a whole number of at least 0", "limit");
}

/** The length of the next page, if the caller wants `left` more items. */
export const pageLength = (left: number): number =>
  Number.isFinite(left) ? Math.min(left, pageRowsMax) : pageRowsDefault;

export async function* pagesOf(
  read: RequestPort["read"],
  options: PageOptions,
): AsyncGenerator<Page, void> {
  const { limit = Infinity, reverse, delimiter, keysOnly, oneInstant } = options;
  checkListLimit(limit);
  let instant = options.revision;
  const isOfInstant = oneInstant === true || instant !== undefined;
  const pin = isOfInstant ? ClusterPin.ofRevision(instant) : options.pin;
  let cursor: string | undefined;
  for (let left = limit; left > 0;) {
    const query = queryText({
      ...selectionParameters(options),
      ...readParameters({ ...options, revision: instant }),
      reverse: reverse === true ? "true" : undefined,
      keys: keysOnly === true ? "true" : undefined,
      delimiter,
      limit: String(pageLength(left)),
      cursor,
    });
    const json = jsonOf(await read({ path: `/v1/kv${query}`, pin }, options));
    const { rows, prefixes = [], revision } = json;
    if (!Array.isArray(rows) || !rows.every(isJsonRow)) throw notOfNode();
    if (!Array.isArray(prefixes) || typeof revision !== "number") throw notOfNode();
    if (isOfInstant) instant ??= revision;
    yield { rows, prefixes: prefixes as readonly string[], revision };
    left -= rows.length + prefixes.length;
    cursor = typeof json["cursor"] === "string" ? json["cursor"] : undefined;
    if (cursor === undefined) return;
  }
}

export function listingOf<T>(
  pages: AsyncGenerator<Page, void>,
  itemOf: (row: JsonEntry) => T,
): Listing<T> {
  let oldest = Infinity;
  const prefixes: string[] = [];
  async function* items(): AsyncGenerator<T, void> {
    for await (const page of pages) {
      oldest = Math.min(oldest, page.revision);
      for (const prefix of page.prefixes) prefixes.push(prefix);
      for (const row of page.rows) yield itemOf(row);
    }
  }
  return listing(items(), {
    revision: () => {
      if (oldest !== Infinity) return oldest;
      throw badArgument("`revision` is known after the first entry was read", "revision");
    },
    prefixes: () => prefixes,
  });
}

/** The listing with other items, and with groups that are relative to a prefix of `cut` characters. */
export function listingWith<T, U>(
  source: Listing<T>,
  itemOf: (item: T) => U,
  cut: number,
): Listing<U> {
  async function* items(): AsyncGenerator<U, void> {
    for await (const item of source) yield itemOf(item);
  }
  return listing(items(), {
    revision: () => source.revision,
    prefixes: () => source.prefixes.map((prefix) => prefix.slice(cut)),
  });
}

function listing<T>(
  items: AsyncGenerator<T, void>,
  place: { readonly revision: () => number; readonly prefixes: () => readonly string[] },
): Listing<T> {
  return Object.defineProperties(items, {
    revision: { get: place.revision },
    prefixes: { get: place.prefixes },
  }) as Listing<T>;
}
