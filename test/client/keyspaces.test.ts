/** The clients of keyspaces: their paths, the id that they name, and what they do not share. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { fetcherOf } from "../../client/adapters/deno-kv.ts";
import { keyvStore } from "../../client/adapters/keyv.ts";
import { connect, KvError, type Client } from "../../client/client.ts";
import { KeyspaceEndpoints } from "../../client/keyspaces/keyspace-endpoints.ts";
import { KeyspaceRoute } from "../../client/keyspaces/keyspace-route.ts";
import { Endpoints } from "../../client/requests/endpoints.ts";
import { simulateTime } from "../fake-time.ts";
import { BatchStore } from "./batch-server.ts";
import { kvErrorOf } from "./errors.ts";
import { fakeClient, lines, problem, written, type FakeRequest } from "./fake-server.ts";
import { RawServer } from "./raw-server.ts";

/** An answer of the keyspace with this id. */
function of(id: number, response: Response): Response {
  response.headers.set("X-KV-Keyspace", String(id));
  return response;
}

const idIn = ({ headers }: FakeRequest): string | null => headers.get("x-kv-keyspace");
const pathsOf = (asked: readonly FakeRequest[]): string[] => asked.map(({ path }) => path);
const gone = (): Response => problem(404, "no_keyspace", { outcome: "not_applied" });

/** Answers as a node whose keyspace has this id. */
const guarded = (id: number, asked: FakeRequest, answer: () => Response): Response =>
  of(id, (idIn(asked) ?? String(id)) === String(id) ? answer() : gone());

test("a write does not take the id of a deleted keyspace from a node with an old catalog", async () => {
  const unserved = (): Response => of(1, problem(503, "no_leader", { outcome: "not_applied" }));
  let count = 0;
  const { kv } = fakeClient(
    (asked) => (++count === 2 ? unserved() : guarded(3, asked, () => written(count))),
    { keyspace: "mail", discover: false },
  );
  await kv.put("a", "1");
  assert.equal(await kv.put("a", "2"), { revision: 3 });
});

test("data goes to the keyspace, and questions about the cluster do not", async () => {
  const members = (): Response => new Response('{"members":[],"revision":1}');
  const routes: string[] = [];
  const { kv, asked } = fakeClient(
    ({ path }) => (path === "/v1/members" ? members() : of(1, written(7))),
    { keyspace: "mail", discover: false, onRequest: ({ route }) => void routes.push(route) },
  );
  await kv.put("a", "1");
  await kv.keyspace("shop").put("b", "1");
  await kv.keyspace("shop").keyspace("default").put("c", "1");
  await keyvStore(kv).set("d", "1");
  await kv.cluster.members();
  assert.equal(pathsOf(asked), [
    ...["/keyspaces/mail/v1/kv/a", "/keyspaces/shop/v1/kv/b", "/v1/kv/c"],
    ...["/keyspaces/mail/v1/kv/keyv%2Fd", "/v1/members"],
  ]);
  assert.equal(routes.slice(1, 3), ["/keyspaces/*/v1/kv/*", "/v1/kv/*"]);
});

test("a path that a node has named for Deno KV does not get a second prefix", async () => {
  const { kv, asked } = fakeClient(() => of(1, new Response("")));
  const fetcher = fetcherOf(kv.keyspace("mail"));
  await fetcher("http://kv/deno/app", { body: "" });
  await fetcher("http://kv/keyspaces/mail/deno/app/v2/snapshot_read", { body: "" });
  assert.equal(pathsOf(asked), [
    ...["/keyspaces/mail/deno/app", "/keyspaces/mail/deno/app/v2/snapshot_read"],
  ]);
});

test("an invalid name throws at once", () => {
  const { kv } = fakeClient(() => written(1));
  const isRejected = (error: unknown): boolean =>
    KvError.is(error, "bad_request") && error.field === "keyspace";
  for (const name of ["", "Mail", "-a", "a/b", "..", "a\n", "a".repeat(64), null, 7] as string[]) {
    assert.throws(() => kv.keyspace(name), isRejected, name);
    assert.throws(() => connect("one:1", { keyspace: name }), isRejected, name);
  }
  assert.throws(() => kv.keyspace(undefined as never), isRejected);
  kv.keyspace(`0_-${"a".repeat(60)}`);
});

test("a keyspace in an endpoint, or in the options of a call, never leads to `default`", async () => {
  assert.throws(() => connect("http://one:1/keyspaces/mail"), /and the keyspace as an option/);
  const { kv, asked } = fakeClient(() => written(1));
  const options = { keyspace: "mail" } as never;
  assert.is((await kvErrorOf(kv.put("a", "1", options))).field, "keyspace");
  assert.is((await kvErrorOf(kv.lock("a", options))).field, "keyspace");
  assert.match((await kvErrorOf(kv.delete("a", options))).message, "kv.keyspace(name)");
  assert.equal(asked, []);
});

