/**
 * The files of a spool. They outlive the process, because the cluster may have deleted their entries:
 *
 *   NUMBER.stored   the *anchor*. It has the head of the last segment in the store
 *   NUMBER.kva      a *part* of a segment that waits. It has the form of a segment, with the head of its moment
 *
 * The numbers count the files without holes. A process can continue from any part, so it uses the files up to the first
 * one that is missing or damaged. No restore can pass that hole. The later files get the ending `.unused`, and kv never deletes them.
 *
 * For an encrypted archive, each file is still plain. It is wrapped in format 2 with the fingerprint of the key, so that
 * no archiver with another key uploads or deletes it.
 */

import { Buffer } from "node:buffer";
import { StartError } from "../../../node/process/exit.ts";
import { DiskError, readSmallFile, replaceFile } from "../../../storage/disk/disk.ts";
import { keyMismatch, WrongKey, type ArchiveKey } from "../key/archive-key.ts";
import {
  bodyOf,
  decodeSegment,
  formats,
  framed,
  unframed,
  type ArchiveSegment,
  type SegmentHead,
} from "../read/format.ts";
import { isoTime } from "../read/heads.ts";
import type { ArchiverPorts, SpoolDirectory } from "./ports.ts";

type FileKind = "stored" | "kva";

const nameForm = /^(\d{1,15})\.(stored|kva)(?:-new)?$/;

const keyLine = ({ fingerprint }: ArchiveKey): Buffer =>
  Buffer.from(`spool of key ${fingerprint}\n`);

export interface FoundFile {
  readonly number: number;
  readonly bytes: number;
  readonly segment: ArchiveSegment;
}

export class SpoolFiles {
  readonly #directory: SpoolDirectory;
  readonly #log: ArchiverPorts["log"];
  readonly #key: ArchiveKey | null;

  constructor({ archive, directory, log }: Pick<ArchiverPorts, "archive" | "directory" | "log">) {
    this.#key = archive.key;
    this.#directory = directory;
    this.#log = log;
  }

  /** The head of the anchor. Null if the directory has no spool. */
  get anchor(): SegmentHead | null {
    const [first] = this.load();
    return first?.segment.head ?? null;
  }

  /** Yields the anchor, and then the parts. Clears all other files away at the end. */
  *load(): Generator<FoundFile> {
    const anchors = this.#names().filter((name) => name.endsWith(".stored"));
    const first = Math.max(0, ...anchors.map((name) => Number.parseInt(name)));
    const kept = new Set<string>();
    let last: SegmentHead | null = null;
    for (let number = first; ; number++) {
      const kind = number === first ? "stored" : "kva";
      const bytes = this.read(number, kind);
      const segment = bytes && decodeSegment(bytes);
      if (segment === "newer")
        throw new StartError(`${this.#directory.path} was written by a later version; upgrade kv`);
      if (bytes === null || segment === null || segment === "damaged") break;
      kept.add(`${number}.${kind}`);
      last = segment.head;
      yield { number, bytes: bytes.length, segment };
    }
    const others = this.#names().filter((name) => !kept.has(name));
    const later = others.filter((name) => name.endsWith(".kva") && Number.parseInt(name) > first);
    // If the anchor is damaged, only the parts show whether the key is right.
    for (const name of later) this.read(Number.parseInt(name), "kva");
    if (later.length > 0) this.#setAside(later, { number: first + kept.size, last });
    for (const name of others) this.#remove(name);
  }

  #setAside(names: readonly string[], hole: { number: number; last: SegmentHead | null }): void {
    const { disk, path } = this.#directory;
    for (const name of names) {
      let kept = `${path}/${name}.unused`;
      while (disk.exists(kept)) kept += ".unused";
      this.#tried(() => disk.rename(`${path}/${name}`, kept));
    }
    const [file, lost] =
      hole.last === null
        ? ["its first file", "all its changes"]
        : [`${hole.number}.kva`, `its changes after ${isoTime(hole.last.timeMs)}`];
    this.#log.warn(
      `the spool ${path} is not whole, because ${file} is damaged or missing; ${lost} reach the archive only if the log of the cluster still has them; delete the files that end in .unused when you no longer need them`,
    );
  }

  /** Returns false if the disk does not take the file. */
  write(number: number, kind: FileKind, bytes: Uint8Array): boolean {
    const [{ disk, path }, key] = [this.#directory, this.#key];
    const file =
      key === null ? bytes : framed(formats.encrypted, Buffer.concat([keyLine(key), bytes]));
    return this.#tried(() => {
      this.#directory.make();
      replaceFile(disk, { path: `${path}/${number}.${kind}` }, file);
      disk.syncDirectory(path);
    });
  }

  /** Returns the bytes of `write`. Null if the file cannot be read. Throws a `WrongKey` if it was written for another key. */
  read(number: number, kind: FileKind): Uint8Array | null {
    const { disk, path } = this.#directory;
    let bytes: Uint8Array | null = null;
    this.#tried(() => (bytes = readSmallFile(disk, `${path}/${number}.${kind}`, Infinity)));
    return bytes && this.#unwrapped(bytes);
  }

  /** A file that is damaged or newer stays as it is, so that its decoding says so. */
  #unwrapped(file: Uint8Array): Uint8Array {
    const [frame, key] = [unframed(file), this.#key];
    if (frame === null || frame.format > formats.encrypted) return file;
    const isEncrypted = frame.format === formats.encrypted;
    if (key === null && !isEncrypted) return file;
    if (key !== null && keyLine(key).equals(frame.body.subarray(0, keyLine(key).length)))
      return bodyOf(frame.body);
    const subject = `the spool ${this.#directory.path} belongs to an archive that`;
    const advice = "delete the spool only if you do not need the changes that wait in it";
    throw new WrongKey(`${keyMismatch(subject, isEncrypted, key)}; ${advice}`);
  }

  /** The store has the parts from `first` to `last`, so the last one becomes the anchor. */
  markStored(first: number, last: number): void {
    const { disk, path } = this.#directory;
    this.#tried(() => {
      if (!disk.exists(`${path}/${last}.kva`)) return;
      disk.rename(`${path}/${last}.kva`, `${path}/${last}.stored`);
      disk.syncDirectory(path);
    });
    this.#remove(`${first - 1}.stored`);
    for (let number = first; number < last; number++) this.#remove(`${number}.kva`);
  }

  clear(): void {
    for (const name of this.#names()) this.#remove(name);
  }

  #names(): string[] {
    const { disk, path } = this.#directory;
    return disk.exists(path) ? disk.list(path).filter((name) => nameForm.test(name)) : [];
  }

  #remove(name: string): void {
    const { disk, path } = this.#directory;
    this.#tried(() => disk.exists(`${path}/${name}`) && disk.remove(`${path}/${name}`));
  }

  #tried(work: () => unknown): boolean {
    try {
      work();
      return true;
    } catch (error) {
      if (error instanceof DiskError || error instanceof StartError) return false;
      throw error;
    }
  }
}
