/**
 * Turns a time of an archive into a temporary state database for each shard. `kv restore` makes them the databases of its
 * nodes. `kv keyspace restore` turns them into a backup file, which it uploads like any other backup.
 */

import { createReadStream, createWriteStream, rmSync, statSync } from "node:fs";
import { dirname } from "node:path";
import { pipeline } from "node:stream/promises";
import { StartError } from "../../../node/process/exit.ts";
import { must } from "../../../server/base/assert.ts";
import { NewerEntry } from "../../../server/state/features/newer-entry.ts";
import { defaultKeyspace } from "../../../server/state/catalog/catalog.ts";
import { closeQuietly } from "../../../storage/disk/closing-on-error.ts";
import { tarLayout } from "../../../storage/snapshots/backup-tar.ts";
import { loadSqlite } from "../../../storage/sqlite/open.ts";
import { isFullDatabase } from "../../../storage/sqlite/port.ts";
import { StateDamaged } from "../../../storage/tables/state-damaged.ts";
import type { RestoreSource } from "../../directory/restore-source.ts";
import { withTemporaryFile } from "../../process/temporary-file.ts";
import { isoTime, recordedName } from "../read/heads.ts";
import { ArchiveProgress } from "../read/progress.ts";
import type { KeyspacePlan } from "./plan.ts";
import { replayPlans } from "./replay.ts";
import type { ReplayPlace, ShardReplay } from "./shard-replay.ts";
import { isNoRoom } from "../../../storage/disk/no-room.ts";

export interface RebuiltState {
  /** Says for each keyspace which time and revisions it has reached. */
  readonly lines: readonly string[];
  /** Writes the backup, and returns its path. Call it at most once, and only if `source` is not read. */
  readonly toFile: (clusterId: string) => Promise<string>;
  /** The databases, for new nodes on the same file system. */
  readonly source: RestoreSource;
}

export interface RebuildOptions extends Pick<ReplayPlace, "archive" | "inspect" | "warn"> {
  /** A directory in `--data-dir` for the files. Default: `TMPDIR`. */
  readonly below?: string | undefined;
}

/** Gives `work` a temporary directory and a display of its progress. `path` is a free name in that directory. */
export function withReplayPlace<T>(
  { archive, inspect, warn, below }: RebuildOptions,
  shardCount: number,
  work: (
    place: ReplayPlace,
    more: { readonly path: string; readonly endProgress: () => void },
  ) => Promise<T>,
): Promise<T> {
  const shown = new ArchiveProgress();
  const endProgress = (): void => shown.end();
  return withTemporaryFile(async (path) => {
    const driver = await loadSqlite();
    const place = {
      archive,
      driver,
      directory: dirname(path),
      shardCount,
      progress: shown.show,
      inspect,
      warn,
    };
    return work(place, { path, endProgress })
      .catch((error: unknown) => explain(error, below))
      .finally(endProgress);
  }, below);
}

/** The files exist while `use` runs. */
export function withRebuiltState<T>(
  options: RebuildOptions,
  plans: readonly KeyspacePlan[],
  use: (state: RebuiltState) => Promise<T>,
): Promise<T> {
  const shardCount = plans.flatMap(({ shards }) => shards).length;
  return withReplayPlace(options, shardCount, async (place, { path, endProgress }) => {
    const replays = await replayPlans(place, plans).finally(endProgress);
    const keyspaces = plans
      .map((plan, at) => ({ ...plan, replays: must(replays[at], "each plan has replays") }))
      .filter((each) => each.replays.length > 0);
    try {
      return await use({
        lines: keyspaces.map(reachedLine),
        toFile: (clusterId) => writeBackup(keyspaces, clusterId, path).finally(endProgress),
        source: sourceOf(keyspaces, place),
      });
    } finally {
      closeQuietly(replays.flat());
    }
  });
}

type RebuiltKeyspace = KeyspacePlan & { readonly replays: readonly ShardReplay[] };

function reachedLine(keyspace: RebuiltKeyspace): string {
  const revisions = keyspace.replays.map(({ revision }) => revision);
  const place =
    revisions.length === 1
      ? `revision ${revisions[0]}`
      : `a consistent cut of ${revisions.length} shards`;
  return `keyspace ${recordedName(keyspace)} reached ${isoTime(keyspace.reachedMs)}, ${place}; hashes verified`;
}

function sourceOf(
  rebuilt: readonly RebuiltKeyspace[],
  { archive, progress }: ReplayPlace,
): RestoreSource {
  return {
    hasDefault: rebuilt.some(({ settings }) => settings === null),
    keyspaces: rebuilt.flatMap(({ settings, replays }) =>
      settings === null
        ? []
        : [{ ...settings, shardBytes: replays.map(({ machine }) => machine.dataBytes) }],
    ),
    missingText: (name) =>
      `keyspace ${name} is missing until kv keyspace restore ${name} --archive ${archive.store.location} --at TIME; kv archive verify shows the times that are lost, or that it has no base`,
    read(name, shard, use) {
      const keyspace = rebuilt.find(({ settings }) => (settings?.name ?? defaultKeyspace) === name);
      return use(must(keyspace?.replays[shard], "each shard is rebuilt").toGroup());
    },
    progress,
  };
}

async function writeBackup(
  rebuilt: readonly RebuiltKeyspace[],
  clusterId: string,
  path: string,
): Promise<string> {
  const files: string[] = [];
  for (const replay of rebuilt.flatMap(({ replays }) => replays))
    files.push(await replay.toBackup());
  const { settings: first, reachedMs: createdMs } = must(rebuilt[0], "a restore has a keyspace");
  // `default` alone, and one of several shards, are plain databases.
  if (files.length === 1 && (first === null || first.shardDepth !== undefined))
    return must(files[0], "there is one file");
  const sizes = files.map((file) => statSync(file).size);
  const defaultBytes = first === null ? (sizes.shift() ?? null) : null;
  const keyspaces = rebuilt.flatMap(({ settings, replays }) =>
    settings === null ? [] : [{ ...settings, shardBytes: sizes.splice(0, replays.length) }],
  );
  const { frames } = tarLayout({ clusterId, createdMs, defaultBytes, keyspaces });
  await pipeline(async function* () {
    for (const [at, frame] of frames.entries()) {
      yield frame;
      const file = files[at];
      if (file === undefined) return;
      yield* createReadStream(file);
      rmSync(file);
    }
  }, createWriteStream(path));
  return path;
}

function explain(error: unknown, below: string | undefined): never {
  if (error instanceof NewerEntry)
    throw new StartError("the archive has entries of a later version; upgrade kv");
  const [where, setting] =
    below === undefined ? ["the temporary directory", "TMPDIR"] : [dirname(below), "--data-dir"];
  if (error instanceof StateDamaged)
    throw new StartError(
      `the rebuilt state is damaged: ${error.detail}; set ${setting} to another disk, or choose another time`,
    );
  const isFull = isFullDatabase(error) || isNoRoom(error);
  if (!isFull) throw error;
  throw new StartError(
    `${where} has no room for the restore; set ${setting} to a directory with more space`,
  );
}
