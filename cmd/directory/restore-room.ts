/**
 * Predicts what a restore does to the disk of one node, by the levels that the node obeys (`server/store/disk-levels.ts`).
 *
 * The size of a replica is known only within bounds. A restore is sure to fit if the upper bound does. Otherwise it could delete
 * the history and then fail, so it is tried only if the lower bound leaves the whole watermark beside the upload.
 */

import {
  historyCostOf,
  spareForHistory,
  spareForRestore,
  watermarkOf,
  type DiskFigures,
} from "../../server/store/disk-levels.ts";
import type { Result } from "../../server/store/failure.ts";
import { byteSizeText } from "../../server/store/format/byte-size.ts";
import { installBytesMax, snapshotFactor } from "../../storage/snapshots/snapshot-files.ts";
import { currentNodes, nodeIn, type ShownNodes } from "../remote/node-disks.ts";
import type { RemoteStore } from "../remote/remote-store.ts";

export interface ShardSize {
  /** The size of its backup, which is the lower bound. */
  readonly bytes: number;
  /** The upper bound of the space that a replica takes, until it has built its indexes. */
  readonly replicaBytes: number;
}

/** For a piece of an upload, and for the changes of the catalog. */
const marginBytes = 2 << 20;

export const sizeText = (bytes: number): string => byteSizeText(Math.ceil(bytes));

/** The bytes that the history must give at the worst moment, and the bytes that are missing even without it. */
export function costOf(
  shards: readonly ShardSize[],
  disk: DiskFigures,
  isUploader: boolean,
): { readonly missingBytes: number; readonly historyBytes: number } {
  let [missingBytes, historyBytes] = [0, 0];
  let { freeBytes, watermarkBytes } = disk;
  freeBytes -= marginBytes;
  for (const { bytes, replicaBytes } of shards) {
    // The history gives no space to a snapshot that has not begun.
    if (!isUploader && snapshotFactor * bytes > watermarkBytes)
      missingBytes = Math.max(missingBytes, snapshotFactor * bytes - freeBytes);
    freeBytes -= replicaBytes;
    watermarkBytes = watermarkOf(watermarkBytes, replicaBytes, disk.totalBytes);
    const peak = {
      ...disk,
      freeBytes: freeBytes - (isUploader ? 0 : Math.min(installBytesMax, bytes)),
    };
    const spareBytes = spareForRestore({ ...peak, watermarkBytes }, isUploader ? bytes : 0);
    missingBytes = Math.max(missingBytes, -spareBytes - disk.historyBytes);
    historyBytes = Math.max(historyBytes, -spareBytes, -spareForHistory(peak));
  }
  return { missingBytes, historyBytes: disk.historyBytes > 0 ? historyBytes : 0 };
}

/** `fileBytes` is the size of the backups of the new replicas, and of the last upload. */
export const isWorthTrying = (disk: DiskFigures, fileBytes: number): boolean =>
  disk.freeBytes + disk.historyBytes + disk.unsyncedBytes - fileBytes >= disk.watermarkBytesMin;

export const historyWarning = (id: number, disk: DiskFigures, bytes: number): string =>
  `node ${id} deletes up to ${sizeText(historyCostOf(disk, bytes))} of its ${sizeText(disk.historyBytes)} of history; to keep it, free ${sizeText(bytes)} there first`;

/** Checks the node that gets the upload of one shard. */
export async function checkRoom(
  node: RemoteStore,
  size: ShardSize,
): Promise<Result<{ readonly warning: string | null }>> {
  const verdictOf = (shown: ShownNodes): Result<{ readonly warning: string | null }> => {
    const [{ nodeId }, disk] = [shown, nodeIn(shown)?.room];
    if (disk === undefined) return { ok: true, warning: null };
    const { missingBytes, historyBytes } = costOf([size], disk, true);
    if (missingBytes <= 0 || isWorthTrying(disk, 2 * size.bytes))
      return {
        ok: true,
        warning: historyBytes > 0 ? historyWarning(nodeId, disk, historyBytes) : null,
      };
    const detail = `the disk of node ${nodeId} has no room for the keyspace, even without its history; free ${sizeText(missingBytes)} there, or ask another node`;
    return { ok: false, code: "no_space", detail };
  };
  const shown = await currentNodes(node, (recent) => !verdictOf(recent).ok);
  return shown.ok ? verdictOf(shown.answer) : { ok: true, warning: null };
}
