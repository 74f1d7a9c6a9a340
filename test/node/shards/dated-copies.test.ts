/** Dates hold over an outage, a restore and a promotion, on real nodes. `--hold-dates` suspends them. */

import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { json as jsonOf, type Client } from "../../../client/client.ts";
import { shardOfKey } from "../../../client/wire/shard-key.ts";
import { backup } from "../../../cmd/directory/backup.ts";
import { check } from "../../../cmd/directory/check.ts";
import { recover } from "../../../cmd/directory/recover.ts";
import { restore } from "../../../cmd/directory/restore.ts";
import { requireKeyspace } from "../../../cmd/remote/keyspace-store.ts";
import type { NodeServer } from "../../../node/node-server.ts";
import { NodeSettings } from "../../../node/config/node-settings.ts";
import { declared } from "../../../server/app/operations.ts";
import type { Rights } from "../../../server/store/tokens.ts";
import { askPort } from "../../e2e/http.ts";
import { scenario, shared, type Scope } from "../../e2e/scope.ts";
import { until } from "../../e2e/wait.ts";
import { freeCluster } from "../embedded-nodes.ts";
import { endpointOf, loneNode, restoreAt, restoredCluster } from "./backup-scene.ts";
import {
  assertCodesExpired,
  assertCodesHeld,
  codes,
  passTwoHours,
  putDatedKeys,
} from "./dated-keys.ts";
import { recordKeyspace, settleMs, untilShardsSettle } from "./keyspace-nodes.ts";
import { standbyOf } from "./standby-scene.ts";

/** The keys with a time to live outlast the two hours that pass. */
const keepsTtls = true;

const inBoth = (kv: Client, run: (keyspace: Client) => Promise<unknown>) =>
  Promise.all([kv, kv.keyspace("shop")].map(run));

async function emptyNode(scope: Scope) {
  const [cluster = ""] = (await freeCluster()).split(",");
  return loneNode(scope, { id: 1, cluster, dataDir: scope.temporaryDirectory() });
}

async function backupOf(scope: Scope, server: NodeServer): Promise<string> {
  const file = join(scope.temporaryDirectory(), "backup");
  await backup({ file, endpoints: [endpointOf(server)], keyspaces: [], replaces: false });
  return file;
}

async function resumeDates(server: NodeServer, keyspace: string): Promise<string> {
  const { store } = await requireKeyspace([endpointOf(server)], { keyspace });
  const answer = await declared.commands
    .find(({ name }) => name === "dates resume")
    ?.run?.(store, {});
  store.close();
  return answer?.ok ? (answer.text(null) ?? "") : JSON.stringify(answer);
}

/** A backup with dated keys in `default`, and in both shards of `shop`. */
const file = shared(async (scope) => {
  const { server, kv, stop } = await emptyNode(scope);
  assert.is(new Set(codes.map((key) => shardOfKey(key, { shards: 2, depth: 2 }))).size, 2);
  await recordKeyspace(server, { name: "shop", on: [[1], [1]] });
  await untilShardsSettle(server);
  await inBoth(kv, putDatedKeys);
  const path = await backupOf(scope, server);
  await stop();
  return path;
});

scenario("a date passes while all nodes are down, and a time to live does not", async (scope) => {
  const { start } = await restoredCluster(scope, file(), 3, { keepsTtls });
  const before = await start();
  await inBoth(before.kv, putDatedKeys);
  await before.stop();
  passTwoHours(scope);
  await inBoth((await start()).kv, assertCodesExpired);
});

scenario(
  "a restored cluster lacks the keys past their date, as the restore says",
  async (scope) => {
    passTwoHours(scope);
    const { start, text } = await restoredCluster(scope, file(), 1, { keepsTtls });
    assert.match(
      text,
      /^times to live and leases resume.*\nkeys past their date are deleted at once/m,
    );
    await inBoth((await start()).kv, assertCodesExpired);
  },
);

scenario("a restore without deadlines says nothing about them", async (scope) => {
  const { server, kv } = await emptyNode(scope);
  await kv.put("k", "v");
  const { text } = await restoredCluster(scope, await backupOf(scope, server), 1);
  assert.not.match(text, /to live|their date/);
});

scenario(
  "a hold is equal on all nodes, lasts, and ends for one keyspace at a time",
  async (scope) => {
    passTwoHours(scope);
    const { start, text, dataDir } = await restoredCluster(scope, file(), 3, {
      holdsDates: true,
      keepsTtls,
    });
    assert.match(text, /until kv dates resume --keyspace shop\n.*until kv dates resume\n/);
    assert.not.match(text, "deleted");
    assert.is((await check(dataDir)).code, 0);
    await (await start()).stop();
    const { kv, server, stop } = await start();
    await inBoth(kv, assertCodesHeld);
    const again = await restoredCluster(scope, await backupOf(scope, server), 1);
    assert.match(again.text, "keyspace default serves keys past their date");

    assert.is(await resumeDates(server, "shop"), "resumed in 2 shards");
    await assertCodesExpired(kv.keyspace("shop"));
    await assertCodesHeld(kv);
    assert.match(await resumeDates(server, "default"), /^resumed, revision \d+$/);
    await assertCodesExpired(kv);
    assert.match(await resumeDates(server, "default"), "were not held");
    await stop();
    assert.is((await check(dataDir)).code, 0);
  },
);

