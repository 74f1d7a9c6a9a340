/**
 * Verifies all files of a group for `kv check` without changing them: every record, page and row, and
 * whether the files belong together. It runs the code of a start on a `ReadOnlyDisk`.
 */

import { statSync } from "node:fs";
import { decodeConfiguration, type Configuration } from "../../server/raft/configuration.ts";
import { index } from "../../server/raft/entry.ts";
import type { StateDigest } from "../../server/state/port/port.ts";
import type { Disk } from "../disk/disk.ts";
import {
  foreignDetail,
  ownershipOf,
  type Owner,
  type Owners,
  type Ownership,
} from "../disk/owner.ts";
import { ReadOnlyDisk } from "../disk/read-only-disk.ts";
import type { LogDamage } from "../log/damage.ts";
import { unknownEnd } from "../log/log-end.ts";
import { RaftLog, type OpenLogResult } from "../log/raft-log.ts";
import { segmentFirstIndex } from "../log/segment.ts";
import { SyncedNote } from "../log/synced-note.ts";
import { SqliteError, type SqliteDriver } from "../sqlite/port.ts";
import { appliedState } from "../state/current-state.ts";
import { hasKeptWal } from "../state/wal-damage.ts";
import { hashesOf, verifyRows } from "../tables/row-check.ts";
import { isTruncated, openSchema, ownerIn, walBytes, type StateMeta } from "../tables/schema.ts";
import { StateDamaged } from "../tables/state-damaged.ts";
import { hex32 } from "../tables/state-hash.ts";
import { syncedPath } from "./group-files.ts";
import { HardStateFile, olderDetail } from "./hard-state.ts";
import { repairLog } from "./log-repair.ts";
import { MemberNote } from "./member-note.ts";
import { RepairNote } from "./repair-note.ts";
import { withCopy } from "./state-copy.ts";

/** Damage that was found. */
export interface Finding {
  readonly path: string;
  readonly detail: string;
  /** The next start repairs it without other nodes. */
  readonly isRepairedAtStart: boolean;
}

export interface GroupCheck {
  readonly findings: readonly Finding[];
  /** Fields are null if their file cannot be read. */
  readonly term: number | null;
  readonly state: CheckedState | null;
  readonly log: FoundLog | null;
  /** The newest members in the log or in the state. Null if they are those of the cluster's formation. */
  readonly configuration: Configuration | null;
}

export interface CheckedState {
  readonly rowCount: number;
  readonly appliedIndex: number;
  readonly appliedTerm: number;
  readonly digest: StateDigest;
}

/** The valid part of the log after the state. */
export interface FoundLog {
  readonly firstIndex: number;
  readonly lastIndex: number;
  readonly lastTerm: number;
  /** The newest members in entries that are not applied. Null if no such entry changes the members. */
  readonly configuration: Configuration | null;
}

export interface GroupCheckOptions extends Owners {
  readonly disk: Disk;
  readonly driver: SqliteDriver;
  /** Absolute path of the group's directory. */
  readonly directory: string;
  readonly group: number;
}

/** After a damage, the check repairs the log in memory and continues, at most this many times. */
const repairsMax = 16;

/** Bytes of log entries that are read at a time. */
const readBytes = 2 << 20;

interface FoundState {
  readonly meta: StateMeta;
  readonly owner: Owner;
  readonly rowCount: number;
}

export function checkGroup(options: GroupCheckOptions): GroupCheck {
  const { directory } = options;
  const disk = new ReadOnlyDisk(options.disk);
  const findings: Finding[] = [];
  const note = (path: string, detail: string, isRepairedAtStart = false): void => {
    findings.push({ path, detail, isRepairedAtStart });
  };
  const votes = checkHardState({ ...options, disk }, note);
  const { term } = votes;
  const underRepair = new RepairNote(disk, directory).current;
  for (const [part, detail] of Object.entries(underRepair)) {
    if (detail !== null)
      note(`${directory}/mending`, `the ${part} is being repaired: ${detail}`, true);
  }
  const members = new MemberNote(disk, directory);
  if (members.isDamaged) note(`${directory}/members`, "it does not match its checksum", true);
  const state = checkState(options.driver, `${directory}/state.sqlite`, { note, ...votes });
  const log = checkLog({ ...options, disk }, { state, note, ...votes });
  const applied = state?.meta.configuration;
  return {
    findings,
    term,
    state: state && checkedState(state),
    log,
    configuration:
      log?.configuration ?? (applied ? decodeConfiguration(applied) : null) ?? members.noted,
  };
}

