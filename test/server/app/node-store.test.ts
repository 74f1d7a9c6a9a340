/** What a node's own client answers: what it may say depends on what the node can know. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { notValid } from "../../../server/api/access/refusals.ts";
import { KnownToken } from "../../../server/api/access/token-table.ts";
import { hashOf } from "../../../server/api/access/token-text.ts";
import { bytesOf } from "../../../client/values/bytes.ts";
import { defaultLimits } from "../../../server/limits.ts";
import { must } from "../../../server/base/assert.ts";
import { nodeId, type NodeId } from "../../../server/raft/entry.ts";
import type { TransactionCommand } from "../../../server/state/commands/transaction.ts";
import type { WatchBatches } from "../../../server/store/watching.ts";
import { SimulatedNodes } from "../nodes-scene.ts";
import { untilSettled, storeOf } from "../simulated-store.ts";

/** A put through `id` that is acknowledged. */
function put(nodes: SimulatedNodes, id: NodeId, key: string): void {
  const call = nodes.put(id, key, "v");
  nodes.time.until(() => call.answer?.ok === true, 1_000);
}

/** `id` started anew and alone: its state has the key `old`, and only its log has `new`. */
function startedBehindItsLog(nodes: SimulatedNodes): NodeId {
  const leader = nodes.awaitLeader();
  const id = must(
    nodes.ids.find((other) => other !== leader),
    "there are followers",
  );
  put(nodes, leader, "old");
  nodes.time.until(() => nodes.host(id).machine.has("old"), 1_000);
  nodes.host(id).machine.sync();
  // Without its acknowledgement it is told of no commit; the third node makes the majority.
  nodes.onMessage = (from, _to, message) =>
    from === id && message.type === "appendAccepted" ? 0 : 1;
  put(nodes, leader, "new");
  const { lastLogIndex } = nodes.replica(leader).info;
  nodes.time.until(() => nodes.replica(id).info.lastLogIndex === lastLogIndex, 1_000);
  nodes.crash(id);
  nodes.onMessage = (from, to) => (from === id || to === id ? 0 : 1);
  nodes.start(id);
  return id;
}

/** Four puts that are `bytes` as one command, or a few less than their frame. */
function largeTransaction(bytes: number): TransactionCommand {
  const value = new Uint8Array(Math.floor(bytes / 4));
  const puts = ["a", "b", "c", "d"].map(
    (key) => ({ op: "put", key, value, contentType: null }) as const,
  );
  return { op: "transaction", conditions: [], then: puts, otherwise: [] };
}

test("a transaction that only reads adds no entry to the log, unless it has an idempotency key", async () => {
  const nodes = new SimulatedNodes({ count: 3 });
  const leader = nodes.awaitLeader();
  const follower = must(
    nodes.ids.find((id) => id !== leader),
    "there are followers",
  );
  const store = storeOf(nodes, follower);
  put(nodes, leader, "a");
  const { lastLogIndex } = nodes.replica(leader).info;
  const reads: TransactionCommand = {
    op: "transaction",
    conditions: [{ kind: "exists", key: "a", not: false }],
    then: [
      { op: "get", key: "a" },
      { op: "range", range: { start: "b", end: "c" }, limit: 1 },
    ],
    otherwise: [{ op: "get", key: "none" }],
  };
  const found = await untilSettled(nodes, store.transact(reads));
  const written = { revision: lastLogIndex, createRevision: lastLogIndex };
  const row = { key: "a", value: bytesOf("v"), contentType: null, ...written };
  assert.equal(found, {
    ok: true,
    succeeded: true,
    results: [
      { op: "get", row },
      { op: "range", rows: [], more: false },
    ],
    revision: lastLogIndex,
  });
  assert.is(nodes.replica(leader).info.lastLogIndex, lastLogIndex);
  const once = await untilSettled(nodes, store.transact(reads, { idempotencyKey: "k" }));
  assert.is(once.ok && once.revision, lastLogIndex + 1);
  nodes.onMessage = () => 0;
  nodes.time.run(5_000);
  const failed = await untilSettled(nodes, store.transact(reads));
  assert.equal(!failed.ok && [failed.code, failed.outcome], ["no_leader", "not_applied"]);
});

