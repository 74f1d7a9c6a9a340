/** Checks the flags of a split against its backup, without reading any row. */

import { createHash } from "node:crypto";
import { shardDepthDefault, shardOfKey, type ShardLayout } from "../../client/wire/shard-key.ts";
import type { DiskPlace } from "../../node/directory/group-directory.ts";
import { StartError, UsageError } from "../../node/process/exit.ts";
import { defaultKeyspace } from "../../server/state/catalog/catalog.ts";
import type { TarKeyspace, BackupPart } from "../../storage/snapshots/backup-tar.ts";
import {
  BackupReader,
  isBackupOfShard,
  type BackupHead,
} from "../../storage/snapshots/backup-file.ts";
import type { BackupParts } from "../directory/backup-parts.ts";
import type { KeyspaceUpload } from "../directory/keyspace-upload.ts";
import { QueueRenames } from "../transfer/queue-renames.ts";

export interface SplitSource {
  readonly name: string;
  readonly clusterId: string;
  /** Undefined for `default`, and for the backup of one shard alone. */
  readonly keyspace: TarKeyspace | undefined;
}

export interface SplitPlan {
  readonly source: SplitSource;
  /** The parents, in their order. */
  readonly parts: readonly BackupPart[];
  readonly shardCount: number;
  /** Null if the new keyspace has one shard. */
  readonly layout: ShardLayout | null;
  readonly renames: QueueRenames;
  /** A key of shard 0, which is restored first. */
  readonly runProgressKey: string;
  /** A key of each shard. */
  readonly shardProgressKeys: readonly string[];
}

export const shardIn = (layout: ShardLayout | null, key: string): number =>
  layout === null ? 0 : shardOfKey(key, layout);

/** Throws a `UsageError` or a `StartError`. */
export function splitPlanOf(
  backup: BackupParts,
  place: DiskPlace,
  { values, source: name = values.name }: Pick<KeyspaceUpload, "values" | "source">,
): SplitPlan {
  const { shards = 1, shardDepth, renameQueue = [], holdDates = false } = values;
  const identity = backup.tar?.contents ?? headAt(place);
  const isShard = "applied" in identity && isBackupOfShard(identity);
  if ("layout" in identity || (isShard && name === defaultKeyspace))
    throw new StartError(
      `${place.path} has only one shard of a keyspace; use a whole backup from kv backup`,
    );
  const parts = backup.parts.filter(({ keyspace }) => isShard || keyspace === name);
  if (parts.length === 0) {
    const names = [...new Set(backup.parts.map(({ keyspace }) => keyspace))].join(", ");
    throw new StartError(
      `${place.path} has no keyspace ${name}; name one in --from-keyspace: ${names}`,
    );
  }
  const keyspace = backup.tar?.contents.keyspaces.find((each) => each.name === name);
  const old = `keyspace ${name} has ${parts.length} shards`;
  if (shards % parts.length !== 0)
    throw new UsageError(
      `${old}, so --shards must be a multiple of ${parts.length}; for another number, export and import`,
    );
  const depth = keyspace?.shardDepth ?? shardDepth ?? shardDepthDefault;
  if (depth !== (shardDepth ?? depth))
    throw new UsageError(
      `${old} of depth ${depth}, which stays; for another depth, export and import`,
    );
  // The new name could belong to a child of another parent, with another clock.
  if (parts.length > 1 && renameQueue.length > 0)
    throw new UsageError(`${old}, so its queues fit already; remove --rename-queue`);
  const layout = shards > 1 ? { shards, depth } : null;
  const inputs = JSON.stringify([identity, name, layout, renameQueue.toSorted(), holdDates]);
  const stem = `kv-unfinished-restore-${createHash("sha256").update(inputs).digest("hex").slice(0, 32)}`;
  return {
    source: { name, clusterId: identity.clusterId, keyspace },
    parts,
    shardCount: shards,
    layout,
    renames: new QueueRenames(renameQueue),
    runProgressKey: keyOn(0, layout, `${stem}-run`),
    shardProgressKeys: Array.from({ length: shards }, (_, shard) => keyOn(shard, layout, stem)),
  };
}

function headAt({ driver, path }: DiskPlace): BackupHead {
  const backup = BackupReader.open(driver, path);
  backup.close();
  return backup.head;
}

function keyOn(shard: number, layout: ShardLayout | null, stem: string): string {
  for (let number = 0; ; number++)
    if (shardIn(layout, `${stem}-${number}`) === shard) return `${stem}-${number}`;
}
