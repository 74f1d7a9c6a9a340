/** The stored results of idempotent requests in memory, for the simulator and for tests. */

import { crc32 } from "node:zlib";
import { StateHash } from "../../storage/tables/state-hash.ts";
import type { RequestRecord, RequestStore } from "../../server/state/keys/once.ts";
import type { RowBatch, SnapshotValue } from "../../server/state/keys/port.ts";

/** Cached checksums, because each start of a simulated node hashes all stored requests again. */
const checksums = new WeakMap<RequestRecord, number>();

function checksumOf(record: RequestRecord): number {
  const known = checksums.get(record);
  if (known !== undefined) return known;
  const { number, key, fingerprint, answer, timeMs, bytesEver } = record;
  const head = crc32(`${number} ${key} ${timeMs} ${bytesEver}`);
  const checksum = crc32(answer, crc32(fingerprint, head));
  checksums.set(record, checksum);
  return checksum;
}

export class MapRequests implements RequestStore {
  readonly #records: RequestRecord[];
  /** The newest record of each key. */
  readonly #byKey = new Map<string, RequestRecord>();
  readonly #hash = new StateHash(0, 0);
  /** A copy of the records. Null if they have changed since it was made. */
  #list: readonly RequestRecord[] | null = null;

  constructor(list: readonly RequestRecord[] = []) {
    this.#records = [...list];
    for (const record of list) this.#note(record);
  }

  /** All records, oldest first. A returned list does not change when records are added or dropped. */
  get list(): readonly RequestRecord[] {
    this.#list ??= [...this.#records];
    return this.#list;
  }

  get oldest(): RequestRecord | null {
    return this.#records[0] ?? null;
  }

  get newest(): RequestRecord | null {
    return this.#records.at(-1) ?? null;
  }

  find(key: string): RequestRecord | null {
    return this.#byKey.get(key) ?? null;
  }

  add(record: RequestRecord): void {
    this.#records.push(record);
    this.#note(record);
  }

  dropOldest(): void {
    const oldest = this.#records.shift();
    if (oldest === undefined) return;
    this.#list = null;
    this.#hash.remove(checksumOf(oldest), oldest.number, oldest.number);
    if (this.#byKey.get(oldest.key) === oldest) this.#byKey.delete(oldest.key);
  }

  #note(record: RequestRecord): void {
    this.#list = null;
    this.#byKey.set(record.key, record);
    this.#hash.add(checksumOf(record), record.number, record.number);
  }

  /** Hash of all records: 16 hex digits. */
  get hash(): string {
    return this.#hash.toString();
  }
}

export const requestRows = (list: readonly RequestRecord[]): SnapshotValue[][] =>
  list.map(({ number, key, fingerprint, answer, timeMs, bytesEver }) => [
    number,
    key,
    fingerprint,
    answer,
    timeMs,
    bytesEver,
  ]);

export const requestsIn = ({ rows }: RowBatch): RequestRecord[] =>
  rows.map((row) => {
    const [number, key, fingerprint, answer, timeMs, bytesEver] = row;
    return { number, key, fingerprint, answer, timeMs, bytesEver } as RequestRecord;
  });
