/**
 * The kept copies of a standby (`server/domains/standby/kept-copies.ts`). A directory `group-G` has its origin in the file
 * `origin`, and is renamed to `kept-group-G`.
 */

import type { KeptCopies, KeptCopy, ShardOrigin } from "../../server/ports.ts";
import { verifiedText, withChecksum } from "../disk/checksummed-text.ts";
import { DiskError, isFullDisk, readSmallFile, replaceFile, type Disk } from "../disk/disk.ts";
import { ownerOf } from "../disk/owner.ts";
import { readLastEntry } from "./last-entry.ts";
import { groupDirectory, readReplica } from "./replica-directories.ts";

const bytesMax = 4 << 10;

/** The group of a kept copy with this name. Null if it is no such name. */
export function groupOfKeptName(name: string): number | null {
  const digits = /^kept-group-([1-9]\d{0,9})(?:\.\d+)?$/.exec(name)?.[1];
  return digits === undefined ? null : Number(digits);
}

/** Null if the file is missing or damaged, or cannot be read. */
export function readOrigin(disk: Disk, directory: string): ShardOrigin | null {
  try {
    const text = verifiedText(readSmallFile(disk, `${directory}/origin`, bytesMax)?.toString());
    return text === null ? null : (JSON.parse(text) as ShardOrigin);
  } catch (error) {
    if (error instanceof DiskError) return null;
    throw error;
  }
}

export class KeptCopyFiles implements KeptCopies {
  readonly #disk: Disk;
  /** The directory of the node. */
  readonly #path: string;

  constructor({ disk, path }: { readonly disk: Disk; readonly path: string }) {
    this.#disk = disk;
    this.#path = path;
  }

  originOf(group: number): ShardOrigin | null {
    return readOrigin(this.#disk, groupDirectory(this.#path, group));
  }

  noteOrigin(group: number, origin: ShardOrigin): "made" | "full" {
    const directory = groupDirectory(this.#path, group);
    const bytes = new TextEncoder().encode(withChecksum(JSON.stringify(origin)));
    try {
      replaceFile(this.#disk, { path: `${directory}/origin` }, bytes);
    } catch (error) {
      if (isFullDisk(error)) return "full";
      throw error;
    }
    this.#disk.syncDirectory(directory);
    return "made";
  }

  lastIndexOf(group: number, directory = groupDirectory(this.#path, group)): number | null {
    const found = readReplica(this.#disk, directory, undefined);
    if (found.kind === "damaged") return null;
    if (found.clusterId === null) return 0;
    const owner = ownerOf(found.clusterId, found.incarnation);
    return readLastEntry({ disk: this.#disk, directory, group, owner })?.index ?? null;
  }

  keep(group: number): KeptCopy {
    const first = `${this.#path}/kept-group-${group}`;
    let path = first;
    // After `--discard`, another cluster may use the number again.
    for (let count = 2; this.#disk.exists(path); count++) path = `${first}.${count}`;
    this.#disk.rename(groupDirectory(this.#path, group), path);
    this.#disk.syncDirectory(this.#path);
    return this.#copyAt(path);
  }

  list(): KeptCopy[] {
    if (!this.#disk.exists(this.#path)) return [];
    const names = this.#disk.list(this.#path).filter((name) => groupOfKeptName(name) !== null);
    return names.map((name) => this.#copyAt(`${this.#path}/${name}`));
  }

  #copyAt(path: string): KeptCopy {
    return { path, origin: readOrigin(this.#disk, path) };
  }
}
