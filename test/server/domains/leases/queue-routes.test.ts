/** Locks and elections over HTTP: who is served when, what passes a waiter over, and what fences. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { answerAdmitted } from "../../../../server/api/operations/dispatcher.ts";
import type { Admitted } from "../../../../server/api/operations/operation.ts";
import { routes } from "../../../../server/app/app.ts";
import type { QueueKind } from "../../../../server/store/sessions.ts";
import type { HttpAnswer } from "../../../../server/api/http/answer.ts";
import { asJson, client } from "../../asker.ts";
import { TestStore } from "../../test-store.ts";
import { TestTime } from "../../../test-time.ts";

interface Asked {
  answer: { readonly status: number; readonly json: Record<string, unknown> } | null;
  readonly close: () => void;
}

/** A store whose time goes on only when the test says so. */
class Scene {
  readonly time = new TestTime();
  readonly store = new TestStore({ timers: this.time.clock() });

  enter(name: string, body: object, kind: QueueKind = "lock", key?: string): Asked {
    const given = new AbortController();
    const headers = new Headers({ "content-type": "application/json" });
    if (key !== undefined) headers.set("idempotency-key", key);
    const head = { method: "POST", headers };
    const path = kind === "lock" ? "locks" : "elections";
    const bytes = new TextEncoder().encode(JSON.stringify(body));
    const call = { head, target: `/v1/${path}/${name}`, body: bytes };
    const asked: Asked = { answer: null, close: () => given.abort() };
    const enter = async (): Promise<void> => {
      const { status, body: text } = await this.#answer(call, given.signal);
      asked.answer = { status, json: JSON.parse(text as string) as Record<string, unknown> };
    };
    void enter();
    return asked;
  }

  #answer(call: Pick<Admitted, "head" | "target" | "body">, gone: AbortSignal) {
    const requester = { disconnectSignal: () => gone };
    const admitted = { ...call, requester, port: { store: this.store } } as unknown as Admitted;
    return answerAdmitted(routes.resourceOf(call.target), admitted) as Promise<HttpAnswer>;
  }

  /** Promises and time go on together; what is due expires. */
  async run(ms: number): Promise<void> {
    for (let passed = 0; passed <= ms; passed += 50) {
      for (let turns = 0; turns < 100; turns++) {
        this.time.run(0);
        await Promise.resolve();
      }
      if (passed === ms) return;
      this.time.run(50);
      this.store.timeMs += 50;
      this.store.expire();
    }
  }

  async ask(method: string, path: string, body?: object) {
    const head = { method, headers: new Headers({ "content-type": "application/json" }) };
    const bytes = body ? new TextEncoder().encode(JSON.stringify(body)) : new Uint8Array();
    const call = { head, target: path, body: bytes };
    const answer = await this.#answer(call, new AbortController().signal);
    return { status: answer.status, json: JSON.parse(answer.body as string) as object };
  }
}

const tokenOf = ({ answer }: Asked): number => Number(answer?.json["token"]);
const ttl = "2s";

test("who holds and who leads is read as everything is", async () => {
  const { ask } = client();
  for (const path of ["/v1/locks/a", "/v1/elections/a"]) {
    const { headers } = await ask("GET", path);
    assert.equal([headers.get("x-kv-level"), headers.get("x-kv-revision")], ["linearizable", "1"]);
  }
});

test("a lock is free, or held, or given back, and says so", async () => {
  const { ask } = client();
  assert.equal((await ask("GET", "/v1/locks/a%2Fb")).json, {
    name: "a/b",
    holder: null,
    waiting: 0,
  });
  const got = await ask("POST", "/v1/locks/a/b", asJson({ ttl }));
  assert.equal([got.status, got.json], [200, { name: "a/b", token: 2, lease: 2 }]);
  const { json } = await ask("GET", "/v1/locks/a/b");
  assert.equal(json, { name: "a/b", holder: { token: 2, lease: 2 }, waiting: 0 });
  const held = await ask("POST", "/v1/locks/a/b", asJson({ ttl }));
  assert.equal([held.status, held.json["code"]], [409, "conflict"]);
  assert.is((await ask("DELETE", "/v1/locks/a/b?token=3")).status, 409);
  const released = await ask("DELETE", "/v1/locks/a/b?token=2");
  assert.equal([released.status, released.json["released"]], [200, true]);
  assert.is((await ask("DELETE", "/v1/locks/a/b?token=2")).status, 409);
  assert.is((await ask("GET", "/v1/leases/2")).status, 404);
  const again = await ask("POST", "/v1/locks/a/b", asJson({ ttl }));
  assert.ok(Number(again.json["token"]) > 2);
});

