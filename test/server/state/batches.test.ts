/** Independent transactions in one log entry, and chains of such entries on real nodes. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { MapRequests } from "../../../lab/state/map-requests.ts";
import { MapRows } from "../../../lab/state/map-rows.ts";
import { must } from "../../../server/base/assert.ts";
import { index } from "../../../server/raft/entry.ts";
import { entriesOf, type BatchCommand } from "../../../server/state/commands/batch.ts";
import {
  decodeCommand,
  encodeCommand,
  takesRoom,
} from "../../../server/state/commands/command-codec.ts";
import type { Command } from "../../../server/state/commands/command.ts";
import { prefixRange } from "../../../server/state/commands/key-range.ts";
import {
  transactionOf,
  type TransactionCommand,
} from "../../../server/state/commands/transaction.ts";
import { rulesIn } from "../../../server/state/rules.ts";
import { execute } from "../../../server/state/keys/execute.ts";
import { knownFeatures } from "../../../server/state/features/known-features.ts";
import { requestKeptMs } from "../../../server/state/port/stored-requests.ts";
import type { TransactEachAnswer } from "../../../server/store/store.ts";
import { SimulatedNodes } from "../nodes-scene.ts";
import { storeOf, untilSettled } from "../simulated-store.ts";

const put = (key: string, bytes = 1) =>
  transactionOf([], { op: "put", key, value: new Uint8Array(bytes), contentType: null });
const get = (key: string) => transactionOf([], { op: "get", key });
const remove = (key: string) => transactionOf([], { op: "delete", key });
const incr = (key: string) => transactionOf([], { op: "incr", key, by: 1n, min: null, max: null });
const ifExists = (key: string, then: TransactionCommand): TransactionCommand => ({
  ...then,
  conditions: [{ kind: "exists", key, not: false }],
});

const batch = (transactions: TransactionCommand[], chain: Partial<BatchCommand> = {}) =>
  ({ op: "batch", transactions, after: null, hasNext: false, ...chain }) as const;

const once = (requestKey: string, command: BatchCommand, fingerprintByte = 0): Command => ({
  ...{ op: "once", requestKey, command },
  fingerprint: new Uint8Array(32).fill(fingerprintByte),
});

function machine() {
  const [rows, requests] = [new MapRows(new Map()), new MapRequests()];
  let at = 0;
  const run = (command: Command, timeMs = 0) =>
    execute(rows, requests, {
      ...{ command, entry: { index: index(++at), timeMs } },
      rules: rulesIn({ features: ["result-codes", "lasting-requests"] }),
    });
  return { rows, requests, run };
}

test("a transaction that reads more of its own put than a batch allows changes nothing", () => {
  const { rows, run } = machine();
  const then = [put("a"), put("b", 5_000), get("b")].flatMap((each) => each.then);
  const result = run(batch([{ ...get("b"), then }]));
  assert.is(result.op === "batch" && result.results[0]?.op, "failed");
  assert.equal([rows.get("a"), rows.get("b")], [null, null]);
});

test("a transaction goes into the first entry that keeps the order on its keys", () => {
  assert.equal(entriesOf([incr("a"), put("b"), incr("a"), incr("a"), put("c")]), [0, 0, 1, 2, 0]);
  assert.equal(entriesOf([get("a"), ifExists("a", put("b")), put("a"), get("a")]), [0, 0, 1, 2]);
  const later = [put("a"), ifExists("a", get("b")), get("b"), put("b")];
  assert.equal(entriesOf(later), [0, 1, 0, 2]);
});

test("the stored form of a batch and of its result never changes", () => {
  const command = batch([remove("a")], { after: "r", hasNext: true });
  const stored = "9409d90172c3dc0001dc0000dc000102d90161dc0000";
  assert.is(Buffer.from(encodeCommand(command)).toString("hex"), stored);
  assert.equal(decodeCommand(Buffer.from(stored, "hex")), command);
  const { requests, run } = machine();
  run(once("r", batch([remove("a")])));
  const result = "09dc000103c3d30000000000000001dc000102d30000000000000000";
  assert.is(Buffer.from(requests.find("r")?.answer ?? []).toString("hex"), result);
});

test("every node refuses a batch that could write a key twice, or read what it writes", () => {
  const many = { ...put("a"), then: Array(17).fill(put("a").then[0]) };
  const wrong = [
    [put("a"), remove("a")],
    [get("a"), put("a")],
    [put("a"), ifExists("a", put("b"))],
    [put("a"), { ...put("b"), otherwise: remove("a").then }],
    [put("a"), transactionOf([], { op: "deleteRange", range: prefixRange("b"), limit: null })],
    [transactionOf([], { op: "range", range: prefixRange("b"), limit: 1 })],
    [transactionOf([], { op: "leaseRevoke", lease: 1 })],
    [many],
    Array.from({ length: 129 }, (_, at) => put(`${at}`)),
  ];
  for (const each of wrong) assert.is(decodeCommand(encodeCommand(batch(each))).op, "refused");
});

test("a transaction that fails does not concern the others", () => {
  const { rows, run } = machine();
  run(batch([put("text"), put("large", 5_000)]));
  const result = run(batch([incr("text"), get("large"), ifExists("nobody", put("a")), put("b")]));
  assert.ok(result.op === "batch");
  assert.equal(
    result.results.map((each) =>
      each.op === "failed" ? Object.values(each.why)[0] : each.succeeded,
    ),
    ["notAnInteger", "resultsTooLarge", false, true],
  );
  assert.equal([rows.get("a"), rows.get("b")?.revision], [null, 2]);
});

test("a transaction that fails changes nothing, wherever its reads are", () => {
  const { rows, run } = machine();
  run(batch([put("text"), put("large", 5_000)]));
  const failing = [
    [get("large"), put("a")],
    [put("a"), get("large")],
    [get("text"), put("a"), incr("text")],
  ];
  for (const parts of failing) {
    const result = run(batch([{ ...put("a"), then: parts.flatMap(({ then }) => then) }]));
    assert.equal([result.op === "batch" && result.results[0]?.op, rows.get("a")], ["failed", null]);
  }
});

test("the results of a batch stay with its key, however large they are together", () => {
  const { requests, run } = machine();
  const keys = Array.from({ length: 128 }, (_, at) => `${at}`);
  run(batch(keys.map((key) => put(key, 4_000))));
  const first = run(once("r", batch(keys.map(get))));
  assert.ok(must(requests.find("r"), "it is stored").answer.byteLength > 128 * 4_000);
  run(batch(keys.map(remove)));
  assert.equal(run(once("r", batch(keys.map(get)))), first);
});

test("an entry of a chain is executed only after the one before it, and then once", () => {
  const { rows, run } = machine();
  const outOfOrder = { op: "mismatch", why: "out of order" };
  const second = once("r 1", batch([incr("a")], { after: "r" }));
  assert.equal([run(second), rows.get("a")], [outOfOrder, null]);
  run(once("r", batch([incr("a")], { hasNext: true })));
  assert.equal(run(once("s 1", batch([incr("a")], { after: "r" }), 1)), outOfOrder);
  assert.equal(run(second), run(second));
  assert.is(new TextDecoder().decode(rows.get("a")?.value), "2");
  const late = once("r 2", batch([incr("a")], { after: "r 1" }));
  assert.equal(run(late, requestKeptMs), outOfOrder);
});

test("a batch of deletes takes no room", () => {
  const deletes = [remove("a"), ifExists("b", remove("b"))];
  const all = [batch(deletes), batch([...deletes, put("c")])];
  assert.equal(
    all.map((each) => takesRoom(encodeCommand(each))),
    [false, true],
  );
});

function cluster(features: readonly string[] = knownFeatures, limits = {}) {
  const nodes = new SimulatedNodes({ count: 3, features, limits });
  const leader = nodes.awaitLeader();
  nodes.time.run(2_000);
  const follower = must(
    nodes.ids.find((id) => id !== leader),
    "there are followers",
  );
  return { nodes, store: storeOf(nodes, follower) };
}

function counted(answer: TransactEachAnswer) {
  assert.ok(answer.ok, JSON.stringify(answer.ok || answer));
  const results = answer.results.flatMap((each) => (each.op === "failed" ? [] : each.results));
  return results.flatMap((each) => (each.op === "incr" ? [each] : []));
}

test("calls on one key get successive revisions, with any idempotency key or none", async () => {
  const { nodes, store } = cluster();
  for (const options of [{}, { idempotencyKey: "r" }, { idempotencyKey: "r".repeat(255) }]) {
    const calls = [incr("a"), incr("b"), incr("a"), incr("a")];
    const all = counted(await untilSettled(nodes, store.transactEach(calls, options)));
    const first = all[0]?.revision ?? 0;
    assert.equal(
      all.map(({ revision }) => revision - first),
      [0, 0, 1, 2],
    );
  }
});

test("if the leader misses the first entry of a chain, no later one overtakes it", async () => {
  const { nodes, store } = cluster(knownFeatures, { appendBytesMax: 1 });
  let forwards = 0;
  nodes.onMessage = (_from, _to, { type }) => (type === "forward" && forwards++ === 0 ? "lost" : 1);
  const ask = () =>
    untilSettled(nodes, store.transactEach([incr("a"), incr("a")], { idempotencyKey: "r" }));
  const failed = await ask();
  assert.equal([failed.ok, !failed.ok && failed.outcome, forwards], [false, "unknown", 2]);
  const found = await untilSettled(nodes, store.get("a"));
  assert.is(found.ok && found.row, null);
  const all = counted(await ask());
  assert.equal(
    all.map(({ value }) => value),
    [1n, 2n],
  );
  assert.equal(counted(await ask()), all);
});

test("a chain of which only a part is accepted has the outcome unknown", async () => {
  const { nodes, store } = cluster(knownFeatures, { pendingWritesMax: 2 });
  const calls = [incr("a"), incr("a"), incr("a")];
  const failed = await untilSettled(nodes, store.transactEach(calls, { idempotencyKey: "r" }));
  assert.equal(!failed.ok && [failed.code, failed.outcome], ["overloaded", "unknown"]);
});

const own = { hasOwnRevisions: true, idempotencyKey: "r" };

test("no call overtakes a read that is too large for a batch, also in a retry", async () => {
  const { nodes, store } = cluster();
  const calls = [put("b", 5_000), get("b"), incr("n"), put("a", 5_000), get("a"), remove("a")];
  const ask = async () => {
    const answer = await untilSettled(nodes, store.transactEach([...calls, incr("n")], own));
    return answer.ok && answer.results.map(({ op }) => op === "failed");
  };
  const failed = [false, true, false, false, true, true, true];
  assert.equal(await ask(), failed);
  await untilSettled(nodes, store.put("a", Uint8Array.of(1)));
  assert.equal(await ask(), failed);
  const found = await untilSettled(nodes, store.get("a"));
  assert.is(found.ok && found.row?.value.length, 1);
});

test("if the leader changes in the middle of a chain, a retry executes each call once", async () => {
  const { nodes, store } = cluster(knownFeatures, { appendBytesMax: 1 });
  const leader = nodes.awaitLeader();
  let forwards = 0;
  nodes.onMessage = (_from, _to, { type }) => (type === "forward" && forwards++ >= 20 ? "lost" : 1);
  const calls = Array.from({ length: 40 }, () => incr("a"));
  const ask = () => untilSettled(nodes, store.transactEach(calls, own));
  const count = async () => {
    const found = await untilSettled(nodes, store.get("a"));
    return found.ok && new TextDecoder().decode(found.row?.value);
  };
  const failed = await ask();
  assert.equal([!failed.ok && failed.outcome, await count()], ["unknown", "20"]);
  nodes.onMessage = (from, to) => (from === leader || to === leader ? "lost" : 1);
  nodes.time.run(5_000);
  const all = counted(await ask());
  assert.equal(
    all.map(({ value }) => Number(value)),
    calls.map((_, at) => at + 1),
  );
  assert.equal([counted(await ask()), await count()], [all, "40"]);
});

test("a write of Deno KV in a chain is executed only after the write before it", () => {
  const { run } = machine();
  const linked = (requestKey: string, after: string | null): Command => {
    const link = { after, hasNext: after === null };
    const command = { op: "deno", database: "d", checks: [], mutations: [], link } as const;
    const logged = { op: "once", requestKey, command, fingerprint: new Uint8Array(32) } as const;
    assert.equal(decodeCommand(encodeCommand(command)), command);
    return logged;
  };
  const [first, second] = [linked("r", null), linked("r 1 ", "r")];
  assert.equal(
    [second, first, second].map((each) => run(each).op),
    ["mismatch", "deno", "deno"],
  );
});

test.run();
