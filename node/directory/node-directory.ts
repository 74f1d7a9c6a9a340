/** The directory `DIR/node-N` of one node: its lock, its identity and its files. */

import { dirname, resolve } from "node:path";
import type { Formed } from "../../server/replica/members/formation.ts";
import type { DiskSpace } from "../../server/ports.ts";
import type { Limits } from "../../server/limits.ts";
import { must } from "../../server/raft/assert.ts";
import { hasOtherVoter, type Configuration } from "../../server/raft/configuration.ts";
import type { NodeId } from "../../server/raft/entry.ts";
import { BackupFiles } from "../../storage/snapshots/backup-files.ts";
import { DirectoryLock } from "../../storage/directory/directory-lock.ts";
import type { Disk, FileDamage } from "../../storage/disk/disk.ts";
import { NoRoomForCopy } from "../../storage/directory/state-copy.ts";
import {
  createGroup,
  openGroup,
  type GroupFiles,
  type Suspect,
  type LogSizes,
} from "../../storage/directory/group-files.ts";
import {
  readIdentity,
  writeIdentity,
  type Identity,
  type StandbySettings,
} from "../../storage/directory/identity.ts";
import { HistoryFiles, type HistoryFilesOptions } from "../../storage/history/history-files.ts";
import { HistoryFile } from "../../storage/snapshots/history-file.ts";
import { KeyValueStore } from "../../storage/state/key-value-store.ts";
import { CommitNote } from "../../storage/directory/commit-note.ts";
import { MemberNote } from "../../storage/directory/member-note.ts";
import { ownerOf } from "../../storage/disk/owner.ts";
import { NodeDisk } from "../../storage/disk/node-disk.ts";
import { ReservedSpace } from "../../storage/disk/reserved-space.ts";
import { SnapshotFiles } from "../../storage/snapshots/snapshot-files.ts";
import { loadSqlite } from "../../storage/sqlite/open.ts";
import { setStateAside } from "../../storage/directory/set-aside.ts";
import { SqliteError, type SqliteDriver } from "../../storage/sqlite/port.ts";
import { exitCodes, StartError } from "../process/exit.ts";
import { diskErrorIn } from "../process/fatal-error.ts";
import { whyNotWritable } from "../process/permission.ts";
import { systemRandom } from "../process/system.ts";

/** The number of the Raft group. A node has one group. */
const group = 0;

export interface OpenedGroup extends GroupFiles<KeyValueStore> {
  readonly space: DiskSpace;
  readonly commits: CommitNote;
  readonly snapshots: SnapshotFiles;
  /** Snapshots for standbys. */
  readonly copies: SnapshotFiles;
  readonly backups: BackupFiles;
  readonly watchHistory: HistoryFile;
}

/** A directory, and the ways to its files. */
export interface DiskPlace {
  readonly disk: Disk;
  readonly driver: SqliteDriver;
  readonly path: string;
}

interface Opening {
  readonly limits: Limits;
  /** The damage that a running node has found. */
  readonly suspect?: Suspect | undefined;
  readonly warn?: (message: string) => void;
}

interface Parts extends DiskPlace {
  readonly lock: DirectoryLock;
  readonly identity: Identity;
}

export class NodeDirectory {
  readonly #parts: Parts;
  #identity: Identity;
  #group: OpenedGroup | null = null;
  #history: HistoryFiles | null = null;

  private constructor(parts: Parts) {
    this.#parts = parts;
    this.#identity = parts.identity;
  }

  /**
   * Opens the directory, or creates it. An existing directory is locked and checked first.
   * `beforeCreation` runs before anything is created, so that its failure leaves no files behind.
   */
  static async open(options: {
    path: string;
    nodeId: NodeId;
    beforeCreation: () => Promise<void>;
  }): Promise<NodeDirectory> {
    return inDirectory(options.path, async ({ disk, driver, path }) => {
      const isNew = !disk.exists(path);
      if (isNew) await options.beforeCreation();
      if (isNew) createDirectory(disk, path);
      const lock = acquireLock(driver, path);
      try {
        const found = ownIdentity(disk, path, options.nodeId);
        if (!isNew) await options.beforeCreation();
        const identity = found ?? newIdentity(disk, path, options.nodeId);
        return new NodeDirectory({ disk, driver, path, lock, identity });
      } catch (error) {
        lock.release();
        throw error;
      }
    });
  }

  get identity(): Identity {
    return this.#identity;
  }