scenario(
  "a restored keyspace lacks the keys past their date, unless they are held",
  async (scope) => {
    passTwoHours(scope);
    const { kv, server } = await (await restoredCluster(scope, file(), 1, { keepsTtls })).start();
    const from = { keepTtls: true, file: file(), source: "shop" };
    assert.match(await restoreAt(server, "copy", from), "is restored");
    await assertCodesExpired(kv.keyspace("copy"));
    assert.match(await restoreAt(server, "held", { ...from, holdDates: true }), "is restored");
    await assertCodesHeld(kv.keyspace("held"));
  },
);

scenario("only an admin ends a hold", async (scope) => {
  const { server } = await (
    await restoredCluster(scope, file(), 1, { holdsDates: true, keepsTtls })
  ).start();
  const tokenOf = async (name: string, rights: Rights): Promise<string> => {
    const made = await server.store.tokens.create({ name, rights, ttlMs: 3_600_000 });
    return (made.ok ? made.text : null) ?? "no token was made";
  };
  const post = (path: string, token: string, json?: object) =>
    askPort(server.http.listener?.port ?? 0, "POST", path, {
      headers: { "content-type": "application/json", authorization: `Bearer ${token}` },
      ...(json && { body: JSON.stringify(json) }),
    });
  const admin = await tokenOf("root", { admin: true });
  const writer = await tokenOf("app", { write: [""], keyspaces: { shop: { write: [""] } } });
  for (const path of ["/v1/dates/resume", "/keyspaces/shop/shards/1/v1/dates/resume"]) {
    assert.is((await post(path, writer)).status, 403);
    assert.is((await post(path, admin)).json()["resumed"], true);
  }
  assert.is((await post("/v1/txn", admin, { then: [{ op: "holdDates" }] })).status, 400);
});

scenario(
  "a standby follows expiry, and its promotion deletes the keys past their date",
  async (scope) => {
    const source = await (await restoredCluster(scope, file(), 1, { keepsTtls })).start();
    const standby = await standbyOf(scope, { follow: endpointOf(source.server) });
    for (const key of codes) await standby.untilValue("shop", key, "v");
    const logins = (kv: Client) => kv.typed(jsonOf<{ user: string }>(), "login/");
    await logins(source.kv).index(["user"]).create();
    await logins(source.kv).put("old", { user: "ada" }, { expiresAt: Date.now() + 3_600_000 });
    await logins(source.kv).put("far", { user: "ada" });
    await source.kv.put("count", "5", { expiresAt: Date.now() - 1_000 });
    await source.kv.incr("count");
    await standby.untilValue("default", "count", "1");
    await source.stop();
    await standby.restart(() => passTwoHours(scope));
    await standby.untilValue("default", "count", "1");
    assert.is((await standby.ask("GET /v1/kv/code/1?level=local")).status, 404);
    const level = "local";
    for (const kv of [standby.node().kv, standby.node().kv.keyspace("shop")]) {
      await until("the shards run", settleMs, () => kv.get("far", { level }));
      const keys = await kv.keys({ prefix: "", level }).toArray();
      assert.equal(
        keys.filter((key) => !["count", "login/far"].includes(key)),
        ["far", "ttl"],
      );
      assert.is(await kv.count({ prefix: "code/", level }), 0);
      assert.is(await kv.count({ prefix: "far", level }), 1);
    }
    const byUser = logins(standby.node().kv).index(["user"]);
    assert.equal(await byUser.keys({ equals: ["ada"], level }).toArray(), ["far"]);
    assert.is(await byUser.count({ equals: ["ada"], level }), 1);
    const { revision } = (await standby.ask("GET /v1/standby")).json();
    const at = async (past: number) =>
      (await standby.ask(`GET /v1/kv?prefix=code/&level=local&revision=${past}`)).text;
    assert.not.match(await at(Number(revision)), "code/", "a later page of a list");
    assert.match(await at(Number(revision) - 1), "code/", "the history");
    assert.not.match((await standby.ask("GET /v1/kv?delimiter=/&level=local")).text, "code/");
    assert.is((await standby.ask("POST /v1/standby/promote")).status, 200);
    await inBoth(standby.node().kv, assertCodesExpired);
  },
);

for (const holdsDates of [false, true]) {
  scenario(`kv recover ${holdsDates ? "holds" : "warns of"} dates`, async (scope) => {
    const { start, dataDir } = await restoredCluster(scope, file(), 1, { keepsTtls });
    passTwoHours(scope);
    for (const isForced of [false, true]) {
      const { lines, code } = await recover({ nodeId: 1, dataDir, isForced, holdsDates });
      assert.is(code, isForced ? 0 : 2);
      const expected = holdsDates
        ? /until kv dates resume.*restore shop --hold-dates/s
        : /past their date are deleted.*clock.*--hold-dates/;
      assert.match(lines.join("\n"), expected);
    }
    const { kv, server } = await start();
    if (holdsDates) {
      await assertCodesHeld(kv);
      await resumeDates(server, "default");
    }
    await assertCodesExpired(kv);
  });
}

scenario("a restore onto more than five nodes says that all of them vote", async (scope) => {
  for (const length of [5, 6]) {
    const ids = Array.from({ length }, (_, at) => at + 1);
    const cluster = ids.map((id) => `${id}=127.0.0.1:6300${id}/127.0.0.1:800${id}`).join();
    const plan = new NodeSettings({ cluster }, {}).value("cluster");
    const dataDir = scope.temporaryDirectory();
    const { lines, code } = await restore({ file: file(), dataDir, plan, keepsTokens: true });
    assert.equal([code, lines.join().includes("nodes are voters")], [0, length > 5]);
  }
});

test.run();
