/** The sources from which a node restores a shard: an uploaded backup, a replica that it has, or no data. */

import type { ShardLayout } from "../../client/wire/shard-key.ts";
import type { SourceEnd } from "../../server/domains/keyspaces/health/copies.ts";
import { layoutPhrase } from "../../server/domains/keyspaces/placement/phrases.ts";
import { restoreConflict } from "../../server/domains/keyspaces/placement/restoring.ts";
import type { Clock } from "../../server/ports.ts";
import type { Configuration } from "../../server/raft/configuration.ts";
import { index, term } from "../../server/raft/entry.ts";
import type { LogReader } from "../../server/raft/log-view.ts";
import type { Replicas } from "../../server/replica/shards/replicas.ts";
import type { Shard } from "../../server/state/catalog/catalog.ts";
import type { RowBatch, StateMachine, StateView } from "../../server/state/port/port.ts";
import { badRequest, staleFailure, type Result } from "../../server/store/failure.ts";
import type { GroupFiles } from "../../storage/directory/group-files.ts";
import {
  abandonFiles,
  openAlone,
  seedGroup,
  type GroupSource,
  type MakingSlices,
  type SeedGroupOptions,
} from "../../storage/directory/group-making.ts";
import type { Identity } from "../../storage/directory/identity.ts";
import { readReplica } from "../../storage/directory/replica-directories.ts";
import type { Disk } from "../../storage/disk/disk.ts";
import { BackupReader, shardOfBackup } from "../../storage/snapshots/backup-file.ts";
import { SortedView } from "../../storage/snapshots/sorted-view.ts";
import type { SqliteDriver } from "../../storage/sqlite/port.ts";
import { StateHash } from "../../storage/tables/state-hash.ts";
import { groupIn } from "../directory/group-directory.ts";
import { drawIncarnation, type NodeDirectory } from "../directory/node-directory.ts";
import type { ShardKeeper } from "../shards/shard-keeper.ts";
import { BackupUpload } from "./backup-upload.ts";

export interface SeedSource extends GroupSource {
  /** The time that a backup records. */
  readonly madeMs?: number | undefined;
  /** The log of a replica. */
  readonly log?: LogReader;
  close(): void;
}

/** How far the source goes, for a comparison with the copies of `shard`. */
export function sourceEndOf({ head, log }: SeedSource, { founders, voters }: Shard): SourceEnd {
  if (log !== undefined)
    return { kind: "replica", last: { index: log.lastIndex, term: log.term(log.lastIndex) ?? 0 } };
  const { appliedIndex, configuration } = head.applied;
  const { members = [], retired = [] } = configuration ?? {};
  const known = new Set([...members.map(({ incarnation }) => incarnation), ...retired]);
  const isOfGroup = [...(founders ?? []), ...voters].some((each) => known.has(each.incarnation));
  return isOfGroup ? { kind: "backup", index: appliedIndex } : { kind: "unrelated" };
}

/**
 * A state without rows at the start of `shard`. The first index of the seed grows with the time since then, so it is above every
 * index that the shard can have reached. `configuration` gives the features.
 */
export function emptySource({ start }: Shard, configuration: Configuration): Result<SeedSource> {
  const appliedIndex = index(start.index);
  const applied = {
    appliedIndex,
    appliedTerm: term(0),
    appliedTimeMs: start.timeMs,
    configuration,
  };
  const noRows = new StateHash(0, 0).toString();
  const digest = { appliedIndex, stateHash: noRows, bookHash: noRows, entryChainHash: "00000000" };
  return { ok: true, head: { applied, digest }, batches: () => [], close: () => {} };
}

/** Bytes of rows that are copied in one slice. */
const batchBytes = 128 << 10;

/** The shard that gets the data. `layout` is null if it is the only one of its keyspace. */
export interface SeedTarget {
  readonly shard: number;
  readonly layout: ShardLayout | null;
}

/** The steps of a restore that need a database or random bytes. */
export interface SeedFiles {
  readonly upload: Pick<BackupUpload, "add" | "bytes" | "isBehind" | "take" | "remove">;
  uploadedSource(path: string, target: SeedTarget): Result<SeedSource>;
  replicaSource(shard: Shard, cutsLog: boolean): Result<SeedSource>;
  drawIncarnation(): string;
  /** Creates the files of a group with the data of `source`. */
  seed(place: SeedPlace, source: SeedSource): MakingSlices;
}

