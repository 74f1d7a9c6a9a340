/**
 * Makes the backup of a whole cluster, on any node. Without keyspaces it is the backup of group 0. Otherwise it is an archive
 * with a part for each group (`storage/snapshots/backup-archive.ts`):
 *
 *   1. One after the other, a replica of each shard makes its part, on its own disk and at its own instant.
 *   2. When all parts exist, the answer begins. So it has a length, and a shard that fails is an error with its name.
 *   3. The parts are read in turn, from other nodes through the relay. No part is stored here, and memory is bounded.
 */

import { unknownKeyspace } from "../../server/api/operations/keyspace-request.ts";
import type { Clock } from "../../server/ports.ts";
import type { Backups } from "../../server/replica/requests/backups.ts";
import type { CatalogAccess } from "../../server/replica/shards/catalog-access.ts";
import type { FoundKeyspace } from "../../server/state/catalog/catalog-table.ts";
import { defaultKeyspace, keyspaceNames, type Shard } from "../../server/state/catalog/catalog.ts";
import type { BackupBody, BackupLevel, MadeBackup } from "../../server/store/backup.ts";
import { CutOff, staleFailure, type Failure, type Result } from "../../server/store/failure.ts";
import { archiveLayout, type ArchivedKeyspace } from "../../storage/snapshots/backup-archive.ts";

export interface ClusterBackupsOptions {
  readonly clock: Pick<Clock, "wallMs">;
  readonly catalog: Pick<CatalogAccess, "table">;
  /** Null until the cluster has formed. */
  readonly clusterId: () => string | null;
  readonly ofDefault: Pick<Backups, "make" | "catchUp">;
  readonly level: BackupLevel;
  /** Makes the backup of a shard, on whichever node can. */
  readonly ofShard: (shard: Shard, keyspace: string) => Promise<Result<BackupBody>>;
}

/** `names` selects keyspaces. Without names, the backup has all. */
export async function clusterBackup(
  options: ClusterBackupsOptions,
  names: readonly string[],
): Promise<MadeBackup> {
  const parts: BackupBody[] = [];
  let made: MadeBackup | undefined;
  try {
    made = await withParts(options, names, parts);
    return made;
  } finally {
    if (made?.ok !== true) await cancelAll(parts.map(({ body }) => body));
  }
}

/** Adds each part to `parts` as soon as it is made. */
async function withParts(
  options: ClusterBackupsOptions,
  names: readonly string[],
  parts: BackupBody[],
): Promise<MadeBackup> {
  const { catalog, clock, level, ofDefault, ofShard } = options;
  const hasDefault = names.length === 0 || names.includes(defaultKeyspace);
  // Both wait until this node has the newest catalog, unless it is a standby and the level is local.
  const first = hasDefault ? await ofDefault.make(level) : await ofDefault.catchUp(level);
  if (first?.ok === false) return first;
  if (first !== null) parts.push(first);
  const clusterId = options.clusterId() ?? "";
  const selected = selectedIn(catalog.table, names, clusterId);
  if (!selected.ok) return selected;
  if (first !== null && selected.found.length === 0) return first;
  const keyspaces: ArchivedKeyspace[] = [];
  for (const { keyspace, shards } of selected.found) {
    const shardBytes: number[] = [];
    for (const shard of shards) {
      const part = await ofShard(shard, keyspace.name);
      if (!part.ok) return withoutShard(part, `shard ${shard.number} of keyspace ${keyspace.name}`);
      parts.push(part);
      shardBytes.push(part.bytes);
    }
    const { isDeleted: _, ...settings } = keyspace;
    keyspaces.push({ ...settings, shardBytes });
  }
  const defaultBytes = first?.bytes ?? null;
  const createdMs = Math.floor(clock.wallMs());
  const { bytes, frames } = archiveLayout({ clusterId, createdMs, defaultBytes, keyspaces });
  return { ok: true, bytes, body: joined(frames, parts), isArchive: true };
}

function selectedIn(
  table: CatalogAccess["table"],
  names: readonly string[],
  clusterId: string,
): Result<{ readonly found: readonly FoundKeyspace[] }> {
  const found: FoundKeyspace[] = [];
  for (const name of new Set(names.length === 0 ? keyspaceNames(table.current) : names)) {
    if (name === defaultKeyspace) continue;
    const each = table.find(name);
    if (each === null) return unknownKeyspace(name);
    if (each.shards.some((shard) => shard.clusterId !== clusterId)) {
      return staleFailure(
        `no backup was made, because keyspace ${name} is missing; fill it with kv keyspace restore, ` +
          "delete it, or select the others with --keyspace",
      );
    }
    // A creation may wait for a node for a long time. No replica has started until then, so there is no data.
    if (names.length === 0 && each.shards.every(({ founders }) => founders === null)) continue;
    found.push(each);
  }
  return { ok: true, found };
}

const withoutShard = ({ code, detail }: Failure, name: string): Failure => ({
  ok: false,
  code,
  retryAfterSeconds: 5,
  detail: `no backup was made, because ${name} failed: ${detail}`,
});

/** The parts between their frames. The stream fails if a part does, or has another size than it has announced. */
function joined(
  frames: readonly Uint8Array[],
  parts: readonly BackupBody[],
): ReadableStream<Uint8Array> {
  const readers = parts.map(({ body }) => body.getReader());
  async function* pieces(): AsyncGenerator<Uint8Array> {
    for (const [at, frame] of frames.entries()) {
      yield frame;
      let left = parts[at]?.bytes ?? 0;
      for (let next = await readers[at]?.read(); next?.done === false;) {
        left -= next.value.byteLength;
        if (left < 0) break;
        yield next.value;
        next = await readers[at]?.read();
      }
      if (left !== 0) throw new Error("it has another size than was announced");
    }
  }
  const source = pieces();
  return new ReadableStream<Uint8Array>(
    {
      async pull(controller) {
        const next = await source.next().catch(async (error: unknown) => {
          await cancelAll(readers);
          throw new CutOff(`a part of the backup has failed: ${(error as Error).message}`);
        });
        if (next.done === true) controller.close();
        else controller.enqueue(next.value);
      },
      cancel: () => cancelAll(readers),
    },
    { highWaterMark: 1 },
  );
}

/** Deletes the files of the parts. A part that has failed rejects, and has no file any more. */
async function cancelAll(bodies: readonly { cancel(): Promise<void> }[]): Promise<void> {
  await Promise.allSettled(bodies.map((body) => body.cancel()));
}
