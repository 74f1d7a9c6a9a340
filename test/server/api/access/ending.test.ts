/** Watches and streams end when their access does: with their token, or when the first token closes the cluster. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Gate } from "../../../../server/api/access/gate.ts";
import { masterTokenOf } from "../../../../server/api/access/token-text.ts";
import { transactionOf } from "../../../../server/state/commands/transaction.ts";
import { nodeId } from "../../../../server/raft/entry.ts";
import type { Failure } from "../../../../server/store/failure.ts";
import type { Rights } from "../../../../server/store/tokens.ts";
import { TestStore } from "../../test-store.ts";
import { gateOf } from "../../raw-http.ts";
import { untilHolds } from "../../until-holds.ts";

/** A stream for a standby that sends a byte and then waits. */
const endless = () => {
  const seen = { canceled: 0 };
  const body = () =>
    new ReadableStream<Uint8Array>({
      start: (controller) => controller.enqueue(Uint8Array.of(1)),
      cancel: () => void seen.canceled++,
    });
  return { seen, body, follow: async () => ({ ok: true, body: body() }) as const };
};

function scene(masterTokens: () => readonly string[] = () => []) {
  const store = new TestStore();
  const { seen, follow } = endless();
  const gate = gateOf(store, { follow }, { masterTokens });
  const token = async (rights: Rights) => {
    const made = await store.tokens.create({ name: "t", rights });
    if (!made.ok) throw new Error(made.detail);
    return { id: made.token.id, text: made.text ?? "" };
  };
  return { store, gate, seen, token };
}

async function portOf(gate: Gate, text?: string) {
  const headers = new Headers(text === undefined ? {} : { authorization: `Bearer ${text}` });
  const admission = await gate.admit({ method: "GET", headers }, "/");
  if (!admission.ok) throw new Error(admission.detail);
  return admission.port;
}

const asked = { kind: "copy", name: "s", address: null, rateBytes: null, part: null } as const;

/** Reads the stream in the background. Resolves with the number of bytes when it has broken off. */
async function followed(port: Awaited<ReturnType<typeof portOf>>): Promise<Promise<number>[]> {
  const answer = await port.operations.follow(asked);
  if (!answer.ok) throw new Error(answer.detail);
  const reader = answer.body.getReader();
  const first = await reader.read();
  assert.equal(first.value, Uint8Array.of(1));
  const rest = async () => {
    try {
      await reader.read();
      return 0;
    } catch {
      return 1;
    }
  };
  return [rest()];
}

test("the stream to a standby breaks off when its token is revoked", async () => {
  const { store, gate, seen, token } = scene();
  const reader = await token({ read: [""] });
  const [broken] = await followed(await portOf(gate, reader.text));
  assert.is(seen.canceled, 0);
  await store.tokens.revoke(reader.id);
  assert.is(await broken, 1);
  assert.is(seen.canceled, 1, "the node does not go on to send");
});

async function endOf(reader: ReadableStreamDefaultReader<Uint8Array>): Promise<string> {
  try {
    while (!(await reader.read()).done);
    return "complete";
  } catch {
    return "broken off";
  }
}

test("the download of a backup breaks off when its token is revoked", async () => {
  const { store, token } = scene();
  await token({ admin: true });
  const { id, text } = await token({ admin: true });
  const { seen, body } = endless();
  const backup = async () => ({ ok: true, bytes: 2, body: body() }) as const;
  const { operations } = await portOf(gateOf(store, { backup }), text);
  const sent = await operations.backup([]);
  const making = operations.backup([]);
  await store.tokens.revoke(id);
  for (const answer of [sent, await making]) {
    assert.ok(answer.ok);
    if (answer.ok) assert.is(await endOf(answer.body.getReader()), "broken off");
  }
  assert.is(seen.canceled, 2, "the node keeps none of the files");
});

test("what began with the token of a secret ends when the nodes have another secret", async () => {
  const [former, next] = [1, 2].map((seed) => masterTokenOf(new Uint8Array(32).fill(seed)));
  assert.ok(former && next);
  let valid = [former];
  const { gate, seen, token } = scene(() => valid);
  await token({ admin: true });
  const port = await portOf(gate, former);
  const watch = await port.store.watch({ prefix: "" });
  const [broken] = await followed(port);
  valid = [former, next];
  gate.secretsChanged();
  assert.is(seen.canceled, 0, "while the secret is replaced, both are valid");
  valid = [next];
  gate.secretsChanged();
  assert.equal([await broken, seen.canceled], [1, 1]);
  const events: string[] = [];
  if (watch.ok) {
    for await (const batch of watch.batches)
      events.push(...batch.map((event) => (event.type === "over" ? event.failure.code : "")));
  }
  assert.is(events.at(-1), "unauthorized");
  const put = await port.store.put("k", Uint8Array.of(1));
  assert.is(put.ok ? "" : put.code, "unauthorized");
});

