/** Guesses the shard that a request concerns. The guess decides only which node is asked first. */

import {
  shardOfKey,
  shardOfRevision,
  shardOfSelection,
  type ShardLayout,
} from "../wire/shard-key.ts";
import type { Call } from "./call.ts";

const namedPath = /^\/v1\/(?:(?:kv|locks|elections)\/([^?]+)|jobs\/([^/?]+)|leases\/(\d+))/;

/** Null if the request concerns several shards, or if nothing in it tells. */
export function likelyShardOf(
  { path, shardHint }: Pick<Call, "path" | "shardHint">,
  layout: ShardLayout,
): number | null {
  if (typeof shardHint === "number") return shardHint;
  if (typeof shardHint === "string") return shardOfKey(shardHint, layout);
  const [, key, queue, lease] = namedPath.exec(path) ?? [];
  if (lease !== undefined) return shardOfRevision(Number(lease));
  const name = key ?? queue;
  if (name !== undefined) return shardOfKey(unescaped(name), layout);
  const query = new URLSearchParams(/\?(.*)/.exec(path)?.[1]);
  const named = query.get("key") ?? query.get("name");
  return named === null
    ? shardOfSelection(Object.fromEntries(query), layout)
    : shardOfKey(named, layout);
}

function unescaped(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    // The node rejects the path.
    return text;
  }
}