function checkedState({ meta, rowCount }: FoundState): CheckedState {
  const { appliedIndex, appliedTerm, entryChain } = meta;
  const digest = {
    appliedIndex: index(appliedIndex),
    entryChainHash: hex32(entryChain),
    ...hashesOf(meta),
  };
  return { rowCount, appliedIndex, appliedTerm, digest };
}

type Note = (path: string, detail: string, isRepairedAtStart?: boolean) => void;

interface FoundHardState {
  /** Null if the file cannot be read. */
  readonly term: number | null;
  /** The owners that the other files may name. */
  readonly ownership: Ownership;
  /** Null if the file cannot be read, or if the next start creates it. */
  readonly synced: SyncedNote | null;
}

function checkHardState(
  options: GroupCheckOptions & { readonly disk: ReadOnlyDisk },
  note: Note,
): FoundHardState {
  const { disk, directory } = options;
  const path = `${directory}/hard-state`;
  const unknown = ownershipOf(options, null);
  const opened = HardStateFile.open(disk, path, unknown);
  if (!opened.ok) {
    note(path, opened.damage.detail);
    return { term: null, ownership: unknown, synced: null };
  }
  // A start makes both copies equal. It has nothing to do if they are.
  if (disk.isChanged(path)) note(path, "one of its two copies is damaged", true);
  const { current, owner, sequence } = opened.file;
  opened.file.close();
  const ownership = ownershipOf(options, owner);
  const synced = checkSyncedNote(options, ownership, note);
  if (synced !== null && synced.votes > sequence) note(path, olderDetail);
  return { term: current.term, ownership, synced };
}

function checkSyncedNote(
  { disk, directory }: GroupCheckOptions,
  ownership: Ownership,
  note: Note,
): SyncedNote | null {
  if (ownership.former.length > 0) return null;
  const path = syncedPath(directory);
  const opened = SyncedNote.open(disk, path, ownership);
  if (opened.ok) return opened.note;
  note(path, opened.detail);
  return null;
}

function checkLog(
  { disk, directory, group }: GroupCheckOptions,
  { state, term, note, ...owned }: FoundHardState & { state: FoundState | null; note: Note },
): FoundLog | null {
  const path = `${directory}/log`;
  if (!disk.exists(path)) {
    note(path, "it is missing");
    return null;
  }
  const firstIndex =
    disk
      .list(path)
      .map(segmentFirstIndex)
      .find((first) => first !== null) ?? 1;
  const open = (): OpenLogResult => {
    if (new RepairNote(disk, directory).current.log !== null) owned.synced?.lower(unknownEnd);
    return RaftLog.open({
      disk,
      directory: path,
      group,
      drawSalt: () => 0,
      // Without a state, it is unknown from where on the log is needed, so it may begin anywhere.
      replayFrom: index(state === null ? firstIndex : state.meta.appliedIndex + 1),
      verifiesAll: true,
      ...owned.ownership,
      synced: owned.synced,
    });
  };
  let opened = open();
  for (let repairs = 0; !opened.ok; repairs++) {
    const { damage } = opened;
    const place = `at byte ${damage.offset}, ${damage.detail}`;
    const repaired = state === null ? null : repair({ disk, directory }, state, damage);
    if (repaired === "whole") note(damage.path, `${place}; the state contains these entries`, true);
    else note(damage.path, place);
    if (repaired === null || repairs >= repairsMax) return null;
    opened = open();
  }
  const { log } = opened;
  const lastTerm = log.term(log.lastIndex) ?? 0;
  if (term !== null && lastTerm > term) {
    note(
      `${directory}/hard-state`,
      `it has term ${term}, but the log has entries of term ${lastTerm}`,
    );
  }
  if (state && log.term(index(state.meta.appliedIndex)) !== state.meta.appliedTerm) {
    const { appliedIndex: at, appliedTerm } = state.meta;
    note(
      path,
      `the state has applied entry ${at} of term ${appliedTerm}, but the log does not have it`,
    );
  }
  const { firstIndex: first, lastIndex } = log;
  const configuration = newestConfiguration(log, state?.meta.appliedIndex ?? 0);
  log.close();
  return { firstIndex: first, lastIndex, lastTerm, configuration };
}