test("a transaction that is more than 4 MiB as one command is refused, and its body named", async () => {
  const nodes = new SimulatedNodes({ count: 1 });
  const id = nodes.awaitLeader();
  const client = storeOf(nodes, id);
  const { commandBytesMax } = defaultLimits;
  const refused = await client.transact(largeTransaction(commandBytesMax));
  assert.ok(!refused.ok);
  assert.equal([refused.code, refused.field], ["too_large", "body"]);
});

test("visitors of a web page cannot take the places of all other watchers", async () => {
  const nodes = new SimulatedNodes({ count: 1 });
  const store = storeOf(nodes, nodes.awaitLeader());
  const rights = { watch: ["news/"] };
  const stored = { name: "page", hash: hashOf("page"), rights, madeMs: 0, expiresMs: 1 };
  const page = store.ownedBy(new KnownToken("page", 1, stored), notValid);
  const news = { prefix: "news/", since: 1 };
  for (let count = 0; count < 6_400; count++) assert.ok((await page.watch(news)).ok);
  const one = await page.watch(news);
  assert.is(one.ok ? null : one.code, "overloaded");
  assert.ok((await store.watch(news)).ok);
});

test("a local read does not call a key missing while the log may hold it", async () => {
  const nodes = new SimulatedNodes({ count: 3 });
  const id = startedBehindItsLog(nodes);
  nodes.time.run(100);
  const answer = await storeOf(nodes, id).get("new", { level: "local" });
  assert.ok(!answer.ok);
  assert.is(answer.code, "stale");
  assert.match(answer.detail, /just started.*log/);
});

test("a local read of a row that is there is answered, whatever the log may hold", async () => {
  const nodes = new SimulatedNodes({ count: 3 });
  const id = startedBehindItsLog(nodes);
  const answer = await storeOf(nodes, id).get("old", { level: "local" });
  assert.ok(answer.ok);
  assert.is(answer.row?.key, "old");
});

test("once a leader was heard and the log applied, a missing key is missing", async () => {
  const nodes = new SimulatedNodes({ count: 3 });
  const id = startedBehindItsLog(nodes);
  nodes.onMessage = () => 1;
  nodes.time.until(() => nodes.host(id).machine.has("new"), 5_000);
  const client = storeOf(nodes, id);
  const missing = await client.get("none", { level: "local" });
  assert.ok(missing.ok);
  assert.is(missing.row, null);
  const found = await client.get("new", { level: "local" });
  assert.ok(found.ok);
  assert.is(found.row?.key, "new");
});

/** Everything that a watch gives, as it comes. */
function watched(batches: WatchBatches): string[] {
  const events: string[] = [];
  const read = async (): Promise<void> => {
    for await (const batch of batches) events.push(...batch.map(({ type }) => type));
  };
  void read();
  return events;
}

test("several keys are read at once, and together see every write before", async () => {
  const nodes = new SimulatedNodes({ count: 3 });
  const leader = nodes.awaitLeader();
  const follower = must(
    nodes.ids.find((id) => id !== leader),
    "there are followers",
  );
  const client = storeOf(nodes, follower);
  put(nodes, leader, "a");
  put(nodes, leader, "b");
  const found = await untilSettled(nodes, client.getMany(["b", "nobody", "a"]));
  assert.ok(found.ok);
  assert.equal(
    found.rows.map((row) => row?.key),
    ["b", undefined, "a"],
  );
  nodes.onMessage = () => 0;
  const cut = await untilSettled(nodes, client.getMany(["a"]));
  assert.equal([cut.ok, !cut.ok && cut.code], [false, "no_leader"]);
});

