/** The quota of a replica, with real databases, because their size is what counts. */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { deletionPlace, objectDeletionOf } from "../../../../../client/objects/call-rows.ts";
import { deletedFieldsKey } from "../../../../../client/objects/deleted-fields.ts";
import { must } from "../../../../../server/base/assert.ts";
import type { NodeId } from "../../../../../server/raft/entry.ts";
import type { WriteAnswer } from "../../../../../server/replica/loop/pending-writes.ts";
import { writeFailure } from "../../../../../server/replica/requests/failures.ts";
import { encodeCommand } from "../../../../../server/state/commands/command-codec.ts";
import type { Command, PlainCommand } from "../../../../../server/state/commands/command.ts";
import {
  transactionOf,
  type TransactionCommand,
  type TransactionOperation,
} from "../../../../../server/state/commands/transaction.ts";
import { dueKey, jobToken, rowsOfJob } from "../../../../../server/domains/jobs/state/job-rows.ts";
import { finishOf, lastMoveOf, moveOf } from "../../../domains/jobs/state/key-moves.ts";
import { isActive, knownFeatures } from "../../../../../server/state/features/known-features.ts";
import type { FileSyncs } from "../../../../../storage/state/checkpoint.ts";
import type { KeyValueStore } from "../../../../../storage/state/key-value-store.ts";
import { Scene } from "../../../../storage/store-scene.ts";
import { SimulatedNodes } from "../../../nodes-scene.ts";

const root = mkdtempSync(join(tmpdir(), "kv-quota-"));
const stores: KeyValueStore[] = [];
test.after(() => {
  for (const store of stores) store.close();
  rmSync(root, { recursive: true });
});

const quotaBytes = 1_000_000;
const overQuota: WriteAnswer = { ok: false, error: "overQuota", outcome: "not_applied" };
/** A sync on another thread would never end in simulated time. */
const noSyncs: FileSyncs = { begin: (_, done) => done(null), now: () => {}, start: null };

function cluster() {
  const database = (): KeyValueStore => {
    const { store } = new Scene(join(root, `${stores.length}.sqlite`), noSyncs);
    stores.push(store);
    return store;
  };
  const nodes = new SimulatedNodes({
    count: 3,
    database,
    features: knownFeatures,
    logSizes: { segmentBytes: 64 << 10, preallocateBytes: 64 << 10 },
  });
  nodes.quotaBytes = quotaBytes;
  const leader = nodes.awaitLeader();
  nodes.time.until(() => isActive(nodes.replica(leader).configuration, "lasting-requests"), 5_000);
  const other = nodes.ids.find((id) => id !== leader);
  /** All commands are in flight together. */
  const writeAll = (commands: readonly Command[], id: NodeId = leader): WriteAnswer[] => {
    const answers = new Map<number, WriteAnswer>();
    for (const [at, command] of commands.entries()) {
      nodes.replica(id).write(encodeCommand(command), (answer) => answers.set(at, answer));
    }
    nodes.time.until(() => answers.size === commands.length, 1_000);
    return commands.map((_, at) => must(answers.get(at), "it has come"));
  };
  const write = (command: Command, id?: NodeId): WriteAnswer =>
    must(writeAll([command], id)[0], "it has an answer");
  const size = (): number => nodes.replica(leader).info.dataBytes;
  /** Sends cycles of writes until all of one cycle are rejected. Returns the growth of the data. */
  const flood = (cycle: () => Command[]): number => {
    const before = size();
    while (writeAll(cycle()).some(({ ok }) => ok)) {
      assert.ok(size() - before < 2 * reserveBytes, "the growth has no bound");
    }
    return size() - before;
  };
  const put = (key: string, bytes: number, id?: NodeId): WriteAnswer =>
    write({ op: "put", key, value: new Uint8Array(bytes), contentType: null }, id);
  /** Returns the number of values that were accepted. */
  const fill = (bytes: number): number => {
    let count = 0;
    while (count * bytes < 2 * quotaBytes && put(`k${count}`, bytes).ok) count++;
    return count;
  };
  return {
    nodes,
    leader,
    follower: must(other, "there are three"),
    write,
    writeAll,
    put,
    fill,
    size,
    flood,
  };
}

const reserveBytes = 4 << 20;
let keyCount = 0;

/** The idempotency key is long, so that few writes use up a reserve. */
const forDay = (command: PlainCommand) =>
  ({
    op: "once",
    requestKey: `${keyCount++}`.padEnd(255, "."),
    fingerprint: new Uint8Array(32),
    command,
  }) as const;
const forMinutes = (command: PlainCommand) => ({ ...forDay(command), isShortLived: true }) as const;

