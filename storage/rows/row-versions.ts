/**
 * Caches the revisions and checksums of rows that were written recently. A write needs the former version
 * of its row, and finds it here without a database query.
 */

import type { RowVersion } from "../tables/state-hash.ts";
import { KeyedRing } from "./keyed-ring.ts";

/** Maximum memory, enough for 100,000 keys of 20 bytes. It avoids a query of 3 µs, a third of the time of a put. */
const bytesMax = 6 << 20;

/**
 * Fields of an item in the ring. The revision is NaN if the row does not exist, and negative if the row has a
 * deadline. No field is left for a lease, so rows with a lease are not cached.
 */
const checksumWord = 0;
const rowidWord = 1;
const revisionNumber = 0;
const createRevisionNumber = 1;

/** The version of a row in the table, and its rowid. */
export interface StoredVersion extends RowVersion {
  /** 0 if the rowid is unknown. */
  readonly rowid: number;
  readonly hasDeadline: boolean;
  /** The lease that the row is attached to. */
  readonly lease: number | undefined;
}

/** Only rowids from 1 to 2^32 - 1 are cached. Higher ones would need as many inserted rows. */
export const usableRowid = (rowid: number): number => (rowid > 0 && rowid < 2 ** 32 ? rowid : 0);

export class RowVersions {
  readonly #ring = new KeyedRing({ bytesMax });

  /** Null if the row does not exist. Undefined if the cache does not know. */
  get(key: string): StoredVersion | null | undefined {
    const place = this.#ring.find(key);
    if (place === 0) return undefined;
    const signed = this.#ring.number(place, revisionNumber);
    if (Number.isNaN(signed)) return null;
    const revision = Math.abs(signed);
    const checksum = this.#ring.word(place, checksumWord);
    const createRevision = this.#ring.number(place, createRevisionNumber);
    const rowid = this.#ring.word(place, rowidWord);
    return { checksum, revision, createRevision, rowid, hasDeadline: signed < 0, lease: undefined };
  }

  set(key: string, version: Omit<StoredVersion, "rowid"> | null, rowid: number): void {
    const found = this.#ring.find(key);
    if (version?.lease !== undefined) {
      if (found !== 0) this.#ring.remove(found);
      return;
    }
    const place = found || this.#ring.add(key, 0);
    if (place === 0) return;
    this.#ring.setWord(place, checksumWord, version === null ? 0 : version.checksum);
    this.#ring.setWord(place, rowidWord, usableRowid(rowid));
    const revision = version === null ? NaN : version.revision;
    this.#ring.setNumber(
      place,
      revisionNumber,
      version?.hasDeadline === true ? -revision : revision,
    );
    const createRevision = version === null ? NaN : version.createRevision;
    this.#ring.setNumber(place, createRevisionNumber, createRevision);
  }

  /** From now on, the cache has at most `part` of its size. */
  resize(part: number): void {
    this.#ring.resize(part);
  }

  clear(): void {
    this.#ring.clear();
  }
}
