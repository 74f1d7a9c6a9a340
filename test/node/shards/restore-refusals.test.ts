/** What has ended does not come back with a restore, and a recovery that may lose messages says so first. */

import { existsSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { shardOfKey } from "../../../client/wire/shard-key.ts";
import { backup } from "../../../cmd/directory/backup.ts";
import { restore, type RestoreOptions } from "../../../cmd/directory/restore.ts";
import { NodeSettings } from "../../../node/config/node-settings.ts";
import type { NodeServer } from "../../../node/node-server.ts";
import { askPort } from "../../e2e/http.ts";
import { scenario, shared, type Scope } from "../../e2e/scope.ts";
import { largeValue } from "../../e2e/trimmed-logs.ts";
import { until } from "../../e2e/wait.ts";
import { freeCluster } from "../embedded-nodes.ts";
import { endpointOf, loneNode, refusalOf, restoreAt } from "./backup-scene.ts";
import { passTwoHours } from "./dated-keys.ts";
import { keyspaceNodes, settleMs } from "./keyspace-nodes.ts";
import { areCurrent, standbyOf } from "./standby-scene.ts";

async function backupOf(scope: Scope, server: NodeServer): Promise<string> {
  const file = join(scope.temporaryDirectory(), "backup");
  await backup({ file, endpoints: [endpointOf(server)], keyspaces: [], replaces: false });
  return file;
}

/** `open` has no tokens. `closed` has one for an hour and one for a day. Both have keys for an hour and for a day. */
const files = shared(async (scope) => {
  const nodes = await keyspaceNodes(scope);
  await nodes.create({ name: "shop", on: [1] });
  const { kv } = nodes.nodeOf(1);
  for (const keyspace of [kv, kv.keyspace("shop")]) {
    await keyspace.put("session", "v", { ttl: "1h" });
    await keyspace.put("day", "v", { ttl: "1d" });
  }
  const open = await backupOf(scope, nodes.serverOf(1));
  const create = async (name: string, ttlMs: number) => {
    const made = await nodes
      .serverOf(1)
      .store.tokens.create({ name, rights: { admin: true }, ttlMs });
    return made.ok ? (made.text ?? "") : made.detail;
  };
  const [day, hour] = [await create("day", 86_400_000), await create("hour", 3_600_000)];
  const closed = join(scope.temporaryDirectory(), "closed");
  const headers = { authorization: `Bearer ${day}` };
  writeFileSync(closed, (await nodes.ask(1, "GET /v1/backup", { headers })).body);
  return { open, closed, day, hour };
});

async function optionsFor(scope: Scope, file: string) {
  const [cluster = ""] = (await freeCluster()).split(",");
  const plan = new NodeSettings({ cluster }, {}).value("cluster");
  const dataDir = join(scope.temporaryDirectory(), "new");
  return { file, cluster, dataDir, plan, keepsTokens: undefined };
}

async function restored(scope: Scope, file: string, flags: Partial<RestoreOptions> = {}) {
  const options = await optionsFor(scope, file);
  const { lines } = await restore({ ...options, ...flags });
  const { cluster, dataDir } = options;
  const node = await loneNode(scope, { id: 1, cluster, dataDir });
  const statusWith = async (token?: string) => {
    const headers = token === undefined ? {} : { authorization: `Bearer ${token}` };
    const port = node.server.http.listener?.port ?? 0;
    return (await askPort(port, "GET", "/v1/kv/day", { headers })).status;
  };
  return { ...node, statusWith, text: lines.join("\n"), tokenFile: join(dataDir, "admin.token") };
}

scenario("a backup with tokens needs a choice, and nothing changes without it", async (scope) => {
  const options = await optionsFor(scope, files().closed);
  assert.match(
    await refusalOf(restore(options)),
    /^the data is .* old, and has 2 tokens \(day \w+, hour \w+\).*--keep-tokens.*--no-tokens.*$/,
  );
  assert.not(existsSync(options.dataDir));
});

scenario("--no-tokens makes one admin token, and the old ones are invalid", async (scope) => {
  const node = await restored(scope, files().closed, { keepsTokens: false });
  assert.match(node.text, `a new admin token is in ${node.tokenFile}`);
  assert.is(statSync(node.tokenFile).mode & 0o077, 0);
  const admin = readFileSync(node.tokenFile, "utf8").trim();
  assert.equal(
    await Promise.all([admin, files().day, undefined].map(node.statusWith)),
    [200, 401, 401],
  );
});

scenario("a token ends with the age of the data, unless --keep-ttls keeps it", async (scope) => {
  const { closed, day, hour } = files();
  passTwoHours(scope);
  const aged = await restored(scope, closed, { keepsTokens: true });
  assert.match(aged.text, /1 token has expired since\nwith 1 token \(day /);
  assert.equal(await Promise.all([day, hour].map(aged.statusWith)), [200, 401]);
  assert.not(existsSync(aged.tokenFile));
  const kept = await restored(scope, closed, { keepsTokens: true, keepsTtls: true });
  assert.equal(await Promise.all([day, hour].map(kept.statusWith)), [200, 200]);
});

scenario("a key ends with the age of the data, unless --keep-ttls keeps it", async (scope) => {
  const file = files().open;
  passTwoHours(scope);
  const { kv, server, text } = await restored(scope, file);
  assert.match(text, "so 2 keys have expired");
  assert.match(await restoreAt(server, "aged", { file, source: "shop" }), "is restored");
  assert.match(
    await restoreAt(server, "kept", { file, source: "shop", keepTtls: true }),
    "is rest",
  );
  for (const name of ["default", "shop", "aged"]) {
    assert.is(await kv.keyspace(name).count({ prefix: "session" }), 0, name);
    const hours = ((await kv.keyspace(name).get("day"))?.ttlMs ?? 0) / 3_600_000;
    assert.is(Math.round(hours), 22, name);
  }
  assert.is((await kv.keyspace("kept").get("session"))?.text(), "v");
});

scenario("shards of different instants need --accept-loss", async (scope) => {
  const source = await keyspaceNodes(scope);
  await source.create({ name: "bank", on: [[1], [2]] }, { name: "plain", on: [[1], [2]] });
  const [{ kv }, server] = [source.nodeOf(1), source.serverOf(1)];
  const standby = await standbyOf(scope, { follow: endpointOf(server) });
  await standby.untilInfo("all shards are current", areCurrent(4));
  const receipt = `account///{account/1}/receipt/${"0".repeat(32)}`;
  await kv.keyspace("bank").put(receipt, '"done"');
  await kv.keyspace("bank").delete(receipt);
  for (const name of ["bank", "plain"]) {
    await kv.keyspace(name).put("k", "v");
    await standby.untilValue(name, "k", "v");
  }

  const file = await backupOf(scope, standby.node().server);
  const whole = { file: await backupOf(scope, server), source: "bank" };
  assert.match(await restoreAt(server, "whole", whole), /^shard 0 .*\nshard 1 /);
  const single = { ...whole, shard: 1 };
  assert.match(await restoreAt(server, "one", single), /^conflict: shard 1 .*add --accept-loss$/);
  assert.match(await restoreAt(server, "one", { ...single, acceptLoss: true }), "is restored");

  const noCut = /no consistent cut.*add --accept-loss$/;
  assert.match(await refusalOf(restore(await optionsFor(scope, file))), noCut);
  assert.match(
    await restoreAt(server, "copy", { file, source: "bank" }),
    /^conflict: .*add --accept-loss$/,
  );
  assert.match((await restored(scope, file, { acceptsLoss: true })).text, "keyspace bank with");

  await Promise.all([1, 2, 3].map((id) => source.nodeOf(id).stop()));
  const refused = await standby.ask("POST /v1/standby/promote?force&acceptMissing");
  assert.match(refused.text, /"status":409.*the shards of bank may end .*--accept-loss/);
  assert.is((await standby.ask("POST /v1/standby/promote?acceptMissing&acceptLoss")).status, 200);
});

scenario("a copy of a shard needs --accept-loss until the other shards follow", async (scope) => {
  const source = await keyspaceNodes(scope, { snapshotEntries: 20 });
  await source.create({ name: "bank", on: [[1], [2]] }, { name: "plain", on: [[1], [1]] });
  const [{ kv }, server] = [source.nodeOf(1), source.serverOf(1)];
  const standby = await standbyOf(scope, { follow: endpointOf(server) });
  await standby.untilInfo("all shards are current", areCurrent(4));
  const layout = { shards: 2, depth: 2 };
  const tag = ["{a}", "{b}", "{c}", "{d}", "{e}"].find((key) => shardOfKey(key, layout) === 0);
  const groupOf = (name: string) => server.shards.catalog.table.find(name)?.shards[0]?.group ?? 0;
  await standby.restart(async () => {
    await kv.keyspace("bank").put(`account///${tag}/receipt/${"0".repeat(32)}`, '"done"');
    for (const name of ["bank", "plain"]) {
      const { revision } = await kv.keyspace(name).put(`${tag}`, "v");
      await until("the log is trimmed", settleMs, async () => {
        await kv.keyspace(name).put(`${tag}/large`, largeValue);
        return Number(server.shards.replicas.at(groupOf(name))?.offered?.log.firstIndex) > revision;
      });
    }
    await source.nodeOf(2).stop();
  });
  await standby.untilInfo("both shards are copied", (info) => {
    const copied = info.shards?.filter(({ copies }) => copies > 0);
    return copied?.length === 2 && areCurrent(3)(info);
  });
  await until("the standby has stored that plain fits together", settleMs, () =>
    readFileSync(join(standby.path, "identity"), "utf8").includes('"settled"'),
  );
  await standby.restart(() => Promise.all([1, 3].map((id) => source.nodeOf(id).stop())));
  const refused = await standby.ask("POST /v1/standby/promote");
  assert.match(refused.text, /"status":409.*the shards of bank may end .*--accept-loss/);
  assert.is((await standby.ask("POST /v1/standby/promote?acceptLoss")).status, 200);
});

test.run();