export interface SeedPlace extends Pick<
  SeedGroupOptions,
  "group" | "directory" | "members" | "index" | "ageMs" | "holdsDates" | "onDeadlines"
> {
  readonly identity: Identity;
}

export function seedFilesIn(
  directory: NodeDirectory,
  replicas: Pick<Replicas<ShardKeeper>, "running">,
  clock: Clock,
): SeedFiles {
  const { place } = directory;
  return {
    upload: new BackupUpload(place, clock),
    uploadedSource: (path, target) => uploadedSource(place.driver, path, target),
    replicaSource: (shard, cutsLog) =>
      replicaSource(shard, { directory, keepers: replicas.running, cutsLog }),
    drawIncarnation,
    seed: ({ identity, ...seed }, source) =>
      seedGroup({ ...groupIn(place, identity, seed.group), ...seed, log: source.log }, source),
  };
}

/** The rows are verified while they are copied. */
function uploadedSource(
  driver: SqliteDriver,
  path: string,
  target: SeedTarget,
): Result<SeedSource> {
  const backup = BackupReader.open(driver, path);
  const problem = misfitOf(backup, target);
  if (problem === null)
    return {
      ok: true,
      head: backup.head,
      madeMs: backup.head.madeMs,
      batches: () => backup.batches(),
      close: () => backup.close(),
    };
  backup.close();
  return badRequest(problem);
}

/** Says why the target would lack keys, or would have keys that no request can reach. */
function misfitOf({ head, isOfShard }: BackupReader, target: SeedTarget): string | null {
  if (!isOfShard) return "this is a backup of the keyspace default; only kv restore restores it";
  const [ofFile, ofTarget] = [layoutPhrase(head.layout ?? null), layoutPhrase(target.layout)];
  if (ofFile !== ofTarget)
    return `the keyspace of the backup has ${ofFile}, but this one has ${ofTarget}; restore it under another name, with its shards`;
  const shard = shardOfBackup(head);
  return shard === target.shard
    ? null
    : `this is a backup of shard ${shard}, not of shard ${target.shard}; restore it with --shard ${shard}`;
}

interface ReplicaSourceOptions {
  readonly directory: NodeDirectory;
  readonly keepers: ReadonlyMap<number, ShardKeeper>;
  /** Whether a damaged log is truncated. That loses the entries after the damage. */
  readonly cutsLog: boolean;
}

/** The replica may run. A directory of another cluster does not. Throws if its files are damaged. */
function replicaSource(
  shard: Shard,
  { directory, keepers, cutsLog }: ReplicaSourceOptions,
): Result<SeedSource> {
  const { place, replicas, identity } = directory;
  const path = replicas.pathOf(shard.group);
  const keeper = keepers.get(shard.group);
  const running = keeper?.running;
  if (running) return keeper.flushing(() => sourceIn(running.group, path, place.disk));
  const found = place.disk.exists(path) ? readReplica(place.disk, path, identity.nodeId) : null;
  if (found?.kind === "damaged") return restoreConflict(found.detail);
  if (found?.clusterId !== shard.clusterId) return withoutData(path);
  const files = openAlone({ ...groupIn(place, found, shard.group), cutsLog });
  let source: Result<SeedSource> | undefined;
  try {
    source = sourceIn(files, path, place.disk);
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

/** The open files of the replica at `path` as a source. With `disk`, the rows are sorted there. */
export function sourceIn(
  { machine, log, note }: Pick<GroupFiles<StateMachine>, "machine" | "log" | "note">,
  path: string,
  disk?: Disk,
): Result<SeedSource> {
  if (note.current.state !== null || machine.applied.configuration === null)
    return withoutData(path);
  const view = machine.prepareSnapshot();
  if (typeof view === "string")
    return staleFailure(`${path} cannot be copied now (${view}); try again`);
  const rows = disk ? new SortedView(view, { disk, directory: path }) : view;
  return { ok: true, head: view, batches: () => batchesOf(rows), log, close: () => rows.close() };
}

function* batchesOf(view: StateView): Generator<RowBatch> {
  for (let batch = view.read(batchBytes); batch !== null; batch = view.read(batchBytes))
    yield batch;
}
