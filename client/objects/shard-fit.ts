/** On a keyspace with shards, the state, rows, results and lock of an object must have one shard key: `KIND/ID`. */

import type { ShardLayout } from "../wire/shard-key.ts";

/** Null if the object can be stored with this layout. A keyspace without shards has no layout. */
export function shardFitProblem(id: string, layout: ShardLayout | null): string | null {
  if (layout === null) return null;
  if (layout.depth !== 2) {
    const advice = "create a keyspace without --shard-depth for them";
    return `objects need the shard depth 2, and this keyspace has ${layout.depth}; ${advice}`;
  }
  if (!/[{}]/.test(id)) return null;
  return `${JSON.stringify(id)} is not an id in a keyspace with shards; use an id without { and }`;
}