const noLeader: Failure = { ok: false, code: "no_leader", detail: "", outcome: "not_applied" };
const database = { checks: [], enqueues: [] };
const mutation = {
  ...{ key: Uint8Array.of(1), value: { data: Uint8Array.of(1), encoding: 3 }, mutationType: 1 },
  ...{ expireAtMs: 0n, sumMin: new Uint8Array(), sumMax: new Uint8Array(), sumClamp: false },
};

/** Begins requests that take several steps, and that have passed their check. `arrive` lets the last one continue. */
function begin(node: TestStore, { store, deno }: Awaited<ReturnType<typeof portOf>>) {
  // Deno's clients are kept waiting for a leader.
  node.failure = noLeader;
  const waiting = [
    deno.write("d", { ...database, mutations: [mutation] }),
    deno.read("d", [{ start: Uint8Array.of(1), end: Uint8Array.of(2), limit: 1, reverse: false }]),
    deno.watch("d", [Uint8Array.of(1)], new AbortController()),
  ];
  node.failure = null;
  const { promise, resolve: arrive } = Promise.withResolvers<void>();
  const refresh = node.refresh.bind(node);
  node.refresh = () => promise.then(refresh);
  const created = store.tokens.create({ name: "late", rights: { admin: true } });
  node.refresh = refresh;
  return { answers: [...waiting, created], arrive };
}

/** The clock of a node does not keep the process running while nothing else does. */
async function codesOf(answers: readonly Promise<{ ok: boolean; code?: string }>[]) {
  const codes: string[] = [];
  for (const [at, answer] of answers.entries()) {
    void answer.then(({ ok, code = "" }) => (codes[at] = ok ? "ok" : code));
  }
  await untilHolds("all are answered", () => Object.keys(codes).length === answers.length);
  return codes;
}

test("a request in several steps changes and shows nothing after its token was revoked", async () => {
  const { store, gate, token } = scene();
  await token({ admin: true });
  const { id, text } = await token({ admin: true });
  const port = await portOf(gate, text);
  const { answers, arrive } = begin(store, port);
  await store.tokens.revoke(id);
  const rows = store.rows.size;
  arrive();
  assert.equal(
    await codesOf(answers),
    answers.map(() => "unauthorized"),
  );
  assert.is(store.rows.size, rows);
});

test("the members are not changed for a token that was revoked while they were read", async () => {
  const { store, gate, token } = scene();
  await token({ admin: true });
  const { id, text } = await token({ admin: true });
  const port = await portOf(gate, text);
  const changed = port.store.changeMembers({ kind: "remove", id: nodeId(3) });
  await store.tokens.revoke(id);
  const answer = await changed;
  assert.equal([answer.ok ? "ok" : answer.code, store.changes], ["unauthorized", []]);
});

test("the members are not changed without a token if the cluster was closed while they were read", async () => {
  const { store, gate, token } = scene();
  const port = await portOf(gate);
  const { promise, resolve } = Promise.withResolvers<void>();
  const members = store.members.bind(store);
  store.members = () => promise.then(members);
  const changed = port.store.changeMembers({ kind: "remove", id: nodeId(3) });
  await new Promise((done) => setImmediate(done));
  await token({ admin: true });
  resolve();
  assert.equal([await codesOf([changed]), store.changes], [["unauthorized"], []]);
});

test("a very old value is not added to a series after the end of the token", async () => {
  const { store, gate, token } = scene();
  await token({ admin: true });
  const { id, text } = await token({ write: [""] });
  const [hourMs, dayMs] = [3_600_000, 86_400_000];
  store.timeMs = 1_000 * dayMs;
  assert.ok((await store.ports.series.lengthen([{ stepMs: hourMs, keptMs: 900 * dayMs }])).ok);
  const port = await portOf(gate, text);
  const bucket = { count: 1, min: 1, max: 1, sum: 1, squares: 1 };
  const value = { name: "s", timeMs: 150 * dayMs, isCount: false, bucket };
  // The node first reads how long values are kept.
  const added = port.series.add([value]);
  await store.tokens.revoke(id);
  const answer = await added;
  assert.is(answer.ok ? "ok" : answer.code, "unauthorized");
});