const times = <T>(count: number, make: (at: number) => T): T[] =>
  Array.from({ length: count }, (_, at) => make(at));
const putOf = (key: string, bytes: number) =>
  ({ op: "put", key, value: new Uint8Array(bytes), contentType: null }) as const;
const deleteOf = (key: string) => ({ op: "delete", key }) as const;
const doing = (...then: TransactionOperation[]): TransactionCommand => ({
  op: "transaction",
  conditions: [],
  then,
  otherwise: [],
});
const succeeded = (answer: WriteAnswer): boolean =>
  answer.ok && answer.result.op === "transaction" && answer.result.succeeded;

const jobState = { attempt: 0, retryMs: [] };
const taken = { ...jobState, attempt: 1, isTaken: true } as const;
const jobValue = { value: new Uint8Array(1), contentType: null };
const addingJob = (id: string): TransactionCommand =>
  doing(
    ...rowsOfJob("mail", jobToken(1, id), { state: jobState, ...jobValue }).map(
      (row) => ({ op: "put", ...row }) as const,
    ),
  );
const takingJob = (id: string): TransactionCommand =>
  moveOf("mail", { from: jobToken(1, id), to: jobToken(2, id), state: taken });

test("writes are rejected as soon as the data is above the quota, through every node", () => {
  const { nodes, leader, follower, put, fill } = cluster();
  const count = fill(10_000);
  assert.ok(count >= 75 && count <= 100, `${count} values`);
  assert.equal(put("more", 1), overQuota);
  assert.equal(put("more", 1, follower), overQuota);
  const { dataBytes } = nodes.replica(leader).info;
  assert.ok(dataBytes > quotaBytes && dataBytes < quotaBytes + 30_000, `${dataBytes} bytes`);
  const failure = writeFailure(overQuota, nodes.replica(follower));
  assert.is(failure.code, "no_space");
  assert.match(failure.detail, /quota of 1000000 bytes.*delete keys.*--max-bytes/);
});

test("deletes are accepted above the quota, and writes right after them", () => {
  const { follower, write, put, fill } = cluster();
  fill(10_000);
  for (const key of ["k1", "k2", "k3"]) assert.ok(write({ op: "delete", key }, follower).ok);
  assert.ok(put("more", 100).ok);
});

test("a quota that is raised, lowered or removed counts at once", () => {
  const { nodes, put } = cluster();
  assert.ok(put("large", 200_000).ok);
  nodes.quotaBytes = 150_000;
  assert.equal(put("k", 1), overQuota);
  nodes.quotaBytes = 500_000;
  assert.ok(put("k", 400_000).ok);
  nodes.quotaBytes = null;
  assert.ok(put("k", 1).ok);
});

test("a key that is overwritten counts once, and with its newest size", () => {
  const { nodes, put } = cluster();
  for (let count = 0; count < 30; count++) assert.ok(put("k", 100_000).ok, `put ${count}`);
  assert.ok(put("k", quotaBytes).ok);
  nodes.time.run(50);
  assert.equal(put("other", 1), overQuota);
});

test("without a quota, the size includes new keys before their flush", () => {
  const { nodes, leader, put, write } = cluster();
  nodes.quotaBytes = null;
  nodes.time.run(100);
  const { info } = nodes.replica(leader);
  const before = info.dataBytes;
  put("a", 5_000);
  put("a", 7_000);
  put("b", 1_000);
  write({ op: "delete", key: "b" });
  assert.is(info.dataBytes - before, 7_001);
});

test("above the quota, a write is accepted unless it makes the data larger", () => {
  const { nodes, follower, write, put } = cluster();
  for (const key of ["a", "b", "c"]) put(key, 10_000);
  nodes.quotaBytes = 1;
  const isMissing = { kind: "exists", key: "a", not: true } as const;
  const accepted = [
    putOf("a", 10_000),
    forMinutes(putOf("a", 5_000)),
    doing(deleteOf("b"), putOf("d", 10_000)),
    transactionOf([isMissing], putOf("e", 10_000)),
    doing({ op: "touch", key: "c", ttlMs: 60_000 }),
    forDay(doing({ op: "getdel", key: "c" })),
    forMinutes({ op: "deno", database: "", checks: [], mutations: [{ op: "delete", key: "k" }] }),
  ];
  for (const [at, each] of accepted.entries()) assert.ok(write(each, follower).ok, `write ${at}`);
  const rejected = [
    putOf("a", 5_001),
    doing(deleteOf("a"), putOf("f", 5_001)),
    doing(deleteOf("missing"), putOf("f", 0)),
    doing({ op: "append", key: "a", value: new Uint8Array(1) }),
    addingJob("new"),
  ];
  for (const each of rejected) assert.equal(write(each, follower), overQuota);
});

