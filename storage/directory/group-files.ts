/**
 * Opens the files of one Raft group in the directory of a node, checks that they belong together, and
 * repairs damage.
 *
 * | in `DIR/node-N/group-G` | content |
 * |---|---|
 * | `hard-state` | term and vote |
 * | `log/` | the Raft log |
 * | `synced` | where the log ended at its last sync |
 * | `committed` | the last entry that was known to be committed |
 * | `state.sqlite` | the state machine |
 * | `members` | a copy of the newest members |
 * | `mending`, `damaged/` | only during a repair: what was damaged, and the damaged files |
 *
 * 1. Open `hard-state` and `synced`, and compare them.
 * 2. Open the state machine. If it is damaged, move it to `damaged/` and begin with an empty one.
 * 3. Open the log. If it is damaged, remove the damaged part and start again with step 2.
 * 4. Check that log, state, and term and vote fit together.
 *
 * A repair may remove entries that this node has acknowledged. Then other nodes could elect a leader that
 * lacks these entries. So such a repair begins with the note `mending`, and the node does not vote until a
 * leader has sent it everything again (`server/raft/recovery.ts`). If there are no other members and the
 * node's own files are not enough for the repair, nothing is changed and the start fails with the name of
 * the damaged file.
 *
 * The state machine opens its own file. Everything else uses the interface `Disk`.
 */

import type { Configuration } from "../../server/raft/configuration.ts";
import { index, type Index } from "../../server/raft/entry.ts";
import type { StateMachine } from "../../server/state/port/port.ts";
import { closeQuietly, closingOnError } from "../disk/closing-on-error.ts";
import { DiskError, isFullDisk, type Disk, type FileDamage } from "../disk/disk.ts";
import { ownershipOf, type Owners, type Ownership } from "../disk/owner.ts";
import type { LogDamage } from "../log/damage.ts";
import { unknownEnd } from "../log/log-end.ts";
import { RaftLog, type OpenLogResult } from "../log/raft-log.ts";
import type { RaftLogOptions } from "../log/recovery.ts";
import { SyncedNote } from "../log/synced-note.ts";
import { HardStateFile, olderDetail } from "./hard-state.ts";
import { emptyWithState, repairLog } from "./log-repair.ts";
import { MemberNote } from "./member-note.ts";
import { RepairNote } from "./repair-note.ts";
import { setAsideDirectory } from "./set-aside.ts";

export type OpenedMachine<M extends StateMachine> =
  | {
      readonly ok: true;
      readonly store: M;
      /** The file did not exist. Default: false. */
      readonly isNew?: boolean;
      /**
       * The file contains its owner. False if it contains a former owner, and the disk has no space to
       * change that. Default: true.
       */
      readonly isOwned?: boolean;
    }
  | { readonly ok: false; readonly damage: FileDamage };

export type LogSizes = Pick<
  RaftLogOptions,
  "segmentBytes" | "segmentEntries" | "preallocateBytes" | "cacheBytes"
>;

export interface GroupOptions extends Owners {
  readonly disk: Disk;
  /** Directory of the group. */
  readonly directory: string;
  readonly group: number;
  /** Returns a random number of 32 bits for each new segment of the log. */
  readonly drawSalt: () => number;
  readonly logSizes?: LogSizes;
}

export interface GroupFiles<M extends StateMachine> {
  readonly log: RaftLog;
  readonly hardState: HardStateFile;
  readonly machine: M;
  readonly note: RepairNote;
  readonly members: MemberNote;
  /** One line for the log of the process: what was found. */
  readonly verdict: string;
}

export type OpenGroup<M extends StateMachine> =
  | { readonly ok: true; readonly files: GroupFiles<M> }
  | { readonly ok: false; readonly damage: FileDamage };

const logDirectory = (directory: string): string => `${directory}/log`;
const hardStatePath = (directory: string): string => `${directory}/hard-state`;
const statePath = (directory: string): string => `${directory}/state.sqlite`;
export const syncedPath = (directory: string): string => `${directory}/synced`;

const asFileDamage = ({ path, offset, detail }: LogDamage): FileDamage => ({
  path,
  detail: `at byte ${offset}, ${detail}`,
});

