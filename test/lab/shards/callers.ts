/**
 * Programs that read and write keys of all shards, and the history of their calls. A list counts as a read of every key in
 * its range, also of the absent ones. So the history is not linearizable if a list leaves out a key.
 */

import { KvError, type Client } from "../../../client/client.ts";
import { textOf } from "../../../client/values/bytes.ts";
import { shardOfKey } from "../../../client/wire/shard-key.ts";
import { claim } from "../../../lab/world/trace.ts";
import { checkHistory } from "../../linearizability/checker.ts";
import { HistoryRecorder } from "../../linearizability/history.ts";
import {
  compareAndSet,
  counterModel,
  type CompareAndSetInput,
  type CompareAndSetOutput,
  type CounterInput,
} from "../../linearizability/models.ts";
import type { ShardWorld } from "./world.ts";

const numbers = [0, 1, 2, 3, 4, 5];
const counters = numbers.map((number) => `count/${number}`);
/** The keys of a pair have one shard key, so a transaction can write both. */
const pairs = numbers.map((number) => [`row/${number}/a`, `row/${number}/b`]);
const rows = pairs.flat();

interface SeenRow {
  readonly key: string;
  readonly value: string;
  readonly revision: number;
}

const seenOf = (entry: { key: string; revision: number; text(): string }): SeenRow => ({
  key: entry.key,
  value: entry.text(),
  revision: entry.revision,
});

export class ShardCallers {
  readonly #world: ShardWorld;
  readonly #rows = new HistoryRecorder<CompareAndSetInput, CompareAndSetOutput>();
  readonly #counters = new HistoryRecorder<CounterInput, number>();
  /** The keys with a running write, by client. Two writes of a key could share a request, and so a revision. */
  readonly #busy = new Set<string>();
  #values = 0;
  running = 0;

  constructor(world: ShardWorld) {
    this.#world = world;
  }

