/** The kinds of rows of leases, locks and elections (`server/state/rows/hidden-rows.ts`). A lease follows its rows in a split. */

import { defaultKeyspace } from "../../state/catalog/catalog.ts";
import { type Row } from "../../state/commands/row.ts";
import {
  isHidden,
  leaseKey,
  leaseOfKey,
  leasePrefix,
  placeKey,
  queueOfPlace,
  tokenOfPlace,
} from "../../state/rows/hidden-rows.ts";
import { ownerOfRow } from "../../state/rows/row-kinds.ts";
import { archiveElections } from "../../store/archive.ts";
import { dataOfSessions, type Placed, type RowKind, type Split } from "../../store/row-transfer.ts";
import { standbyElections } from "../../store/standby.ts";

const ownersPrefix = "\0queue/owner/";
const electionsPrefix = "\0queue/election/";

export const leaseRows: readonly RowKind[] = [
  { prefix: leasePrefix, owner: null, export: dataOfSessions, split: placesOfLease },
  {
    prefix: ownersPrefix,
    owner: null,
    export: dataOfSessions,
    split: (row, split) =>
      shardsOfLease(tokenOfPlace(row.key), split).map((shard) => placeIn(shard, row, split)),
  },
  { prefix: "\0queue/lock/", owner: "name", export: dataOfSessions, split: withName },
  { prefix: electionsPrefix, owner: "name", export: dataOfSessions, split: withName },
];

function placesOfLease(row: Row, split: Split): Placed[] {
  const lease = leaseOfKey(row.key) ?? 0;
  const shards = shardsOfLease(lease, split);
  if (shards.length > 1) split.addPartedLease(lease, shards);
  return shards.map((shard) => [shard, { ...row, key: leaseKey(split.movedTo(shard, lease)) }]);
}

function withName(row: Row, split: Split): Placed[] {
  const shard = shardOfLeased(row.key, split);
  return shard === null ? [] : [placeIn(shard, row, split)];
}

function placeIn(shard: number, row: Row, split: Split): Placed {
  const token = split.movedTo(shard, tokenOfPlace(row.key));
  return [shard, { ...row, key: placeKey(queueOfPlace(row.key) ?? "", token) }];
}

/** The children that have rows of the lease. A lease without rows goes to the first child. */
function shardsOfLease(lease: number, split: Split): readonly number[] {
  const keys = split.parent.keysOfLease(lease).filter((key) => !key.startsWith(ownersPrefix));
  if (keys.length === 0) return split.shards.slice(0, 1);
  return [...new Set(keys.flatMap((key) => shardOfLeased(key, split) ?? []))].sort((a, b) => a - b);
}

/** Null for a hidden row without an owner, such as a token, and for the report of an archiver or a standby. */
function shardOfLeased(key: string, split: Split): number | null {
  if (!isHidden(key)) return split.shardOf(key);
  const owner = ownerOfRow(key);
  const isReport =
    split.keyspace === defaultKeyspace &&
    [archiveElections, standbyElections].some((names) => key.startsWith(electionsPrefix + names));
  return owner === null || isReport ? null : split.shardOf(owner);
}
