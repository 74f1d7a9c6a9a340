/** A standby of a cluster with keyspaces, both in the process of the test. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { backup } from "../../../cmd/directory/backup.ts";
import { check } from "../../../cmd/directory/check.ts";
import { standbyText } from "../../../cmd/requests/standby.ts";
import { must } from "../../../server/base/assert.ts";
import type { Rights } from "../../../server/store/tokens.ts";
import { scenario } from "../../e2e/scope.ts";
import { until } from "../../e2e/wait.ts";
import { endpointOf, groupsIn, restoreAt } from "./backup-scene.ts";
import { keyspaceNodes, settleMs } from "./keyspace-nodes.ts";
import { fillSampleQueue } from "../../server/domains/jobs/node/shards/sample-queue.ts";
import { fillSampleStreams } from "../../server/domains/streams/node/shards/sample-streams.ts";
import { areCurrent, standbyOf } from "./standby-scene.ts";

const carts = Array.from({ length: 12 }, (_, at) => `cart/${at}`);

scenario("a standby follows each shard, and serves them after its promotion", async (scope) => {
  const source = await keyspaceNodes(scope);
  // The indexes of the last possible shard have 16 digits.
  const far = { name: "far", on: [2], startIndex: 63 * 2 ** 47 + 5 };
  await source.create(far, { name: "shop", on: [[1], [2, 3, 1], [3]] });
  const { kv } = source.nodeOf(1);
  const assertJobs = await fillSampleQueue(kv.keyspace("far"));
  const { revision } = await kv.keyspace("far").put("k", "1");
  for (const key of carts) await kv.keyspace("shop").put(key, key);
  const lock = await source.ask(1, "POST /keyspaces/shop/v1/locks/job", {
    ...{ headers: { "content-type": "application/json" }, body: '{"ttl": "10m"}' },
  });
  const assertStreams = await fillSampleStreams(kv.keyspace("shop"));
  // The source does not know this name of node 1, so that node relays the shards that it lacks.
  const standby = await standbyOf(scope, { follow: `localhost:${source.portOf(1)}` });
  const { ask, untilInfo, untilValue } = standby;
  const info = await untilInfo("all shards are current", areCurrent(4));
  assert.match(standbyText(info), /\nfar, shard 0 {3}following localhost:\d+ {3}0 entries behind/);
  assert.is(info.missingKeyspaces, undefined);
  assert.match(info.messageWarning ?? "", /^the shards of shop may end at different instants/);
  for (const key of carts) await untilValue("shop", key, key);
  assert.is(
    (await ask("GET /keyspaces/shop/v1/kv?count&level=local")).json()["count"],
    carts.length,
  );
  for (const request of ["GET /keyspaces/far/v1/kv/k", "DELETE /keyspaces/far/v1/kv/k"])
    assert.match((await ask(request)).text, /"status":421.*this node is a standby of/);
  assert.match((await ask("GET /keyspaces/none/v1/kv/k")).text, /lacks data of the keyspace none/);
  assert.is((await ask("GET /keyspaces/far/v1/kv/k?level=local")).headers["x-kv-shard"], "0");
  assert.match((await ask("GET /keyspaces/far/v1/shards")).text, '"leader":null');
  const watch = standby.node().kv.keyspace("far").watch({ key: "k", since: revision });
  const second = await kv.keyspace("far").put("k", "2");
  for await (const change of watch) {
    assert.is(change.revision, second.revision);
    break;
  }
  const chatOf = (client: typeof kv) => client.keyspace("far").stream("chat");
  const { offset } = await chatOf(kv).append(1);
  await until("the standby has the stream", settleMs, async () => {
    const { text, headers } = await ask("GET /keyspaces/far/v1/stream/chat?level=local");
    return text === "[1]" && headers["x-kv-level"] === "local" && "x-kv-age" in headers;
  });
  // An offset that the standby may still get must not make a reader discard its messages.
  const later = `${offset.slice(0, -4)}ffff`;
  for (const [path, status] of [
    ["chat", 421],
    [`chat?level=local&offset=${later}`, 503],
    [`deleted?level=local&offset=${offset}`, 404],
  ])
    assert.is((await ask(`GET /keyspaces/far/v1/stream/${path}`)).status, status);
  const replaced = chatOf(kv).appending(2).and(chatOf(kv).closing());
  const followed: unknown[] = [];
  for await (const batch of chatOf(standby.node().kv).read({ level: "local" })) {
    const { messages, isRestart } = batch;
    if (messages.length > 0 && followed.length === 0) assert.not(isRestart);
    if (followed.push(...messages) === 1)
      await kv
        .keyspace("far")
        .txn()
        .do({ op: "deleteStream", stream: "chat" })
        .and(replaced)
        .commit();
  }
  assert.equal(followed, [1, 2]);
  const metrics = (await ask("GET /metrics")).text;
  assert.match(metrics, 'kv_standby_shard_lag_entries{keyspace="shop",shard="2"} 0');
  const atSource = (await source.ask(2, "GET /metrics")).text;
  assert.match(atSource, 'kv_follower_lag_entries{follower="standby-1",keyspace="far",shard="0"}');

  const file = `${scope.temporaryDirectory()}/backup`;
  await backup({
    file,
    endpoints: [endpointOf(standby.node().server)],
    keyspaces: [],
    replaces: false,
  });
  await Promise.all([1, 2, 3].map((id) => source.nodeOf(id).stop()));
  // The promotion comes before the restarted node has opened its replicas.
  await standby.restart();
  const promoted = await ask("POST /v1/standby/promote");
  assert.equal([promoted.status, promoted.json()["missingKeyspaces"]], [200, undefined]);
  assert.is(promoted.json()["messageWarning"], info.messageWarning);
  const { kv: own, server } = standby.node();
  const next = await own.keyspace("far").put("k", "4");
  assert.ok(next.revision > revision + 2 ** 32 && next.revision < 2 ** 53, `${next.revision}`);
  for (const key of carts) {
    const old = must((await own.keyspace("shop").get(key)) ?? null, "the key is there");
    const written = await own.keyspace("shop").put(key, "new", { ifMatch: old.revision });
    assert.is(Math.floor(written.revision / 2 ** 47), Math.floor(old.revision / 2 ** 47));
  }
  await assertJobs(own.keyspace("far"));
  await assertStreams(own.keyspace("shop"));
  const held = await ask("GET /keyspaces/shop/v1/locks/job");
  assert.match(held.text, `"token":${String(lock.json()["token"])}`);
  await until("the keyspaces are ready", settleMs, async () => {
    const listed = await server.shards.keyspaces.list();
    return listed.ok && listed.keyspaces.map(({ state }) => state).join() === "ready,ready";
  });
  await standby.restart(async () => assert.is((await check(standby.path)).code, 0));
  assert.is((await standby.node().kv.keyspace("far").get("k"))?.text(), "4");
  assert.match(
    await restoreAt(standby.node().server, "copy", { file, source: "shop", acceptLoss: true }),
    /restored/,
  );
  assert.is((await standby.node().kv.keyspace("copy").get("cart/7"))?.text(), "cart/7");
  assert.match(await restoreAt(standby.node().server, "jobs", { file, source: "far" }), /restored/);
  await assertJobs(standby.node().kv.keyspace("jobs"));
});

scenario(
  "a standby lacks the shards that it cannot reach, or that its token may not read",
  async (scope) => {
    const source = await keyspaceNodes(scope);
    await source.create(
      { name: "mail", on: [2] },
      { name: "shop", on: [2] },
      { name: "half", on: [[2], [3]] },
    );
    await source.nodeOf(1).kv.keyspace("mail").put("k", "v");
    const tokenOf = async (name: string, rights: Rights): Promise<string> => {
      const made = await source.serverOf(1).store.tokens.create({ name, rights, ttlMs: 3_600_000 });
      return (made.ok ? made.text : null) ?? "no token was made";
    };
    const asAdmin = { headers: { authorization: `Bearer ${await tokenOf("a", { admin: true })}` } };
    const keyspaces = { mail: { read: [""] }, shop: { read: ["cart/"] }, half: { read: [""] } };
    process.env["KV_TOKEN"] = await tokenOf("far", { read: [""], keyspaces });
    scope.onEnd(() => void delete process.env["KV_TOKEN"]);
    await source.nodeOf(3).stop();
    const standby = await standbyOf(scope, { follow: endpointOf(source.serverOf(1)) });
    const { ask, untilInfo } = standby;
    await standby.untilValue("mail", "k", "v", asAdmin);
    const info = await untilInfo(
      "shop is refused",
      ({ shards }) => shards?.[1]?.problem && shards[2]?.revision,
    );
    assert.match(
      standbyText(info),
      /token "far" may not read.*\n.* lacks the keyspaces shop, half$/s,
    );
    const read = "GET /keyspaces/mail/v1/kv/k?level=local";
    assert.is((await ask(read)).status, 401);

    // After a restart without its source, the standby cannot tell whether a token was revoked.
    assert.is((await ask("POST /v1/standby/suspend", asAdmin)).status, 200);
    await standby.restart();
    await untilInfo(
      "mail rests",
      ({ shards }) => shards?.[0]?.revision && shards[0].state === "suspended",
    );
    for (const request of [read, "GET /keyspaces/mail/v1/watch?key=k"])
      assert.match((await ask(request, asAdmin)).text, /"status":503.*since its start/);
    const promoted = await ask("POST /v1/standby/promote?force&acceptMissing", asAdmin);
    assert.equal(promoted.json()["missingKeyspaces"], ["shop", "half"]);
    assert.equal(groupsIn(standby.path), ["group-0", "group-1", "group-3"]);
    const statusOf = async (shard: number) =>
      (await ask(`GET /keyspaces/half/shards/${shard}/v1/kv?count`, asAdmin)).status;
    assert.equal([await statusOf(0), await statusOf(1)], [200, 503]);
    await standby.untilValue("mail", "k", "v", asAdmin);
  },
);

test.run();
