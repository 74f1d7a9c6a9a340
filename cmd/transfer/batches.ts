/**
 * Collects keys and stores them: in one batch of calls for each shard, or with `--replace` and without shards in transactions.
 *
 * The indexes of the target limit the elements in one log entry, so a batch that is rejected as too large is sent in parts.
 */

import { Buffer } from "node:buffer";
import { shardOfKey, type ShardLayout } from "../../client/wire/shard-key.ts";
import { operationJson } from "../../server/domains/keys/transaction-request.ts";
import { sendTransaction } from "../../server/domains/keys/transaction.ts";
import { dateOf } from "../../server/state/commands/dates.ts";
import { areEqualBytes, type Row } from "../../server/state/commands/row.ts";
import { operationsMax } from "../../server/state/commands/transaction.ts";
import { badRequest, type Failure, type Result } from "../../server/store/failure.ts";
import type { CommandStore } from "../../server/store/command-store.ts";
import { counted } from "../../server/store/format/counted.ts";
import type { RemoteStore } from "../remote/remote-store.ts";
import { listed, listedMax, type Exported } from "./entry.ts";

/** Maximum bytes of the values in a batch, if it has more than one. */
export const batchBytesMax = 1 << 20;

/** The cluster did not store a batch, or it is not known whether it did. */
export class StoreRefused extends Error {
  override name = "StoreRefused";
  readonly failure: Failure;

  constructor(failure: Failure) {
    super(failure.detail);
    this.failure = failure;
  }
}

export interface Batches {
  /** The number of keys that are stored. */
  readonly count: number;
  /** The line of the first key that is not stored yet. Null if the keys come from a document. */
  readonly line: number | null;
  /** Throws a `StoreRefused`. */
  add(entry: Exported, line: number | null): Promise<void>;
  flush(): Promise<void>;
}

/** The keys for one shard. */
interface Part {
  readonly puts: Exported[];
  bytes: number;
}

/** `skipped` has the keys that were not stored, because they exist. */
type Stored = Result<{ readonly skipped: readonly Exported[] }>;

interface Differing {
  readonly key: string;
  /** The names of the parts that differ. */
  readonly parts: readonly string[];
}

/** The treatment of an existing key. With `compare`, the key stays, and is reported if it differs from the input. */
export type Existing = "compare" | "skip" | "replace";

export class BatchWriter implements Batches {
  count = 0;
  line: number | null = null;
  /** The number of keys that exist with other content. */
  differing = 0;
  /** The first of these keys. */
  readonly #differingKeys: Differing[] = [];
  readonly #store: Pick<RemoteStore, "send" | "get">;
  readonly #layout: ShardLayout | null;
  /** By shard. */
  readonly #parts = new Map<number, Part>();
  readonly #existing: Existing;
  #skipped = 0;

  /** `layout` is null if the keyspace has one shard. */
  constructor(
    store: Pick<RemoteStore, "send" | "get">,
    layout: ShardLayout | null,
    { existing }: { readonly existing: Existing },
  ) {
    this.#existing = existing;
    this.#store = store;
    this.#layout = layout;
  }

