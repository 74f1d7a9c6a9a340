/** The client library on sharded keyspaces of real nodes. Each shard has one replica, so a request to another node is relayed. */

import * as denoKv from "@deno/kv";
import { betterAuth } from "better-auth";
import { memoryAdapter } from "better-auth/adapters/memory";
import { Keyv } from "keyv";
import { promisify } from "node:util";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { secondaryStorage } from "../../../client/adapters/better-auth.ts";
import { openKv } from "../../../client/adapters/deno-kv.ts";
import { sessionStore } from "../../../client/adapters/express-session.ts";
import { keyvStore } from "../../../client/adapters/keyv.ts";
import { rateLimiter } from "../../../client/adapters/rate-limiter-flexible.ts";
import { connect, KvError, type Client, type ConnectOptions } from "../../../client/client.ts";
import { shardOfKey, shardOfRevision } from "../../../client/wire/shard-key.ts";
import { nodeId } from "../../../server/raft/entry.ts";
import { kvErrorOf } from "../../client/errors.ts";
import { limits, session } from "../../client/libraries.ts";
import { scenario, shared, type Scope } from "../../e2e/scope.ts";
import { until } from "../../e2e/wait.ts";
import { suspendMachine } from "../../fake-time.ts";
import { keyspaceNodes, planAt, settleMs, untilShardsSettle } from "./keyspace-nodes.ts";

const layout = { shards: 3, depth: 2 };
const keysOf = (prefix: string, length: number): string[] =>
  Array.from({ length }, (_, at) => `${prefix}/${String(at).padStart(4, "0")}`);
const keyOn = (shard: number, prefix = "cart"): string =>
  keysOf(prefix, 99).find((key) => shardOfKey(key, layout) === shard) ?? "";

let relayed = 0;

const nodes = shared(async (scope) => {
  const started = await keyspaceNodes(scope);
  await started.create(...["shop", "again"].map((name) => ({ name, on: [[1], [2], [3]] })));
  for (const id of [1, 2, 3]) {
    const { relay } = started.serverOf(id).http.keyspaces;
    const send = relay.send.bind(relay);
    relay.send = (...given) => {
      // The number of probes depends on the speed of the machine.
      if (!given[1].target.endsWith("?leader=true")) relayed++;
      return send(...given);
    };
  }
  return started;
});

const originOf = (id: number): string => `http://127.0.0.1:${nodes().portOf(id)}`;

function connected(scope: Scope, options: ConnectOptions = {}): Client {
  const kv = connect(originOf(1), { keyspace: "shop", timeout: "1m", ...options });
  scope.onEnd(() => kv.close());
  return kv;
}

/** Calls of every kind that concern one shard key. */
async function useShardKey(kv: Client, key: string): Promise<void> {
  await Promise.all([kv.put(key, "1"), kv.put(`${key}/a`, "1"), kv.incr(`${key}/count`)]);
  await kv.put(`${key}/b`, "1", { idempotencyKey: `${key} ${Math.random()}` });
  assert.is((await kv.update(key, (old) => `${old?.text()}2`))?.text(), "12");
  assert.is((await kv.getMany([key, `${key}/a`]))[1]?.text(), "1");
  await using lock = await kv.lock(key, { ttl: "10m" });
  const fenced = kv.txn().when({ lock: key, token: lock.token });
  const put = { op: "put", key: `${key}/c`, value: "", lease: lock.lease } as const;
  assert.ok((await fenced.do(put).commit()).succeeded);
  const leadership = await kv.campaign(key, "me", { ttl: "10m" });
  assert.is((await kv.leader(key))?.text(), "me");
  await leadership.resign();
  await kv.jobs(`${key}/jobs`).add("work");
  const job = await kv.jobs(`${key}/jobs`).take({ ttl: "10m" });
  assert.is(job?.text(), "work");
  await job?.finish();
  kv.series.count(key);
  await kv.series.flush();
  assert.is(await kv.count({ prefix: `${key}/` }), 4);
  assert.is((await kv.deleteRange({ prefix: `${key}/` })).deleted, 4);
}

