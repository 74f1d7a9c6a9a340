/** Makes bases and stores them, one at a time, so that the nodes and the spool's directory need room for only one. */

import { byteSizeText } from "../../../server/store/format/byte-size.ts";
import { nameOfBase, type ArchiveBase } from "../read/format.ts";
import type { ArchiverPorts, GroupSource } from "./ports.ts";
import type { Recording } from "./recording.ts";

export type BaseMakerOptions = Pick<ArchiverPorts, "archive" | "directory"> &
  Pick<Recording, "clock" | "log" | "sequence" | "troubles">;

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
    const { archive, clock, directory, log, sequence, troubles } = this.#options;
    const path = `${directory.path}/${baseFileName}`;
    directory.make();
    begins();
    // The backup has every entry that has arrived so far.
    const [logFrom, madeMs] = [sequence(), clock.stampMs];
    try {
      const file = await source.backUp(path);
      const name = nameOfBase(logFrom, source.group, file.sha256);
      await troubles.retry("the upload of a base", signal, async () => {
        // Another program may have deleted the file. Then only a new backup helps.
        if (directory.disk.exists(path)) await archive.store.upload(name, path);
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
