/** Seeded writes of every kind of data. Each write goes to the shard that a node would choose. */

import { shardOfKey, shardOfSelection, type ShardLayout } from "../../../client/wire/shard-key.ts";
import { SeededRandom } from "../../../lab/world/random.ts";
import { must } from "../../../server/base/assert.ts";
import { encodeCatalogCommand } from "../../../server/state/catalog/catalog-command.ts";
import type { PlainCommand } from "../../../server/state/commands/command.ts";
import {
  encodeIndexCommand,
  indexSlices,
} from "../../../server/domains/indexes/state/field-index.ts";
import {
  isInJobGroupLane,
  jobStateBytes,
  jobToken,
  logLane,
  scheduleLane,
} from "../../../server/domains/jobs/state/job-rows.ts";
import { encodeSeriesCommand } from "../../../server/domains/series/state/series-codec.ts";
import { streamOperation } from "../../../server/domains/streams/state/stream.ts";
import { prefixRange } from "../../../server/state/commands/key-range.ts";
import {
  transactionOf,
  type TransactionOperation,
} from "../../../server/state/commands/transaction.ts";
import { concurrencyKey, limitKey } from "../../../server/domains/jobs/state/job-gate.ts";
import { laneOfJobGroup } from "../../../server/domains/jobs/state/job-groups.ts";
import { lineOf } from "../../../server/domains/jobs/state/step-pages.ts";
import { partKey } from "../../../server/state/keys/joined-results.ts";
import { leaseOfKey } from "../../../server/state/rows/hidden-rows.ts";
import { archiveElections } from "../../../server/store/archive.ts";
import { standbyElections } from "../../../server/store/standby.ts";
import { DrawnSeries } from "../../server/domains/series/state/drawn-series.ts";
import { framed, utf8Bytes } from "../../storage/store-scene.ts";
import { framedFor, SourceShard } from "./split-files.ts";

const segments = [
  "a",
  "b",
  "",
  "{t}",
  "{",
  "}",
  "{}",
  "ä",
  "\u{1f600}",
  "\uffff",
  "x\ny",
  "$&",
  "due",
];
export const lockNames = ["l", "a/b/c", "a//b", "{t}/l", "x\ny", "ä/1", "queue/token/x"];
export const indexPrefixes = ["", "a", "b/", "{t}/", "many/"];
/** All dates are in the minute after this time. */
export const firstDateMs = Date.UTC(2030, 0);
/** Only the leases of tokens and reports have this time to live. */
export const droppedTtlMs = 777_777;

export const written = (...then: TransactionOperation[]): Uint8Array =>
  framed({ op: "transaction", conditions: [], then, otherwise: [] });

export const once = (requestKey: string, command: PlainCommand, isShortLived = false): Uint8Array =>
  framed({
    op: "once",
    requestKey,
    fingerprint: new Uint8Array(32),
    command,
    ...(isShortLived && { isShortLived }),
  });

export const increment = (key: string) =>
  transactionOf([], { op: "incr", key, by: 1n, min: null, max: null });

const put = (key: string, json: unknown) =>
  ({ op: "put", key, value: utf8Bytes(JSON.stringify(json)), contentType: null }) as const;

const join = (key: string, ttlMs: number, lease: number | null = null) =>
  ({ op: "join", key, value: utf8Bytes(`${ttlMs}`), lease, ttlMs, waits: true }) as const;

export class DrawnStore {
  shards = [new SourceShard()];
  /** The commands with an idempotency key. `key` selects the shard. */
  readonly requests: { readonly key: string; readonly data: Uint8Array }[] = [];
  readonly series: DrawnSeries;
  readonly queues: readonly string[];
  readonly depth: number;
  readonly #random: SeededRandom;
  #count = 0;

  constructor(seed: number, depth: number, queues: readonly string[]) {
    this.#random = new SeededRandom(seed);
    this.series = new DrawnSeries(seed);
    this.depth = depth;
    this.queues = queues.flatMap((queue) => [queue, `${queue}/failed`]);
    const ofCluster = ["token/t", `election/${archiveElections}a`, `election/${standbyElections}s`];
    for (const queue of ofCluster) this.#runOnAll(written(join(queue, droppedTtlMs)));
    this.#runOnAll(framedFor("catalog", encodeCatalogCommand([["head", 0, "{}"]])));
    if (seed % 2 === 0) this.#runOnAll(written({ op: "holdDates" }));
    // One step cannot build an index of so many keys.
    for (let at = 0; at < 150; at++) this.#runOnAll(written(put(`many/${at}`, { n: at % 7 })));
    this.#runOnAll(written({ op: "keepJobHistory" }));
    this.#runOnAll(written(put("mail/plain", "no part of the queue")));
  }

