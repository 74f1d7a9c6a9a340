/** A standby of a cluster with keyspaces, both in the process of the test. */

import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { backup } from "../../../cmd/directory/backup.ts";
import { check } from "../../../cmd/directory/check.ts";
import { followersText, standbyText } from "../../../cmd/requests/standby.ts";
import type { NodeServer } from "../../../node/node-server.ts";
import type { EmbeddedNodeOptions } from "../../../node/options.ts";
import { must } from "../../../server/raft/assert.ts";
import { nodeId } from "../../../server/raft/entry.ts";
import { withEachShard } from "../../../server/state/catalog/catalog.ts";
import type { StandbyInfo } from "../../../server/store/standby.ts";
import type { Rights } from "../../../server/store/tokens.ts";
import { askPort, type HttpQuestion } from "../../e2e/http.ts";
import { scenario, type Scope } from "../../e2e/scope.ts";
import { until } from "../../e2e/wait.ts";
import { freeCluster } from "../embedded-nodes.ts";
import { endpointOf, groupsIn, loneNode, restoreAt, untilGroups } from "./backup-scene.ts";
import { keyspaceNodes, planAt, settleMs } from "./keyspace-nodes.ts";

const operationsOf = ({ http }: NodeServer) => http.reach.port.operations;

async function standbyOf(scope: Scope, more: Partial<EmbeddedNodeOptions>) {
  const [cluster = ""] = (await freeCluster()).split(",");
  const dataDir = scope.temporaryDirectory();
  const options = { id: 1, cluster, dataDir };
  let node = await loneNode(scope, { ...options, ...more }, false);
  const ask = (request: string, question?: HttpQuestion) => {
    const [method = "", target = ""] = request.split(" ");
    return askPort(node.server.http.listener?.port ?? 0, method, target, question);
  };
  return {
    ...{ ask, path: `${dataDir}/node-1` },
    node: () => node,
    /** The node remembers its source and its keyspaces. */
    async restart(meanwhile = (): unknown => null, flags: Partial<EmbeddedNodeOptions> = {}) {
      await node.stop();
      await meanwhile();
      node = await loneNode(scope, { ...options, ...flags }, false);
    },
    untilInfo: (what: string, holds: (info: StandbyInfo) => unknown) =>
      until(what, settleMs, async () => {
        const info = await operationsOf(node.server).standby();
        if (info.ok && holds(info)) return info;
        throw new Error(JSON.stringify(info));
      }),
    untilValue: (keyspace: string, key: string, value: string, question?: HttpQuestion) =>
      until(`${keyspace} has ${value} in ${key}`, settleMs, async () => {
        const { text } = await ask(`GET /keyspaces/${keyspace}/v1/kv/${key}?level=local`, question);
        if (text !== value) throw new Error(text);
        return true;
      }),
  };
}

const areCurrent = (count: number) => (info: StandbyInfo) =>
  info.shards?.filter(({ lagKnown, lagEntries }) => lagKnown && lagEntries === 0).length === count;

const carts = Array.from({ length: 12 }, (_, at) => `cart/${at}`);

scenario("a standby follows each shard, and serves them after its promotion", async (scope) => {
  const source = await keyspaceNodes(scope);
  // The indexes of the last possible shard have 16 digits.
  const far = { name: "far", on: [2], startIndex: 63 * 2 ** 47 + 5 };
  await source.create(far, { name: "shop", on: [[1], [2, 3, 1], [3]] });
  const { kv } = source.nodeOf(1);
  const { revision } = await kv.keyspace("far").put("k", "1");
  for (const key of carts) await kv.keyspace("shop").put(key, key);
  const lock = await source.ask(1, "POST /keyspaces/shop/v1/locks/job", {
    ...{ headers: { "content-type": "application/json" }, body: '{"ttl": "10m"}' },
  });
  // The source does not know this name of node 1, so that node relays the shards that it lacks.
  const standby = await standbyOf(scope, { follow: `localhost:${source.portOf(1)}` });
  const { ask, untilInfo, untilValue } = standby;
  const info = await untilInfo("all shards are current", areCurrent(4));
  assert.match(standbyText(info), /\nfar, shard 0 {3}following localhost:\d+ {3}0 entries behind/);
  assert.is(info.missingKeyspaces, undefined);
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
  const metrics = (await ask("GET /metrics")).text;
  assert.match(metrics, 'kv_standby_shard_lag_entries{keyspace="shop",shard="2"} 0');
  const atSource = (await source.ask(2, "GET /metrics")).text;
  assert.match(atSource, 'kv_follower_lag_entries{follower="standby-1",keyspace="far",shard="0"}');

  // A pause at one node of the source holds only its shards.
  const change = (kind: "suspend" | "resume") =>
    operationsOf(source.serverOf(2)).changeFollower({ name: "standby-1", kind });
  const paused = await change("suspend");
  assert.match(paused.ok ? followersText(paused.followers) : "", /suspended .* far, shard 0/);
  await untilInfo("the pause has arrived", ({ shards }) => shards?.[0]?.problem);
  await kv.keyspace("far").put("k", "3");
  const lagging = await untilInfo("far lags", ({ shards }) => shards?.[0]?.lagEntries === 1);
  assert.equal([lagging.lagEntries, lagging.shards?.[1]?.lagEntries], [0, 0]);
  await change("resume");
  await untilValue("far", "k", "3");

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
  const { kv: own, server } = standby.node();
  const next = await own.keyspace("far").put("k", "4");
  assert.ok(next.revision > revision + 2 ** 32 && next.revision < 2 ** 53, `${next.revision}`);
  for (const key of carts) {
    const old = must((await own.keyspace("shop").get(key)) ?? null, "the key is there");
    const written = await own.keyspace("shop").put(key, "new", { ifMatch: old.revision });
    assert.is(Math.floor(written.revision / 2 ** 47), Math.floor(old.revision / 2 ** 47));
  }
  const held = await ask("GET /keyspaces/shop/v1/locks/job");
  assert.match(held.text, `"token":${String(lock.json()["token"])}`);
  await until("the keyspaces are ready", settleMs, async () => {
    const listed = await server.shards.keyspaces.list();
    return listed.ok && listed.keyspaces.map(({ state }) => state).join() === "ready,ready";
  });
  await standby.restart(async () => assert.is((await check(standby.path)).code, 0));
  assert.is((await standby.node().kv.keyspace("far").get("k"))?.text(), "4");
  assert.match(await restoreAt(standby.node().server, "copy", { file, source: "far" }), /restored/);
  assert.is((await standby.node().kv.keyspace("copy").get("k"))?.text(), "3");
});