test("a lock that was given back is not taken again under the same idempotency key", async () => {
  const scene = new Scene();
  const first = scene.enter("a", { ttl: "9s" }, "lock", "mine");
  await scene.run(50);
  const again = scene.enter("a", { ttl: "9s" }, "lock", "mine");
  await scene.run(50);
  assert.equal(again.answer, first.answer, "while it is held");
  const token = first.answer?.json["token"];
  assert.is((await scene.ask("DELETE", `/v1/locks/a?token=${String(token)}`)).status, 200);
  const late = scene.enter("a", { ttl: "9s" }, "lock", "mine");
  await scene.run(50);
  assert.is(late.answer?.status, 409);
  assert.match(String(late.answer?.json["detail"]), "use a new idempotency key");
});

test("waiters are served in the order in which they came, with tokens that grow", async () => {
  const scene = new Scene();
  const asked = [scene.enter("a", { ttl })];
  await scene.run(50);
  for (let at = 0; at < 3; at++) {
    asked.push(scene.enter("a", { ttl, wait: "60s" }));
    await scene.run(50);
  }
  const { json } = await scene.ask("GET", "/v1/locks/a");
  assert.equal(json, { name: "a", holder: { token: 2, lease: 2 }, waiting: 3 });
  for (let nth = 0; nth < 4; nth++) {
    const answered = asked.map(({ answer }) => answer?.status ?? 0);
    const expected = asked.map((_, at) => (at <= nth ? 200 : 0));
    assert.equal(answered, expected, `holder ${nth}`);
    await scene.ask("DELETE", `/v1/locks/a?token=${tokenOf(asked[nth] as Asked)}`);
    await scene.run(100);
  }
  const tokens = asked.map(tokenOf);
  assert.equal(
    tokens,
    tokens.toSorted((a, b) => a - b),
  );
  assert.is(scene.store.rows.size, 0);
});

test("a lock whose holder is silent is free within its time, and a waiter's lease is kept", async () => {
  const scene = new Scene();
  const holder = scene.enter("a", { ttl: "10s" });
  await scene.run(50);
  const waiter = scene.enter("a", { ttl: "1s", wait: "60s" });
  await scene.run(9_800);
  assert.equal([holder.answer?.status, waiter.answer], [200, null]);
  await scene.run(300);
  assert.is(waiter.answer?.status, 200);
  const lease = await scene.store.get(`\0lease/${Number(waiter.answer?.json["lease"])}`);
  assert.ok(lease.ok && (lease.row?.ttlMs ?? 0) > 700, "it begins with all of its time");
});

test("a waiter whose time is over leaves, and so does one whose connection closes", async () => {
  const scene = new Scene();
  const holder = scene.enter("a", { ttl: "60s" });
  await scene.run(50);
  const hasty = scene.enter("a", { ttl, wait: "1s" });
  const gone = scene.enter("a", { ttl, wait: "60s" });
  const last = scene.enter("a", { ttl, wait: "60s" });
  await scene.run(1_200);
  assert.is(hasty.answer?.status, 409);
  gone.close();
  await scene.run(100);
  const { json } = await scene.ask("GET", "/v1/locks/a");
  assert.equal(json, { name: "a", holder: { token: 2, lease: 2 }, waiting: 1 });
  await scene.ask("DELETE", `/v1/locks/a?token=${tokenOf(holder)}`);
  await scene.run(100);
  assert.is(last.answer?.status, 200);
});

