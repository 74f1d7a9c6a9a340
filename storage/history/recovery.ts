/**
 * Finds the part of the history that leads to the state with which a node starts, and deletes the rest.
 *
 * After a crash the history is usually ahead of the state. It is cut at the waypoint of that state, and the entries that
 * the node applies again write its end again. If the waypoint is missing, the history has a gap or belongs to another
 * state: after a power loss, a restore, or a run of a version without a history. Then nothing of it is used.
 */

import { index, type Index } from "../../server/raft/entry.ts";
import { DiskError } from "../disk/disk.ts";
import { HistoryDamaged, type HistoryPlace } from "./record-file.ts";
import { HistorySegment, parseSegmentName, type SegmentName, type StatePoint } from "./segment.ts";

/** The name of an empty file. It says that the changes up to `revision` were compacted, although segments have them. */
export const floorFileName = (revision: Index): string => `${revision}.floor`;

export interface RecoveredHistory {
  /** Sealed segments without a gap. The first one begins a generation, and the last one ends at the state. */
  readonly segments: HistorySegment[];
  /** The revision of the newest floor file. Null if no floor file applies. */
  readonly compacted: Index | null;
}

export function recoverHistory(place: HistoryPlace, point: StatePoint): RecoveredHistory {
  const { disk, directory } = place;
  const files = disk.list(directory).filter((file) => /\.(?:history|floor|copy)$/.test(file));
  const names = files.flatMap((file) => parseSegmentName(file) ?? []);
  const floors = files.flatMap((file) => /^(\d{1,16})\.floor$/.exec(file)?.[1] ?? []).map(Number);
  const floor = Math.max(-1, ...floors);
  const earlier = names.filter(({ after }) => after < point.revision);
  const segments = floor < point.revision ? segmentsUpTo(place, earlier, point) : [];
  const compacted = floor >= 0 && segments.length > 0 ? index(floor) : null;
  const kept = new Set(segments.map(({ file }) => file.path));
  if (compacted !== null) kept.add(`${directory}/${floorFileName(compacted)}`);
  for (const file of place.readFiles.values()) file.close();
  place.readFiles.clear();
  const others = files.map((file) => `${directory}/${file}`).filter((path) => !kept.has(path));
  for (const path of others) disk.removeLarge(path);
  if (others.length > 0) disk.syncDirectory(directory);
  return { segments, compacted };
}

function segmentsUpTo(
  place: HistoryPlace,
  names: readonly SegmentName[],
  point: StatePoint,
): HistorySegment[] {
  const segments: HistorySegment[] = [];
  try {
    for (const name of names.toReversed()) {
      const next = segments[0];
      const segment = next
        ? HistorySegment.openSealed(place, name)
        : HistorySegment.sealAt(place, name, point);
      if (segment === null || (next && !leadsTo(segment, next))) break;
      segments.unshift(segment);
    }
  } catch (error) {
    // The node can start without the older part of its history.
    if (!(error instanceof HistoryDamaged || error instanceof DiskError)) throw error;
  }
  const first = segments.findIndex(({ generation, after }) => generation === after);
  return first < 0 ? [] : segments.slice(first);
}

const leadsTo = (segment: HistorySegment, { generation, after }: SegmentName): boolean =>
  segment.end?.revision === after && (generation === after || generation === segment.generation);