const calls: Readonly<Record<string, (kv: Client) => Promise<unknown>>> = {
  get: (kv) => kv.get("a"),
  "a waiting get": (kv) => kv.get("a", { wait: "1s" }),
  getAndDelete: (kv) => kv.getAndDelete("a"),
  touch: (kv) => kv.touch("a", "1s"),
  history: (kv) => kv.history("a").next(),
  watch: (kv) => kv.watch({ key: "a" }).next(),
  mirror: (kv) => kv.mirror(),
  lock: (kv) => kv.lock("a"),
  work: (kv) => kv.jobs("q").work(() => {}),
};

for (const [name, call] of Object.entries(calls)) {
  test(`${name} rejects without the keyspace`, async () => {
    for (const answer of [gone, () => of(2, gone())]) {
      assert.is(
        (await kvErrorOf(call(fakeClient(answer).kv.keyspace("mail")))).code,
        "no_keyspace",
      );
    }
  });
}

test("a missing key of a keyspace is no error", async () => {
  const { kv } = fakeClient(() => of(1, problem(404, "not_found")));
  assert.is(await kv.keyspace("mail").get("a"), undefined);
});

test("a rejection for overload names no keyspace, and is not taken for a missing one", async () => {
  const answers = [problem(429, "overloaded", { outcome: "not_applied" })];
  const { kv, asked } = fakeClient(() => answers.pop() ?? of(1, written(7)), {
    ...{ keyspace: "mail", discover: false },
  });
  assert.is((await kv.put("a", "1")).revision, 7);
  assert.equal(asked.map(idIn), [null, null]);
});

test("the retry of a write does not reach a new keyspace of the same name, and a new call does", async () => {
  const { kv, asked } = fakeClient((request, nth) => {
    if (nth === 1) return of(1, written(7));
    if (nth === 2) throw new TypeError("the connection broke");
    return guarded(2, request, () => written(9));
  });
  const mail = kv.keyspace("mail");
  await mail.put("a", "1");
  const { code, outcome } = await kvErrorOf(mail.put("a", "2"));
  assert.equal([code, outcome], ["no_keyspace", "unknown"]);
  assert.equal(await mail.put("a", "3"), { revision: 9 });
  assert.equal(asked.map(idIn), [null, null, "1", null]);
});

test("a new write names the id of its own first answer, and not that of an earlier call", async () => {
  const { kv, asked } = fakeClient((request, nth) => {
    if (nth === 1) return of(1, written(7));
    if (nth === 2) return "refused";
    const busy = (): Response => problem(504, "timeout", { outcome: "unknown" });
    return guarded(2, request, nth === 3 ? busy : () => written(9));
  });
  await kv.keyspace("mail").put("a", "1");
  assert.equal(await kv.keyspace("mail").put("a", "2"), { revision: 9 });
  assert.equal(asked.map(idIn), [null, null, null, "2"]);
});

test("a watch does not continue in a new keyspace of the same name", async () => {
  const change = { type: "put", key: "a", value: "1", revision: 7, last: true };
  const { kv } = fakeClient((request, nth) => guarded(nth, request, () => lines(change)));
  const changes = kv.keyspace("mail").watch({ key: "a" });
  assert.is((await changes.next()).value?.revision, 7);
  assert.is((await kvErrorOf(changes.next())).code, "no_keyspace");
});

test("a mirror reports that its keyspace is gone, and then copies the new one", async () => {
  const listing = (id: number): Response =>
    Response.json({ revision: id, rows: [{ key: `of/${id}`, value: "", revision: id }] });
  const { kv } = fakeClient((request, nth) => {
    const id = nth === 1 ? 1 : 2;
    return guarded(id, request, () => (request.path.includes("/v1/kv") ? listing(id) : lines()));
  });
  const codes: string[] = [];
  const mirror = await kv.keyspace("mail").mirror({ onError: ({ code }) => void codes.push(code) });
  await mirror.reached(2, { signal: AbortSignal.timeout(5_000) });
  kv.close();
  assert.equal([codes, mirror.keys()], [["no_keyspace"], ["of/2"]]);
});

test("a lease and a lock are lost with their keyspace", async () => {
  using _time = simulateTime();
  const options = { ttl: "1500ms" } as const;
  const takers = [(kv: Client) => kv.lease(options.ttl), (kv: Client) => kv.lock("a", options)];
  const losses = takers.map(async (take) => {
    const granted = (): Response => Response.json({ id: 5, lease: 5, token: 5 });
    const { kv } = fakeClient((request, nth) => guarded(Math.min(nth, 2), request, granted));
    const held = await take(kv.keyspace("mail"));
    const deadline = setTimeout(() => void kv.close(), 5_000);
    await new Promise((resolve) => held.signal.addEventListener("abort", resolve));
    clearTimeout(deadline);
    await ("end" in held ? held.end() : held.release());
    return (held.signal.reason as KvError).code;
  });
  assert.equal(await Promise.all(losses), ["no_keyspace", "no_keyspace"]);
});

