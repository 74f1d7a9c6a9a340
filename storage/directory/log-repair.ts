/**
 * Repairs a damaged log so that it can be opened again. The entries before the damage are valid. The
 * entries after it cannot be verified, even if many of them are intact.
 *
 * - If the state machine has all entries of the damaged segments, these segments are deleted, as compaction
 *   would do it. Nothing is lost.
 * - Otherwise entries may be lost that this node has acknowledged. A note comes before the first change,
 *   and the node does not vote until a leader has sent the entries again (`server/raft/recovery.ts`). Then
 *   the log is truncated before the damage. If the state machine is further than that, the log begins again
 *   after the state.
 *
 * If a crash interrupts the repair, the log is still damaged and the note is there. The next start
 * continues.
 */

import { index, term } from "../../server/raft/entry.ts";
import type { AppliedState } from "../../server/state/port/port.ts";
import type { Disk } from "../disk/disk.ts";
import type { LogDamage } from "../log/damage.ts";
import { removeTruncationNote, writeTruncationNote } from "../log/note.ts";
import { removeResetNote, writeResetNote } from "../log/reset.ts";
import { removeSegment, segmentFirstIndex, segmentName } from "../log/segment.ts";
import type { RepairNote } from "./repair-note.ts";
import { copyAside, setAside, setAsideDirectory } from "./set-aside.ts";

export interface LogRepairOptions {
  readonly disk: Disk;
  /** Directory of the group. */
  readonly group: string;
  readonly log: string;
  readonly note: RepairNote;
  readonly applied: AppliedState;
  /** Makes the state at `applied` durable. */
  readonly syncMachine: () => void;
  /** True if another member may have the lost entries. */
  readonly hasPeers: boolean;
}

/** Returns true if the log can be opened again. If it returns false, nothing was changed. */
export function repairLog(options: LogRepairOptions, damage: LogDamage): boolean {
  const { disk, log, applied } = options;
  const { appliedIndex } = applied;
  const firstIndexes = disk.exists(log) ? segmentsOf(disk, log) : [];
  const next = firstIndexes.find((firstIndex) => firstIndex > damage.segment);
  if (next !== undefined && next <= appliedIndex + 1) {
    options.syncMachine();
    for (const firstIndex of firstIndexes.filter((candidate) => candidate < next)) {
      removeSegment(disk, log, `${log}/${segmentName(firstIndex)}`);
    }
    return true;
  }
  if (!options.hasPeers) return false;
  options.note.ensure("log", `${damage.path}: ${damage.detail}`);
  const kept = firstIndexes.filter((firstIndex) => firstIndex < damage.firstLost);
  if (damage.firstLost > appliedIndex && kept.length > 0) truncate(options, firstIndexes, damage);
  else startAfterState(options, firstIndexes);
  return true;
}

/**
 * Moves the segments after the damage away, and copies the damaged one. The log is truncated when it is
 * opened.
 */
function truncate(
  { disk, group, log }: LogRepairOptions,
  firstIndexes: readonly number[],
  { firstLost }: LogDamage,
): void {
  const pathOf = (firstIndex: number): string => `${log}/${segmentName(firstIndex)}`;
  const last = firstIndexes.findLast((firstIndex) => firstIndex < firstLost) ?? 0;
  for (const firstIndex of firstIndexes.toReversed()) {
    if (firstIndex >= firstLost) setAside(disk, group, pathOf(firstIndex));
  }
  copyAside(disk, group, pathOf(last));
  disk.syncDirectory(setAsideDirectory(group));
  removeTruncationNote(disk, log);
  writeTruncationNote(disk, log, firstLost);
}

/** Begins a new log after the state. The state replaces all entries of the old log. */
function startAfterState(
  { disk, group, log, applied, syncMachine }: LogRepairOptions,
  firstIndexes: readonly number[],
): void {
  syncMachine();
  disk.makeDirectory(log);
  disk.syncDirectory(group);
  for (const firstIndex of firstIndexes) {
    setAside(disk, group, `${log}/${segmentName(firstIndex)}`);
  }
  if (firstIndexes.length > 0) disk.syncDirectory(setAsideDirectory(group));
  removeTruncationNote(disk, log);
  removeResetNote(disk, log);
  writeResetNote(disk, log, { lastIndex: applied.appliedIndex, lastTerm: applied.appliedTerm });
}

/**
 * Empties the log and the state. The note takes effect only when the state is gone, so after a crash either
 * both are empty or none.
 */
export function emptyWithState(
  { disk, group, log }: Pick<LogRepairOptions, "disk" | "group" | "log">,
  setStateAside: () => void,
): void {
  removeResetNote(disk, log);
  writeResetNote(disk, log, { lastIndex: index(0), lastTerm: term(0) });
  setStateAside();
  for (const firstIndex of segmentsOf(disk, log)) {
    setAside(disk, group, `${log}/${segmentName(firstIndex)}`);
  }
  disk.syncDirectory(setAsideDirectory(group));
}

const segmentsOf = (disk: Disk, log: string): number[] =>
  disk
    .list(log)
    .map(segmentFirstIndex)
    .filter((firstIndex) => firstIndex !== null);
