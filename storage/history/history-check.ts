/** Verifies every record of the history that a start would keep, for `kv check`. It changes nothing. */

import { DiskError, type Disk } from "../disk/disk.ts";
import type { HistoryPlace } from "./record-file.ts";
import { historyHeadBytes } from "./record.ts";
import {
  HistorySegment,
  parseSegmentName,
  type HistoryWaypoint,
  type SegmentName,
} from "./segment.ts";

export interface HistoryFinding {
  readonly path: string;
  readonly detail: string;
  /** The node loses its history up to this revision. */
  readonly lostThrough: number;
}

/** `revision` is the applied index of the state. A start writes the history after it again, so that part is not verified. */
export function checkHistoryFiles(
  disk: Disk,
  directory: string,
  revision: number,
): HistoryFinding[] {
  const place: HistoryPlace = { disk, directory, readFiles: new Map() };
  const findings: HistoryFinding[] = [];
  const check = (path: string, lostThrough: number, verify: () => string | null): void => {
    const detail = detailOf(verify);
    if (detail !== null) findings.push({ path, detail, lostThrough });
  };
  check(directory, revision, () => {
    const all = disk.exists(directory) ? disk.list(directory) : [];
    const files = all.flatMap((file) => {
      const name = parseSegmentName(file);
      return name !== null && name.after < revision ? [{ file, ...name }] : [];
    });
    for (const [at, name] of files.entries()) {
      const nextGeneration = files.find(({ generation }) => generation > name.generation);
      const verify = () => damageIn(place, name, { next: files[at + 1], revision });
      check(`${directory}/${name.file}`, nextGeneration?.after ?? revision, verify);
    }
    return null;
  });
  return findings;
}

function detailOf(verify: () => string | null): string | null {
  try {
    return verify();
  } catch (error) {
    if (error instanceof DiskError) return `it cannot be read (${error.code})`;
    throw error;
  }
}

/** `next` is undefined for the segment that leads to the state. */
function damageIn(
  place: HistoryPlace,
  name: SegmentName,
  { next, revision }: { readonly next: SegmentName | undefined; readonly revision: number },
): string | null {
  const { file } = HistorySegment.existing(place, name);
  let [end, endRecords] = [0, 0];
  let waypoint: HistoryWaypoint | null = null;
  try {
    for (const [offset, { kind, body }] of file.scan()) {
      end = offset + historyHeadBytes + body.byteLength;
      if (kind === "end") endRecords++;
      if (kind === "waypoint") waypoint = JSON.parse(body.toString()) as HistoryWaypoint;
      if (next === undefined && waypoint?.revision === revision) return null;
    }
  } finally {
    file.close();
  }
  if (end < file.bytes) return `the record at byte ${end} is damaged`;
  // A history that ends before the state is not damaged: the node may have run without a history.
  if (next === undefined) return null;
  if (endRecords < 2) return "its end is missing";
  return waypoint?.revision === next.after ? null : "the file after it is missing";
}
