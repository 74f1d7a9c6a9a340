/** Asks for the conditions that hold as long as the keys of a list or a query are unchanged (`reads-past.ts`). */

import type { CallOptions } from "../requests/options.ts";
import type { RequestPort } from "../requests/port.ts";
import { notOfNode } from "../requests/reply.ts";
import { KvError } from "../values/error.ts";
import type { Selection } from "../values/selection.ts";
import type { WireQuery } from "../wire/query.ts";
import { onlyRevision, pagesOf, type ListSource } from "./listing.ts";
import type { RangeProof } from "./reads-past.ts";
import { sendQuery } from "./send-query.ts";
import { listedKeysMax } from "./tx-reads.ts";

/** Covers the whole selection, whatever the limit and the cursor of the list are. */
export async function proofOfList(
  read: RequestPort["read"],
  { prefix = "", start, end, signal }: Selection & CallOptions,
  given: ListSource | undefined,
): Promise<RangeProof> {
  const options = { prefix, start, end, signal, keysOnly: true, limit: listedKeysMax + 1 };
  // An index with defaults also finds keys outside its stored selection, so its proof covers the prefix.
  const source = given?.read === undefined ? given : undefined;
  const whole = source && {
    ...source,
    parameters: { ...source.parameters, cursor: undefined },
    filter: undefined,
  };
  for await (const { rows, revisions, cursor } of pagesOf(read, options, whole)) {
    onlyRevision(revisions, "a list in a transaction");
    if (cursor !== undefined) break;
    const revision = Math.max(0, ...rows.map((row) => row.revision));
    const unchanged = { start, end, ...source?.selection(), revision, count: rows.length };
    return { conditions: [{ prefix, unchanged }], keys: rows.length };
  }
  throw new KvError("too_large", "no condition covers the list");
}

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
