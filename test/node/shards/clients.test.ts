/** The client library on keyspaces of real nodes. Node 1 has no replica. */

import * as library from "@deno/kv";
import { promisify } from "node:util";
import { createStorage } from "unstorage";
import httpDriver from "unstorage/drivers/http";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { secondaryStorage } from "../../../client/adapters/better-auth.ts";
import { fetcherOf, openKv } from "../../../client/adapters/deno-kv.ts";
import { sessionStore } from "../../../client/adapters/express-session.ts";
import { keyvStore } from "../../../client/adapters/keyv.ts";
import { rateLimiter } from "../../../client/adapters/rate-limiter-flexible.ts";
import {
  connect,
  json,
  KvError,
  type Client,
  type ConnectOptions,
} from "../../../client/client.ts";
import { decodeV8 } from "../../../client/v8/reader.ts";
import { encodeV8 } from "../../../client/v8/writer.ts";
import { object } from "../../../node/service/service.ts";
import { must } from "../../../server/base/assert.ts";
import { nodeId } from "../../../server/raft/entry.ts";
import { kvErrorOf } from "../../client/errors.ts";
import { limits, session } from "../../client/libraries.ts";
import { scenario, shared, type Scope } from "../../e2e/scope.ts";
import { until } from "../../e2e/wait.ts";
import { keyspaceNodes, settleMs } from "./keyspace-nodes.ts";

const nodes = shared(async (scope) => {
  const started = await keyspaceNodes(scope);
  await started.create(
    ...["remote", "embedded", "again", "adapters"].map((name) => ({ name, on: [3] })),
  );
  return started;
});

const originOf = (id: number): string => `http://127.0.0.1:${nodes().portOf(id)}`;

function connected(scope: Scope, options: ConnectOptions = {}): Client {
  const kv = connect(originOf(1), options);
  scope.onEnd(() => kv.close());
  return kv;
}

const counter = object("counter", { value: 0 }, { add: (self) => ++self.state.value });

async function useEverything(kv: Client): Promise<void> {
  const mirror = await kv.mirror({ prefix: "a" });
  const changes = kv.watch({ key: "b", since: mirror.revision });
  const [{ revision }] = await Promise.all([kv.put("a", "1"), kv.put("b", "2"), kv.incr("c")]);
  const entries = await kv.getMany(["a", "b", "c", "d"]);
  assert.equal(
    entries.map((entry) => entry?.text()),
    ["1", "2", "1", undefined],
  );
  assert.is((await changes.next()).value?.text(), "2");
  await changes.return();
  await mirror.reached(revision);
  assert.equal(mirror.keys(), ["a"]);
  mirror.close();
  assert.equal(
    [await kv.get("d"), await kv.getAndDelete("d"), await kv.touch("d", "1s")],
    [undefined, undefined, undefined],
  );
  assert.is(await kv.get("a", { wait: "10ms", after: revision }), null);
  await kv.put("..", "dots");
  assert.is((await kv.get("..", { signal: AbortSignal.timeout(settleMs) }))?.text(), "dots");
  assert.is((await kv.typed(json<number>()).update("a", (old = 0) => old + 1))?.value, 2);
  assert.is((await Array.fromAsync(kv.history("a"))).length, 2);

  const [lock, lease, leadership] = [
    await kv.lock("l"),
    await kv.lease("1h"),
    await kv.campaign("e", "me"),
  ];
  const fenced = kv.txn().when({ lock: "l", token: lock.token });
  assert.ok(
    (await fenced.do({ op: "put", key: "d", value: "", lease: lease.id }).commit()).succeeded,
  );
  assert.is((await kv.leader("e"))?.text(), "me");
  await Promise.all([lock.release(), lease.end(), leadership.resign()]);

  await kv.jobs("q").add("work");
  const job = await kv.jobs("q").take({ wait: "10s" });
  assert.is(job?.text(), "work");
  await job?.finish();
  kv.series.count("hits");
  await kv.series.flush();
  assert.equal(await Array.fromAsync(kv.series.list("")), ["hits"]);
  assert.is(await kv.object(counter, "x").add(), 1);
  await keyvStore(kv).set("k", "v");
  assert.is(await keyvStore(kv).get("k"), "v");
}

/** Deno KV through the adapter, through its own client with the base URL, and through its own client with `fetcherOf`. */
async function useDenoKv(kv: Client, name: string): Promise<void> {
  const remote = { implementation: "remote", accessToken: "any", encodeV8, decodeV8 } as const;
  for (const [database, path] of [
    ["", ""],
    ["app", "/deno/app"],
  ] as const) {
    const db = await openKv(library, kv, { database });
    await db.set(["k"], name);
    const byUrl = await library.openKv(`${originOf(1)}/keyspaces/${name}${path}`, remote);
    const fetched = await library.openKv(`http://kv${path}`, { ...remote, fetcher: fetcherOf(kv) });
    const ofDefault = await openKv(library, kv.keyspace("default"), { database });
    const read = await Promise.all([byUrl, fetched, ofDefault].map((each) => each.get(["k"])));
    assert.equal(
      read.map(({ value }) => value),
      [name, name, null],
    );
  }
}

