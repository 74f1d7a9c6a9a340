/** Makes bases and stores them, one at a time, so that the nodes and the temporary directory need room for only one. */

import { createHash } from "node:crypto";
import { createReadStream } from "node:fs";
import { rm, stat } from "node:fs/promises";
import { StartError } from "../../../node/process/exit.ts";
import { byteSizeText } from "../../../server/store/format/byte-size.ts";
import { BackupReader } from "../../../storage/snapshots/backup-file.ts";
import { loadSqlite } from "../../../storage/sqlite/open.ts";
import { nameOfBase, type ArchiveBase } from "../read/format.ts";
import type { ObjectStore } from "../store/object-store.ts";
import type { Log } from "../../../node/process/log.ts";
import type { GroupSource } from "./group-source.ts";
import type { Troubles } from "./troubles.ts";

export interface BaseMakerOptions {
  readonly store: ObjectStore;
  readonly clusterId: string;
  /** The temporary file. */
  readonly path: string;
  readonly log: Log;
  readonly troubles: Troubles;
  readonly nowMs: () => number;
  readonly sequence: () => number;
}

export class BaseMaker {
  readonly #options: BaseMakerOptions;
  #last: Promise<unknown> = Promise.resolve();

  constructor(options: BaseMakerOptions) {
    this.#options = options;
  }

  /** Resolves when the store has the base, or to null if `signal` aborts. A group that fails lets the others go first. */
  make(source: GroupSource, label: string, signal: AbortSignal): Promise<ArchiveBase | null> {
    return this.#options.troubles.retry(`the backup of ${label}`, signal, () => {
      const making = this.#last.then(() =>
        signal.aborted ? null : this.#makeNow(source, label, signal),
      );
      this.#last = making.catch(() => {});
      return making;
    });
  }

  async #makeNow(
    source: GroupSource,
    label: string,
    signal: AbortSignal,
  ): Promise<ArchiveBase | null> {
    const { log, path, store, troubles } = this.#options;
    try {
      const base = await this.#download(source).catch((error: Error) => {
        throw error instanceof StartError
          ? error
          : new StartError(`${error.message}; check the space in TMPDIR`);
      });
      await troubles.retry("the upload of a base", signal, () => store.upload(base.name, path));
      if (signal.aborted) return null;
      log.info(`${label} has a new base: ${byteSizeText(base.bytes)}, revision ${base.revision}`);
      return base;
    } finally {
      await rm(path, { force: true });
    }
  }

  async #download(source: GroupSource): Promise<ArchiveBase> {
    const { clusterId, nowMs, path, sequence } = this.#options;
    // The backup has every entry that has arrived so far.
    const [logFrom, madeMs] = [sequence(), nowMs()];
    await source.backUp(path);
    const backup = BackupReader.open(await loadSqlite(), path);
    backup.close();
    if (backup.head.clusterId !== clusterId)
      throw new StartError("an endpoint belongs to another cluster; correct --endpoints");
    const hash = createHash("sha256");
    for await (const chunk of createReadStream(path)) hash.update(chunk as Uint8Array);
    const sha256 = hash.digest("hex");
    const [name, { size: bytes }] = [nameOfBase(logFrom, source.group, sha256), await stat(path)];
    return { name, bytes, sha256, revision: backup.head.applied.appliedIndex, madeMs, logFrom };
  }
}