/** Repairs the log in memory, as a start would do it. "cut": entries are lost that were not applied. */
function repair(
  { disk, directory }: { disk: Disk; directory: string },
  { meta }: FoundState,
  damage: LogDamage,
): "whole" | "cut" | null {
  const options = {
    disk,
    group: directory,
    log: `${directory}/log`,
    note: new RepairNote(disk, directory),
    applied: appliedState(meta),
    syncMachine: () => {},
  };
  if (repairLog({ ...options, hasPeers: false }, damage)) return "whole";
  return repairLog({ ...options, hasPeers: true }, damage) ? "cut" : null;
}

function newestConfiguration(log: RaftLog, appliedIndex: number): Configuration | null {
  let newest: Configuration | null = null;
  let from = Math.max(appliedIndex + 1, log.firstIndex);
  while (from <= log.lastIndex) {
    const entries = log.entries(index(from), log.lastIndex, readBytes);
    for (const { kind, data } of entries) {
      if (kind === "configuration") newest = decodeConfiguration(data);
    }
    from += entries.length;
  }
  return newest;
}

/**
 * Reads the state database. If it has a write-ahead log, SQLite would change the file, and it cannot read a
 * database without write access to its directory. Then this reads a copy.
 */
function checkState(
  driver: SqliteDriver,
  path: string,
  { note, term, ownership }: FoundHardState & { note: Note },
): FoundState | null {
  const readCopy = (): FoundState => withCopy(path, (copy) => readState(driver, copy));
  try {
    if (isMissing(path)) {
      // The first start creates the file.
      if (term !== null && term > 0) note(path, "it is missing");
      return null;
    }
    const isWalKept = hasKeptWal(path);
    if (!isWalKept && isTruncated(path)) throw new StateDamaged(path, "its end is missing");
    const found =
      walBytes(path) > 0 || isWalKept ? readCopy() : readInPlace(driver, path, readCopy);
    const foreign = foreignDetail(ownership, found.owner);
    if (foreign !== null) throw new StateDamaged(path, foreign);
    return found;
  } catch (error) {
    if (error instanceof StateDamaged) note(path, error.detail);
    else if (error instanceof SqliteError && error.isDamage) note(path, error.detail);
    else throw error;
    return null;
  }
}

function readInPlace(driver: SqliteDriver, path: string, readCopy: () => FoundState): FoundState {
  try {
    return readState(driver, path);
  } catch (error) {
    const isForbidden =
      error instanceof SqliteError &&
      /^SQLITE_(?:READONLY|CANTOPEN|PERM|IOERR_LOCK)/.test(error.code);
    if (!isForbidden) throw error;
    return readCopy();
  }
}

/** An empty file counts as missing. A crash during its creation leaves one. */
const isMissing = (path: string): boolean =>
  walBytes(path) === 0 && (statSync(path, { throwIfNoEntry: false })?.size ?? 0) === 0;

function readState(driver: SqliteDriver, path: string): FoundState {
  using database = driver.open(path);
  database.exec("PRAGMA locking_mode = EXCLUSIVE");
  const meta = openSchema(database);
  const owner = ownerIn(database);
  return { meta, owner, rowCount: verifyRows(database, hashesOf(meta)) };
}