  write(cycles: number): void {
    for (let cycle = 0; cycle < cycles; cycle++) {
      this.#writeLease();
      this.#writeLock();
      this.#writeJob();
      this.#writeSeries();
      this.#writeStream();
      this.#writeIndex();
      this.#writeRequest();
      for (let at = 0; at < 3; at++) this.#writeKey();
    }
    for (const queue of this.queues) this.#writeOrphans(queue);
    this.#writeExcessOfRecaps(must(this.queues[0], "there is a queue"));
    this.#runOnAll(written({ op: "deleteRange", range: prefixRange("many/1"), limit: 9 }));
  }

  get #layout(): ShardLayout {
    return { shards: this.shards.length, depth: this.depth };
  }

  #shardOf(key: string): SourceShard {
    return must(this.shards[shardOfKey(key, this.#layout)], "the shard exists");
  }

  #runOnAll(data: Uint8Array): void {
    for (const shard of this.shards) shard.run(data);
  }

  #key(): string {
    const length = 1 + this.#random.below(4);
    return Array.from({ length }, () => this.#random.pick(segments)).join("/") || "/";
  }

  #ttlMs(): number {
    return 10_000 + this.#random.below(50_000);
  }

  #leaseIn({ rows }: SourceShard): number | null {
    const own = [...rows.values()].filter(({ expiresMs = 0 }) => expiresMs < droppedTtlMs);
    return this.#random.pick([0, ...own.flatMap(({ key }) => leaseOfKey(key) ?? [])]) || null;
  }

  #writeKey(): void {
    const [random, key] = [this.#random, this.#key()];
    const shard = this.#shardOf(key);
    const [plain, lease] = [put(key, { n: random.below(9) }), this.#leaseIn(shard)];
    const operation = random.pick<TransactionOperation>([
      { ...plain, contentType: "application/json" },
      { ...plain, value: new Uint8Array(random.below(3)) },
      { ...plain, ttlMs: this.#ttlMs() },
      { ...plain, expiresAtMs: firstDateMs + this.#ttlMs() },
      lease === null ? plain : { ...plain, lease },
      { op: "delete", key },
    ]);
    shard.run(written(operation), random.below(20));
  }

  #writeLease(): void {
    const [random, ttlMs] = [this.#random, this.#ttlMs()];
    const grant = random.pick<TransactionOperation>([
      { op: "leaseGrant", ttlMs },
      join("owner/web", ttlMs),
    ]);
    if (random.below(3) === 0) random.pick(this.shards).run(written(grant));
  }

  #writeLock(): void {
    const [kind, name] = [this.#random.pick(["lock", "election"]), this.#random.pick(lockNames)];
    const shard = this.#shardOf(name);
    shard.run(written(join(`${kind}/${name}`, this.#ttlMs(), this.#leaseIn(shard))));
  }

  #writeJob(): void {
    const [random, queue] = [this.#random, this.#random.pick(this.queues)];
    const shard = this.#shardOf(`${queue}/`);
    const lane = random.pick(["", "", logLane(5), scheduleLane, laneOfJobGroup("g")]);
    const token = jobToken(shard.applied.appliedTimeMs, `id${this.#count++}`, lane);
    const state = jobStateBytes({
      attempt: 0,
      keepResultMs: 50_000,
      keepIdMs: 50_000,
      keysIfFailed: [`${queue}/lost`],
      ...(isInJobGroupLane(lane) && { group: "g", groupMax: 2 }),
    });
    const value = { value: utf8Bytes(token.repeat(random.pick([1, 200]))), contentType: null };
    // A rename of its queue would part a job from its output.
    const output = queue === "a/b/c" ? [streamOperation(`${queue}/${token}`, "restart")] : [];
    shard.run(written({ op: "putJob", queue, token, state, ...value }, ...output));
    const operation = random.pick<TransactionOperation>([
      put(concurrencyKey(queue), { max: 2 + random.below(2) }),
      put(limitKey(queue), { max: 9, perMs: 60_000 }),
      { op: "nextJobs", queue, finish: [], take: 1, leaseMs: this.#ttlMs() },
      { op: "finishJob", queue, token, result: value },
      {
        op: "appendStep",
        queue,
        token,
        isSignal: true,
        line: lineOf({ kind: "signal", name: "go", at: 0 }),
      },
    ]);
    shard.run(written(operation));
  }

  #takenJob(queue: string, value: Uint8Array) {
    const [shard, id] = [this.#shardOf(`${queue}/`), `id${this.#count++}`];
    const token = jobToken(shard.applied.appliedTimeMs, id);
    const state = jobStateBytes({ attempt: 1, isTaken: true, keepIdMs: 50_000 });
    shard.run(written({ op: "putJob", queue, token, state, value, contentType: null }));
    return { shard, id, token };
  }

  /** No slice follows, so the rows that name the children are still there. */
  #writeOrphans(queue: string): void {
    const { shard, id, token } = this.#takenJob(queue, utf8Bytes("parent"));
    const line = lineOf({ kind: "children", name: "c", at: 0, queue, link: "l", ids: [`${id}c`] });
    shard.run(written({ op: "appendStep", queue, token, isSignal: false, line }));
    shard.run(
      written({ op: "cancelById", queue, id, children: true, wallMs: firstDateMs, writable: null }),
    );
  }

  /** One entry removes only 4 MiB of recaps. */
  #writeExcessOfRecaps(queue: string): void {
    const bound = (bytes: number) => written({ op: "setRecaps", queue, all: null, bytes });
    const shard = this.#shardOf(`${queue}/`);
    shard.run(bound(1 << 30));
    for (let at = 0; at < 66; at++) {
      const { token } = this.#takenJob(queue, new Uint8Array(65_536));
      shard.run(written({ op: "finishJob", queue, token, result: null }));
    }
    shard.run(bound(1));
  }

  #writeSeries(): void {
    const command = this.series.command();
    if (command.op !== "add")
      return this.#runOnAll(framedFor("series", encodeSeriesCommand(command)));
    for (const [shard, values] of Map.groupBy(command.values, ({ name }) => this.#shardOf(name)))
      shard.run(framedFor("series", encodeSeriesCommand({ ...command, values })));
  }

  /** No entry sweeps, so the rows of deleted and restarted streams are still there. The names of locks serve for streams too. */
  #writeStream(): void {
    const [random, name] = [this.#random, this.#random.pick(lockNames)];
    const producer = { id: `p${this.#count++}`, epoch: 0, seq: 0 };
    const append = { ...streamOperation(name, "write"), value: utf8Bytes(producer.id) };
    const operation = random.pick<TransactionOperation>([
      { ...append, producer },
      { ...append, idleMs: this.#ttlMs() },
      { ...append, keepMs: this.#ttlMs(), dateMs: firstDateMs + this.#ttlMs() },
      { ...streamOperation(name, "restart"), owner: "step" },
      streamOperation(name, "delete"),
    ]);
    this.#shardOf(name).run(written(operation));
  }

  #writeIndex(): void {
    const op = this.#random.pick(["create", "create", "drop", "build", ...indexSlices] as const);
    const prefix = this.#random.pick(indexPrefixes);
    const data = framedFor(
      "indexes",
      encodeIndexCommand({ op, prefix, fields: ["n"], flat: false }),
    );
    if (shardOfSelection({ prefix }, this.#layout) === null) this.#runOnAll(data);
    else this.#shardOf(prefix).run(data);
  }

  #writeRequest(): void {
    const [key, isShortLived] = [`request-${this.#count++}`, this.#random.below(2) === 0];
    const large = {
      ...increment(key),
      then: [put(key, key.repeat(500)), { op: "getdel", key } as const],
    };
    const parts = [key, ...[1, 2, 3].map((position) => partKey(key, position))];
    const chain = parts.map((part, at) => {
      const link = { after: parts[at - 1] ?? null, hasNext: at < parts.length - 1 };
      return once(part, { op: "batch", transactions: [increment(key)], ...link }, isShortLived);
    });
    const singles = [increment(key), large].map((command) => [once(key, command, isShortLived)]);
    for (const data of this.#random.pick([chain, ...singles])) {
      this.#shardOf(key).run(data);
      this.requests.push({ key, data });
    }
  }
}
