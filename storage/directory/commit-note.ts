/**
 * The file `committed`: the last entry that this node knew to be committed. The database has such an entry too,
 * but it may be many seconds older. With the note, a node notices after a crash that a leader lacks a committed
 * entry (`server/replica/loop/lost-commit.ts`).
 *
 * Raft does not need the note. So it is never synced, and a missing, damaged or unusable one is replaced.
 */

import type { CommitStore, CommittedEntry } from "../../server/ports.ts";
import { index, term } from "../../server/raft/entry.ts";
import { verifiedText, withChecksum } from "../disk/checksummed-text.ts";
import { isFullDisk, readSmallFile, type Disk } from "../disk/disk.ts";
import { overwriteDispensable, usingDispensable } from "../disk/dispensable-file.ts";

/** The note always has this length, so that a write replaces all of it. */
const noteBytes = 64;

export class CommitNote implements CommitStore {
  readonly #disk: Disk;
  readonly #path: string;

  constructor(disk: Disk, directory: string) {
    this.#disk = disk;
    this.#path = `${directory}/committed`;
  }

  read(): CommittedEntry | null {
    const bytes = usingDispensable(this.#disk, this.#path, () =>
      readSmallFile(this.#disk, this.#path, noteBytes),
    );
    const text = verifiedText(bytes?.toString());
    if (text === null) return null;
    const [at = 0, of = 0] = text.split(" ").map(Number);
    return { index: index(at), term: term(of) };
  }

  save(entry: CommittedEntry): void {
    const text = `${entry.index} ${entry.term}`;
    const bytes = Buffer.from(withChecksum(text).padEnd(noteBytes));
    try {
      overwriteDispensable(this.#disk, this.#path, bytes);
    } catch (error) {
      // The older note is still true.
      if (!isFullDisk(error)) throw error;
    }
  }
}
