/**
 * A restore of a shard at the source replaces its group. The standby may have writes of the old group that the restore
 * lacks, so it sets that directory aside as a *kept copy*. Only an operator deletes a kept copy.
 *
 * The catalog forgets a replaced group as it forgets a deleted one, maybe while the standby is disconnected. So each
 * directory notes its *origin* while the catalog still has it.
 */

import type { KeptCopy, ShardOrigin } from "../../ports.ts";
import { layoutOf, type CatalogTable } from "../../state/catalog/catalog-table.ts";

/** A standby does not copy a shard again while it has this many kept copies of it. So no shard has more directories. */
export const keptCopiesMax = 2;

/** Null if the catalog lacks the group, or if its keyspace is deleted. */
export function originIn(table: CatalogTable, group: number): ShardOrigin | null {
  const shard = table.shard(group);
  const keyspace = table.current.keyspaces.find(({ id }) => id === shard?.keyspace);
  const found = keyspace?.isDeleted === false ? table.find(keyspace.name) : null;
  if (shard === null || found === null) return null;
  const { id: keyspaceId, name, shardDepth } = found.keyspace;
  const place = { keyspaceId, keyspace: name, shard: shard.number, startIndex: shard.start.index };
  return { ...place, ...(shardDepth !== undefined && { layout: layoutOf(found) }) };
}

/**
 * Whether a restore has ended the group, and not the deletion of its keyspace. Without an origin, every later group of an
 * older keyspace may have replaced it.
 */
export function isReplaced(
  table: CatalogTable,
  group: number,
  origin: ShardOrigin | null,
): boolean {
  const keyspaceId = table.shard(group)?.keyspace ?? origin?.keyspaceId;
  return table.current.shards.some(
    (shard) =>
      !shard.isDeleted &&
      (keyspaceId === undefined
        ? shard.keyspace <= group && group < shard.group
        : shard.keyspace === keyspaceId),
  );
}

/** The line of the log and of `kv health` about a kept copy. */
export function keptCopyWarning({ path, origin }: KeptCopy): string {
  const subject =
    origin === null ? "a shard" : `keyspace ${origin.keyspace}, shard ${origin.shard}`;
  return (
    `${path} has ${subject} from before its restore at the source, and may have writes that no other copy has; ` +
    `to read them, run kv standby save ${path} FILE on this machine, and kv keyspace restore NEW-NAME --file FILE; ` +
    "delete the directory if you do not need it"
  );
}

/** Why the shard is not copied again. Null if it may be. */
export function obstacleOfKept(
  all: readonly KeptCopy[],
  keyspace: string,
  shard: number,
): string | null {
  const own = all.filter(({ origin }) => origin?.keyspace === keyspace && origin.shard === shard);
  if (own.length < keptCopiesMax) return null;
  const paths = own.map(({ path }) => path).join(" and ");
  return `${paths} are kept copies of this shard, so it is not copied again; move one out of the data directory, or delete it`;
}
