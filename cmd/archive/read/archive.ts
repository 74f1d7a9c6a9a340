/**
 * # The archive: a continuous backup
 *
 *   cluster ──feeds──► record/ ──► store/ ──► read/ ──► restore/ ──► state databases ──► kv restore, kv keyspace restore
 *
 * - A *base* is the backup of one group. The archiver makes one from time to time.
 * - A *segment* has the log entries of all groups that have arrived since the segment before it. Segments are numbered
 *   without holes. An object is never replaced, so only one of two archivers can write the next segment.
 * - A *point* has the newest revisions of a keyspace at a time of the archiver's clock, with the hashes of that state.
 * - The *head* of a segment has the newest point of each keyspace, and everything else that an archiver continues from.
 * - A *gap* is a time whose entries the cluster had deleted before they were archived. A new base ends it.
 *
 * No index is stored. Heads grow in time and revision, so a binary search over the segments finds a point.
 * This file reads and verifies the objects. Its methods reject with a `StartError`.
 */

import { createHash } from "node:crypto";
import { StartError } from "../../../node/process/exit.ts";
import { decodeSegment, folderOfSegment, nameOfSegment } from "./format.ts";
import type { ArchiveBase, ArchiveSegment, SegmentHead, ShardPoint } from "./format.ts";
import { ColdObject, objectPartBytes, type ObjectStore } from "../store/object-store.ts";

/** An object is missing, or has other content than the archiver wrote. */
export class ArchiveDamaged extends StartError {
  override name = "ArchiveDamaged";
  /** Such as `log/…/….kva is missing`. */
  readonly detail: string;

  constructor({ location }: ObjectStore, detail: string) {
    super(`${location}: ${detail}; ${damagedAdvice}`);
    this.detail = detail;
  }
}

/** Makes damage a result. */
export function asDamageResult(error: unknown): ArchiveDamaged {
  if (error instanceof ArchiveDamaged) return error;
  throw error;
}

/** Makes an object in a cold storage class a result. */
export function asColdResult(error: unknown): ColdObject {
  if (error instanceof ColdObject) return error;
  throw error;
}

export const damagedAdvice = "kv archive verify shows whether another time can be restored";

/** A search ends after this many cold heads, because most of an archive may be cold. */
const coldReadsMax = 64;

/** Segments that are requested ahead, because most are small and a store may be far away. */
const readAhead = 8;
/** Only this part of a larger segment is requested ahead, so that the memory does not depend on the sizes. */
const aheadBytesMax = 1 << 20;

/** The failure of a read is no error if the caller ends before it needs the result. */
function mayStayUnused<T>(read: Promise<T>): Promise<T> {
  read.catch(() => {});
  return read;
}

export class Archive {
  readonly store: ObjectStore;

  constructor(store: ObjectStore) {
    this.store = store;
  }

  /** The numbers of the stored segments from `first` on, in order. */
  async *sequences(first: number): AsyncGenerator<number> {
    for (const folder of await this.#folders()) {
      if (folder >= folderOfSegment(first))
        yield* (await this.#sequencesIn(folder)).filter((each) => each >= first);
    }
  }

  async #folders(): Promise<string[]> {
    return (await this.store.list("log")).filter((name) => /^\d{9}$/.test(name));
  }

