/** A key may stay for up to two seconds after its time. The libraries expect it to be gone at once. */

import type { Client } from "../client.ts";
import { anyRevision } from "../requests/options.ts";
import type { Entry } from "../values/entry.ts";

/** Undefined if the entry is missing, or if its time to live is over. */
export const unexpired = <Found extends { readonly ttlMs?: number | undefined }>(
  entry: Found | undefined,
): Found | undefined => (entry?.ttlMs !== undefined && entry.ttlMs <= 0 ? undefined : entry);

/** Deletes a key and resolves to its last entry, atomically. The entry of `getAndDelete` would have no time to live. */
export async function takeUnexpired(kv: Client, key: string): Promise<Entry | undefined> {
  const { results } = await kv
    .txn()
    .do({ op: "get", key }, { op: "delete", key })
    .commit(anyRevision);
  return unexpired(results[0].entry);
}