test("a lock is not released for a token that was revoked while its place was read", async () => {
  const { store, gate, token } = scene();
  await token({ admin: true });
  const { id, text } = await token({ write: [""] });
  const lock = { kind: "lock", name: "l" } as const;
  const granted = await store.sessions.grantLease(60_000);
  if (!granted.ok) throw new Error(granted.detail);
  const entering = { value: new Uint8Array(), lease: granted.revision, ttlMs: 1, waitMs: 0 };
  const held = await store.sessions.enter(lock, entering);
  if (!held.ok) throw new Error(held.detail);
  const port = await portOf(gate, text);
  const arrive = delayReads(store);
  const released = port.store.sessions.leave(lock, held.token);
  await store.tokens.revoke(id);
  arrive();
  assert.equal(await codesOf([released]), ["unauthorized"]);
  const found = await store.sessions.lockHolder("l");
  assert.is(found.ok && found.holder?.token, held.token);
});

test("a lock is not released with the number that its next holder is about to get", async () => {
  const { store, gate, token } = scene();
  const [holder, other] = [await token({ admin: true }), await token({ write: ["l"] })];
  const lock = { kind: "lock", name: "l" } as const;
  const { revision = 0 } = await store.get("k");
  const port = await portOf(gate, other.text);
  const { promise, resolve } = Promise.withResolvers<void>();
  const transact = store.transact.bind(store);
  store.transact = (command, options) => promise.then(() => transact(command, options));
  // There is no such place yet, so it seems to have no lease that ends with it.
  const released = port.store.sessions.leave(lock, revision + 1);
  await new Promise((done) => setImmediate(done));
  store.transact = transact;
  const entering = { value: new Uint8Array(), lease: null, ttlMs: 60_000, waitMs: 0 };
  const held = await (await portOf(gate, holder.text)).store.sessions.enter(lock, entering);
  assert.is(held.ok && held.token, revision + 1);
  resolve();
  assert.equal(await codesOf([released]), ["forbidden"]);
  const found = await store.sessions.lockHolder("l");
  assert.is(found.ok && found.holder?.token, revision + 1);
});

test("a token that was revoked revokes no other one any more", async () => {
  const { store, gate, token } = scene();
  const other = await token({ admin: true });
  const { id, text } = await token({ admin: true });
  const port = await portOf(gate, text);
  const { promise, resolve } = Promise.withResolvers<void>();
  const transact = store.transact.bind(store);
  store.transact = (command, options) => promise.then(() => transact(command, options));
  const revoked = port.store.tokens.revoke(other.id);
  store.transact = transact;
  await store.tokens.revoke(id);
  resolve();
  assert.equal(await codesOf([revoked]), ["unauthorized"]);
  assert.is.not(store.tokenTable.find(other.id), null);
});

test("a request in several steps changes and shows nothing after the cluster was closed", async () => {
  const { store, gate, token } = scene();
  const port = await portOf(gate);
  assert.ok((await port.store.get("k")).ok, "the node knows that there is no token");
  const { answers, arrive } = begin(store, port);
  await token({ admin: true });
  const rows = store.rows.size;
  arrive();
  assert.equal(
    await codesOf(answers),
    answers.map(() => "unauthorized"),
  );
  assert.is(store.rows.size, rows);
});

/** From now on, the reads of `store` wait, as for a revision that does not exist yet. Returns what ends the wait. */
function delayReads(store: TestStore): () => void {
  const { promise, resolve } = Promise.withResolvers<void>();
  const [get, list] = [store.get.bind(store), store.list.bind(store)];
  store.get = (key, options) => promise.then(() => get(key, options));
  store.list = (options) => promise.then(() => list(options));
  return resolve;
}

const waitingReads = ({ store, lists }: Awaited<ReturnType<typeof portOf>>) => [
  store.get("k", { level: "local", minRevision: 2 }),
  store.list({ level: "local", minRevision: 2 }),
  store.sessions.leader("e"),
  lists.queues("lock", { prefix: "", after: null, limit: 1 }),
];

test("a read that waits for a revision shows nothing after its token was revoked", async () => {
  const { store, gate, token } = scene();
  await token({ admin: true });
  const { id, text } = await token({ read: [""] });
  const port = await portOf(gate, text);
  const arrive = delayReads(store);
  const answers = waitingReads(port);
  await store.tokens.revoke(id);
  await store.put("k", Uint8Array.of(1));
  arrive();
  assert.equal(
    await codesOf(answers),
    answers.map(() => "unauthorized"),
  );
});