scenario("under 1 % of the requests are relayed, also after shards have moved", async (scope) => {
  let requests = 0;
  const onRequest: ConnectOptions["onRequest"] = ({ route }) => {
    if (route.startsWith("/keyspaces/")) requests++;
  };
  const kv = connected(scope, { onRequest });
  const measure = async (title: string): Promise<void> => {
    [requests, relayed] = [0, 0];
    for (const key of keysOf("load", 60)) await useShardKey(kv, key);
    console.log(`${title}: ${relayed} of ${requests} requests were relayed`);
    assert.ok(requests > 900 && relayed < requests / 100, `${relayed} of ${requests}`);
  };
  await measure("a new client");
  const server = nodes().serverOf(1);
  const { id } = server.shards.catalog.table.find("shop")?.keyspace ?? {};
  await planAt(server, (catalog) => ({
    ...catalog,
    shards: catalog.shards.map((shard) =>
      shard.keyspace === id ? { ...shard, wanted: [nodeId(((shard.number + 1) % 3) + 1)] } : shard,
    ),
  }));
  for (const each of [1, 2, 3]) await untilShardsSettle(nodes().serverOf(each));
  await measure("with an old map");
  assert.ok(relayed > 0, "the map was old");
});

scenario("all calls work behind one address, and in the process of a node", async (scope) => {
  let nth = 0;
  const balanced = connect("balancer:80", {
    keyspace: "shop",
    timeout: "1m",
    fetch: (url, init) => {
      const { host, pathname, search } = new URL(url);
      if (host === "balancer") return fetch(originOf((nth++ % 3) + 1) + pathname + search, init);
      throw new TypeError("fetch failed", { cause: new Error("connect ECONNREFUSED") });
    },
  });
  scope.onEnd(() => balanced.close());
  for (const kv of [balanced, nodes().nodeOf(2).kv.keyspace("shop")]) {
    await Promise.all([0, 1, 2].map((shard) => useShardKey(kv, keyOn(shard, "behind"))));
    assert.equal(kv.layout, layout);
  }
});

scenario("calls that need one shard say so, and change nothing", async (scope) => {
  const kv = connected(scope);
  const [one, other] = [keyOn(0, "refused"), keyOn(1, "refused")];
  const puts = [one, other].map((key) => ({ op: "put", key, value: "" }) as const);
  const both = kv.txn().do(...puts);
  // The refused transaction shares its request with a call that succeeds.
  const [error] = await Promise.all([kvErrorOf(both.commit()), kv.incr(`${one}/count`)]);
  assert.equal([error.code, error.outcome], ["cross_shard", "not_applied"]);
  for (const key of [one, other]) assert.match(error.message, key);
  const listing = kv.list({ prefix: "refused/" });
  await listing.next();
  const calls = [
    () => kv.lease("1h"),
    () => kv.mirror({ prefix: "refused/" }),
    () => kv.list({ oneInstant: true }).next(),
    async () => listing.revision,
    () => kv.deleteRange({ prefix: "refused/" }, { limit: 1, idempotencyKey: "once" }),
  ];
  for (const call of calls) {
    const { code, message } = await kvErrorOf(call());
    assert.equal([code, message.includes("shardOf(key)")], ["cross_shard", true], message);
  }
  assert.is((await kvErrorOf(kv.shardOf(one).put(other, ""))).code, "cross_shard");
  assert.is(await kv.count({ prefix: "refused/" }), 1);
  assert.match((await kvErrorOf(openKv(denoKv, kv))).message, /without shards/);
});

scenario("the client of a shard has leases, mirrors and reads at a revision", async (scope) => {
  const kv = connected(scope);
  const [key, other] = [keyOn(2, "part"), keyOn(1, "part")];
  const shard = kv.shardOf(key);
  const lease = await shard.lease("1h");
  const first = await kv.put(key, "1", { lease: lease.id });
  const foreign = await kv.put(other, "1");
  using mirror = await shard.mirror({ prefix: "part/" });
  await mirror.reached((await shard.put(key, "2", { lease: lease.id })).revision);
  assert.equal([mirror.keys(), mirror.get(key)?.text()], [[key], "2"]);
  assert.is((await kvErrorOf(mirror.reached(foreign.revision))).code, "cross_shard");
  const past = shard.list({ prefix: "part/", revision: first.revision });
  assert.equal(await Array.fromAsync(past, (entry) => entry.text()), ["1"]);
  await lease.end();
  const counts = (await kv.shards()).map((each) => each.count({ prefix: "part/" }));
  assert.equal(await Promise.all(counts), [0, 1, 0]);
});

