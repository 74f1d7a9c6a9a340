/** Asks for the conditions that hold as long as the keys of a list or a query are unchanged (`reads-past.ts`). */

import type { CallOptions } from "../requests/options.ts";
import type { RequestPort } from "../requests/port.ts";
import { notOfNode } from "../requests/reply.ts";
import type { JsonEntry } from "../values/entry.ts";
import { KvError } from "../values/error.ts";
import type { WireQuery } from "../wire/query.ts";
import { mayBeInQueue } from "../wire/queue-data.ts";
import { onlyRevision, pagesOf, type ListSource, type PageOptions } from "./listing.ts";
import type { RangeProof } from "./reads-past.ts";
import { sendQuery } from "./send-query.ts";
import { listedKeysMax } from "./tx-reads.ts";

/** Covers the keys up to the limit of the list. It covers the whole selection if the list may skip keys, as after a cursor. */
export async function proofOfList(
  read: RequestPort["read"],
  options: PageOptions,
  given: ListSource | undefined,
): Promise<RangeProof> {
  given?.checkInTx?.();
  const { prefix = "", start, end, signal, reverse = false, limit = Infinity } = options;
  // An index with defaults also finds keys outside its stored selection, so its proof covers the prefix.
  const source = given?.read === undefined ? given : undefined;
  const whole = source && {
    ...source,
    parameters: { ...source.parameters, cursor: undefined },
    filter: undefined,
  };
  const skips = options.after ?? options.delimiter ?? given?.parameters["cursor"] ?? given?.read;
  const isCut = skips === undefined && limit <= listedKeysMax;
  for (const max of isCut ? [limit, listedKeysMax + 1] : [listedKeysMax + 1]) {
    const asked = { prefix, start, end, signal, reverse, keysOnly: true, limit: max };
    const { value: page } = await pagesOf(read, asked, whole).next();
    const { rows = [], revisions = [0], cursor } = page ?? {};
    onlyRevision(revisions, "a list in a transaction");
    const isFull = isCut && rows.length === limit && rows.every(isShown);
    if (cursor !== undefined && !isFull) continue;
    const revision = Math.max(0, ...rows.map((row) => row.revision));
    const cut = cursor !== undefined && { reverse, last: rows.at(-1)?.key };
    const unchanged = { start, end, ...source?.selection(), revision, count: rows.length, ...cut };
    return { conditions: max === 0 ? [] : [{ prefix, unchanged }], keys: rows.length };
  }
  throw new KvError("too_large", "no condition covers the list");
}

/** A typed store leaves out the data of queues, and an index shows a key once. */
const isShown = ({ key }: JsonEntry, at: number, rows: readonly JsonEntry[]): boolean =>
  !mayBeInQueue(key) && rows.findIndex((row) => row.key === key) === at;

/** After a cursor, it covers all matches. */
export async function proofOfQuery(
  read: RequestPort["read"],
  { prefix, query }: { readonly prefix: string; readonly query: WireQuery },
  { signal }: CallOptions,
): Promise<RangeProof> {
  const { cursor, mayEndEarly, limit, ...parts } = query;
  const whole = { ...parts, limit: cursor || mayEndEarly ? undefined : limit, conditions: true };
  const { conditions, scanned } = await sendQuery(read, { prefix, query: whole }, { signal });
  if (conditions === undefined) throw notOfNode();
  return { conditions, keys: scanned };
}