/**
 * Creates the files of a new member. The state machine creates its own file when it is opened. The caller
 * syncs the directory above `directory`.
 */
export function createGroup(options: GroupOptions): void {
  closingOnError(options.disk, (disk) => createFiles({ ...options, disk }));
}

function createFiles({ disk, directory, group, drawSalt, owner }: GroupOptions): void {
  disk.makeDirectory(logDirectory(directory));
  RaftLog.create({ disk, directory: logDirectory(directory), group, drawSalt, owner });
  HardStateFile.create(disk, hardStatePath(directory), owner);
  SyncedNote.create(disk, syncedPath(directory), owner).close();
  disk.syncDirectory(directory);
}

/**
 * Damage that a running node has found. "both": the state differs from that of the other nodes. The reason
 * may be a wrong log, and applying it again would lead to the same state.
 */
export type Suspect = { readonly part: "log" | "state" | "both"; readonly detail: string };

export interface OpenGroupOptions<M extends StateMachine> extends GroupOptions {
  /** Opens the state machine at the path, or creates an empty one. */
  readonly openMachine: (path: string, ownership: Ownership) => OpenedMachine<M>;
  /** Moves the file of the state machine to the given directory. */
  readonly setMachineAside: (path: string, directory: string) => void;
  /**
   * True if there are other members, which can send lost entries again. `newest` is the newest known
   * configuration, or null for the members of the cluster's formation.
   */
  readonly hasPeers: (newest: Configuration | null) => boolean;
  /**
   * Truncates a damaged log even if no other member has the rest. For `kv recover`, where the operator has
   * accepted the loss.
   */
  readonly cutsLog?: boolean;
  /** This part is verified or replaced before everything else. */
  readonly suspect?: Suspect;
}

/** Maximum number of repairs in one start. Each one removes more than the one before, or is the last one. */
const repairsMax = 16;

/**
 * Opens the files of the group, and repairs damage or prepares the repair. `note` says what other nodes
 * still have to send. Returns damage if a repair is impossible. Then nothing was changed.
 */
export function openGroup<M extends StateMachine>(options: OpenGroupOptions<M>): OpenGroup<M> {
  return closingOnError(options.disk, (disk) => openFiles({ ...options, disk }));
}

function openFiles<M extends StateMachine>(options: OpenGroupOptions<M>): OpenGroup<M> {
  const { disk, directory, suspect } = options;
  const path = hardStatePath(directory);
  const hardState = HardStateFile.open(disk, path, ownershipOf(options, null));
  if (!hardState.ok) return hardState;
  const note = new RepairNote(disk, directory);
  // The process before may have ended while it removed the note. This makes the deletion durable.
  disk.syncDirectory(directory);
  const members = new MemberNote(disk, directory);
  const ownership = ownershipOf(options, hardState.file.owner);
  const group = { ...options, note, members, hardState: hardState.file, ownership };
  const syncedDamage = openSyncedNote(group);
  if (syncedDamage !== null) return failed(group, syncedDamage);
  if (suspect && suspect.part !== "log") {
    const damage = { path: statePath(directory), detail: suspect.detail };
    const isRepaired =
      suspect.part === "both" ? replaceBoth(group, damage) : repairState(group, damage);
    if (!isRepaired) return failed(group, damage);
  }
  for (let repairs = 0; ; repairs++) {
    const state = options.openMachine(statePath(directory), ownership);
    if (!state.ok) {
      if (repairs < repairsMax && repairState(group, state.damage)) continue;
      return failed(group, state.damage);
    }
    const opened = openWithState(group, state, repairs < repairsMax);
    if (opened !== "repaired") return opened;
  }
}

/** Opens the log for an open state. Unless the group is open afterwards, the state is closed. */
function openWithState<M extends StateMachine>(
  group: Group<M>,
  state: OpenedMachine<M> & { ok: true },
  mayRepair: boolean,
): OpenGroup<M> | "repaired" {
  const { directory, hardState, note } = group;
  let damage: LogDamage | null;
  try {
    // A new node has applied nothing before its first term, so a missing state is normal.
    if (state.isNew === true && hardState.current.term > 0) {
      note.ensure("state", `${statePath(directory)}: it is missing`);
    }
    const opened = openLog(group, index(state.store.applied.appliedIndex + 1));
    if (opened.ok) {
      damage = otherAppliedEntry(opened.log, state.store, directory);
      if (damage === null) return assemble(group, state, opened);
      opened.log.close();
    } else damage = opened.damage;
    if (mayRepair && repairMachineLog(group, state.store, damage)) damage = null;
  } catch (error) {
    closeQuietly([state.store]);
    throw error;
  }
  state.store.close();
  return damage === null ? "repaired" : failed(group, asFileDamage(damage));
}

