/**
 * The file `mending`: it says that a part of the data was damaged and is being repaired. It is durable
 * before a repair changes any file, and is deleted when the node has everything again. If the file cannot
 * be read, the worst case is assumed: the log has lost entries.
 */

import type { Repairs, RepairStore } from "../../server/ports.ts";
import { isFullDisk, readSmallFile, replaceFile, type Disk } from "../disk/disk.ts";
import { deleteSetAside } from "./set-aside.ts";

const bytesMax = 1 << 16;

export class RepairNote implements RepairStore {
  readonly #disk: Disk;
  readonly #directory: string;
  #current: Repairs;

  constructor(disk: Disk, directory: string) {
    this.#disk = disk;
    this.#directory = directory;
    this.#current = this.#read();
  }

  get current(): Repairs {
    return this.#current;
  }

  add(part: keyof Repairs, detail: string): "noted" | "full" {
    try {
      this.ensure(part, detail);
      return "noted";
    } catch (error) {
      if (isFullDisk(error)) return "full";
      throw error;
    }
  }

  /**
   * Adds a note at a start, which cannot continue without it. Throws if the disk is full, and then adds
   * nothing.
   */
  ensure(part: keyof Repairs, detail: string): void {
    if (this.#current[part] !== null) return;
    const next = { ...this.#current, [part]: detail };
    replaceFile(this.#disk, { path: this.#path }, Buffer.from(JSON.stringify(next)));
    this.#disk.syncDirectory(this.#directory);
    this.#current = next;
  }

  /** Deletes the note and the damaged files. */
  clear(): void {
    if (this.#disk.exists(this.#path)) this.#disk.remove(this.#path);
    this.#disk.syncDirectory(this.#directory);
    deleteSetAside(this.#disk, this.#directory);
    this.#current = { log: null, state: null };
  }

  get #path(): string {
    return `${this.#directory}/mending`;
  }

  #read(): Repairs {
    const bytes = readSmallFile(this.#disk, this.#path, bytesMax);
    if (bytes === null) return { log: null, state: null };
    return (
      decode(bytes.toString()) ?? {
        log: "the file that describes the damage cannot be read",
        state: null,
      }
    );
  }
}

function decode(text: string): Repairs | null {
  try {
    const { log, state } = JSON.parse(text) as Record<string, unknown>;
    const isText = (value: unknown): value is string | null =>
      value === null || typeof value === "string";
    return isText(log) && isText(state) && (log ?? state) !== null ? { log, state } : null;
  } catch {
    return null;
  }
}
