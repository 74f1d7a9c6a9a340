/**
 * The directories `group-G` of the replicas on one node. Each has an `identity` of its own, which is written first without a
 * cluster, and again after the files of the group. So a crash leaves a directory that is either empty or complete.
 *
 * The syncs of a founder of a shard, until it runs:
 *
 * | syncs | of | reason |
 * |---|---|---|
 * | 3 | the first identity, its directory, the parent | the catalog will name this incarnation |
 * | 14 | the new database | SQLite orders its own writes, and the simulated disk cannot test another order |
 * | 5 | `hard-state`, `synced`, the segment, both directories | the second identity says that they are complete |
 * | 2 | the second identity and its name | `form` would otherwise delete votes and entries after a power loss |
 * | 8 | the files again, when they are opened | every start assumes that a process has ended before its syncs |
 * | 2 | `members` and its name | a repair of the state needs the members |
 *
 * Nothing relies on the files before the second identity, so `foundGroup` defers its syncs. A replica that joins later, and
 * group 0 of a new node, create each file in one step, so deferring would save them only one sync.
 */

import type { ReplicaDirectories, ReplicaDirectory, ReplicaForming } from "../../server/ports.ts";
import { must } from "../../server/base/assert.ts";
import type { NodeId } from "../../server/raft/entry.ts";
import { DiskError, type Disk } from "../disk/disk.ts";
import { isFullDatabase } from "../sqlite/port.ts";
import { readIdentity, writeIdentity, type Identity } from "./identity.ts";

export interface ReplicaFilesOptions {
  readonly disk: Disk;
  /** The directory of the node. */
  readonly path: string;
  readonly nodeId: NodeId;
  readonly drawIncarnation: () => string;
  /** Creates the files of the group in its directory. Throws if the disk is full. */
  readonly createFiles: (group: number, identity: Identity, start: ReplicaForming["start"]) => void;
}

export const groupDirectory = (path: string, group = 0): string => `${path}/group-${group}`;

/** A directory has this ending while it is made or deleted, so that no part of one looks like a damaged replica. */
export const unfinishedEnding = ".unfinished";

/** A restored replica has this file until it is known whether the catalog names it. */
const provisionalName = "provisional";

/** A new replica must not take the last space from those that run. */
const freeBytesMin = 8 << 20;

export class ReplicaFiles implements ReplicaDirectories {
  readonly #options: ReplicaFilesOptions;

  constructor(options: ReplicaFilesOptions) {
    this.#options = options;
  }

  /** Deletes what a crash has left of uploads, and of directories that were made or deleted. Only the running node may call it. */
  removeUnfinished(): void {
    const { disk, path } = this.#options;
    for (const name of disk.list(path)) {
      if (name.endsWith(unfinishedEnding)) disk.remove(`${path}/${name}`);
    }
  }

  groups(): number[] {
    const { disk, path } = this.#options;
    return replicaGroupsIn(disk, path);
  }