test("a place that is kept is still there for the next request with its lease", async () => {
  const scene = new Scene();
  const holder = scene.enter("a", { ttl: "60s" });
  await scene.run(50);
  const waiting = { ttl: "1s", wait: "3s", keepPlace: true };
  const first = scene.enter("a", waiting);
  await scene.run(50);
  const other = scene.enter("a", { ttl: "60s", wait: "60s" });
  await scene.run(3_200);
  assert.is(first.answer?.status, 202);
  const token = tokenOf(first);
  const lease = first.answer?.json["lease"];
  // For longer than the lease would live without the waiting request.
  const second = scene.enter("a", { lease, wait: "60s" });
  await scene.run(2_500);
  await scene.ask("DELETE", `/v1/locks/a?token=${tokenOf(holder)}`);
  await scene.run(100);
  assert.equal([second.answer?.status, tokenOf(second)], [200, token]);
  assert.is(other.answer, null);
});

test("a place that is kept goes with its lease, and with the connection of a request that waits", async () => {
  const scene = new Scene();
  scene.enter("a", { ttl: "60s" });
  await scene.run(50);
  const left = scene.enter("a", { ttl: "1s", wait: "1s", keepPlace: true });
  const closed = scene.enter("a", { ttl: "60s", wait: "60s", keepPlace: true });
  await scene.run(1_100);
  assert.is(left.answer?.status, 202);
  closed.close();
  await scene.run(1_500);
  const { json } = await scene.ask("GET", "/v1/locks/a");
  assert.is((json as { readonly waiting: number }).waiting, 0);
  const late = scene.enter("a", { lease: tokenOf(left), wait: "1s" });
  await scene.run(50);
  assert.equal([late.answer?.status, late.answer?.json["field"]], [404, "lease"]);
});

test("who asks again under his idempotency key, or with his lease, has the place that he had", async () => {
  const scene = new Scene();
  const holder = scene.enter("a", { ttl: "60s" });
  await scene.run(50);
  scene.enter("a", { ttl: "9s", wait: "60s" }, "lock", "mine");
  await scene.run(50);
  const other = scene.enter("a", { ttl: "9s", wait: "60s" });
  const again = scene.enter("a", { ttl: "9s", wait: "60s" }, "lock", "mine");
  await scene.run(50);
  await scene.ask("DELETE", `/v1/locks/a?token=${tokenOf(holder)}`);
  await scene.run(100);
  assert.equal([again.answer?.status, other.answer], [200, null]);
  assert.ok(tokenOf(again) > tokenOf(holder));
});

/** A lock `a` with a holder, whose token is 2. */
async function withHolder(): Promise<Scene> {
  const scene = new Scene();
  scene.enter("a", { ttl: "1h" });
  await scene.run(50);
  return scene;
}

const long = { ttl: "1h", wait: "60s" };
const noLeader = { ok: false, code: "no_leader", detail: "none", outcome: "not_applied" } as const;
const queueOf = async (scene: Scene) => {
  const { json } = await scene.ask("GET", "/v1/locks/a");
  const { holder, waiting } = json as { holder: { token: number } | null; waiting: number };
  return [holder?.token ?? null, waiting];
};

test("a waiter for which no watcher is left still gets the lock", async () => {
  const scene = await withHolder();
  scene.store.watch = async () => ({ ok: false, code: "overloaded", detail: "full" });
  const waiter = scene.enter("a", long);
  const { writes } = scene.store;
  await scene.run(5_000);
  assert.is(waiter.answer, null);
  assert.ok(scene.store.writes <= writes + 1, "it does not write while it waits");
  await scene.ask("DELETE", "/v1/locks/a?token=2");
  await scene.run(1_100);
  assert.is(waiter.answer?.status, 200);
});

test("a waiter that fails has no place, unless a request can continue with it", async () => {
  const scene = await withHolder();
  scene.store.watch = async () => ({ ok: false, code: "stale", detail: "behind" });
  const plain = scene.enter("a", long);
  await scene.run(50);
  assert.equal([plain.answer?.json["outcome"], await queueOf(scene)], ["not_applied", [2, 0]]);
  const keyed = scene.enter("a", long, "lock", "mine");
  await scene.run(50);
  assert.equal([keyed.answer?.json["outcome"], await queueOf(scene)], ["unknown", [2, 1]]);
});

