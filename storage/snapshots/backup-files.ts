/** Makes backups while the node runs, one at a time. The file is deleted after it was sent. */

import type { BackupMaking, BackupStore } from "../../server/ports.ts";
import type { Configuration } from "../../server/raft/configuration.ts";
import type { StateMachine } from "../../server/state/keys/port.ts";
import { readFully, type Disk, type DiskFile } from "../disk/disk.ts";
import { isFullDatabase, type SqliteDriver } from "../sqlite/port.ts";
import { BackupWriter } from "./backup-file.ts";

export interface BackupFilesOptions {
  readonly disk: Disk;
  readonly driver: SqliteDriver;
  /** The directory for snapshots. A start deletes its content. */
  readonly directory: string;
  readonly clusterId: string;
  readonly machine: StateMachine;
  /** The members if no configuration was applied yet. */
  readonly formed: Configuration;
}

export class BackupFiles implements BackupStore {
  readonly #options: BackupFilesOptions;
  #isBusy = false;

  constructor(options: BackupFilesOptions) {
    this.#options = options;
  }

  begin(): BackupMaking | "busy" | "full" {
    if (this.#isBusy) return "busy";
    const { driver, machine, clusterId, formed } = this.#options;
    const view = machine.prepareSnapshot();
    if (typeof view === "string") return view;
    const path = this.#path;
    const head = {
      clusterId,
      applied: { ...view.applied, configuration: view.applied.configuration ?? formed },
      digest: view.digest,
    };
    try {
      const writer = new BackupWriter({ driver, path, view, head });
      this.#isBusy = true;
      return new BackupInProgress(writer, {
        open: () => this.#open(),
        onClose: () => this.#closed(),
      });
    } catch (error) {
      view.close();
      if (isFullDatabase(error)) return "full";
      throw error;
    }
  }

  /** Removes the name of the file at once, so the system deletes the file when the process ends. */
  #open(): DiskFile {
    const { disk } = this.#options;
    const file = disk.open(this.#path, "readWrite");
    disk.remove(this.#path);
    return file;
  }

  #closed(): void {
    this.#isBusy = false;
  }

  get #path(): string {
    return `${this.#options.directory}/backup.sqlite`;
  }
}

class BackupInProgress implements BackupMaking {
  readonly #writer: BackupWriter;
  readonly #hooks: { readonly open: () => DiskFile; readonly onClose: () => void };
  #file: DiskFile | null = null;
  #isClosed = false;

  constructor(writer: BackupWriter, hooks: { open: () => DiskFile; onClose: () => void }) {
    this.#writer = writer;
    this.#hooks = hooks;
  }

  work(bytesMax: number): "more" | "done" | "full" | "lost" {
    const result = this.#writer.step(bytesMax);
    if (result === "done") this.#file = this.#hooks.open();
    return result;
  }

  get bytes(): number {
    return this.#file?.size() ?? 0;
  }

  read(offset: number, bytesMax: number): Uint8Array {
    const bytes = new Uint8Array(bytesMax);
    const count = this.#file === null ? 0 : readFully(this.#file, offset, bytes);
    return bytes.subarray(0, count);
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#writer.close();
    this.#file?.closeLarge();
    this.#hooks.onClose();
  }
}