type Group<M extends StateMachine> = OpenGroupOptions<M> & {
  readonly note: RepairNote;
  readonly members: MemberNote;
  readonly hardState: HardStateFile;
  readonly ownership: Ownership;
};

/**
 * Opens the synced note, and compares the term and vote with it. Returns damage that cannot be repaired.
 *
 * If the directory gets a new owner, the note may be missing or old, because an earlier version has used
 * the directory. Then it is created again. Otherwise a missing note means that the end of the log is
 * unknown.
 */
function openSyncedNote<M extends StateMachine>(group: Group<M>): FileDamage | null {
  const { disk, directory, note, members, hardState, ownership, cutsLog = false } = group;
  const path = syncedPath(directory);
  const opened = SyncedNote.open(disk, path, ownership);
  const isTakeover = ownership.former.length > 0;
  if (opened.ok) {
    hardState.note = opened.note;
    if (opened.note.votes > hardState.sequence) {
      return { path: hardStatePath(directory), detail: olderDetail };
    }
    if (isTakeover) opened.note.lower(unknownEnd);
    return null;
  }
  if (!isTakeover) {
    const detail = `${opened.detail}: without it the end of the log is unknown`;
    if (!cutsLog && !group.hasPeers(members.noted)) return { path, detail };
    note.ensure("log", `${path}: ${detail}`);
  }
  try {
    if (disk.exists(path)) disk.remove(path);
    hardState.note = SyncedNote.create(disk, path, ownership.owner);
    disk.syncDirectory(directory);
  } catch (error) {
    // The next start with enough space completes the change of the owner.
    if (!isTakeover || !isFullDisk(error)) throw error;
  }
  return null;
}

function failed<M extends StateMachine>(group: Group<M>, damage: FileDamage): OpenGroup<M> {
  group.hardState.close();
  return { ok: false, damage };
}

function openLog<M extends StateMachine>(group: Group<M>, replayFrom: Index): OpenLogResult {
  const { disk, directory, drawSalt, logSizes, suspect, hardState, ownership } = group;
  // The loss is already noted. Without this, the missing entries would be reported again.
  if (group.note.current.log !== null) hardState.note?.lower(unknownEnd);
  const log = logDirectory(directory);
  if (!disk.exists(log)) {
    const detail = "it is missing";
    return { ok: false, damage: { path: log, offset: 0, detail, segment: 0, firstLost: 1 } };
  }
  return RaftLog.open({
    disk,
    directory: log,
    group: group.group,
    drawSalt,
    replayFrom,
    verifiesAll: suspect?.part === "log",
    synced: hardState.note,
    ...ownership,
    ...logSizes,
  });
}

function repairMachineLog<M extends StateMachine>(
  { disk, directory, note, members, hasPeers, cutsLog = false }: Group<M>,
  machine: M,
  damage: LogDamage,
): boolean {
  return repairLog(
    {
      disk,
      group: directory,
      log: logDirectory(directory),
      note,
      applied: machine.applied,
      syncMachine: () => {
        if (machine.sync() >= machine.applied.appliedIndex) return;
        const detail = "no space to sync the state, which must come before the repair of the log";
        throw new DiskError(statePath(directory), "write", "ENOSPC", detail);
      },
      hasPeers: cutsLog || hasPeers(newer(machine.applied.configuration, members.noted)),
    },
    damage,
  );
}

/** Returns the newer configuration. A crash between two writes can leave an old one in either place. */
function newer(a: Configuration | null, b: Configuration | null): Configuration | null {
  return a && b ? (a.revision > b.revision ? a : b) : (a ?? b);
}