  async add(put: Exported, line: number | null): Promise<void> {
    const layout = this.#layout;
    const shard = layout === null ? 0 : shardOfKey(put.key, layout);
    // The limit of a batch of calls includes its line of JSON, in which a character has at most 6 bytes.
    const textBytes =
      layout === null && this.#existing === "replace"
        ? 0
        : 6 * (put.key.length + (put.contentType?.length ?? 0)) + 120;
    const size = put.value.length + textBytes;
    const { puts = [], bytes = 0 } = this.#parts.get(shard) ?? {};
    // All parts are sent together, so that `line` moves on even if one shard gets few keys.
    if (puts.length === operationsMax || bytes + size > batchBytesMax) await this.flush();
    if (this.#parts.size === 0) this.line = line;
    const part = this.#parts.get(shard) ?? { puts: [], bytes: 0 };
    this.#parts.set(shard, part);
    part.puts.push(put);
    part.bytes += size;
  }

  async flush(): Promise<void> {
    const failures = await Promise.all(
      [...this.#parts].map(async ([shard, { puts }]) => {
        const replaces = this.#existing === "replace";
        const stored = await (replaces ? this.#send(puts) : this.#sendIfAbsent(puts));
        if (!stored.ok) return [stored];
        const compares = this.#existing === "compare";
        const left = compares
          ? await this.#differingOf(stored.skipped)
          : { ...stored, differing: [] };
        if (!left.ok) return [left];
        const skipped = compares ? 0 : stored.skipped.length;
        this.count += puts.length - left.differing.length - skipped;
        this.#report(left.differing);
        this.#skipped += skipped;
        this.#parts.delete(shard);
        return [];
      }),
    );
    const [failure] = failures.flat();
    if (failure !== undefined) throw new StoreRefused(failure);
  }

  async #differingOf(
    puts: readonly Exported[],
  ): Promise<Result<{ readonly differing: Differing[] }>> {
    const differing: Differing[] = [];
    const answers = await Promise.all(
      puts.map(async (put) => ({ put, found: await this.#store.get(put.key) })),
    );
    for (const { put, found } of answers) {
      if (!found.ok) return found;
      // The key may have expired since the write has found it.
      if (found.row === null && expires(put)) continue;
      const parts = found.row === null ? ["value"] : differingParts(found.row, put);
      if (parts.length > 0) differing.push({ key: put.key, parts });
    }
    return { ok: true, differing };
  }

  #report(keys: readonly Differing[]): void {
    this.differing += keys.length;
    const room = listedMax - this.#differingKeys.length;
    this.#differingKeys.push(...keys.slice(0, room));
  }

  notes(): string[] {
    if (this.differing > 0) {
      const keys = this.#differingKeys.map(
        ({ key, parts }) => `${listed([key])} (${parts.join(", ")})`,
      );
      if (this.differing > listedMax) keys.push("…");
      const exist = counted(this.differing, "key exists", "keys exist");
      return [`${exist} with other content: ${keys.join(", ")}`];
    }
    if (this.#skipped === 0) return [];
    return [
      `${counted(this.#skipped, "key exists already, and was", "keys exist already, and were")} not imported`,
    ];
  }

  async #sendIfAbsent(puts: readonly Exported[]): Promise<Stored> {
    const [put] = puts;
    // A single value may be too large for a batch of calls.
    if (put !== undefined && puts.length === 1)
      return inTransaction(this.#store, puts, [{ key: put.key, exists: false }]);
    // A later value of a key must not take the place of its first one, if that has to be sent again.
    const byKey = [...Map.groupBy(puts, ({ key }) => key).values()];
    const stored = await inCalls(
      this.#store,
      byKey.flatMap((all) => all.slice(0, 1)),
      "*",
    );
    if (!stored.ok) return stored;
    return { ok: true, skipped: [...stored.skipped, ...byKey.flatMap((all) => all.slice(1))] };
  }

  async #send(puts: readonly Exported[]): Promise<Stored> {
    if (this.#layout !== null && puts.length > 1) return inCalls(this.#store, puts);
    const body = plainBatchOf(puts);
    const sent = await (body === null
      ? inTransaction(this.#store, puts)
      : this.#store.send({ method: "POST", path: "/v1/batch", body }, {}));
    if (sent.ok) return { ok: true, skipped: [] };
    if (sent.code !== "too_large" || puts.length === 1) return sent;
    const half = puts.length >> 1;
    const first = await this.#send(puts.slice(0, half));
    return first.ok ? this.#send(puts.slice(half)) : first;
  }
}

const expires = ({ ttlMs, expiresAtMs }: Exported): boolean =>
  ttlMs !== undefined || expiresAtMs !== undefined;

/** Times to live run down, so they are not compared. A missing content type equals any other. */
function differingParts(row: Row, put: Exported): string[] {
  const hasSameExpiry =
    put.keepsDeadline === true ||
    (expires(put) === (row.ttlMs !== undefined || row.lease !== undefined) &&
      (put.expiresAtMs === undefined || put.expiresAtMs === dateOf(row.expiresMs)));
  const hasSameType = !row.contentType || !put.contentType || row.contentType === put.contentType;
  return [
    ...(areEqualBytes(row.value, put.value) ? [] : ["value"]),
    ...(hasSameType ? [] : ["content type"]),
    ...(hasSameExpiry ? [] : ["expiry"]),
  ];
}

const noBytes = new Uint8Array();

/** The fields of a put besides its key and its value. All routes use the encoder of transactions, so that none misses a field. */
function optionsOf(put: Exported): object {
  const json = operationJson({ ...put, op: "put", value: noBytes }) as Record<string, unknown>;
  const { op: _op, key: _key, valueBase64: _value, ...options } = json;
  return options;
}

/** The body of `/v1/batch`, which is a transaction whose values need no JSON. Null if that route cannot take these puts. */
function plainBatchOf(puts: readonly Exported[]): Uint8Array | null {
  const arePlain = puts.every((put) =>
    Object.values(optionsOf(put)).every((option) => option === undefined),
  );
  if (!arePlain || new Set(puts.map(({ key }) => key)).size < puts.length) return null;
  const body = bodyOf(
    puts.map(({ key, value }) => ["put", key, value.length]),
    puts,
  );
  return body.length <= batchBytesMax ? body : null;
}

const bodyOf = (items: readonly unknown[], puts: readonly Exported[]): Uint8Array =>
  Buffer.concat([Buffer.from(`${JSON.stringify(items)}\n`), ...puts.map(({ value }) => value)]);

export async function inTransaction(
  store: Pick<CommandStore, "send">,
  puts: readonly Exported[],
  conditions?: readonly object[],
): Promise<Stored> {
  const sent = await sendTransaction(store, {
    if: conditions,
    then: puts.map((put) => operationJson({ ...put, op: "put" })),
  });
  if (!sent.ok) return sent;
  return { ok: true, skipped: conditions && !sent.answer.succeeded ? puts : [] };
}

/** A transaction may have only one shard key, but a batch of calls may have all keys of a shard. */
async function inCalls(
  store: Pick<CommandStore, "send">,
  puts: readonly Exported[],
  ifNoneMatch?: "*",
): Promise<Stored> {
  const items = puts.map((put) => [
    "put",
    put.key,
    put.value.length,
    { ...optionsOf(put), ifNoneMatch },
  ]);
  const body = bodyOf(items, puts);
  const sent = await store.send({ method: "POST", path: "/v1/batch/calls", body }, {});
  if (!sent.ok) return sent;
  const results = JSON.parse(Buffer.from(sent.bytes).toString()) as (unknown[] | Failure)[];
  const failures = results.map((result) => (Array.isArray(result) ? null : result));
  const skipped = puts.filter((_, at) => failures[at]?.code === "condition_failed");
  const first = failures.findIndex((each) => each !== null && each.code !== "condition_failed");
  const problem = failures[first];
  if (!problem) return { ok: true, skipped };
  // The first item has the whole log entry to itself.
  if (problem.code !== "too_large" || first === 0)
    return { ...badRequest(problem.detail), code: problem.code };
  // Without a condition, the later items are repeated too, so that each key ends with its last value.
  const isLeft = (at: number): boolean =>
    ifNoneMatch === undefined ||
    (failures[at] !== null && failures[at]?.code !== "condition_failed");
  const left = puts.filter((_, at) => at >= first && isLeft(at));
  const rest = await inCalls(store, left, ifNoneMatch);
  return rest.ok ? { ok: true, skipped: [...skipped, ...rest.skipped] } : rest;
}
