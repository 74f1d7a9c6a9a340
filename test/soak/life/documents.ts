/**
 * The stored JSON documents. Each belongs to one of four *quarters*, which is a prefix and also a field of the value. The
 * quarters are written in turn, with keys in random order, so each quarter is scattered over the whole file.
 */

import { createHash } from "node:crypto";
import type { Client } from "../../../client/client.ts";
import { operationsMax } from "../../../server/state/commands/transaction.ts";

export interface StoredDocument {
  readonly quarter: number;
  readonly score: number;
  readonly text: string;
}

export const documentsPrefix = "doc/";
export const quarters = [0, 1, 2, 3] as const;
export const prefixOfQuarter = (quarter: number): string => `${documentsPrefix}${quarter}/`;

const writers = 4;
const batchBytes = 512 << 10;
/** About the JSON of a document without its text. */
const frameBytes = 42;

const digestOf = (number: number): Buffer => createHash("sha1").update(String(number)).digest();

export class Documents {
  readonly countPerQuarter: number;
  /** Each size occurs as often as its weight says. */
  readonly #sizes: readonly number[];

  /** `mix` is a list of `BYTES:WEIGHT`, separated by commas. */
  constructor(mb: number, mix: string) {
    if (!/^\d+:\d+(,\d+:\d+)*$/.test(mix))
      throw new Error(`--sizes ${mix} is no list of BYTES:WEIGHT`);
    this.#sizes = mix.split(",").flatMap((part) => {
      const [bytes = 0, weight = 0] = part.split(":").map(Number);
      return Array.from({ length: weight }, () => Math.max(frameBytes, bytes));
    });
    const meanBytes = this.#sizes.reduce((sum, bytes) => sum + bytes) / this.#sizes.length;
    this.countPerQuarter = Math.ceil((1e6 * mb) / meanBytes / quarters.length);
    if (!(this.countPerQuarter > 0)) throw new Error("--mb must be a positive number");
  }

  at(quarter: number, place: number): { readonly key: string; readonly value: string } {
    const digest = digestOf(place * quarters.length + quarter);
    const id = digest.toString("hex", 0, 8);
    const bytes = this.#sizes[digest.readUInt32LE(8) % this.#sizes.length] ?? frameBytes;
    const text = "".padEnd(bytes - frameBytes, id);
    const document: StoredDocument = { quarter, score: digest.readUInt32LE(12), text };
    return { key: prefixOfQuarter(quarter) + id, value: JSON.stringify(document) };
  }

  async fill(kv: Client): Promise<void> {
    await this.#inBatches(quarters, (batch) =>
      kv
        .txn()
        .do(...batch.map((each) => ({ op: "put", ...each }) as const))
        .commit(),
    );
  }

  async expireAt(kv: Client, quarter: number, expiresAt: Date): Promise<void> {
    await this.#inBatches([quarter], (batch) =>
      kv
        .txn()
        .do(...batch.map(({ key }) => ({ op: "touch", key, expiresAt }) as const))
        .commit(),
    );
  }

  async #inBatches(
    chosen: readonly number[],
    write: (batch: Batch) => Promise<unknown>,
  ): Promise<void> {
    const batches = this.#batches(chosen);
    const writer = async (): Promise<void> => {
      for (const batch of batches) await write(batch);
    };
    await Promise.all(Array.from({ length: writers }, writer));
  }

  *#batches(chosen: readonly number[]): Generator<Batch> {
    const batch: Batch = [];
    let bytes = 0;
    for (let place = 0; place < this.countPerQuarter; place++) {
      for (const quarter of chosen) {
        const document = this.at(quarter, place);
        bytes += document.value.length;
        if (batch.push(document) < operationsMax && bytes < batchBytes) continue;
        bytes = 0;
        yield batch.splice(0);
      }
    }
    if (batch.length > 0) yield batch;
  }
}

type Batch = ReturnType<Documents["at"]>[];
