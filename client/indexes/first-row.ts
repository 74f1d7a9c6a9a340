/**
 * Finds the first row of a query that a `get` finds too. A query shows an overdue key until the sweep, but a `get` makes the
 * nodes delete it. The client's clock cannot decide this, because the nodes may hold their dates.
 */

import type { KeyCalls } from "../keys/key-calls.ts";
import type { Page } from "../keys/listing.ts";
import { Limit } from "../requests/limit.ts";
import type { RecencyOptions } from "../requests/options.ts";
import { overdueTtlMs, type JsonEntry } from "../values/entry.ts";
import { KvError } from "../values/error.ts";

export async function firstLiveRow(
  port: { readonly keys: Pick<KeyCalls, "get">; readonly timeoutMs: number },
  query: (options: RecencyOptions) => AsyncIterable<Page>,
  options: RecencyOptions,
): Promise<JsonEntry | undefined> {
  let row = await firstRowOf(query(options));
  // A local `get` deletes nothing, and hides the same keys as the query.
  if (row?.ttlMs === undefined || options.level === "local") return row;
  const limit = new Limit(port.timeoutMs, options.signal);
  const limited = { ...options, signal: limit.signal };
  try {
    while (row?.ttlMs !== undefined) {
      const entry = await port.keys.get(row.key, limited);
      if (entry && (row.ttlMs > overdueTtlMs || entry.revision === row.revision)) break;
      row = await firstRowOf(query(limited));
    }
    return row;
  } catch (error) {
    if (!KvError.is(error, "aborted") || !limit.isOver || limit.abortion !== null) throw error;
    throw new KvError("timeout", "`first` timed out while it checked for expired keys; retry");
  } finally {
    limit.end();
  }
}

async function firstRowOf(pages: AsyncIterable<Page>): Promise<JsonEntry | undefined> {
  for await (const { rows } of pages) if (rows.length > 0) return rows[0];
  return undefined;
}
