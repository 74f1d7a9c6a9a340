/** Makes backups while the node runs, one at a time. The file is deleted after it was sent. */

import type { BackupMaking, BackupStore } from "../../server/ports.ts";
import { readFully, type DiskFile } from "../disk/disk.ts";
import { isFullDatabase, type SqliteDriver } from "../sqlite/port.ts";
import { BackupWriter, type BackupHead } from "./backup-file.ts";
import type { SnapshotFilesOptions } from "./snapshot-files.ts";

export interface BackupFilesOptions extends Pick<
  SnapshotFilesOptions,
  "clusterId" | "disk" | "formed" | "machine"
> {
  readonly driver: SqliteDriver;
  /** The directory for snapshots. A start deletes its content. */
  readonly directory: string;
}

export class BackupFiles implements BackupStore {
  readonly #options: BackupFilesOptions;
  #isBusy = false;

  constructor(options: BackupFilesOptions) {
    this.#options = options;
  }

  begin(
    layout?: BackupHead["layout"],
    spareBytes?: () => number,
    madeMs?: number,
  ): BackupMaking | "busy" | "full" {
    if (this.#isBusy) return "busy";
    const { driver, machine, clusterId, formed } = this.#options;
    const view = machine.prepareSnapshot();
    if (typeof view === "string") return view;
    const path = this.#path;
    const head = {
      clusterId,
      applied: { ...view.applied, configuration: view.applied.configuration ?? formed },
      digest: view.digest,
      ...(layout && { layout }),
      ...(madeMs !== undefined && { madeMs }),
    };
    try {
      const writer = new BackupWriter({ driver, path, view, head, spareBytes });
      this.#isBusy = true;
      return this.#inProgress(writer);
    } catch (error) {
      view.close();
      if (isFullDatabase(error)) return "full";
      throw error;
    }
  }

  #inProgress(writer: BackupWriter): BackupMaking {
    const { disk } = this.#options;
    let file: DiskFile | null = null;
    let isClosed = false;
    return {
      work: (bytesMax) => {
        const result = writer.runSlice(bytesMax);
        if (result !== "done") return result;
        // Without its name, the system deletes the file when the process ends.
        const opened = disk.open(this.#path, "readWrite");
        disk.remove(this.#path);
        file = opened;
        return result;
      },
      get bytes() {
        return file?.size() ?? writer.bytes;
      },
      read: (offset, bytesMax) => {
        const bytes = new Uint8Array(bytesMax);
        return bytes.subarray(0, file === null ? 0 : readFully(file, offset, bytes));
      },
      close: () => {
        if (isClosed) return;
        isClosed = true;
        writer.close();
        file?.closeLarge();
        this.#isBusy = false;
      },
    };
  }

  get #path(): string {
    return `${this.#options.directory}/backup.sqlite`;
  }
}