for (const isOpen of [false, true]) {
  const end = isOpen ? "the cluster was closed" : "its token was revoked";
  test(`a watch of an election shows no leader after ${end}`, async () => {
    const { store, gate, token } = scene();
    if (!isOpen) await token({ admin: true });
    const reader = isOpen ? null : await token({ watch: ["e"] });
    const port = await portOf(gate, reader?.text);
    const watch = await port.store.sessions.watchLeaders("e", {});
    if (!watch.ok) throw new Error(watch.detail);
    const events = watch.events[Symbol.asyncIterator]();
    assert.is((await events.next()).value?.type, "leader");
    const next = events.next();
    const value = new Uint8Array();
    const place = { key: "election/e", value, lease: null, ttlMs: 60_000, waits: false } as const;
    const arrive = delayReads(store);
    // `enter` would read, and so wait too.
    const leader = await store.transact(transactionOf([], { op: "join", ...place }));
    await new Promise((done) => setImmediate(done));
    if (reader === null) await token({ admin: true });
    else await store.tokens.revoke(reader.id);
    if (!leader.ok) throw new Error(leader.detail);
    assert.ok(
      (await store.sessions.proclaim("e", { token: leader.revision, value: Uint8Array.of(1) })).ok,
    );
    arrive();
    const { value: last } = await next;
    assert.is(last?.type, isOpen ? undefined : "over");
  });
}

for (const isOpen of [false, true]) {
  const end = isOpen ? "the cluster was closed" : "its token was revoked";
  test(`a transaction that only reads shows nothing after ${end}`, async () => {
    const { store, gate, token } = scene();
    if (!isOpen) await token({ admin: true });
    const reader = isOpen ? null : await token({ read: [""] });
    const port = await portOf(gate, reader?.text);
    const { promise, resolve } = Promise.withResolvers<void>();
    const transact = store.transact.bind(store);
    store.transact = (command, options) => promise.then(() => transact(command, options));
    const answer = port.store.transact(transactionOf([], { op: "get", key: "k" }));
    await new Promise((done) => setImmediate(done));
    store.transact = transact;
    if (reader === null) await token({ admin: true });
    else await store.tokens.revoke(reader.id);
    resolve();
    assert.equal(await codesOf([answer]), ["unauthorized"]);
  });
}

test("what a node tells operators is not shown after the token was revoked", async () => {
  const { store, token } = scene();
  await token({ admin: true });
  const { id, text } = await token({ monitor: true });
  const { promise, resolve } = Promise.withResolvers<void>();
  const metrics = () => promise.then(() => ({ ok: true, text: "up 1" }) as const);
  const nodes = () => promise.then(() => ({ ok: true, answer: {} }) as const);
  const { operations } = await portOf(gateOf(store, { metrics, nodes }), text);
  const answers = [operations.metrics(), operations.nodes()];
  await store.tokens.revoke(id);
  resolve();
  assert.equal(await codesOf(answers), ["unauthorized", "unauthorized"]);
});

test("a read that waits for a revision shows nothing after the cluster was closed", async () => {
  const { store, gate, token } = scene();
  for (const isCurrent of [false, true]) {
    const port = await portOf(gate);
    if (isCurrent) assert.ok((await port.store.get("k")).ok, "the node knows that it is open");
    const arrive = delayReads(store);
    const answers = waitingReads(port);
    const { id } = await token({ admin: true });
    arrive();
    assert.equal(
      await codesOf(answers),
      answers.map(() => "unauthorized"),
    );
    await store.tokens.revoke(id);
  }
});

test("the first token ends what began without one", async () => {
  const { store, gate, seen, token } = scene();
  const port = await portOf(gate);
  const watch = await port.store.watch({ prefix: "" });
  assert.ok(watch.ok);
  const events: string[] = [];
  const watched = (async () => {
    if (!watch.ok) return;
    for await (const batch of watch.batches) events.push(...batch.map(({ type }) => type));
  })();
  const [broken] = await followed(port);
  const lock = { kind: "lock", name: "l" } as const;
  const entering = { value: new Uint8Array(), lease: null, ttlMs: 60_000, waitMs: 60_000 };
  assert.ok((await port.store.sessions.enter(lock, entering)).ok);
  const entered = port.store.sessions.enter(lock, entering);
  const ops = await token({ admin: true });
  await store.put("secret", Uint8Array.of(1));
  // A listing of many keys asks for one page after the other.
  for (const answer of [entered, port.store.list({}), port.store.get("secret")]) {
    const { ok, ...rest } = await answer;
    assert.equal([ok, "code" in rest && rest.code], [false, "unauthorized"]);
  }
  await watched;
  assert.not(events.includes("put"));
  assert.equal([await broken, seen.canceled], [1, 1]);
  // Without tokens the cluster is open again, also for watches.
  await store.tokens.revoke(ops.id);
  const again = await (await portOf(gate)).store.watch({ prefix: "" });
  assert.ok(again.ok);
  if (!again.ok) return;
  const batches = again.batches[Symbol.asyncIterator]();
  assert.is((await batches.next()).value?.[0]?.type, "progress");
  await store.put("shown", Uint8Array.of(1));
  assert.is((await batches.next()).value?.[0]?.type, "put");
});

test.run();