test("a chain of batches is accepted or rejected as a whole", () => {
  const { nodes, follower, writeAll, put } = cluster();
  put("a", 10);
  nodes.quotaBytes = 1;
  const chain = (last: TransactionOperation) => {
    const entry = { op: "batch", transactions: [doing(deleteOf("a"))] } as const;
    const first = forMinutes({ ...entry, after: null, hasNext: true });
    const end = { op: "batch", transactions: [doing(last)], hasNext: false } as const;
    return [first, forMinutes({ ...end, after: first.requestKey })];
  };
  assert.equal(writeAll(chain(putOf("a", 11)), follower), [overQuota, overQuota]);
  assert.equal(writeAll(chain(deleteOf("a")).slice(0, 1), follower), [overQuota]);
  const results = writeAll(chain(deleteOf("a")), follower).map((each) => each.ok && each.result.op);
  assert.equal(results, ["batch", "batch"]);
});

test("deletes of missing keys use a quarter of the reserve, and stop no lease, job or delete", () => {
  const { nodes, write, put, flood } = cluster();
  const granted = write(doing({ op: "leaseGrant", ttlMs: 600_000 }));
  const lease = granted.ok && granted.result.op === "transaction" ? granted.result.revision : 0;
  write(addingJob("a"));
  put("k", 1);
  const first = forMinutes(putOf("once", 1));
  const answer = write(first);
  nodes.quotaBytes = 1;
  const growth = flood(() => times(100, () => forMinutes(deleteOf("missing"))));
  assert.ok(growth > reserveBytes / 5 && growth < reserveBytes / 3, `${growth} bytes`);
  const back = moveOf("mail", { from: jobToken(2, "a"), to: jobToken(3, "a"), state: jobState });
  const work = [
    doing({ op: "leaseRenew", lease }),
    forMinutes(doing({ op: "leaseRenew", lease })),
    takingJob("a"),
    forMinutes(back),
    forDay(finishOf("mail", jobToken(3, "a"))),
    forDay(doing(deleteOf("k"))),
    forDay(doing({ op: "leaseRevoke", lease })),
  ];
  for (const [at, each] of work.entries()) assert.ok(succeeded(write(each)), `write ${at}`);
  assert.equal(write(first), answer, "a repeated request gets its result");
});

test("when renewals have used their part of the reserve, jobs are still worked off and objects deleted", () => {
  const { nodes, leader, write, writeAll, flood } = cluster();
  const ids = times(200, (at) => `job-${at}`);
  writeAll(ids.map(addingJob));
  write(putOf("k", 1));
  write(putOf("cart/ada", 2));
  nodes.quotaBytes = 1;
  const touch = { op: "touch", key: "k", ttlMs: 600_000 } as const;
  const growth = flood(() => times(200, () => forMinutes(doing(touch))));
  assert.ok(growth > 0.6 * reserveBytes && growth < 0.9 * reserveBytes, `${growth} bytes`);
  const deletion = objectDeletionOf(deletionPlace("cart", "ada"), 1).map((each) =>
    each.op === "put"
      ? { ...putOf(each.key, 0), value: new TextEncoder().encode(each.value) }
      : deleteOf("key" in each ? each.key : ""),
  );
  assert.ok(succeeded(write(forMinutes(doing(...deletion)))));
  assert.ok(writeAll(ids.map(takingJob)).every(succeeded));
  const found = { ...jobValue, key: "" } as Parameters<typeof lastMoveOf>[1]["found"];
  const ends = ids.map((id, at) => {
    const token = jobToken(2, id);
    return at % 2 === 0
      ? forDay(finishOf("mail", token))
      : lastMoveOf("mail", { token, state: taken, found, clocks: { logMs: 3, wallMs: 3 } });
  });
  assert.ok(writeAll(ends).every(succeeded));
  const key = dueKey("mail", jobToken(2, "job-1"));
  assert.equal(nodes.replica(leader).machine.lookup({ type: "get", key }), {
    type: "get",
    row: null,
  });
});

