/** The directory `DIR/node-N` of one node: its lock, its identity and its files. */

import { dirname, resolve } from "node:path";
import { startOverAdvice, type Formed } from "../../server/replica/members/formation.ts";
import { must } from "../../server/base/assert.ts";
import { configuration } from "../../server/raft/configuration.ts";
import type { NodeId } from "../../server/raft/entry.ts";
import { DirectoryLock } from "../../storage/directory/directory-lock.ts";
import { forwardingTo } from "../../storage/disk/closing-on-error.ts";
import { DiskError, type Disk } from "../../storage/disk/disk.ts";
import { createGroup } from "../../storage/directory/group-files.ts";
import { foundGroup } from "../../storage/directory/group-making.ts";
import {
  readIdentity,
  writeIdentity,
  type Identity,
  type StandbySettings,
} from "../../storage/directory/identity.ts";
import { KeptCopyFiles } from "../../storage/directory/kept-copy-files.ts";
import { SuspensionNote } from "../../storage/directory/suspension-note.ts";
import { groupDirectory, ReplicaFiles } from "../../storage/directory/replica-directories.ts";
import { ReservedSpace } from "../../storage/disk/reserved-space.ts";
import { fileAt, type FileIdentity } from "../../storage/disk/held-files.ts";
import type { QuotaProbing } from "../../storage/disk/hidden-quota.ts";
import { NodeDisk } from "../../storage/disk/node-disk.ts";
import { realMonotonicMs } from "../../storage/disk/real-timers.ts";
import { loadSqlite } from "../../storage/sqlite/open.ts";
import { SqliteError, type SqliteDriver } from "../../storage/sqlite/port.ts";
import { DirectoryInUse, exitCodes, StartError } from "../process/exit.ts";
import { systemRandom } from "../process/system.ts";
import { damagedError, explainDiskError, inUseText } from "./directory-errors.ts";
import { GroupDirectory, groupIn, type DiskPlace } from "./group-directory.ts";

interface Parts extends DiskPlace {
  readonly lock: DirectoryLock;
  readonly identity: Identity;
}

/** Another process needs longer from taking the lock to reading the log. */
const lockCheckMs = 2;

export class NodeDirectory {
  readonly #parts: Parts;
  #identity: Identity;
  readonly #lockFile: FileIdentity | undefined;
  #nextLockCheckMs: number | null = null;
  /** The files of group 0. */
  readonly group: GroupDirectory;
  readonly space: ReservedSpace;
  /** The directories of the other groups. */
  readonly replicas: ReplicaFiles;
  readonly keptCopies: KeptCopyFiles;
  readonly suspensions: SuspensionNote;

  private constructor(given: Parts, probing: QuotaProbing) {
    const { disk, path } = given;
    this.space = new ReservedSpace(disk, path, probing);
    // A rename completes a step that cannot be undone, or begins the deletion of a replica.
    const rename = (from: string, to: string): void =>
      this.space.withRoom(() => disk.rename(from, to));
    const parts = { ...given, disk: { ...forwardingTo(disk), rename } };
    this.#parts = parts;
    this.#identity = parts.identity;
    this.#lockFile = lockFileIn(parts.path);
    this.group = new GroupDirectory(parts, {
      group: 0,
      space: this.space,
      identity: () => this.#identity,
      hasSource: () => this.#identity.standby !== undefined,
    });
    this.replicas = replicaFilesIn(parts, parts.identity.nodeId);
    this.keptCopies = new KeptCopyFiles(parts);
    this.suspensions = new SuspensionNote(parts.disk, parts.path);
  }

  /**
   * Opens the directory, or creates it. An existing directory is locked and checked first.
   * `beforeCreation` runs before anything is created, so that its failure leaves no files behind.
   */
  static async open(options: {
    path: string;
    nodeId: NodeId;
    probing: QuotaProbing;
    beforeCreation: (place: DiskPlace, found: Identity | null) => Promise<void>;
  }): Promise<NodeDirectory> {
    return inDirectory(options.path, async ({ disk, driver, path }) => {
      const isNew = !disk.exists(path);
      if (isNew) await options.beforeCreation({ disk, driver, path }, null);
      if (isNew) createDirectory(disk, path);
      const lock = acquireLock(driver, path);
      try {
        const found = ownIdentity(disk, path, options.nodeId);
        if (!isNew) await options.beforeCreation({ disk, driver, path }, found);
        const identity = found ?? newIdentity(disk, path, options.nodeId);
        return new NodeDirectory({ disk, driver, path, lock, identity }, options.probing);
      } catch (error) {
        lock.release();
        throw error;
      }
    });
  }

  get place(): DiskPlace {
    return this.#parts;
  }

  /** For a program that could read the files. It enables `checkLock`. */
  guardLock(warn: (text: string) => void): void {
    const { lock, path } = this.#parts;
    try {
      lock.guard();
      this.#nextLockCheckMs = 0;
    } catch (error) {
      // A node must start on a full disk.
      warn(
        `${(error as Error).message}; until the next start, do not read or copy ${path}/lock in this process`,
      );
    }
    if (lock.survivesReads) return;
    warn(
      `flock is not available, so ${path} loses its lock for a time if this process reads or copies the file \`lock\` in it; ` +
        "use a local disk and a current runtime, and for Node.js on Linux, install the program flock and allow child processes",
    );
  }

