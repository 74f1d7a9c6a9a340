/**
 * Replaces the log by an empty one that continues after a snapshot:
 *
 * 1. write the empty segment `segment-new` and the note `resetting`; only this step needs room
 * 2. install the snapshot in the state machine
 * 3. replace the segments
 * 4. remove the note
 *
 * If a start finds the note, it compares the note with the state. If the snapshot was installed, it does
 * steps 3 and 4. Otherwise the old log is still valid, and only the files of step 1 are removed.
 */

import { must } from "../../server/base/assert.ts";
import { index, term, type Index, type Term } from "../../server/raft/entry.ts";
import { writeFully, type Disk, type DiskFile } from "../disk/disk.ts";
import type { Owner } from "../disk/owner.ts";
import { readNote, removeNote, writeNote } from "./note.ts";
import {
  createSegment,
  encodeSegmentHeader,
  segmentFirstIndex,
  segmentName,
  type SegmentHeader,
} from "./segment.ts";

const name = "resetting";
const newSegmentName = "segment-new";

/** The last entry that the snapshot contains. */
export interface LogBase {
  readonly lastIndex: Index;
  readonly lastTerm: Term;
}

export interface ResetOptions {
  readonly disk: Disk;
  readonly directory: string;
  readonly group: number;
  readonly drawSalt: () => number;
  readonly owner: Owner;
}

export const writeResetNote = (disk: Disk, directory: string, base: LogBase): void =>
  writeNote(disk, directory, name, base.lastIndex, base.lastTerm);

function readResetNote(disk: Disk, directory: string): LogBase | null {
  const noted = readNote(disk, directory, name, 2);
  if (noted === null) return null;
  const [lastIndex, lastTerm] = noted;
  return {
    lastIndex: index(must(lastIndex, "the note has an index")),
    lastTerm: term(must(lastTerm, "the note has a term")),
  };
}

export const removeResetNote = (disk: Disk, directory: string): void =>
  removeNote(disk, directory, name);

const headerAfter = (base: LogBase, { group, drawSalt, owner }: ResetOptions): SegmentHeader => ({
  group,
  salt: drawSalt(),
  firstIndex: base.lastIndex + 1,
  previousTerm: base.lastTerm,
  chain: 0,
  previousFirstIndex: 0,
  owner,
});

/** Step 1. Returns the header of the new segment. */
export function writeResetFiles(options: ResetOptions, base: LogBase): SegmentHeader {
  const { disk, directory } = options;
  const header = headerAfter(base, options);
  const file = disk.open(`${directory}/${newSegmentName}`, "create");
  try {
    writeFully(file, 0, encodeSegmentHeader(header));
    file.sync();
  } finally {
    file.close();
  }
  writeResetNote(disk, directory, base);
  return header;
}

export function removeResetFiles({ disk, directory }: ResetOptions): void {
  for (const each of [name, newSegmentName]) removeNote(disk, directory, each);
}

function removeSegments({ disk, directory }: ResetOptions): void {
  for (const found of disk.list(directory)) {
    if (segmentFirstIndex(found) !== null) disk.remove(`${directory}/${found}`);
  }
}

/** Steps 3 and 4. Returns the file of the new segment. */
export function replaceSegments(options: ResetOptions, header: SegmentHeader): DiskFile {
  const { disk, directory } = options;
  const path = `${directory}/${segmentName(header.firstIndex)}`;
  removeSegments(options);
  disk.rename(`${directory}/${newSegmentName}`, path);
  disk.syncDirectory(directory);
  removeResetFiles(options);
  return disk.open(path, "readWrite");
}

/** Completes a reset that a crash has interrupted. */
export function finishReset(options: ResetOptions, replayFrom: Index): void {
  const { disk, directory } = options;
  const base = readResetNote(disk, directory);
  // If the old state is still there, the old log continues.
  if (base?.lastIndex === replayFrom - 1) {
    removeSegments(options);
    // This syncs the directory, so the deletions become durable too.
    createSegment(disk, directory, headerAfter(base, options)).close();
  }
  removeResetFiles(options);
}
