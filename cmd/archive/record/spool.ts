/**
 * Stores segments in their order, and keeps the changes that wait for the store (`spool-files.ts`).
 *
 * The archiver adds *parts* to the open segment, and *closes* that segment when no upload is in progress. So one object has
 * all changes that have arrived during the upload before it, and a slow store gets fewer, larger objects.
 *
 * The next process continues from the newest part, even while the store is down. Before its first upload, it checks that the
 * store still ends where the spool begins.
 */

import { isDeepStrictEqual } from "node:util";
import { StartError } from "../../../node/process/exit.ts";
import { must } from "../../../server/base/assert.ts";
import { entryBytes } from "../../../server/raft/entry.ts";
import { WrongKey } from "../key/archive-key.ts";
import { asDamageResult, ArchiveDamaged } from "../read/archive.ts";
import { encryptSegment } from "../read/encrypted-segments.ts";
import {
  decodeSegment,
  encodeEntryRun,
  encodeSegment,
  nameOfSegment,
  type SegmentHead,
} from "../read/format.ts";
import { StoreRefusal } from "../store/object-store.ts";
import type { ArchiverPorts } from "./ports.ts";
import { SpoolFiles } from "./spool-files.ts";
import type { Troubles } from "./troubles.ts";

/** The spool cannot be uploaded as it is. The archiver has to begin again, from the rest of the spool or from the store. */
export class SpoolUseless extends StartError {
  override name = "SpoolUseless";
}

/** The spool does not continue the archive in the store. */
export class SpoolOutdated extends SpoolUseless {}

/** The archiver must end, because another one has written the next segment. */
export class OtherArchiver extends StartError {
  override name = "OtherArchiver";
}

export interface SpoolOptions extends Pick<ArchiverPorts, "archive" | "directory" | "log"> {
  readonly bytesMax: number;
  readonly troubles: Troubles;
  /** Ends the uploads. */
  readonly signal: AbortSignal;
  readonly stored: (head: SegmentHead) => void;
  readonly fatal: (error: unknown) => void;
}

interface WaitingSegment {
  readonly sequence: number;
  /** The numbers of its first and last part. */
  readonly first: number;
  last: number;
  fileBytes: number;
  /** About the memory that its entries take. */
  contentBytes: number;
}

/** A file takes at least one block. This also limits the number of parts. */
const fileBytesMin = 4 << 10;
/** A segment is closed at this size, even during an upload. */
const contentBytesMax = 16 << 20;
const subject = "the upload";

export class Spool {
  /** Resolves when no closed segment waits, or when the archiver has to end. */
  drained: Promise<void> = Promise.resolve();
  readonly #options: SpoolOptions;
  readonly #files: SpoolFiles;
  readonly #closed: WaitingSegment[] = [];
  #open: WaitingSegment | null = null;
  #lastNumber = 0;
  /** The parts that the disk has not taken, by number. */
  readonly #unwritten = new Map<number, Uint8Array>();
  #bytes = 0;
  #hasWarned = false;
  /** The head at which the store has to end. Null once that is known. */
  #anchor: SegmentHead | null = null;
  /** Only a refusal of the first upload of a new spool is a wrong setting. Later, changes wait that may have no other copy. */
  #isNew = true;
  /** The store has shown that it does not replace a segment. */
  #isProven = false;

  constructor(options: SpoolOptions) {
    this.#options = options;
    this.#files = new SpoolFiles(options);
  }

