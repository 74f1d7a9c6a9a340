/**
 * `live` of a typed store: a page, and again after each change of it.
 *
 *   1. A watch begins at the revisions of the first page, so it misses no change.
 *   2. If the key of a change is on the page, or the filter matches its value, the query runs again. A key that stops matching
 *      may have been the only one after a full page, so with a `limit` its previous value counts too.
 *   3. The new page covers all changes up to its revisions, and the loop skips them. So a burst, or a slow reader, costs one query.
 *   4. If the nodes have forgotten the changes, a new page and a new watch begin.
 */

import { checkOptions } from "../requests/option-checks.ts";
import type { CallOptions } from "../requests/options.ts";
import { attempt } from "../values/attempt.ts";
import { isOutage, KvError } from "../values/error.ts";
import { pause } from "../values/time.ts";
import type { Change } from "../watch/change.ts";
import { stoppable } from "../watch/stoppable.ts";
import type { WatchSelection } from "../watch/watch.ts";
import type { WireQuery } from "../wire/query.ts";
import { shardOfRevision } from "../wire/shard-key.ts";
import type { FindQuery, FoundPage } from "../filters/query-types.ts";
import type { GivenQuery, StoreQueries } from "./store-queries.ts";
import { StoredRows } from "./stored-rows.ts";

/** It has no `level`, because an older page could lack the change that has caused it. */
export type LiveQuery<T> = CallOptions &
  Pick<FindQuery<T>, "where" | "flat" | "orderBy" | "limit" | "cursor" | "scanMax">;

interface Keyed {
  readonly key: string;
  readonly revision: number;
}

interface Source<Item> {
  readonly client: {
    watch(selection: WatchSelection, options: CallOptions): AsyncIterable<Change>;
  };
  readonly queries: StoreQueries<Item>;
}

/** The average pause before a query is repeated during an outage. */
const retryPauseMs = 200;

export function live<Item extends Keyed>(
  source: Source<Item>,
  given: GivenQuery,
): AsyncGenerator<FoundPage<Item>, void> {
  const begun = (async () => {
    const { signal } = checkOptions("live", given);
    return { signal, query: await source.queries.wireOf(given) };
  })();
  // The first `next()` reports a wrong argument.
  begun.catch(() => {});
  return stoppable(async function* (stop) {
    const { signal, query } = await begun;
    yield* pagesOf(source, query, signal ? AbortSignal.any([signal, stop]) : stop);
  });
}

async function* pagesOf<Item extends Keyed>(
  { client, queries }: Source<Item>,
  query: WireQuery,
  signal: AbortSignal,
): AsyncGenerator<FoundPage<Item>, void> {
  const { prefix } = queries;
  const rows = new StoredRows(prefix, query);
  let shown = new Shown(prefix, rows, await queries.pageOf(query, { signal }));
  yield shown.page;

  async function* refreshed(): AsyncGenerator<FoundPage<Item>, void> {
    const before = shown;
    shown = new Shown(
      prefix,
      rows,
      await despiteOutages(() => queries.pageOf(query, { signal }), signal),
    );
    if (shown.stamp !== before.stamp) yield shown.page;
  }

  for (;;) {
    const selection = { prefix, since: shown.revisions, prev: query.limit !== undefined };
    try {
      for await (const change of client.watch(selection, { signal }))
        if (shown.mayChangeBy(change)) yield* refreshed();
      return;
    } catch (error) {
      if (!KvError.is(error, "compacted")) throw error;
    }
    yield* refreshed();
  }
}

/** It copies the facts of a page, because the program may change the page. */
class Shown<Item extends Keyed> {
  readonly page: FoundPage<Item>;
  readonly revisions: readonly number[];
  /** Equal pages have equal stamps. */
  readonly stamp: string;
  readonly #rows: StoredRows;
  readonly #keys: ReadonlySet<string>;
  readonly #hasMore: boolean;

  constructor(prefix: string, rows: StoredRows, page: FoundPage<Item>) {
    this.page = page;
    this.revisions = [...page.revisions];
    this.#rows = rows;
    this.#keys = new Set(page.items.map(({ key }) => prefix + key));
    this.#hasMore = page.cursor !== undefined;
    this.stamp = JSON.stringify([this.#hasMore, page.items.map((it) => [it.key, it.revision])]);
  }

  mayChangeBy({ key, value, prev, revision }: Change): boolean {
    const shard = shardOfRevision(revision);
    if (this.revisions.some((each) => each >= revision && shardOfRevision(each) === shard))
      return false;
    if (this.#keys.has(key) || this.#mayMatch(key, value)) return true;
    return this.#hasMore && this.#mayMatch(key, prev?.value);
  }

  /** If a default is unknown, the nodes decide. */
  #mayMatch(key: string, value: Uint8Array | undefined): boolean {
    return (
      value !== undefined && (attempt(() => this.#rows.matches({ key, value }))?.value ?? true)
    );
  }
}

/** A watch outlasts an outage, so its queries must too. */
async function despiteOutages<R>(ask: () => Promise<R>, signal: AbortSignal): Promise<R> {
  for (;;) {
    try {
      return await ask();
    } catch (error) {
      if (!isOutage(error)) throw error;
    }
    await pause(2 * retryPauseMs * Math.random(), signal);
  }
}