  /**
   * Call it when the cluster has formed. The identity is written last, after the files of the group. So if
   * the identity contains a cluster id, a missing file was lost, and was not just missing yet.
   */
  saveFormation(formed: Formed, more: Pick<Identity, "standby" | "asksForTokens"> = {}): void {
    const { disk, path } = this.#parts;
    const directory = groupDirectory(path);
    // The process crashed here. The node has not joined the cluster, so these files contain no promises.
    if (disk.exists(directory)) disk.remove(directory);
    const { clusterId, members } = formed;
    this.#identity = { ...this.#identity, clusterId, members, ...more };
    createGroup(groupIn(this.#parts, this.#identity));
    disk.syncDirectory(path);
    writeIdentity(disk, path, this.#identity);
  }

  /** Leaves the cluster of this directory. `saveFormation` deletes the files. */
  renew(): void {
    const { disk, path } = this.#parts;
    this.#identity = newIdentity(disk, path, this.#identity.nodeId);
  }

  saveStandby(standby: StandbySettings, access: Pick<Identity, "asksForTokens"> = {}): void {
    this.#identity = { ...this.#identity, ...access, standby };
    writeIdentity(this.#parts.disk, this.#parts.path, this.#identity);
  }

  /** Replaces the identity after `make` has changed the files. Call `leaveGroup` first. */
  become(make: (place: Omit<Parts, "lock">) => Identity): Formed {
    this.#identity = make({ ...this.#parts, identity: this.#identity });
    const { clusterId, members } = this.#identity;
    return { clusterId: must(clusterId, "the directory belongs to a cluster"), members };
  }

  /**
   * Opens the files of the group, checks that they belong together, and repairs them if possible.
   * If `opening` has a suspect, call `leaveGroup` first.
   */
  openGroup(formed: Configuration, opening: Opening): OpenedGroup {
    try {
      this.#group = this.#openGroup(formed, opening);
      return this.#group;
    } catch (error) {
      throw explainDiskError(this.#parts.path, error);
    }
  }

  #openGroup(formed: Configuration, { limits, suspect, warn = () => {} }: Opening): OpenedGroup {
    const { disk, driver, path } = this.#parts;
    const identity = this.#identity;
    // The source of a standby can send everything again.
    const hasPeers = (newest: Configuration | null): boolean =>
      identity.standby !== undefined || hasOtherVoter(newest ?? formed, identity.nodeId);
    const directory = groupDirectory(path);
    const opened = openGroup({
      ...groupIn(this.#parts, identity),
      logSizes: logSizes(limits),
      openMachine: (file, ownership) => KeyValueStore.open({ driver, path: file, ownership, warn }),
      setMachineAside: setStateAside,
      hasPeers,
      ...(suspect && { suspect }),
    });
    if (!opened.ok) throw damaged(opened.damage, hasPeers(new MemberNote(disk, directory).noted));
    const { log, machine } = opened.files;
    const clusterId = must(this.#identity.clusterId, "a group belongs to a cluster");
    const snapshotOptions = {
      disk,
      group,
      clusterId,
      drawId: () => Math.floor(systemRandom.fraction() * 2 ** 48),
      machine,
      log,
      formed,
    };
    const snapshots = new SnapshotFiles({ ...snapshotOptions, directory });
    const copies = new SnapshotFiles({ ...snapshotOptions, directory: `${directory}/standbys` });
    const backups = new BackupFiles({
      ...{ disk, driver, clusterId, machine, formed },
      directory: snapshots.directory,
    });
    const space = new ReservedSpace(disk, path);
    const watchHistory = new HistoryFile({ disk, directory, clusterId });
    const commits = new CommitNote(disk, directory);
    return { ...opened.files, commits, snapshots, copies, backups, watchHistory, space };
  }

  /** Opens the history of the open group. It is closed with the group, after the last flush of the state. */
  openHistory(options: Pick<HistoryFilesOptions, "limits" | "wallMs" | "warn">): HistoryFiles {
    const { disk, path } = this.#parts;
    const { machine } = must(this.#group, "the group is open");
    try {
      const directory = `${groupDirectory(path)}/history`;
      this.#history = new HistoryFiles({ ...options, disk, directory, machine });
      return this.#history;
    } catch (error) {
      throw explainDiskError(path, error);
    }
  }

  /** Closes the files of the group after damage was found. */
  leaveGroup(): void {
    const left = this.#group;
    this.#group = null;
    if (!left) return;
    left.log.close();
    left.hardState.close();
    try {
      left.snapshots.close();
      left.copies.close();
      left.machine.close();
    } catch {
      // The state may be damaged. Entries that it has not flushed are applied again from the log.
    }
    this.#history?.close();
  }

  /** Throws if the last flush fails. The files are closed then too. */
  close(): void {
    const open = this.#group;
    try {
      open?.snapshots.close();
      open?.copies.close();
      open?.machine.sync();
      open?.machine.close();
      this.#history?.close();
      open?.log.close();
      open?.hardState.close();
    } catch (error) {
      this.leaveGroup();
      throw error;
    } finally {
      this.#parts.lock.release();
    }
  }
}

/** The log is shortened by whole segments, so several of them must fit into its maximum size. */
const logSizes = ({ logBytesMax, logEntriesMax }: Limits): LogSizes => ({
  segmentBytes: Math.min(4 << 20, Math.ceil(logBytesMax / 8)),
  segmentEntries: Math.min(1 << 16, Math.ceil(logEntriesMax / 4)),
});

/** Where the files of the group are, and the owner that is noted in them. The cluster must have formed. */
export const groupIn = (
  { disk, driver, path }: DiskPlace,
  { clusterId, incarnation, formerOwner }: Identity,
) => ({
  ...{ disk, driver, directory: groupDirectory(path), group, drawSalt },
  owner: ownerOf(must(clusterId, "a group belongs to a cluster"), incarnation),
  ...(formerOwner !== undefined && { formerOwner }),
});

export const groupDirectory = (path: string): string => `${path}/group-${group}`;

const drawSalt = (): number => Math.floor(systemRandom.fraction() * 2 ** 32);

export const drawIncarnation = (): string => Buffer.from(systemRandom.bytes(16)).toString("hex");

/** Creates a directory with all missing parents, and syncs the parent of each. */
export function createDirectory(disk: Disk, path: string): void {
  const made: string[] = [];
  for (let above = path; !disk.exists(above); above = dirname(above)) made.push(above);
  disk.makeDirectory(path);
  for (const directory of made) disk.syncDirectory(dirname(directory));
}

function acquireLock(driver: SqliteDriver, path: string): DirectoryLock {
  let lock: DirectoryLock | null;
  try {
    lock = DirectoryLock.acquire(driver, path);
  } catch (error) {
    if (!(error instanceof SqliteError && error.isDamage)) throw error;
    throw new StartError(
      `${path}/lock is damaged (${error.code}); it contains no data: make sure that no kv process uses ` +
        "this directory, delete the file, and start again",
      exitCodes.damaged,
    );
  }
  if (lock) return lock;
  throw new StartError(`${path} is in use by another kv process; stop that one first`);
}

/** Null if the directory is empty. */
function ownIdentity(disk: Disk, path: string, nodeId: NodeId): Identity | null {
  const found = readIdentity(disk, path);
  switch (found.kind) {
    case "none":
      if (!disk.exists(groupDirectory(path))) return null;
      throw damaged({ path: `${path}/identity`, detail: "it is missing, although there is a log" });
    case "damaged":
      throw damaged(found);
    case "found":
      if (found.identity.formerOwner !== undefined) {
        throw new StartError(`${path}: kv recover was interrupted; run it again`);
      }
      if (found.identity.nodeId === nodeId) return found.identity;
      throw new StartError(
        `${path} belongs to node ${found.identity.nodeId}, not to node ${nodeId}; ` +
          `use --nodeid ${found.identity.nodeId} or another --data-dir`,
      );
  }
}

function newIdentity(disk: Disk, path: string, nodeId: NodeId): Identity {
  const identity: Identity = {
    nodeId,
    incarnation: drawIncarnation(),
    clusterId: null,
    members: [],
  };
  writeIdentity(disk, path, identity);
  return identity;
}

/**
 * How to repair a damaged file. Never advise to restore an older copy: with an old term and vote, the node
 * could vote twice in one term, which nothing would detect.
 */
function adviceFor({ path, isRepairable }: FileDamage, hasPeers: boolean): string {
  if (isRepairable === false) return "start the node with the version of kv that wrote the file";
  if (!hasPeers) return `no other node has the data: ${adviceAlone(path)}`;
  return (
    "delete the directory of this node and start it; the other nodes send it all data while a " +
    "majority is running"
  );
}

/** Whether the file belongs to the log. `kv recover` can use the undamaged part of a log. */
export const isLogFile = (path: string): boolean => /\/group-\d+\/(?:log\/|synced$)/.test(path);

/** Advice for the repair of a node if no other node has the data. */
export const adviceAlone = (path: string): string =>
  isLogFile(path)
    ? "restore a backup (kv restore), or continue without the lost writes (kv recover)"
    : "restore a backup (kv restore)";

function damaged(damage: FileDamage, hasPeers = true): StartError {
  const { path, detail } = damage;
  const advice = adviceFor(damage, hasPeers);
  return new StartError(
    `${path} is damaged: ${detail}; the node does not start, so that it does not serve wrong data; ${advice}`,
    exitCodes.damaged,
  );
}

/** Calls `run` with the absolute path of `directory`, and turns disk errors into one line for the user. */
export async function inDirectory<T>(
  directory: string,
  run: (place: DiskPlace) => Promise<T>,
): Promise<T> {
  const place = { disk: new NodeDisk(), driver: await loadSqlite(), path: resolve(directory) };
  try {
    return await run(place);
  } catch (error) {
    throw explainDiskError(place.path, error);
  }
}

/** Turns a disk error into a `StartError`. Other errors are returned unchanged. */
function explainDiskError(directory: string, error: unknown): unknown {
  if (error instanceof NoRoomForCopy) {
    const megabytes = Math.ceil(error.bytes / 1e6);
    const where = `${error.directory} has no room for a copy of ${error.path} (${megabytes} MB)`;
    return new StartError(
      `${where}, which must be checked; set TMPDIR to a directory with more space`,
    );
  }
  const trouble = diskErrorIn(error);
  if (!trouble) return error;
  const { path, what, code } = trouble;
  if (what.startsWith("mkdtemp")) {
    const where = `the temporary directory ${dirname(path)} cannot be used (${code})`;
    return new StartError(`${where}; set TMPDIR to a writable directory`);
  }
  const where = path.startsWith(directory) ? path : `${directory}: ${path}`;
  const reason = whyNotWritable(path, code);
  const advice = reason ?? "see --data-dir";
  return new StartError(`${where} cannot be used (${what}); ${advice}`);
}