  /** Restores the lock after the program has read the files. Throws if that is too late. */
  checkLock(): void {
    if (this.#nextLockCheckMs === null || realMonotonicMs() < this.#nextLockCheckMs) return;
    const { lock, path } = this.#parts;
    this.#nextLockCheckMs = realMonotonicMs() + lockCheckMs;
    if (lock.confirm()) return;
    throw new StartError(
      `another process has locked ${path} after this program read or copied its files, or lock-wal was deleted, so this node stops; ` +
        "stop the other process, and run kv check",
    );
  }

  get identity(): Identity {
    return this.#identity;
  }

  /** The error that ends the node if its directory was deleted, moved or replaced. Otherwise null. */
  deletionError(): StartError | null {
    const { disk, path } = this.#parts;
    try {
      if (lockFileIn(path) === this.#lockFile) return null;
      // The loss of the lock file alone costs no data.
      const found = readIdentity(disk, path);
      if (found.kind === "found" && found.identity.incarnation === this.#identity.incarnation)
        return null;
    } catch {
      // The disk has another fault, which the next read or write reports.
      return null;
    }
    return new StartError(
      `the data directory ${path} was deleted or moved, so kv stops; ` +
        `if the other nodes still have the data, start this node again to get it back; ${startOverAdvice}`,
    );
  }

  /**
   * Call it when the cluster has formed. The identity is written last, after the files of the group. So if
   * the identity contains a cluster id, a missing file was lost, and was not just missing yet.
   */
  saveFormation(formed: Formed, more: Pick<Identity, "standby" | "asksForTokens"> = {}): void {
    const { disk, path } = this.#parts;
    // Otherwise the directory would be created again, without a lock.
    const deletion = this.deletionError();
    if (deletion) throw deletion;
    const directory = groupDirectory(path);
    // The process crashed here. The node has not joined the cluster, so these files contain no promises.
    if (disk.exists(directory)) disk.remove(directory);
    const { clusterId, members } = formed;
    this.#identity = { ...this.#identity, clusterId, members, ...more };
    createGroup(groupIn(this.#parts, this.#identity));
    disk.syncDirectory(path);
    writeIdentity(disk, path, this.#identity);
  }

  /** Leaves the cluster of this directory. Deletes its replicas, and `saveFormation` deletes the other files. */
  renew(): void {
    const { disk, path } = this.#parts;
    for (const group of this.replicas.groups()) this.replicas.remove(group);
    this.replicas.removeUnfinished();
    this.#identity = newIdentity(disk, path, this.#identity.nodeId);
  }

  saveStandby(standby: StandbySettings, access: Pick<Identity, "asksForTokens"> = {}): void {
    this.#identity = { ...this.#identity, ...access, standby };
    writeIdentity(this.#parts.disk, this.#parts.path, this.#identity);
  }

  /** Notes that the cluster asks for tokens, so that later starts need not look for them in the state. */
  noteClosed(): void {
    if (this.#identity.asksForTokens === true) return;
    const identity = { ...this.#identity, asksForTokens: true } as const;
    try {
      writeIdentity(this.#parts.disk, this.#parts.path, identity);
      this.#identity = identity;
    } catch (error) {
      // The note only saves time, and a node must run on a full disk.
      if (!(error instanceof DiskError)) throw error;
    }
  }

  /** Replaces the identity after `make` has changed the files. Call `group.leave` first. */
  become(make: (place: Omit<Parts, "lock">) => Identity): Formed {
    this.#identity = make({ ...this.#parts, identity: this.#identity });
    const { clusterId, members } = this.#identity;
    return { clusterId: must(clusterId, "the directory belongs to a cluster"), members };
  }

  /** Throws if the last flush fails. The files are closed then too. */
  close(): void {
    try {
      this.group.close();
    } finally {
      this.#parts.lock.release();
    }
  }
}

const lockFileIn = (path: string): FileIdentity | undefined => fileAt(`${path}/lock`)?.identity;

/** The directories of the replicas in the directory of a node. */
export const replicaFilesIn = (place: DiskPlace, nodeId: NodeId): ReplicaFiles =>
  new ReplicaFiles({
    disk: place.disk,
    path: place.path,
    nodeId,
    drawIncarnation,
    createFiles(group, identity, start) {
      const options = groupIn(place, identity, group);
      if (start === null) createGroup(options);
      else foundGroup({ ...options, members: configuration(identity.members) }, start);
    },
  });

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
  throw new DirectoryInUse(inUseText(path));
}

/** Null if the directory is empty. */
function ownIdentity(disk: Disk, path: string, nodeId: NodeId): Identity | null {
  const found = readIdentity(disk, path);
  switch (found.kind) {
    case "none":
      if (!disk.exists(groupDirectory(path))) return null;
      throw damagedError({
        path: `${path}/identity`,
        detail: "it is missing, although there is a log",
      });
    case "damaged":
      throw damagedError(found);
    case "found":
      // The start completes an interrupted promotion.
      if (found.identity.formerOwner !== undefined && found.identity.promotedGroups === undefined) {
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