for (const name of ["remote", "embedded"]) {
  scenario(
    `a client that is ${name} has the whole data API, and leaves default empty`,
    async (scope) => {
      const kv = name === "remote" ? connected(scope) : nodes().nodeOf(1).kv;
      await useEverything(kv.keyspace(name));
      await useDenoKv(kv.keyspace(name), name);
      assert.equal([await kv.count(), await Array.fromAsync(kv.series.list(""))], [0, []]);
      assert.is((await kv.keyspace(name).cluster.members()).members.length, 3);
      assert.is((await kvErrorOf(kv.keyspace("none").get("a"))).code, "no_keyspace");
      assert.is((await kvErrorOf(openKv(library, kv.keyspace("none")))).code, "no_keyspace");
    },
  );
}

scenario("sessions, rate limits, Better Auth and unstorage use a keyspace", async (scope) => {
  const ofDefault = connected(scope, { discover: false });
  const kv = ofDefault.keyspace("adapters");
  const sessions = sessionStore(session, kv);
  await promisify(sessions.set.bind(sessions))("s", { visits: 1 });
  assert.equal(await promisify(sessions.all.bind(sessions))(), { s: { visits: 1 } });
  const limiter = rateLimiter(limits, kv, { points: 5, duration: 600, keyPrefix: "web" });
  await limiter.consume("ada");
  assert.is((await limiter.consume("ada")).remainingPoints, 3);
  const auth = secondaryStorage(kv);
  await auth.set("once", "1", 600);
  assert.equal([await auth.getAndDelete("once"), await auth.increment("tries", 600)], ["1", 1]);
  const base = `${originOf(1)}/keyspaces/adapters/v1/unstorage/shop`;
  const storage = createStorage({ driver: httpDriver({ base }) });
  await storage.setItem("user:ada", { age: 36 });
  assert.equal(await storage.getItem("user:ada"), { age: 36 });
  assert.equal(await storage.getKeys(), ["user:ada"]);
  const keys = await Array.fromAsync(kv.list(), ({ key }) => key);
  assert.equal(keys, ["better-auth/tries", "rate-limits/web:ada", "session/s", "shop/user/ada"]);
  assert.is(await ofDefault.count(), 0);
});

scenario("unstorage does not take a missing keyspace for a missing item", async () => {
  const storageIn = (keyspace: string) =>
    createStorage({
      driver: httpDriver({ base: `${originOf(1)}/keyspaces/${keyspace}/v1/unstorage/shop` }),
    });
  const statusOf = (error: { readonly status: number }) => error.status;
  assert.is(await storageIn("typo").getItem("absent").catch(statusOf), 400);
  assert.is(await storageIn("typo").hasItem("absent").catch(statusOf), 400);
  assert.is(await storageIn("adapters").getItem("absent"), null);
});

scenario("a write whose relay breaks is executed once, whatever its key is", async () => {
  const { ask, serverOf } = nodes();
  const { group = 0 } = serverOf(3).shards.catalog.table.find("remote")?.shards[0] ?? {};
  const { store } = must(serverOf(3).shards.replicas.serving(group), "the replica runs");
  const atomic = store.atomic.bind(store);
  store.atomic = async (...given) => {
    store.atomic = atomic;
    const answer = await atomic(...given);
    serverOf(1).http.keyspaces.relay.disconnected(nodeId(3));
    return answer;
  };
  // The key ends as a read of Deno KV does.
  const path = "/keyspaces/remote/v1/kv/api/v2/watch";
  const answer = await ask(1, `POST ${path}?op=incr`);
  assert.is((await ask(1, `GET ${path}`)).text, "1");
  assert.equal([answer.status, answer.json()["outcome"]], [504, "unknown"]);
});

scenario("a client finds the node that has the keyspace", async (scope) => {
  let last = "";
  const onRequest: ConnectOptions["onRequest"] = ({ url, route }) => {
    if (route.startsWith("/keyspaces/")) last = new URL(url).origin;
  };
  const kv = connected(scope, { keyspace: "remote", onRequest });
  await until(
    "node 3 is asked",
    settleMs,
    async () => (await kv.count()) >= 0 && last === originOf(3),
  );
});

scenario(
  "after a new creation, old watches and locks fail and new calls succeed",
  async (scope) => {
    const kv = connected(scope);
    const again = kv.keyspace("again");
    const { revision } = await again.put("a", "old");
    const changes = again.watch({ key: "a", since: revision - 1 });
    await changes.next();
    const lock = await again.lock("l", { ttl: "6s" });
    const path = "/v1/keyspaces/again?confirm=again";
    await kv.request({ method: "DELETE", path }, { idempotencyKey: false });
    await nodes().create({ name: "again", on: [2] });
    assert.is(await again.get("a"), undefined);
    await again.put("a", "new");
    // The watch was not read meanwhile, so it connects again only now.
    assert.is((await kvErrorOf(changes.next())).code, "no_keyspace");
    await until("the lock is lost", settleMs, () => lock.signal.aborted);
    assert.ok(KvError.is(lock.signal.reason, "no_keyspace"), String(lock.signal.reason));
  },
);

scenario(
  "`createKeyspace` creates a keyspace with its settings, unless the name is in use",
  async (scope) => {
    const kv = connected(scope);
    const settings = { replicas: 1, shards: 2, maxBytes: "10MB" } as const;
    const { state } = await kv.cluster.createKeyspace("made", settings);
    assert.equal([state, (await kv.keyspace("made").shards()).length], ["ready", 2]);
    const other = await kvErrorOf(kv.cluster.createKeyspace("made", settings));
    assert.equal([other.code, other.outcome], ["conflict", "not_applied"]);
    assert.is((await kvErrorOf(kv.cluster.createKeyspace("no/name"))).field, "name");
  },
);

test.run();