test("a waiter whose code throws has no place", async () => {
  const scene = await withHolder();
  scene.store.watch = () => Promise.reject(new Error("planted"));
  const asked = { value: new Uint8Array(), lease: null, ttlMs: 60_000, waitMs: 60_000 };
  const thrown = await scene.store.sessions.enter({ kind: "lock", name: "a" }, asked).catch(String);
  assert.equal([thrown, await queueOf(scene)], ["Error: planted", [2, 0]]);
});

test("a waiter that ends while there is no leader loses its place when there is one", async () => {
  const scene = await withHolder();
  const closed = scene.enter("a", long);
  const late = scene.enter("a", { ttl: "1h", wait: "1s" });
  await scene.run(50);
  scene.store.failure = noLeader;
  closed.close();
  await scene.run(3_000);
  assert.is(late.answer?.json["outcome"], "unknown");
  scene.store.failure = null;
  await scene.run(1_100);
  assert.equal(await queueOf(scene), [2, 0]);
});

test("a node that stops removes the places that no request can continue", async () => {
  const scene = await withHolder();
  const waiters = [scene.enter("a", long), scene.enter("a", long, "lock", "mine")];
  await scene.run(50);
  scene.store.waits.stop();
  waiters.push(scene.enter("a", long));
  await scene.run(50);
  const outcomes = waiters.map(
    ({ answer }) => `${answer?.status} ${String(answer?.json["outcome"])}`,
  );
  assert.equal(outcomes, ["503 not_applied", "503 unknown", "503 not_applied"]);
  assert.equal([await queueOf(scene), scene.store.waits.count], [[2, 1], 0]);
});

test("a waiter whose lease ends hears of it", async () => {
  const scene = new Scene();
  scene.enter("a", { ttl: "60s" });
  await scene.store.transact({
    ...{ op: "transaction", conditions: [], otherwise: [] },
    then: [{ op: "leaseGrant", ttlMs: 1_000 }],
  });
  await scene.run(50);
  const lease = [...scene.store.rows.keys()]
    .filter((key) => key.startsWith("\0lease/"))
    .map((key) => Number(key.slice(7)))
    .sort((a, b) => b - a)[0];
  const waiter = scene.enter("a", { lease, wait: "60s" });
  await scene.run(800);
  assert.is(waiter.answer, null);
  await scene.run(400);
  assert.equal([waiter.answer?.status, waiter.answer?.json["code"]], [409, "conflict"]);
});

test("a write under the token of a lock is done only while the lock is held by it", async () => {
  const { ask } = client();
  const { json } = await ask("POST", "/v1/locks/a", asJson({ ttl }));
  const token = Number(json["token"]);
  const fenced = () =>
    ask(
      "POST",
      "/v1/txn",
      asJson({ if: [{ lock: "a", token }], then: [{ op: "put", key: "k", value: "v" }] }),
    );
  assert.is((await fenced()).json["succeeded"], true);
  await ask("DELETE", `/v1/locks/a?token=${token}`);
  assert.is((await fenced()).json["succeeded"], false);
  await ask("POST", "/v1/locks/a", asJson({ ttl }));
  assert.is((await fenced()).json["succeeded"], false);
});

test("an election has a leader with a value, which it changes, and gives up", async () => {
  const scene = new Scene();
  assert.equal((await scene.ask("GET", "/v1/elections/e")).json, { leader: null });
  const first = scene.enter("e", { ttl: "60s", value: "one" }, "election");
  await scene.run(50);
  const token = tokenOf(first);
  const path = `/v1/elections/e?token=${token}`;
  assert.equal((await scene.ask("GET", "/v1/elections/e")).json, {
    leader: { value: "one", token },
  });
  assert.is((await scene.ask("PUT", path, { value: "changed" })).status, 200);
  const second = scene.enter("e", { ttl: "60s", wait: "60s", value: "two" }, "election");
  await scene.run(50);
  assert.equal((await scene.ask("GET", "/v1/elections/e")).json, {
    leader: { value: "changed", token },
  });
  assert.is((await scene.ask("PUT", `/v1/elections/e?token=9999`, { value: "x" })).status, 409);
  assert.is((await scene.ask("DELETE", path)).status, 200);
  await scene.run(50);
  assert.is(second.answer?.status, 200);
  assert.is((await scene.ask("PUT", path, { value: "late" })).status, 409);
  assert.equal((await scene.ask("GET", "/v1/elections/e")).json, {
    leader: { value: "two", token: tokenOf(second) },
  });
});

