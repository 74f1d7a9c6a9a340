/** The stored results of idempotent requests in memory, for the simulator and for tests. */

import { crc32 } from "node:zlib";
import { crc32After } from "../../server/base/checksum.ts";
import { StateHash } from "../../storage/tables/state-hash.ts";
import { resultLimits } from "../../server/state/keys/once.ts";
import { must } from "../../server/base/assert.ts";
import {
  queueIdOf,
  requestQueues,
  type RequestQueue,
  type RequestRecord,
  type RequestStore,
  type ResultLimits,
} from "../../server/state/port/stored-requests.ts";
import type { RowBatch, SnapshotValue } from "../../server/state/port/port.ts";

/** Cached checksums, because each start of a simulated node hashes all stored requests again. */
const checksums = new WeakMap<RequestRecord, number>();

function checksumOf(record: RequestRecord): number {
  const known = checksums.get(record);
  if (known !== undefined) return known;
  const { number, key, fingerprint, answer, timeMs, bytesEver } = record;
  const head = crc32(`${number} ${key} ${timeMs} ${bytesEver}`);
  const checksum = crc32After(answer, crc32After(fingerprint, head));
  checksums.set(record, checksum);
  return checksum;
}

export class MapRequests implements RequestStore {
  /** The records of each queue, by its id. */
  readonly #queues: readonly RequestRecord[][] = requestQueues.map(() => []);
  /** The newest record of each key. */
  readonly #byKey = new Map<string, RequestRecord>();
  readonly #hash = new StateHash(0, 0);
  /** A copy of the records. Null if they have changed since it was made. */
  #list: readonly RequestRecord[] | null = null;

  readonly limits: ResultLimits;

  constructor(list: readonly RequestRecord[] = [], limits: ResultLimits = resultLimits) {
    this.limits = limits;
    for (const record of list) this.add(record);
  }

  /** All records, in the order of their numbers. A returned list does not change when records are added or dropped. */
  get list(): readonly RequestRecord[] {
    this.#list ??= this.#queues.flat();
    return this.#list;
  }

  oldest({ id }: RequestQueue): RequestRecord | null {
    return this.#queue(id)[0] ?? null;
  }

  newest({ id }: RequestQueue): RequestRecord | null {
    return this.#queue(id).at(-1) ?? null;
  }

  find(key: string): RequestRecord | null {
    return this.#byKey.get(key) ?? null;
  }

  at(number: number): RequestRecord | null {
    const queue = this.#queue(queueIdOf(number));
    return queue[number - (queue[0]?.number ?? Infinity)] ?? null;
  }

  add(record: RequestRecord): void {
    this.#queue(queueIdOf(record.number)).push(record);
    this.#list = null;
    this.#byKey.set(record.key, record);
    this.#hash.add(checksumOf(record), record.number, record.number);
  }

  replaceNewest(record: RequestRecord): void {
    const replaced = must(this.#queue(queueIdOf(record.number)).pop(), "the queue has a record");
    this.#hash.remove(checksumOf(replaced), replaced.number, replaced.number);
    this.add(record);
  }

  dropOldest({ id }: RequestQueue): void {
    const oldest = this.#queue(id).shift();
    if (oldest === undefined) return;
    this.#list = null;
    this.#hash.remove(checksumOf(oldest), oldest.number, oldest.number);
    if (this.#byKey.get(oldest.key) === oldest) this.#byKey.delete(oldest.key);
  }

  #queue(id: number): RequestRecord[] {
    return must(this.#queues[id], "a record is in a known queue");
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
