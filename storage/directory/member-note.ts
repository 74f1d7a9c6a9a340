/**
 * The file `members`: a copy of the newest committed members. The log and the state have them too. If these
 * are damaged at a start, the node must know whether there are other members that can send the lost data.
 * Without this file, the members of the cluster's formation count.
 */

import {
  decodeConfiguration,
  encodeConfiguration,
  type Configuration,
} from "../../server/raft/configuration.ts";
import { verifiedText, withChecksum } from "../disk/checksummed-text.ts";
import { isFullDisk, readSmallFile, replaceFile, type Disk } from "../disk/disk.ts";
import { usingDispensable } from "../disk/dispensable-file.ts";

const bytesMax = 1 << 17;

export class MemberNote {
  readonly #disk: Disk;
  readonly #directory: string;
  #noted: Configuration | null;

  constructor(disk: Disk, directory: string) {
    this.#disk = disk;
    this.#directory = directory;
    this.#noted = this.#read();
  }

  /** Null if there is no valid file. */
  get noted(): Configuration | null {
    return this.#noted;
  }

  /** The file exists and is damaged. */
  get isDamaged(): boolean {
    return this.#noted === null && this.#disk.exists(this.#path);
  }

  /**
   * Saves the members that a running node knows as committed, unless the file has newer ones. After its state
   * was replaced, a node begins with the members of the cluster's formation and learns the later ones again.
   * The file must name them meanwhile, because another damage may need their help.
   */
  update(committed: Configuration): void {
    if (this.#noted === null || committed.revision >= this.#noted.revision) this.save(committed);
  }

  /** Durable when this returns. On a full disk the older file stays. */
  save(committed: Configuration): void {
    // Compares the whole configuration, because a recovered cluster starts again with revision 1.
    const bytes = encode(committed);
    if (this.#noted && Buffer.compare(bytes, encode(this.#noted)) === 0) return;
    try {
      replaceFile(this.#disk, { path: this.#path }, bytes);
    } catch (error) {
      if (isFullDisk(error)) return;
      throw error;
    }
    this.#disk.syncDirectory(this.#directory);
    this.#noted = committed;
  }

  get #path(): string {
    return `${this.#directory}/members`;
  }

  #read(): Configuration | null {
    const bytes = usingDispensable(this.#disk, this.#path, () =>
      readSmallFile(this.#disk, this.#path, bytesMax),
    );
    const text = verifiedText(bytes?.toString());
    return text === null ? null : decodeConfiguration(Buffer.from(text));
  }
}

function encode(members: Configuration): Uint8Array {
  const text = new TextDecoder().decode(encodeConfiguration(members));
  return new TextEncoder().encode(withChecksum(text));
}