scenario("a watch continues a listing, and another watch continues the first", async (scope) => {
  const kv = connected(scope);
  const [keys, prefix] = [keysOf("watched", 30), "watched/"];
  await Promise.all(keys.map((key) => kv.put(key, "old")));
  const listing = kv.keys({ prefix });
  assert.equal(await Array.fromAsync(listing), keys);
  assert.equal(listing.revisions.map(shardOfRevision), [0, 1, 2]);
  for (const key of keys) await kv.put(key, "new");
  const seen: string[] = [];
  for (let since = listing.revisions; seen.length < keys.length;) {
    for await (const change of kv.watch({ prefix, since })) {
      since = change.revisions;
      if (seen.push(`${change.key} ${change.text()}`) % 10 === 0) break;
    }
  }
  assert.equal(
    seen.sort(),
    keys.map((key) => `${key} new`),
  );
});

scenario("a range is deleted on all shards, and a limit takes its first keys", async (scope) => {
  const [keys, prefix] = [keysOf("range", 50), "range/"];
  const kv = connected(scope);
  await Promise.all([...keys, "rangeless"].map((key) => kv.put(key, "")));
  const wrong = await kvErrorOf(kv.deleteRange({ prefix }, { limit: 10_001 }));
  assert.equal([wrong.code, wrong.field], ["bad_request", "limit"]);
  assert.is((await connected(scope).deleteRange({ prefix }, { limit: 20 })).deleted, 20);
  assert.equal(await Array.fromAsync(kv.keys({ prefix })), keys.slice(20));
  const once = { idempotencyKey: "the range" };
  for (const _ of [1, 2]) assert.is((await kv.deleteRange({ prefix }, once)).deleted, 30);
  assert.is((await kv.deleteRange({ prefix }, { limit: 20 })).deleted, 0);
  assert.is(await kv.count({ prefix: "range" }), 1);
});

scenario("series of several shards are written, read and deleted together", async (scope) => {
  const { series } = connected(scope);
  const names = keysOf("hits", 9);
  for (const name of names) series.count(name, 2);
  await series.flush();
  assert.equal(await Array.fromAsync(series.list("hits/")), names);
  for (const choice of [names, { prefix: "hits/" }]) {
    const found = await series.get(choice);
    const sums = Object.entries(found.series).map(([name, buckets]) => [
      name,
      buckets?.reduce((all, { sum }) => all + sum, 0),
    ]);
    assert.equal([sums, found.events], [names.map((name) => [name, 2]), names]);
  }
  await series.lengthen({ "10s": "3d" });
  assert.is((await series.levels())["10s"], "3d");
  assert.is((await series.delete({ prefix: "hits/" })).deleted, names.length);
});

scenario("Keyv, express-session, rate limits and Better Auth work on shards", async (scope) => {
  const kv = connected(scope);
  const ids = keysOf("id", 12).map((id) => id.replace("/", "-"));
  const cache = new Keyv({ store: keyvStore(kv), throwOnErrors: true });
  await cache.setMany(ids.map((key) => ({ key, value: key })));
  assert.equal(await cache.getMany(ids), ids);
  assert.is((await Array.fromAsync(cache.iterator?.(undefined) ?? [])).length, ids.length);
  await cache.clear();
  assert.is(await kv.count({ prefix: "keyv/" }), 0);

  const sessions = sessionStore(session, kv);
  for (const id of ids) await promisify(sessions.set.bind(sessions))(id, { visits: 1 });
  await promisify(sessions.touch.bind(sessions))("id-0001", { visits: 1 });
  assert.equal(Object.keys((await promisify(sessions.all.bind(sessions))()) ?? {}), ids);
  await promisify(sessions.clear.bind(sessions))();
  assert.is(await promisify(sessions.length.bind(sessions))(), 0);

  const limiter = rateLimiter(limits, kv, { points: 5, duration: 600 });
  await Promise.all([...ids, ...ids].map((id) => limiter.consume(id)));
  for (const id of ids) assert.is((await limiter.consume(id)).remainingPoints, 2);

  const auth = betterAuth({
    ...{ baseURL: "http://localhost:3000", secret: "a secret of more than thirty-two characters" },
    database: memoryAdapter({ user: [], session: [], account: [], verification: [] }),
    secondaryStorage: secondaryStorage(kv),
    ...{ emailAndPassword: { enabled: true }, telemetry: { enabled: false } },
  });
  const body = { email: "ada@example.com", password: "a long password", name: "Ada" };
  const { headers } = await auth.api.signUpEmail({ body, returnHeaders: true });
  const cookies = headers.getSetCookie().map((each) => each.split(";")[0]);
  const request = { headers: new Headers({ cookie: cookies.join("; ") }) };
  assert.is((await auth.api.getSession(request))?.user.name, "Ada");
  assert.ok((await kv.count({ prefix: "better-auth/" })) > 0);
  await auth.api.signOut(request);
  assert.is(await auth.api.getSession(request), null);
});

