/** Stores sealed segments in their order. While the store is slow or down, they wait in temporary files. */

import { Buffer } from "node:buffer";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { StartError } from "../../../node/process/exit.ts";
import type { Log } from "../../../node/process/log.ts";
import { nameOfSegment } from "../read/format.ts";
import { StoreRefusal, type ObjectStore } from "../store/object-store.ts";
import type { Troubles } from "./troubles.ts";

export interface SpoolOptions {
  readonly store: ObjectStore;
  readonly directory: string;
  readonly bytesMax: number;
  readonly log: Log;
  readonly troubles: Troubles;
  readonly stored: (segment: SealedSegment) => void;
  readonly fatal: (error: unknown) => void;
}

export interface SealedSegment {
  readonly sequence: number;
  /** The segment has all writes before this time. */
  readonly coveredMs: number;
}

interface Waiting extends SealedSegment {
  readonly size: number;
  /** Null if the bytes are in a file. */
  readonly bytes: Uint8Array | null;
}

/** A file takes at least one block. This also limits the number of waiting segments. */
const fileBytesMin = 4 << 10;
const subject = "the upload";
const { signal: never } = new AbortController();

export class Spool {
  /** Resolves when no segment waits, or when the archiver has to end. */
  drained: Promise<void> = Promise.resolve();
  readonly #options: SpoolOptions;
  readonly #waiting: Waiting[] = [];
  #bytes = 0;
  #isDiskFull = false;
  #hasWarned = false;
  /** The store has shown that it does not replace a segment. */
  #isProven = false;

  constructor(options: SpoolOptions) {
    this.#options = options;
  }

  get isEmpty(): boolean {
    return this.#waiting.length === 0;
  }

  /** Whether the store has not taken the oldest waiting segment at the last attempt. */
  get isStuck(): boolean {
    return this.#options.troubles.has(subject);
  }

  get isFull(): boolean {
    return this.#isDiskFull || this.#bytes >= this.#options.bytesMax;
  }

  add(segment: SealedSegment, bytes: Uint8Array): void {
    const isFirst = this.isEmpty;
    const size = Math.max(fileBytesMin, bytes.length);
    const isInFile = !isFirst && this.#write(segment, bytes);
    this.#waiting.push({ ...segment, size, bytes: isInFile ? null : bytes });
    this.#bytes += size;
    if (this.isFull && this.isStuck && !this.#hasWarned) {
      this.#hasWarned = true;
      this.#options.log.warn(
        "TMPDIR or --spool-bytes has no room for more changes, so they wait in the log of the cluster; a gap begins if the cluster deletes them",
      );
    }
    if (isFirst) this.drained = this.#drain().catch(this.#options.fatal);
  }

  #write(segment: SealedSegment, bytes: Uint8Array): boolean {
    try {
      writeFileSync(this.#pathOf(segment), bytes);
      return true;
    } catch {
      this.#isDiskFull = true;
      return false;
    }
  }

  #pathOf({ sequence }: SealedSegment): string {
    return join(this.#options.directory, String(sequence));
  }

  async #drain(): Promise<void> {
    const { stored, troubles } = this.#options;
    for (let next = this.#waiting[0]; next !== undefined; next = this.#waiting[0]) {
      const [name, bytes] = [
        nameOfSegment(next.sequence),
        next.bytes ?? readFileSync(this.#pathOf(next)),
      ];
      const obstacle = await troubles.retry(subject, never, () =>
        this.#store(name, bytes).catch((error: unknown) => {
          // Credentials that have never worked are a wrong setting, and no outage.
          if (error instanceof StoreRefusal && !this.#isProven) return error.message;
          throw error;
        }),
      );
      if (obstacle !== null) throw new StartError(obstacle);
      rmSync(this.#pathOf(next), { force: true });
      this.#waiting.shift();
      this.#bytes -= next.size;
      stored(next);
    }
    this.#isDiskFull = this.#hasWarned = false;
  }

  /** Resolves to null, or to the reason why this archiver must end. */
  async #store(name: string, bytes: Uint8Array): Promise<string | null> {
    const { store } = this.#options;
    if (!(await store.create(name, bytes))) {
      // An earlier attempt may have succeeded without a response.
      const isOwn = Buffer.compare((await store.read(name)) ?? new Uint8Array(), bytes) === 0;
      return isOwn
        ? null
        : `${store.location} has another archiver, which continues; run only one for each location`;
    }
    this.#isProven ||= !(await store.create(name, bytes));
    return this.#isProven
      ? null
      : `${store.location} ignores If-None-Match, so two archivers could damage the archive; use a store with conditional writes`;
  }
}
