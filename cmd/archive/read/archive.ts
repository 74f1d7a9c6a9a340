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
 * `../key/archive-key.ts` explains encrypted archives. This file reads and verifies the objects. Its methods reject with a `StartError`.
 */

import { createHash } from "node:crypto";
import { StartError } from "../../../node/process/exit.ts";
import {
  hasAgeHeader,
  headerBytesMax,
  keyMismatch,
  Undecryptable,
  WrongKey,
  type ArchiveKey,
} from "../key/archive-key.ts";
import { openSegment } from "./encrypted-segments.ts";
import { bodyOf, folderOfSegment, isPlainBase, nameOfSegment, placeOfBase } from "./format.ts";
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

function asWrongKeyResult(error: unknown): WrongKey {
  if (error instanceof WrongKey) return error;
  throw error;
}

export const damagedAdvice = "kv archive verify shows whether another time can be restored";

const foreignAdvice =
  "no archiver mixes such objects, so find out how they got there, and move the foreign ones away";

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
  /** Null for a plain archive. */
  readonly key: ArchiveKey | null;
  /** The first head that the key has opened. One key may serve several clusters, so all heads must agree with it. */
  #firstOpened: SegmentHead | null = null;

  constructor(store: ObjectStore, key: ArchiveKey | null = null) {
    this.store = store;
    this.key = key;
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
    // Any head that opens shows that the key is right. So an error names the foreign one of both ends.
    const isOldestForeign = (await this.#openOldest().catch(asWrongKeyResult)) instanceof WrongKey;
    const found = await this.#lastWhole(warn);
    if (isOldestForeign) await this.#openOldest();
    if (found.last === 0) await this.#checkKeyOfBases();
    return found;
  }

  async #lastWhole(warn: (text: string) => void): ReturnType<Archive["end"]> {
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

  /** A restore of the newest state might otherwise read only objects of another cluster. */
  async #openOldest(): Promise<void> {
    if (this.key === null) return;
    const oldest = await this.sequences(0).next();
    if (oldest.done !== true)
      await this.head(oldest.value).catch(asDamageResult).catch(asColdResult);
  }

  /** A location may have only bases, if a plain archiver of 1.3.0 was stopped early, or if its segments are lost. */
  async #checkKeyOfBases(): Promise<void> {
    const names = (await this.store.list("base")).map((name) => `base/${name}`);
    const name = names.findLast((each) => placeOfBase(each) !== null);
    if (name === undefined) return;
    const start = await this.store.readPart(name, 0, headerBytesMax).catch(asColdResult);
    if (start instanceof ColdObject && this.key !== null) throw start;
    if (start instanceof Uint8Array && !(await this.#fitsKey(start)))
      throw this.#wrongKey(name, hasAgeHeader(start));
  }

  /** `start` has the first bytes of a base, or of the body of a segment. */
  async #fitsKey(start: Uint8Array): Promise<boolean> {
    return this.key === null ? !hasAgeHeader(start) : (await this.key.decrypt([start])) !== null;
  }

  /** Deletes a segment, or a base by its name. With a key, it rejects if the object is whole, but plain or of another key. */
  async remove(object: number | string): Promise<void> {
    const name = typeof object === "number" ? nameOfSegment(object) : object;
    const start =
      this.key && (await this.store.readPart(name, 0, headerBytesMax).catch(asColdResult));
    if (start instanceof Uint8Array && typeof object === "number") {
      // Only the checksum of the whole segment tells damage from another key.
      if (!(await this.#fitsKey(bodyOf(start)))) await this.head(object).catch(asDamageResult);
    } else if (start instanceof Uint8Array && !(await this.#fitsKey(start))) {
      if (hasAgeHeader(start) || isPlainBase(start))
        throw this.#wrongKey(name, hasAgeHeader(start));
    }
    await this.store.remove(name);
  }

  #wrongKey(name: string, isEncrypted: boolean): WrongKey {
    const [{ location }, opened] = [this.store, this.#firstOpened];
    if (opened === null) {
      const planted = isEncrypted ? "" : "; if the other objects are encrypted, move this one away";
      return new WrongKey(`${location}: ${keyMismatch(name, isEncrypted, this.key)}${planted}`);
    }
    const kind = isEncrypted ? "has another key than" : "is not encrypted, unlike";
    return new WrongKey(
      `${location}: ${name} ${kind} ${nameOfSegment(opened.sequence)}; ${foreignAdvice}`,
    );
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
    const found = await this.#decoded(sequence, await this.store.read(nameOfSegment(sequence)));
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
      yield [sequence, await this.#decoded(sequence, bytes)];
    }
  }

  async #decoded(
    sequence: number,
    bytes: Uint8Array | null,
  ): Promise<ArchiveSegment | ArchiveDamaged> {
    const found = bytes === null ? "missing" : await openSegment(bytes, this.key);
    if (found === "plain" || found === "encrypted")
      throw this.#wrongKey(nameOfSegment(sequence), found === "encrypted");
    if (found === "newer")
      throw new StartError(`${this.store.location} was written by a later version; upgrade kv`);
    if (typeof found === "string" || found.head.sequence !== sequence) {
      const state = found === "missing" ? found : "damaged";
      return new ArchiveDamaged(this.store, `${nameOfSegment(sequence)} is ${state}`);
    }
    if (this.key !== null) this.#checkCluster(found.head);
    return found;
  }

  #checkCluster(head: SegmentHead): void {
    const first = (this.#firstOpened ??= head);
    if (first.clusterId === head.clusterId) return;
    const both = [head, first].map(
      (each) => `${nameOfSegment(each.sequence)} belongs to cluster ${each.clusterId}`,
    );
    throw new WrongKey(`${this.store.location}: ${both.join(", but ")}; ${foreignAdvice}`);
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

  /** The plain bytes of a base. They are verified only after the last part. */
  async *partsOf(base: ArchiveBase): AsyncGenerator<Uint8Array> {
    const damaged = new ArchiveDamaged(this.store, `${base.name} is damaged`);
    const stored = this.#storedParts(base);
    const parts = this.key === null ? stored : await this.key.decrypt(stored);
    const hash = createHash("sha256");
    try {
      for await (const part of parts ?? []) {
        hash.update(part);
        yield part;
      }
    } catch (error) {
      throw error instanceof Undecryptable ? damaged : error;
    }
    if (hash.digest("hex") !== base.sha256) throw damaged;
  }

  async *#storedParts({ name, bytes }: ArchiveBase): AsyncGenerator<Uint8Array> {
    // A head has the size of the plain base. Encryption adds a header, and 16 bytes to each 64 KiB.
    const bytesMax = this.key === null ? bytes : bytes + Math.ceil(bytes / 4096) + headerBytesMax;
    for (let offset = 0; offset < bytesMax; offset += objectPartBytes) {
      const wanted = Math.min(objectPartBytes, bytesMax - offset);
      const part = await this.store.readPart(name, offset, wanted);
      if (part === null) throw new ArchiveDamaged(this.store, `${name} is missing`);
      yield part;
      if (part.length < wanted) return;
    }
  }
}