test("a node that rejects one keyspace stays first for the others", async () => {
  for (const [sick, other] of [
    ["mail", "default"],
    ["default", "mail"],
    ["mail", "shop"],
  ] as const) {
    const { kv, asked } = fakeClient(({ origin, path }) => {
      const isSick = origin === "http://one:1" && path.endsWith("/sick");
      return of(1, isSick ? problem(503, "no_leader", { outcome: "not_applied" }) : written(7));
    });
    await kv.keyspace(sick).put("sick", "1");
    await kv.keyspace(other).put("a", "1");
    await kv.keyspace(sick).put("a", "1");
    assert.is(asked.map(({ origin }) => origin.at(-1)).join(""), "1212", `${sick}, ${other}`);
  }
});

test("a node that does not answer comes last for all keyspaces", async () => {
  const { kv, asked } = fakeClient(
    ({ origin }) => (origin === "http://one:1" ? "refused" : of(1, written(7))),
    { discover: false },
  );
  for (const name of ["mail", "shop", "default"]) await kv.keyspace(name).put("a", "1");
  assert.is(asked.map(({ origin }) => origin.at(-1)).join(""), "1222");
});

test("the leader of a keyspace comes first, then its earlier leaders; that of the cluster does not count", () => {
  const ids = [1, 2, 3, 4];
  const members = ids.map((id) => ({ id, http: `n:${id}` }));
  const cluster = new Endpoints(["n:1"], { nowMs: () => 0, warn: () => {} });
  const view = { term: 1, appliedIndex: 1, leaderId: 2, members };
  const status = { clusterId: "c", usesHttps: false, view };
  for (const nodeId of ids) cluster.learn(`http://n:${nodeId}`, { ...status, nodeId });
  const mail = new KeyspaceEndpoints(cluster, () => 0);
  const route = new KeyspaceRoute("mail", mail);
  const order = (nodes: Pick<Endpoints, "candidates">): string =>
    nodes
      .candidates()
      .map((url) => url.at(-1))
      .join("");
  assert.is(order(mail), "1234");
  for (const leader of [3, 4]) {
    route.learn({ headers: new Headers({ "X-KV-Shard": `0; leader=${leader}` }) });
    mail.answered("http://n:1");
  }
  assert.equal([order(mail), order(cluster)], ["4312", "2134"]);
  mail.failed("http://n:4", false);
  assert.equal([order(mail), order(cluster)], ["3124", "2134"]);
});

test("a leader that was silent for another shard comes last until it has sent its status again", () => {
  let nowMs = 0;
  const cluster = new Endpoints(["n:1", "n:2"], { nowMs: () => nowMs, warn: () => {} });
  const status = { clusterId: "c", usesHttps: false, view: null };
  for (const nodeId of [1, 2]) cluster.learn(`http://n:${nodeId}`, { ...status, nodeId });
  const shard = new KeyspaceEndpoints(cluster, () => nowMs);
  shard.hint(2);
  new KeyspaceEndpoints(cluster, () => nowMs).failed("http://n:2", true);
  nowMs += 60_000;
  assert.equal(shard.candidates(), ["http://n:1", "http://n:2"]);
  cluster.learn("http://n:2", { ...status, nodeId: 2 });
  assert.equal(shard.candidates(), ["http://n:2", "http://n:1"]);
});

test("calls share a request only with calls of their keyspace", async () => {
  const stores = { mail: new BatchStore(), other: new BatchStore() };
  const server = new RawServer((request) => {
    const line = request.line.replace("/keyspaces/mail", "");
    return stores[line === request.line ? "other" : "mail"].answer({ ...request, line });
  });
  const kv = connect(await server.listen(), { discover: false });
  try {
    const mail = kv.keyspace("mail");
    await Promise.all([kv.put("a", "1"), mail.put("b", "1"), kv.put("c", "1"), mail.put("d", "1")]);
    assert.equal(server.lines.sort(), ["POST /keyspaces/mail/v1/batch", "POST /v1/batch"]);
    assert.equal([...stores.mail.rows.keys(), ...stores.other.rows.keys()], ["b", "d", "a", "c"]);
    const { connections } = server;
    await kv.keyspace("mail").put("e", "1");
    await kv.keyspace("default").put("e", "1");
    assert.is(server.connections, connections);
  } finally {
    kv.close();
    await server.close();
  }
});

test("`close` of a keyspace ends only its calls, and that of the first client ends all", async () => {
  const store = new BatchStore();
  let arrived = (): void => {};
  const server = new RawServer((request) => {
    if (!request.line.includes("/keyspaces/")) return store.answer(request);
    arrived();
    return null;
  });
  const kv = connect(await server.listen(), { discover: false, timeout: "1h" });
  const closedDuringGet = async (client: Client, closed: Client): Promise<string> => {
    arrived = () => void closed.close();
    return (await kvErrorOf(client.get("a"))).code;
  };
  try {
    const mail = kv.keyspace("mail");
    assert.is(kv.keyspace("mail"), mail);
    assert.is(await closedDuringGet(mail, mail), "aborted");
    kv.keyspace("default").close();
    assert.equal(await kv.put("a", "1"), { revision: 1 });
    assert.is.not(kv.keyspace("mail"), mail);
    assert.is(await closedDuringGet(kv.keyspace("mail"), kv), "aborted");
    assert.is((await kvErrorOf(kv.keyspace("shop").get("a"))).code, "aborted");
  } finally {
    kv.close();
    await server.close();
  }
});

test.run();