  pathOf(group: number): string {
    return groupDirectory(this.#options.path, group);
  }

  unfinishedPathOf(group: number): string {
    return this.pathOf(group) + unfinishedEnding;
  }

  /** Gives a complete directory at `unfinishedPathOf` its name. It is provisional until `confirm`. */
  finishProvisionally(group: number): void {
    const { disk, path } = this.#options;
    const temporary = this.unfinishedPathOf(group);
    disk.open(`${temporary}/${provisionalName}`, "create").close();
    disk.syncDirectory(temporary);
    disk.rename(temporary, this.pathOf(group));
    disk.syncDirectory(path);
  }

  provisionalGroups(): number[] {
    return this.groups().filter((group) => this.#options.disk.exists(this.#noteOf(group)));
  }

  confirm(group: number): void {
    const { disk } = this.#options;
    if (!disk.exists(this.#noteOf(group))) return;
    disk.remove(this.#noteOf(group));
    disk.syncDirectory(this.pathOf(group));
  }

  #noteOf(group: number): string {
    return `${this.pathOf(group)}/${provisionalName}`;
  }

  read(group: number): ReplicaDirectory {
    const { disk, nodeId } = this.#options;
    return readReplica(disk, this.pathOf(group), nodeId);
  }

  create(group: number): "made" | "full" {
    const { disk, path, nodeId, drawIncarnation } = this.#options;
    const temporary = this.unfinishedPathOf(group);
    const identity = { nodeId, incarnation: drawIncarnation(), clusterId: null, members: [] };
    const result = this.#unlessFull(() => {
      disk.makeDirectory(temporary);
      writeIdentity(disk, temporary, identity);
      disk.rename(temporary, this.pathOf(group));
    });
    // The directory has its name now, so another attempt could not begin again.
    if (result === "made") disk.syncDirectory(path);
    return result;
  }

  form(group: number, { clusterId, members, start }: ReplicaForming): "made" | "full" {
    const { disk, createFiles } = this.#options;
    const path = this.pathOf(group);
    const found = readIdentity(disk, path);
    const empty = must(found.kind === "found" ? found.identity : null, "the identity was read");
    // An earlier attempt has failed. The replica has never run, so these files contain no promises.
    for (const name of disk.list(path)) if (name !== "identity") disk.remove(`${path}/${name}`);
    const identity = { ...empty, clusterId, members };
    return this.#unlessFull(() => {
      createFiles(group, identity, start);
      writeIdentity(disk, path, identity);
    });
  }

  remove(group: number): void {
    const { disk, path } = this.#options;
    const temporary = this.unfinishedPathOf(group);
    if (disk.exists(temporary)) disk.remove(temporary);
    if (!disk.exists(this.pathOf(group))) return;
    disk.rename(this.pathOf(group), temporary);
    disk.syncDirectory(path);
    disk.removeLarge(`${temporary}/state.sqlite`);
    disk.remove(temporary);
  }

  #unlessFull(write: () => void): "made" | "full" {
    const { disk, path } = this.#options;
    return disk.space(path).freeBytes < freeBytesMin ? "full" : unlessFull(write);
  }
}

/** The groups of which the directory of a node has a replica, in rising order. */
export function replicaGroupsIn(disk: Disk, path: string): number[] {
  const found = disk.list(path).map((name) => /^group-([1-9]\d{0,9})$/.exec(name)?.[1]);
  return found
    .filter((text) => text !== undefined)
    .map(Number)
    .sort((a, b) => a - b);
}

/** Reads the identity of the replica at `path`. `nodeId` is undefined if the id of its node is unknown. */
export function readReplica(
  disk: Disk,
  path: string,
  nodeId: NodeId | undefined,
): ({ readonly kind: "found" } & Identity) | { readonly kind: "damaged"; readonly detail: string } {
  const found = readIdentity(disk, path);
  const isOwn =
    found.kind === "found" && (nodeId === undefined || found.identity.nodeId === nodeId);
  if (isOwn) return { kind: "found", ...found.identity };
  const reasons = { none: "is missing", damaged: "is damaged", found: "names another node" };
  const detail = `${path}/identity ${reasons[found.kind]}; ${adviceForReplica(path)}`;
  return { kind: "damaged", detail };
}

/** How to repair a replica whose files cannot be used. */
export const adviceForReplica = (path: string): string =>
  `keep ${path}, because it may have the only or the newest copy; if kv keyspace show names a leader of its shard, ` +
  "move it out of the data directory, and the other replicas send all data again; otherwise see kv keyspace restore";

const shortages = ["ENOSPC", "EMFILE", "ENFILE"];

function unlessFull(write: () => void): "made" | "full" {
  try {
    write();
    return "made";
  } catch (error) {
    // Also after a failed sync, because the next attempt discards these files.
    if ((error instanceof DiskError && shortages.includes(error.code)) || isFullDatabase(error))
      return "full";
    throw error;
  }
}