test("whoever comes to lead is told to those who watch the election", async () => {
  const time = new TestTime();
  const { ask, store } = client({}, new TestStore({ timers: time.clock() }));
  const candidate = async (value: string, wait?: string) =>
    Number(
      (await ask("POST", "/v1/elections/e", asJson({ ttl: "60s", value, wait }))).json["token"],
    );
  const one = await candidate("one");
  const given = new AbortController();
  const watch = await store.watch({ prefix: "\0queue/election/e\0", signal: given.signal });
  assert.ok(watch.ok);
  store.watch = async () => watch;
  const reading = ask("GET", "/v1/elections/e?watch", {
    headers: { accept: "application/x-ndjson" },
  });
  const turn = async (): Promise<void> => {
    for (let turns = 0; turns < 50; turns++) {
      time.run(0);
      await new Promise((resolve) => setImmediate(resolve));
    }
  };
  await turn();
  await ask("PUT", `/v1/elections/e?token=${one}`, asJson({ value: "uno" }));
  await turn();
  await ask("DELETE", `/v1/elections/e?token=${one}`);
  await turn();
  const two = await candidate("two");
  await turn();
  given.abort();
  await turn();
  const lines = (await reading).text.split("\n").filter((text) => text !== "");
  const told = lines.map((text) => (JSON.parse(text) as { leader?: object }).leader);
  assert.equal(told, [
    { value: "one", token: one },
    { value: "uno", token: one },
    null,
    { value: "two", token: two },
  ]);
});

test("what is odd about a lock or an election is refused, and names its field", async () => {
  const { ask, store } = client();
  const odd = [
    ["POST", "/v1/locks/a", asJson({}), 400, "ttl"],
    ["POST", "/v1/locks/a", asJson({ ttl: "0s" }), 400, "ttl"],
    ["POST", "/v1/locks/a", asJson({ ttl, wait: "-1s" }), 400, "wait"],
    ["POST", "/v1/locks/a", asJson({ ttl, wait: "11m" }), 400, "wait"],
    ["POST", "/v1/locks/a", asJson({ ttl, lease: "x" }), 400, "lease"],
    ["POST", "/v1/locks/a", asJson({ ttl, value: "v" }), 400, "value"],
    ["POST", "/v1/locks/", asJson({ ttl }), 400, "name"],
    ["POST", "/v1/locks/%00", asJson({ ttl }), 400, "name"],
    ["POST", `/v1/locks/${"x".repeat(1_025)}`, asJson({ ttl }), 400, "name"],
    ["POST", "/v1/elections/a", asJson({ ttl }), 400, "value"],
    ["DELETE", "/v1/locks/a", {}, 400, "token"],
    ["DELETE", "/v1/locks/a?token=x", {}, 400, "token"],
    ["PUT", "/v1/locks/a?token=1", asJson({ value: "v" }), 405, undefined],
    ["POST", "/v1/txn", asJson({ if: [{ lock: "" }] }), 400, "if[0].lock"],
    ["POST", "/v1/txn", asJson({ if: [{ lock: "a" }] }), 400, "if[0].token"],
    ["POST", "/v1/txn", asJson({ if: [{ lock: "a", token: 1, key: "k" }] }), 400, "if[0].key"],
  ] as const;
  for (const [method, path, more, status, field] of odd) {
    const { json, ...answer } = await ask(method, path, more);
    assert.equal([answer.status, json["field"]], [status, field], `${method} ${path.slice(0, 40)}`);
  }
  assert.is(store.writes, 0);
});

test.run();
