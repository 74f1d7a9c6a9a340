/** Makes bases and stores them, one at a time, so that the nodes and the spool's directory need room for only one. */

import { Buffer } from "node:buffer";
import { StartError } from "../../../node/process/exit.ts";
import { assert } from "../../../server/base/assert.ts";
import { byteSizeText } from "../../../server/store/format/byte-size.ts";
import { DiskError, readFully, type Disk } from "../../../storage/disk/disk.ts";
import { nameOfBase, type ArchiveBase } from "../read/format.ts";
import type { ArchiverPorts, GroupSource } from "./ports.ts";
import type { Recording } from "./recording.ts";

const lookMs = 50;
const readBytes = 1 << 20;

export type BaseMakerOptions = Pick<ArchiverPorts, "archive" | "directory"> &
  Pick<Recording, "clock" | "log" | "sequence" | "troubles"> & {
    /** Whether this process has stored a segment. Until then, the location may belong to another archiver or key. */
    readonly ownsLocation: () => boolean;
  };

export interface WantedBase {
  readonly source: GroupSource;
  readonly label: string;
  readonly signal: AbortSignal;
  /** Called just before each request for the backup. */
  readonly begins: () => void;
}

export class BaseMaker {
  readonly #options: BaseMakerOptions;
  #last: Promise<unknown> = Promise.resolve();

  constructor(options: BaseMakerOptions) {
    this.#options = options;
  }

  /** Resolves when no base uses the file. */
  get idle(): Promise<unknown> {
    return this.#last;
  }

  /** Resolves when the store has the base, or to null if `signal` aborts. A group that fails lets the others go first. */
  make(wanted: WantedBase): Promise<ArchiveBase | null> {
    const { label, signal } = wanted;
    return this.#options.troubles.retry(`the backup of ${label}`, signal, () => {
      const making = this.#last.then(() => (signal.aborted ? null : this.#makeNow(wanted)));
      this.#last = making.catch(() => {});
      return making;
    });
  }

  async #makeNow({ source, label, signal, begins }: WantedBase): Promise<ArchiveBase | null> {
    const { archive, clock, directory, log, ownsLocation, sequence, troubles } = this.#options;
    const path = `${directory.path}/${baseFileName}`;
    directory.make();
    begins();
    // The backup has every entry that has arrived so far.
    const [logFrom, madeMs] = [sequence(), clock.stampMs];
    try {
      const file = await source.backUp(path);
      const name = nameOfBase(logFrom, source.group, file.sha256);
      while (!ownsLocation() && !signal.aborted) await clock.pause(lookMs, signal);
      await troubles.retry("the upload of a base", signal, async () => {
        // Another program may have deleted the file. Then only a new backup helps.
        if (!directory.disk.exists(path)) return;
        const plain = { bytes: file.bytes, parts: partsOfFile(directory.disk, path, file.bytes) };
        await archive.store.upload(name, (await archive.key?.encrypt(plain)) ?? plain);
      });
      if (signal.aborted || !directory.disk.exists(path)) return null;
      log.info(`${label} has a new base: ${byteSizeText(file.bytes)}, revision ${file.revision}`);
      return { name, ...file, madeMs, logFrom };
    } finally {
      if (directory.disk.exists(path)) directory.disk.remove(path);
    }
  }
}

export const baseFileName = "base.sqlite";

/** Opens the file for each part, because an upload that fails does not read to the end. */
function* partsOfFile(disk: Disk, path: string, bytes: number): Generator<Uint8Array> {
  for (let offset = 0; offset < bytes; offset += readBytes) {
    const part = Buffer.allocUnsafe(Math.min(readBytes, bytes - offset));
    try {
      using file = disk.open(path, "read");
      assert(readFully(file, offset, part) === part.length, "a base keeps its size");
    } catch (error) {
      throw error instanceof DiskError ? new StartError(error.message) : error;
    }
    yield part;
  }
}
