/**
 * The file `key-count`: the number of keys, and the hash of the rows that it belongs to. It spares a node the count after
 * a start.
 *
 * The note counts only for a database with that hash. So it needs no sync, and it is harmless after a crash, a snapshot, a
 * restore, or a run of a version that does not know it.
 */

import type { KeyCountStore } from "../../server/ports.ts";
import { verifiedText, withChecksum } from "../disk/checksummed-text.ts";
import { DiskError, readSmallFile, type Disk } from "../disk/disk.ts";
import { overwriteDispensable, usingDispensable } from "../disk/dispensable-file.ts";

/** The note always has this length, so that a write replaces all of it. */
const noteBytes = 64;

export class KeyCountNote implements KeyCountStore {
  readonly #disk: Disk;
  readonly #path: string;
  readonly #stateHash: () => string;

  /** `stateHash` returns the hash of the applied rows. */
  constructor(disk: Disk, directory: string, stateHash: () => string) {
    this.#disk = disk;
    this.#path = `${directory}/key-count`;
    this.#stateHash = stateHash;
  }

  read(): number | null {
    const bytes = usingDispensable(this.#disk, this.#path, () =>
      readSmallFile(this.#disk, this.#path, noteBytes),
    );
    const [hash, count] = verifiedText(bytes?.toString())?.split(" ") ?? [];
    return hash === this.#stateHash() ? Number(count) : null;
  }

  save(count: number): void {
    const bytes = Buffer.from(withChecksum(`${this.#stateHash()} ${count}`).padEnd(noteBytes));
    try {
      overwriteDispensable(this.#disk, this.#path, bytes);
    } catch (error) {
      // The next start counts the keys again.
      if (!(error instanceof DiskError)) throw error;
    }
  }
}