/**
 * Replaces a damaged state by an empty one. Then the log is applied again from its first entry.
 *
 * If the log does not begin with entry 1, or is damaged too, another member must send a snapshot. If there
 * is no other member, nothing is changed.
 *
 * With a snapshot, the log is replaced too, even if it is valid, because a log that begins after an empty
 * state cannot be applied. So entries that this node has acknowledged may be lost. This is noted before
 * anything is changed, and the node does not vote until a leader has sent it everything again. The proof in
 * `server/raft/recovery.ts` assumes nothing about the entries that are left. The term and vote are in
 * another file and stay. The old files are kept in `damaged/` until the repair is complete.
 */
function repairState<M extends StateMachine>(group: Group<M>, damage: FileDamage): boolean {
  const { note, members, hasPeers } = group;
  if (damage.isRepairable === false) return false;
  if (!hasPeers(members.noted)) {
    const log = openLog(group, index(1));
    if (!log.ok) return false;
    log.log.close();
  }
  note.ensure("state", `${damage.path}: ${damage.detail}`);
  setStateAside(group);
  return true;
}

/**
 * Replaces log and state by empty ones. The other members have the correct data. This node does not vote
 * until a leader has sent it everything.
 */
function replaceBoth<M extends StateMachine>(group: Group<M>, damage: FileDamage): boolean {
  const { disk, directory, note, members, hasPeers } = group;
  if (!hasPeers(members.noted)) return false;
  const log = logDirectory(directory);
  note.ensure("log", `${log}: it may have led to the wrong state`);
  note.ensure("state", `${damage.path}: ${damage.detail}`);
  emptyWithState({ disk, group: directory, log }, () => setStateAside(group));
  return true;
}

function setStateAside<M extends StateMachine>({
  disk,
  directory,
  setMachineAside,
}: Group<M>): void {
  const aside = setAsideDirectory(directory);
  disk.makeDirectory(aside);
  setMachineAside(statePath(directory), aside);
  disk.syncDirectory(directory);
}

function assemble<M extends StateMachine>(
  { directory, note, members, hardState, owner }: Group<M>,
  { store: machine, isOwned = true }: OpenedMachine<M> & { ok: true },
  { log, droppedBytes }: OpenLogResult & { ok: true },
): OpenGroup<M> {
  const files = { log, hardState, machine, note, members };
  const contradiction = contradictionIn(files, directory);
  if (contradiction) {
    machine.close();
    log.close();
    hardState.close();
    return { ok: false, damage: contradiction };
  }
  if (hardState.owner !== owner && hardState.note !== null && isOwned) hardState.adopt(owner);
  const { appliedIndex } = machine.applied;
  const found = [
    `term ${hardState.current.term}`,
    log.lastIndex < log.firstIndex ? "log empty" : `log ${log.firstIndex} to ${log.lastIndex}`,
    `applied ${appliedIndex}`,
  ];
  if (droppedBytes > 0) found.push(`${droppedBytes} bytes of an unfinished write dropped`);
  const { log: lostLog, state: lostState } = note.current;
  const damages = [lostLog, lostState].filter((detail) => detail !== null);
  const verdict =
    damages.length > 0 ? `damage is being repaired (${damages.join("; ")})` : "files are valid";
  return { ok: true, files: { ...files, verdict: `${verdict}: ${found.join(", ")}` } };
}

/** Returns damage of the whole log if it has another entry in the place of the last applied one, which is committed. */
function otherAppliedEntry(
  log: RaftLog,
  machine: StateMachine,
  directory: string,
): LogDamage | null {
  const { appliedIndex, appliedTerm } = machine.applied;
  if (log.term(appliedIndex) === appliedTerm) return null;
  const detail = `its entry ${appliedIndex} is not the one that the state has applied`;
  return { path: logDirectory(directory), offset: 0, detail, segment: Infinity, firstLost: 1 };
}

/** Returns damage if the files are valid but cannot belong to one node at one time. */
function contradictionIn(
  { log, hardState }: Pick<GroupFiles<StateMachine>, "log" | "hardState">,
  directory: string,
): FileDamage | null {
  const { term } = hardState.current;
  const lastTerm = log.term(log.lastIndex) ?? 0;
  if (lastTerm > term) {
    const detail = `it has term ${term}, but the log has entries of term ${lastTerm}`;
    return { path: hardStatePath(directory), detail };
  }
  return null;
}