test("a node that hears of no leader says so to who begins to watch, and no sign to who does", async () => {
  const nodes = new SimulatedNodes({ count: 3 });
  const leader = nodes.awaitLeader();
  const id = must(
    nodes.ids.find((other) => other !== leader),
    "there are followers",
  );
  const client = storeOf(nodes, id);
  const watch = await untilSettled(nodes, client.watch({ prefix: "", since: 0 }));
  assert.ok(watch.ok);
  const events = watched(watch.batches);
  const run = async (seconds: number): Promise<void> => {
    for (let passed = 0; passed < seconds * 100; passed++) {
      nodes.time.run(10);
      await Promise.resolve();
    }
  };
  await run(11);
  assert.equal(events, ["progress", "progress", "progress"]);
  nodes.onMessage = (from, to) => (from === id || to === id ? 0 : 1);
  put(nodes, leader, "elsewhere");
  await run(20);
  assert.equal(events, ["progress", "progress", "progress"]);
  const other = await untilSettled(nodes, client.watch({ prefix: "", since: 1 }));
  assert.ok(!other.ok && other.code === "no_leader");
  nodes.onMessage = () => 1;
  await run(11);
  assert.equal(events.slice(3, 5), ["put", "progress"]);
});

test("a log is given up as far as the state stands for it, and nobody needs it", async () => {
  const nodes = new SimulatedNodes({ count: 3 });
  const leader = nodes.awaitLeader();
  const slow = must(
    nodes.ids.find((other) => other !== leader),
    "there are followers",
  );
  for (let i = 0; i < 50; i++) put(nodes, leader, `k${i}`);
  nodes.onMessage = (_from, to, { type }) => (to === slow && type === "append" ? 0 : 1);
  const needed = nodes.replica(slow).info.lastLogIndex;
  for (let i = 0; i < 150; i++) put(nodes, leader, `k${i}`);
  const client = storeOf(nodes, leader);
  const held = await untilSettled(nodes, client.compact());
  assert.ok(held.ok);
  assert.is(held.revision, nodes.replica(leader).appliedIndex);
  assert.is(held.snapshotIndex, held.revision, "it is durable now");
  assert.is(held.oldestRevision, held.revision);
  assert.ok(held.firstLogIndex <= needed + 1, "a follower that answers lacks the rest");
  const watch = await client.watch({ since: 5 });
  assert.ok(!watch.ok && watch.code === "compacted");
  nodes.onMessage = () => 1;
  const { lastLogIndex } = nodes.replica(leader).info;
  nodes.time.until(() => nodes.replica(slow).info.lastLogIndex === lastLogIndex, 5_000);
  const free = await untilSettled(nodes, client.compact(lastLogIndex - 10));
  assert.ok(free.ok && free.firstLogIndex > needed + 50);
  assert.ok(free.firstLogIndex <= lastLogIndex - 10 + 1);
  const { machine } = nodes.host(leader);
  machine.syncSome = () => "full";
  put(nodes, leader, "more");
  const late = client.compact();
  nodes.time.run(50);
  nodes.replica(leader).stop();
  assert.ok(
    (await untilSettled(nodes, late)).ok,
    "a request that waits gets its answer when the node stops",
  );
  const future = await untilSettled(nodes, client.compact(lastLogIndex + 9));
  assert.ok(!future.ok && future.code === "bad_request");
});

test("a change of members that names no revision is not refused for another change at the same time", async () => {
  const nodes = new SimulatedNodes({ count: 3 });
  const store = storeOf(nodes, nodes.awaitLeader());
  const add = (id: number) =>
    store.changeMembers({
      kind: "add",
      id: nodeId(id),
      raft: `node${id}:63000`,
      http: `node${id}:8000`,
    });
  const answers = await untilSettled(nodes, Promise.all([add(4), add(5)]));
  assert.equal(
    answers.map((answer) => answer.ok || answer.detail),
    [true, true],
  );
});

test.run();