scenario("a standby follows keyspaces that move, are deleted, or are restored", async (scope) => {
  const source = await keyspaceNodes(scope);
  const [server, { kv }] = [source.serverOf(1), source.nodeOf(1)];
  const follow = endpointOf(server);
  const standby = await standbyOf(scope, { follow, followKeyspaces: "mail,typo" });
  const { ask, path, untilInfo, untilValue } = standby;
  await source.create({ name: "mail", on: [2] }, { name: "other", on: [1] });
  await kv.keyspace("mail").put("k", "first");
  await untilValue("mail", "k", "first");
  await untilInfo("other is missing", (info) => info.missingKeyspaces?.join() === "other");
  assert.is((await ask("GET /keyspaces/other/v1/kv/k?level=local")).status, 421);
  assert.match((await ask("GET /v1/health")).text, /names typo, but the source has no such/);
  const file = `${scope.temporaryDirectory()}/backup`;
  await backup({ file, endpoints: [follow], keyspaces: ["mail"], replaces: false });

  await planAt(server, (catalog) =>
    withEachShard(catalog, (each) => (each.group === 1 ? { ...each, wanted: [nodeId(3)] } : each)),
  );
  await untilGroups(`${source.options[1].dataDir}/node-2`, 0);
  await kv.keyspace("mail").put("k", "moved");
  await untilValue("mail", "k", "moved");

  // The standby is stopped while the keyspace is deleted and restored.
  await standby.restart(async () => {
    assert.ok((await server.shards.keyspaces.remove("mail")).ok);
    assert.match(await restoreAt(server, "mail", { file }), /is restored/);
  });
  await untilValue("mail", "k", "first");
  await untilGroups(path, 0, 3);
  assert.is((await untilInfo("mail is current", areCurrent(1))).shards?.[0]?.copies, 1);

  // A damaged replica is copied again, and one that cannot be opened stops no other.
  await standby.restart(
    () => {
      writeFileSync(`${path}/group-3/state.sqlite`, "damaged");
      mkdirSync(`${path}/group-2`);
    },
    { followKeyspaces: "*" },
  );
  await untilValue("mail", "k", "first");
  assert.match(
    (await ask("GET /v1/health")).text,
    /other, shard 0: .* no data .*identity is missing/,
  );
  rmSync(`${path}/group-2`, { recursive: true });
  await untilInfo("both are current", areCurrent(2));

  assert.ok((await server.shards.keyspaces.remove("mail")).ok);
  await untilGroups(path, 0, 2);
  // A keyspace that is no longer chosen keeps its directory.
  await standby.restart(undefined, { followKeyspaces: "default" });
  const promoted = await ask("POST /v1/standby/promote?force");
  assert.equal(promoted.json()["missingKeyspaces"], ["other"]);
  assert.equal(groupsIn(path), ["group-0", "group-2"]);
});

scenario("a standby gets only the keyspaces that its token may read in full", async (scope) => {
  const source = await keyspaceNodes(scope);
  await source.create({ name: "mail", on: [2] }, { name: "shop", on: [2] });
  await source.nodeOf(1).kv.keyspace("mail").put("k", "v");
  const tokenOf = async (name: string, rights: Rights): Promise<string> => {
    const made = await source.serverOf(1).store.tokens.create({ name, rights, ttlMs: 3_600_000 });
    return (made.ok ? made.text : null) ?? "no token was made";
  };
  const asAdmin = { headers: { authorization: `Bearer ${await tokenOf("a", { admin: true })}` } };
  const keyspaces = { mail: { read: [""] }, shop: { read: ["cart/"] } };
  process.env["KV_TOKEN"] = await tokenOf("far", { read: [""], keyspaces });
  scope.onEnd(() => void delete process.env["KV_TOKEN"]);
  const standby = await standbyOf(scope, { follow: endpointOf(source.serverOf(1)) });
  const { ask, untilInfo } = standby;
  await standby.untilValue("mail", "k", "v", asAdmin);
  const info = await untilInfo("shop is refused", ({ shards }) => shards?.[1]?.problem);
  assert.match(standbyText(info), /token "far" may not read.*\n.* lacks the keyspace shop$/);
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
  const promoted = await ask("POST /v1/standby/promote?force", asAdmin);
  assert.equal(promoted.json()["missingKeyspaces"], ["shop"]);
  assert.equal(groupsIn(standby.path), ["group-0", "group-1"]);
  await standby.untilValue("mail", "k", "v", asAdmin);
});

test.run();
