/** The sources from which a node restores a shard: an uploaded backup, or a replica that it has. */

import { shardOfKey, shardOfRevision, type ShardLayout } from "../../client/values/shard-key.ts";
import { restoreConflict } from "../../server/features/keyspaces/restoring.ts";
import type { LogReader } from "../../server/raft/log-view.ts";
import type { Shard } from "../../server/state/catalog/catalog.ts";
import { isHidden } from "../../server/state/keys/hidden-rows.ts";
import { isActive } from "../../server/state/keys/known-features.ts";
import type { RowBatch, StateView } from "../../server/state/keys/port.ts";
import { badRequest, staleFailure, type Result } from "../../server/store/failure.ts";
import type { GroupFiles } from "../../storage/directory/group-files.ts";
import { abandonFiles, openAlone, type GroupSource } from "../../storage/directory/group-making.ts";
import { readReplica } from "../../storage/directory/replica-directories.ts";
import { BackupReader } from "../../storage/snapshots/backup-file.ts";
import type { SqliteDriver } from "../../storage/sqlite/port.ts";
import type { KeyValueStore } from "../../storage/state/key-value-store.ts";
import { userTable } from "../../storage/tables/schema.ts";
import { groupIn } from "../directory/group-directory.ts";
import type { NodeDirectory } from "../directory/node-directory.ts";
import type { ReplicaKeeper } from "../shards/replica-keeper.ts";

export interface SeedSource extends GroupSource {
  /** The log of a replica. */
  readonly log?: LogReader;
  close(): void;
}

/** Bytes of rows that are copied in one step. */
const batchBytes = 128 << 10;

/** The shard that gets the data. `layout` is null if it is the only one of its keyspace. */
export interface SeedTarget {
  readonly shard: number;
  readonly layout: ShardLayout | null;
}

/** The rows are verified while they are copied. */
export function uploadedSource(
  driver: SqliteDriver,
  path: string,
  target: SeedTarget,
): Result<SeedSource> {
  const backup = BackupReader.open(driver, path);
  const { head, isOfShard } = backup;
  const { appliedIndex, configuration } = head.applied;
  const shard = isActive(configuration, "shards") ? shardOfRevision(appliedIndex) : 0;
  if (isOfShard && shard === target.shard)
    return {
      ok: true,
      head,
      batches: () => ownBatches(backup.batches(), target),
      close: () => backup.close(),
    };
  backup.close();
  return badRequest(
    isOfShard
      ? `this is a backup of shard ${shard}, not of shard ${target.shard}; restore it with --shard ${shard} into a keyspace with its shards`
      : "this is a backup of the keyspace default; only kv restore restores it",
  );
}

/** Throws at a key of another shard, which no request could reach. The file does not say how many shards its keyspace had. */
function* ownBatches(
  batches: Iterable<RowBatch>,
  { shard, layout }: SeedTarget,
): Generator<RowBatch> {
  for (const batch of batches) {
    const keys = batch.table === userTable.name ? batch.rows.map(([key]) => String(key)) : [];
    if (layout !== null && keys.some((key) => !isHidden(key) && shardOfKey(key, layout) !== shard))
      throw new Error(
        "its keyspace had another number of shards, or another depth; restore it under another name",
      );
    yield batch;
  }
}

export interface ReplicaSourceOptions {
  readonly directory: NodeDirectory;
  readonly keepers: ReadonlyMap<number, ReplicaKeeper>;
  /** Whether a damaged log is truncated. That loses the entries after the damage. */
  readonly cutsLog: boolean;
}

/** The replica may run. A directory of another cluster does not. Throws if its files are damaged. */
export function replicaSource(
  shard: Shard,
  { directory, keepers, cutsLog }: ReplicaSourceOptions,
): Result<SeedSource> {
  const { place, replicas, identity } = directory;
  const path = replicas.pathOf(shard.group);
  const running = keepers.get(shard.group)?.running;
  if (running) return sourceIn(running.group, path);
  const found = place.disk.exists(path) ? readReplica(place.disk, path, identity.nodeId) : null;
  if (found?.kind === "damaged") return restoreConflict(found.detail);
  if (found?.clusterId !== shard.clusterId) return withoutData(path);
  const files = openAlone({ ...groupIn(place, found, shard.group), cutsLog });
  let source: Result<SeedSource> | undefined;
  try {
    source = sourceIn(files, path);
  } finally {
    if (source?.ok !== true) abandonFiles(files);
  }
  if (!source.ok) return source;
  const opened = source;
  const close = (): void => {
    opened.close();
    abandonFiles(files);
  };
  return { ...opened, close };
}

const withoutData = (path: string) =>
  restoreConflict(
    `this node has no data of the keyspace in ${path}; name another node, or a backup (--file)`,
  );

function sourceIn(
  { machine, log, note }: GroupFiles<KeyValueStore>,
  path: string,
): Result<SeedSource> {
  if (note.current.state !== null || machine.applied.configuration === null)
    return withoutData(path);
  const view = machine.prepareSnapshot();
  if (typeof view === "string")
    return staleFailure(`${path} cannot be copied now (${view}); try again`);
  return { ok: true, head: view, batches: () => batchesOf(view), log, close: () => view.close() };
}

function* batchesOf(view: StateView): Generator<RowBatch> {
  for (let batch = view.read(batchBytes); batch !== null; batch = view.read(batchBytes))
    yield batch;
}