  /** Afterwards all counters exist. */
  async begin(kv: Client): Promise<void> {
    await Promise.all(counters.map((key) => this.#increment(kv, key)));
  }

  /** Begins some calls at once, so that they share requests. */
  callSome(kv: Client): void {
    const random = this.#world.random.stream("clients");
    const calls = [
      () => this.#increment(kv, random.pick(counters)),
      () => this.#increment(kv, random.pick(counters)),
      () => this.#put(kv, random.pick(rows)),
      () => this.#put(kv, random.pick(rows)),
      () => this.#putPair(kv, random.pick(pairs)),
      () => this.#delete(kv, random.pick(rows)),
      () =>
        this.#getMany(
          kv,
          rows.filter(() => random.float() < 0.3),
        ),
      () => (random.below(3) < 2 ? this.#list(kv) : this.#count(kv)),
    ];
    for (let left = random.pick([1, 1, 4]); left > 0; left--) {
      this.running++;
      random
        .pick(calls)()
        .catch((error: unknown) => void this.#world.excused(error))
        .catch((error: unknown) => this.#world.fail(error))
        .finally(() => this.running--);
    }
  }

  /** Reads everything. After the faults, each read must be answered. */
  async readAll(kv: Client): Promise<void> {
    const { time } = this.#world;
    await Promise.all([this.#getMany(kv, rows), this.#list(kv), this.#count(kv)]);
    const startMs = time.nowMs;
    for (const { key, value } of (await Array.fromAsync(kv.list({ prefix: "count/" }))).map(
      seenOf,
    )) {
      const call = this.#counters.begin(0, key, { kind: "get" }, startMs);
      this.#counters.end(call, Number(value), time.nowMs);
    }
  }

  check(): void {
    this.#checkCommitted();
    const limit = { stepsMax: 200_000 };
    for (const verdict of [
      checkHistory(compareAndSet, this.#rows.operations(), limit),
      checkHistory(counterModel, this.#counters.operations(), limit),
    ]) {
      if (verdict.kind === "undecided") this.#world.coverage.add("an undecided history");
      if (verdict.kind === "violation")
        claim(false, () => `key ${verdict.key}: ${verdict.explanation}`);
    }
  }

  /** Each value is written once, so a second write of it is a repeated request. */
  #checkCommitted(): void {
    const { layout, shards } = this.#world;
    const written = new Set<string>();
    for (const { group, number, start } of shards) {
      const changes = this.#world.changesOf(group);
      for (let at = start.index + 1; changes.has(at); at++) {
        for (const { key, after } of changes.of(at)) {
          if (after === null || !(rows.includes(key) || counters.includes(key))) continue;
          const write = `${key} = ${textOf(after.value)}`;
          claim(!written.has(write), () => `${write} is executed twice`);
          written.add(write);
          const due = shardOfKey(key, layout);
          claim(number === due, () => `${key} is stored on shard ${number}, not on ${due}`);
        }
      }
    }
  }

  // ------------------------------------------------------------------ writes

  #increment(kv: Client, key: string): Promise<void> {
    const write = async () => Number((await kv.incr(key)).value);
    return this.#record(this.#counters, { kv, keys: [key], input: { kind: "incr", by: 1 }, write });
  }

  #put(kv: Client, key: string): Promise<void> {
    return this.#putWith(kv, [key], (value) => kv.put(key, value));
  }

  #putPair(kv: Client, keys: readonly string[]): Promise<void> {
    const puts = (value: string) => keys.map((key) => ({ op: "put" as const, key, value }));
    return this.#putWith(kv, keys, (value) =>
      kv
        .txn()
        .do(...puts(value))
        .commit(),
    );
  }

  #putWith(
    kv: Client,
    keys: readonly string[],
    put: (value: string) => Promise<{ readonly revision: number }>,
  ): Promise<void> {
    const value = `v${++this.#values}`;
    const write = async (): Promise<CompareAndSetOutput> => {
      const { revision } = await put(value);
      return { kind: "put", revision, created: null };
    };
    return this.#record(this.#rows, { kv, keys, input: { kind: "put", value }, write });
  }

  #delete(kv: Client, key: string): Promise<void> {
    const write = async (): Promise<CompareAndSetOutput> => {
      const { deleted, revision } = await kv.delete(key);
      return { kind: "delete", deleted: deleted ? 1 : 0, revision: deleted ? revision : null };
    };
    return this.#record(this.#rows, { kv, keys: [key], input: { kind: "delete" }, write });
  }

  async #record<Input, Output>(
    history: HistoryRecorder<Input, Output>,
    call: { kv: Client; keys: readonly string[]; input: Input; write: () => Promise<Output> },
  ): Promise<void> {
    const { clients, coverage, time } = this.#world;
    const { kv, keys, input, write } = call;
    const client = clients.indexOf(kv) + 1;
    const busyNames = keys.map((key) => `${client} ${key}`);
    if (busyNames.some((name) => this.#busy.has(name))) return;
    for (const name of busyNames) this.#busy.add(name);
    const ids = keys.map((key) => history.begin(client, key, input, time.nowMs));
    try {
      const output = await write();
      for (const id of ids) history.end(id, output, time.nowMs);
      coverage.add("a write is answered");
    } catch (error) {
      const isUndone = KvError.is(error) && error.outcome === "not_applied";
      for (const id of ids) history[isUndone ? "failed" : "unknown"](id);
      throw error;
    } finally {
      for (const name of busyNames) this.#busy.delete(name);
    }
  }

  // ------------------------------------------------------------------ reads

  async #getMany(kv: Client, keys: readonly string[]): Promise<void> {
    const startMs = this.#world.time.nowMs;
    const entries = await kv.getMany(keys);
    this.#haveRead(
      keys,
      entries.flatMap((entry) => (entry ? seenOf(entry) : [])),
      startMs,
    );
  }

  async #list(kv: Client): Promise<void> {
    const { coverage, time } = this.#world;
    const random = this.#world.random.stream("clients");
    const [reverse, limit] = [random.float() < 0.3, random.pick([Infinity, Infinity, 4])];
    const startMs = time.nowMs;
    const seen = (await Array.fromAsync(kv.list({ prefix: "row/", reverse, limit }))).map(seenOf);
    const ordered = reverse ? rows.toReversed() : rows;
    const end = seen.length < limit ? rows.length : ordered.indexOf(seen.at(-1)?.key ?? "") + 1;
    this.#haveRead(ordered.slice(0, end), seen, startMs);
    coverage.add("a list is answered");
  }

  async #count(kv: Client): Promise<void> {
    const count = await kv.count({ prefix: "count/" });
    claim(count === counters.length, () => `${count} of ${counters.length} keys are counted`);
  }

  /** `seen` must have the order of `keys`. */
  #haveRead(keys: readonly string[], seen: readonly SeenRow[], startMs: number): void {
    const byKey = new Map(seen.map((row) => [row.key, row]));
    const [got, due] = [
      seen.map(({ key }) => key).join(),
      keys.filter((key) => byKey.has(key)).join(),
    ];
    claim(got === due, () => `a read yields ${got} in place of ${due}`);
    for (const key of keys) {
      const call = this.#rows.begin(0, key, { kind: "get" }, startMs);
      this.#rows.end(call, { kind: "get", row: byKey.get(key) ?? null }, this.#world.time.nowMs);
    }
  }
}