test("exchanges in flight take and finish jobs when the reserve is used up", () => {
  const { nodes, write, writeAll, flood } = cluster();
  writeAll(times(200, (at) => addingJob(`job-${at}`)));
  write(putOf("k", 1));
  nodes.quotaBytes = 1;
  flood(() => times(200, () => forMinutes(doing({ op: "touch", key: "k", ttlMs: 600_000 }))));
  const exchange = {
    op: "nextJobs",
    queue: "mail",
    finish: [],
    take: 2,
    leaseMs: 600_000,
  } as const;
  const resultsOf = (answers: readonly WriteAnswer[]) =>
    answers
      .flatMap((each) => (each.ok && each.result.op === "transaction" ? each.result.results : []))
      .filter((result) => result.op === "nextJobs");
  const tokens = resultsOf(writeAll(times(100, () => doing(exchange)))).map((each) => each.taken);
  assert.is(new Set(tokens.flat()).size, 200);
  const ends = resultsOf(
    writeAll(tokens.map((finish) => forMinutes(doing({ ...exchange, finish })))),
  );
  assert.equal(
    ends.flatMap(({ finished }) => finished),
    times(200, () => true),
  );
});

test("a backlog whose idempotency keys are larger than the reserve is worked off without a rejection", () => {
  const { nodes, writeAll, size } = cluster();
  nodes.quotaBytes = null;
  const cycles = times(8, (cycle) => times(200, (at) => `${cycle}-${at}`));
  for (const ids of cycles) writeAll(ids.map(addingJob));
  nodes.time.run(20_000);
  nodes.quotaBytes = 1;
  const before = size();
  for (const ids of cycles) {
    assert.ok(writeAll(ids.map((id) => forDay(takingJob(id)))).every(succeeded));
    assert.ok(
      writeAll(ids.map((id) => forDay(finishOf("mail", jobToken(2, id))))).every(succeeded),
    );
  }
  assert.ok(size() - before > reserveBytes / 4, "keys with a day's life have only a quarter");
});

test("writes in flight cannot each free the same value", () => {
  const { nodes, writeAll, put, size } = cluster();
  put("large", 500_000);
  nodes.quotaBytes = 1;
  const before = size();
  writeAll(times(30, (at) => doing(deleteOf("large"), putOf(`copy${at}`, 499_000))));
  nodes.time.run(100);
  assert.ok(size() - before <= reserveBytes, `${size() - before} bytes`);
});

test("writes in flight cannot add data behind a condition that does not hold yet", () => {
  const { nodes, writeAll, put, size } = cluster();
  put("flag", 1);
  nodes.quotaBytes = 1;
  const before = size();
  const isMissing = { kind: "exists", key: "flag", not: true } as const;
  const puts = times(30, (at) => transactionOf([isMissing], putOf(`k${at}`, 500_000)));
  writeAll([deleteOf("flag"), ...puts]);
  assert.ok(size() - before <= reserveBytes, `${size() - before} bytes`);
});

test("a transaction that deletes and then fails has freed nothing", () => {
  const { nodes, put, flood } = cluster();
  for (const key of ["text", "k"]) put(key, 100);
  nodes.quotaBytes = 1;
  const fails = doing(deleteOf("k"), { op: "incr", key: "text", by: 1n, min: null, max: null });
  assert.ok(flood(() => times(100, () => forDay(fails))) < reserveBytes / 3);
});

test("the rejection says how much is idempotency keys, and when that space is free", () => {
  const { nodes, follower, write, writeAll, put, size } = cluster();
  const count = (): Command => ({
    ...forDay(doing({ op: "incr", key: "n", by: 1n, min: null, max: null })),
    requestKey: `${(keyCount * 7_919) % 10_007}`.padEnd(36, "."),
  });
  while (size() <= quotaBytes) writeAll(times(100, count));
  assert.ok(write(deleteOf("n")).ok);
  assert.equal(put("k", 1), overQuota);
  const { detail } = writeFailure(overQuota, nodes.replica(follower));
  const said =
    /keys and values take about ([\d.]+) (K?B), and \d+ idempotency keys take about .*, which is free again in 48 h/.exec(
      detail,
    );
  assert.ok(said !== null && (said[2] === "B" || Number(said[1]) < 100), detail);
});

test("a state may shrink although the record of its deleted fields grows by more", () => {
  const { nodes, write } = cluster();
  write(putOf("cart/ada", 30));
  nodes.quotaBytes = 1;
  const record = (bytes: number) => putOf(deletedFieldsKey("cart/ada"), bytes);
  const call = (stateBytes: number, recordBytes: number) =>
    write(forMinutes(doing(putOf("cart/ada", stateBytes), record(recordBytes))));
  assert.ok(succeeded(call(24, 11)));
  assert.ok(succeeded(call(18, 21)));
  assert.equal(call(19, 31), overQuota);
  assert.equal(write(record(100)), overQuota);
});

test("a hold of dates can be ended above the quota", () => {
  const { nodes, write } = cluster();
  write(doing({ op: "holdDates" }));
  nodes.quotaBytes = 1;
  assert.ok(succeeded(write(forMinutes(doing({ op: "resumeDates" })))));
});

test.run();
