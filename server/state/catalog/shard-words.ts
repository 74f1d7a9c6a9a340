/** How messages name a shard, and the command that restores it. */

import type { NodeId } from "../../raft/entry.ts";
import type { Catalog, Shard } from "./catalog.ts";

type Keyspaces = Pick<Catalog, "keyspaces">;

const keyspaceOf = ({ keyspaces }: Keyspaces, shard: Shard) =>
  keyspaces.find(({ id }) => id === shard.keyspace) ?? { name: "", shardDepth: undefined };

/** Such as `keyspace mail`, or `shard 2 of keyspace shop`. */
export function subjectOfShard(catalog: Keyspaces, shard: Shard): string {
  const { name, shardDepth } = keyspaceOf(catalog, shard);
  return `${shardDepth === undefined ? "" : `shard ${shard.number} of `}keyspace ${name}`;
}

export function restoreCommandOf(catalog: Keyspaces, shard: Shard, fromNode: NodeId): string {
  const { name, shardDepth } = keyspaceOf(catalog, shard);
  const ofShard = shardDepth === undefined ? "" : ` --shard ${shard.number}`;
  return `kv keyspace restore ${name}${ofShard} --from-node ${fromNode}`;
}