  async #sequencesIn(folder: string): Promise<number[]> {
    const names = await this.store.list(`log/${folder}`);
    return names
      .filter((name) => /^\d{12}\.kva$/.test(name))
      .map((name) => Number(name.slice(0, 12)));
  }

  /** The number of the last segment, or 0, and the newest head that is whole. `warn` gets the damage after that head. */
  async end(
    warn: (text: string) => void,
  ): Promise<{ readonly last: number; readonly head: SegmentHead | null }> {
    let last = 0;
    for (const folder of (await this.#folders()).toReversed()) {
      for (const sequence of (await this.#sequencesIn(folder)).toReversed()) {
        last ||= sequence;
        const head = await this.head(sequence).catch(asDamageResult);
        if (!(head instanceof ArchiveDamaged)) return { last, head };
        warn(`${head.detail}, so the archive ends before it`);
      }
    }
    return { last, head: null };
  }

  /** Like `end`, but rejects if there is no head. */
  async newest(warn: (text: string) => void): Promise<SegmentHead> {
    const { head } = await this.end(warn);
    if (head !== null) return head;
    throw new StartError(
      `${this.store.location} has no archive; name the location of kv archive run`,
    );
  }

  async head(sequence: number): Promise<SegmentHead> {
    const found = this.#decoded(sequence, await this.store.read(nameOfSegment(sequence)));
    if (found instanceof ArchiveDamaged) throw found;
    return found.head;
  }

  /** The first whole head from `first` to `last`. */
  async headFrom(first: number, last: number): Promise<SegmentHead | null> {
    const head = await this.head(first).catch(asDamageResult);
    if (!(head instanceof ArchiveDamaged)) return head;
    for await (const sequence of this.sequences(first + 1)) {
      if (sequence > last) break;
      const later = await this.head(sequence).catch(asDamageResult);
      if (!(later instanceof ArchiveDamaged)) return later;
    }
    return null;
  }

  /**
   * Finds the neighbours between which `isAfter` becomes true, among the whole heads that `newest` keeps. It passes heads in a
   * cold storage class, and rejects with a `ColdObject` only if such a head may be one of the neighbours.
   */
  async search(newest: SegmentHead, isAfter: (head: SegmentHead) => boolean) {
    if (!isAfter(newest)) return { before: newest, after: null };
    const found: { before: SegmentHead | null; after: SegmentHead } = {
      before: null,
      after: newest,
    };
    const cold = new Map<number, ColdObject>();
    const narrow = async (first: number, last: number): Promise<void> => {
      const low = Math.max(first, (found.before?.sequence ?? 0) + 1);
      if (low > last || cold.size === coldReadsMax) return;
      const middle = Math.floor((low + last) / 2);
      const head = await this.headFrom(middle, last).catch(asColdResult);
      if (head instanceof ColdObject) {
        // Objects become cold with age, but small ones may stay. So the later half comes first.
        cold.set(middle, head);
        await narrow(middle + 1, last);
      } else if (head !== null && !isAfter(head)) {
        found.before = head;
        return narrow(head.sequence + 1, last);
      } else found.after = head ?? found.after;
      return narrow(low, middle - 1);
    };
    await narrow(newest.first.sequence, newest.sequence - 1);
    for (const [sequence, error] of [...cold].toReversed())
      if (sequence > (found.before?.sequence ?? 0) && sequence < found.after.sequence) throw error;
    return found;
  }

  /** Yields one result for each number from `first` to `last`. */
  async *segments(
    first: number,
    last: number,
  ): AsyncGenerator<[sequence: number, ArchiveSegment | ArchiveDamaged]> {
    const starts: Promise<Uint8Array | null>[] = [];
    const readWhole = async (sequence: number): Promise<Uint8Array | null> => {
      while (starts.length < readAhead && sequence + starts.length <= last) {
        const name = nameOfSegment(sequence + starts.length);
        starts.push(mayStayUnused(this.store.readPart(name, 0, aheadBytesMax)));
      }
      const start = (await starts.shift()) ?? null;
      if (start === null || start.length < aheadBytesMax) return start;
      return this.store.read(nameOfSegment(sequence));
    };
    let next = readWhole(first);
    for (let sequence = first; sequence <= last; sequence++) {
      const bytes = await next;
      next = mayStayUnused(readWhole(sequence + 1));
      yield [sequence, this.#decoded(sequence, bytes)];
    }
  }

  #decoded(sequence: number, bytes: Uint8Array | null): ArchiveSegment | ArchiveDamaged {
    const found = bytes === null ? "missing" : decodeSegment(bytes);
    if (found === "newer")
      throw new StartError(`${this.store.location} was written by a later version; upgrade kv`);
    if (typeof found !== "string" && found.head.sequence === sequence) return found;
    return new ArchiveDamaged(
      this.store,
      `${nameOfSegment(sequence)} is ${found === "missing" ? found : "damaged"}`,
    );
  }

  /** How many of these bases, and of the segments from `first` to `last`, are not in the store. It reads only names. */
  async missingCount(bases: readonly ArchiveBase[], first: number, last: number): Promise<number> {
    let count = Math.max(0, last - first + 1);
    for await (const sequence of this.sequences(first)) if (sequence <= last) count--;
    const names = new Set(bases.map(({ name }) => name));
    for (const name of await this.store.list("base")) names.delete(`base/${name}`);
    return count + names.size;
  }

  /** The base of a group before this one. Null if no kept point has one. */
  async baseBefore({ group, base }: ShardPoint): Promise<ArchiveBase | null> {
    const baseIn = (head: SegmentHead | null) =>
      head?.keyspaces
        .flatMap(({ point }) => point?.shards ?? [])
        .find((each) => each.group === group)?.base;
    const { before } = await this.search(
      await this.newest(() => {}),
      (head) => (baseIn(head)?.madeMs ?? head.timeMs) >= base.madeMs,
    );
    return baseIn(before) ?? null;
  }

  /** The bytes of a base. They are verified only after the last part. */
  async *partsOf({ name, bytes, sha256 }: ArchiveBase): AsyncGenerator<Uint8Array> {
    const hash = createHash("sha256");
    for (let offset = 0; offset < bytes; offset += objectPartBytes) {
      const part = await this.store.readPart(
        name,
        offset,
        Math.min(objectPartBytes, bytes - offset),
      );
      if (part === null) throw new ArchiveDamaged(this.store, `${name} is missing`);
      hash.update(part);
      yield part;
    }
    if (hash.digest("hex") !== sha256) throw new ArchiveDamaged(this.store, `${name} is damaged`);
  }
}