scenario("new calls reach a keyspace that was created again with other shards", async (scope) => {
  const keys = keysOf("cart", 20);
  const [one, other] = [1, 2].map(() => connected(scope, { keyspace: "again" })) as [
    Client,
    Client,
  ];
  const shard = other.shardOf(keyOn(2));
  const [numbered] = await other.shards();
  await Promise.all(keys.map((key) => one.put(key, "old")));
  const path = "/v1/keyspaces/again?confirm=again";
  await one.keyspace("default").request({ method: "DELETE", path }, { idempotencyKey: false });
  await nodes().create({ name: "again", on: [[2], [3]], shardDepth: 1 });
  await Promise.all(keysOf("cart", 20).map((key, at) => one.put(at % 2 ? key : `${at}/a`, "new")));
  assert.equal([await one.count(), one.layout], [20, { shards: 2, depth: 1 }]);
  assert.is(await shard.count({ prefix: "cart" }), 10);
  assert.is((await kvErrorOf(numbered?.count() ?? Promise.resolve())).code, "no_keyspace");
});

/** Deletes a range while one shard is down. The call runs out of time only after the other shards have responded. */
async function failedDeletion(scope: Scope, prefix: string): Promise<KvError> {
  let applied = 0;
  const onRequest: ConnectOptions["onRequest"] = ({ method, status }) => {
    if (method === "DELETE" && status === 200) applied++;
  };
  const failing = kvErrorOf(connected(scope, { onRequest }).deleteRange({ prefix }));
  await until("the other shards have responded", settleMs, () => applied >= layout.shards - 1);
  using _suspended = suspendMachine(10 * 60_000);
  return await failing;
}

scenario("a shard that is down fails its own calls, and a watch misses nothing", async (scope) => {
  const kv = connected(scope, { timeout: "1s" });
  const keys = [0, 1, 2].map((shard) => keyOn(shard, "down"));
  const healthy = connected(scope);
  const listing = healthy.list({ prefix: "down/" });
  await listing.next();
  const seen: string[] = [];
  const watch = async (): Promise<void> => {
    try {
      for await (const { type, key } of kv.watch({ prefix: "down/", since: listing.revisions }))
        seen.push(`${type} ${key}`);
    } catch (error) {
      // The outage has to outlast the timeout of this client. On a busy machine, the first connection may outlast it too.
      if (seen.length === 0 && KvError.is(error, "timeout")) await watch();
    }
  };
  void watch();
  await Promise.all(keys.map((key) => healthy.put(key, "")));
  await until("the watch has the puts", settleMs, () => seen.length === 3);
  const { shards = [] } = nodes().serverOf(1).shards.catalog.table.find("shop") ?? {};
  const down = shards.findIndex(({ wanted }) => wanted.includes(nodeId(3)));
  await nodes().nodeOf(3).stop();
  const [{ parts = [] }] = await Promise.all([
    failedDeletion(scope, "down/"),
    kvErrorOf(connected(scope, { timeout: "4s" }).count()),
  ]);
  assert.equal(
    parts.map(({ outcome, deleted }) => [outcome === "applied", deleted]),
    keys.map((_, shard) => (shard === down ? [false, 0] : [true, 1])),
  );
  await nodes().startAgain(3);
  await connected(scope).delete(keys[down] ?? "");
  await until("the watch has all changes", settleMs, () => seen.length >= 6);
  assert.equal(seen.sort(), keys.flatMap((key) => [`put ${key}`, `delete ${key}`]).sort());
});

test.run();