  /** The heads of the last stored segment and of the newest part. Null if the last process has left nothing. */
  load(): { readonly stored: SegmentHead; readonly newest: SegmentHead } | null {
    let newest: SegmentHead | null = null;
    for (const { number, bytes, segment } of this.#files.load()) {
      const { head, runs } = segment;
      [newest, this.#lastNumber] = [head, number];
      if (this.#anchor === null) this.#anchor = head;
      else {
        const entries = runs.flatMap((run) => run.entries);
        if (head.sequence !== this.#open?.sequence) this.#closeOpen();
        const contentBytes = entries.reduce((sum, entry) => sum + entryBytes(entry), 0);
        this.#count(head.sequence, { fileBytes: bytes, contentBytes });
      }
    }
    this.#closeOpen();
    this.#isNew = newest === null;
    return newest && this.#anchor && { stored: this.#anchor, newest };
  }

  /** Begins an empty spool after the last head of the store. */
  begin(head: SegmentHead): void {
    this.#files.write(this.#lastNumber, "stored", encodeSegment(head, []));
  }

  /** Call it once, after `load` or `begin`. */
  start(): void {
    if (this.isUploading) this.#startUploads();
  }

  /** Deletes the files, unless they have changes that only a later process can store. */
  end(failure: unknown): void {
    const isWrongSetting = failure instanceof StoreRefusal && this.#isNew;
    const isUseless = failure instanceof SpoolOutdated || failure instanceof OtherArchiver;
    if (this.isEmpty || isWrongSetting || isUseless) this.#files.clear();
  }

  get isUploading(): boolean {
    return this.#closed.length > 0;
  }

  get isEmpty(): boolean {
    return !this.isUploading && this.#open === null;
  }

  /** Whether the store has not taken the oldest waiting segment at the last attempt. */
  get isStuck(): boolean {
    return this.#options.troubles.has(subject);
  }

  get isFull(): boolean {
    return this.#unwritten.size > 0 || this.#bytes >= this.#options.bytesMax;
  }

  /** Adds a part to the open segment. Returns whether the segment is closed now, so that the next part begins another one. */
  add(head: SegmentHead, runs: readonly Uint8Array[], mustClose: boolean): boolean {
    const [number, bytes] = [++this.#lastNumber, encodeSegment(head, runs)];
    if (!this.#files.write(number, "kva", bytes)) this.#unwritten.set(number, bytes);
    const contentBytes = runs.reduce((sum, { length }) => sum + length, bytes.length);
    const open = this.#count(head.sequence, { fileBytes: bytes.length, contentBytes });
    if (this.isFull && this.isStuck && !this.#hasWarned) {
      this.#hasWarned = true;
      this.#options.log.warn(
        `${this.#options.directory.path} or --spool-bytes has no room for more changes, so they wait in the log of the cluster; a gap begins if the cluster deletes them`,
      );
    }
    const { isUploading } = this;
    if (isUploading && !mustClose && open.contentBytes < contentBytesMax) return false;
    this.#closeOpen();
    if (!isUploading) this.#startUploads();
    return true;
  }

  #count(sequence: number, part: Pick<WaitingSegment, "contentBytes" | "fileBytes">) {
    const last = this.#lastNumber;
    const open = (this.#open ??= { sequence, first: last, last, fileBytes: 0, contentBytes: 0 });
    const fileBytes = Math.max(fileBytesMin, part.fileBytes);
    open.last = last;
    open.fileBytes += fileBytes;
    open.contentBytes += Math.max(fileBytesMin, part.contentBytes);
    this.#bytes += fileBytes;
    return open;
  }

  #closeOpen(): void {
    if (this.#open !== null) this.#closed.push(this.#open);
    this.#open = null;
  }

  #startUploads(): void {
    this.drained = this.#drain().catch(this.#options.fatal);
  }

  async #drain(): Promise<void> {
    const { signal, stored, troubles } = this.#options;
    for (let next = this.#closed[0]; next !== undefined; next = this.#closed[0]) {
      const { head, bytes } = this.#joined(next);
      const obstacle = await troubles.retry(subject, signal, () =>
        this.#store(head, bytes).catch((error: unknown) => {
          if (error instanceof WrongKey || (error instanceof StoreRefusal && this.#isNew))
            return error;
          this.#isNew = false;
          throw error;
        }),
      );
      if (signal.aborted) return;
      if (obstacle !== null) throw obstacle;
      this.#isNew = false;
      this.#files.markStored(next.first, next.last);
      for (let number = next.first; number <= next.last; number++) this.#unwritten.delete(number);
      this.#bytes -= next.fileBytes;
      this.#closed.shift();
      const isLast = !this.isUploading;
      if (isLast && this.#open === null) this.#hasWarned = false;
      // The callback may close a segment, which then starts the next uploads.
      stored(head);
      if (isLast) return;
    }
  }

  /** One segment with the entries of all parts, and the head of the last one. */
  #joined({ first, last }: WaitingSegment): { head: SegmentHead; bytes: Uint8Array } {
    const runs: Uint8Array[] = [];
    for (let number = first; ; number++) {
      const bytes = this.#unwritten.get(number) ?? this.#files.read(number, "kva");
      const part = bytes === null ? "missing" : decodeSegment(bytes);
      if (typeof part === "string")
        throw new SpoolUseless(`a file in ${this.#options.directory.path} is ${part}`);
      const { head } = part;
      if (first === last) return { head, bytes: must(bytes, "the part was read") };
      for (const run of part.runs) runs.push(encodeEntryRun(run));
      if (number === last) return { head, bytes: encodeSegment(head, runs) };
    }
  }

  /** Resolves to null, or to the reason why this spool cannot continue. */
  async #store(head: SegmentHead, plain: Uint8Array): Promise<StartError | null> {
    const { store, key } = this.#options.archive;
    const [name, anchor] = [nameOfSegment(head.sequence), this.#anchor];
    const outdated = new SpoolOutdated(
      `${store.location} has changed since the last archiver here`,
    );
    if (anchor !== null && !(await this.#endsAt(anchor))) return outdated;
    const bytes = key === null ? plain : await encryptSegment(plain, key);
    if (await store.create(name, bytes)) {
      this.#isProven ||= !(await store.create(name, bytes));
      if (!this.#isProven)
        return new StoreRefusal(
          `${store.location} ignores If-None-Match, so two archivers could damage the archive; use a store with conditional writes`,
        );
    } else if (!(await this.#has(head))) {
      const advice = "has another archiver, which continues; run only one for each location";
      return anchor === null ? new OtherArchiver(`${store.location} ${advice}`) : outdated;
    }
    this.#anchor = null;
    return null;
  }

  /** The last process may have stored one more segment without a response. */
  async #endsAt(anchor: SegmentHead): Promise<boolean> {
    const { head, last } = await this.#options.archive.end(() => {});
    if (last === anchor.sequence + 1) return true;
    return last === anchor.sequence && (head?.timeMs ?? 0) === anchor.timeMs;
  }

  /** Whether the store has this segment, from an earlier attempt that got no response. Each runtime compresses in its own way. */
  async #has(head: SegmentHead): Promise<boolean> {
    const found = await this.#options.archive.head(head.sequence).catch(asDamageResult);
    return !(found instanceof ArchiveDamaged) && isDeepStrictEqual(found, head);
  }
}
