/** `kv backup`, `kv restore` and `kv check` with keyspaces, on real nodes. */

import { execFileSync } from "node:child_process";
import { existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { check } from "../../../cmd/directory/check.ts";
import { restore } from "../../../cmd/directory/restore.ts";
import { NodeSettings } from "../../../node/config/node-settings.ts";
import { must } from "../../../server/base/assert.ts";
import { readIdentity } from "../../../storage/directory/identity.ts";
import { NodeDisk } from "../../../storage/disk/node-disk.ts";
import { StateDamaged } from "../../../storage/tables/state-damaged.ts";
import { groupIn, type DiskPlace } from "../../../node/directory/group-directory.ts";
import { inDirectory } from "../../../node/directory/node-directory.ts";
import { encodeCommand } from "../../../server/state/commands/command-codec.ts";
import { frameCommand } from "../../../server/state/commands/command-header.ts";
import { index, nodeId } from "../../../server/raft/entry.ts";
import { indexByClock, withoutKeyspace } from "../../../server/state/catalog/catalog.ts";
import { abandonFiles, openAlone } from "../../../storage/directory/group-making.ts";
import { scenario } from "../../e2e/scope.ts";
import { until } from "../../e2e/wait.ts";
import { backupScene, refusalOf, restoredCluster } from "./backup-scene.ts";
import { planAt, recordKeyspace, settleMs, untilShardsSettle } from "./keyspace-nodes.ts";

const sqlite = "SQLite format 3";
const partsOf = (file: string): string =>
  String(execFileSync("tar", ["-tf", file]))
    .trim()
    .replaceAll("\n", " ");

scenario("a backup has every shard, or fails", async (scope) => {
  const scene = await backupScene(scope);
  const all = await scene.backUp("all");
  assert.is(partsOf(all), "kv-backup.json default.sqlite mail.0.sqlite shop.0.sqlite");
  assert.is(partsOf(await scene.backUp("some", ["mail"])), "kv-backup.json mail.0.sqlite");
  const repeated = await scene.ask(3, "GET /v1/backup?keyspace=mail&x=1&keyspace=shop");
  assert.is(repeated.headers["content-type"], "application/x-tar");
  assert.match(repeated.text.slice(0, 1_024), /"mail".*"shop"/);
  for (const path of ["/keyspaces/mail/shards/0", "/keyspaces/default/shards/0"])
    assert.ok((await scene.ask(1, `GET ${path}/v1/backup`)).text.startsWith(sqlite), path);
  assert.is((await scene.ask(1, "GET /v1/backup?keyspace=")).status, 400);
  assert.match(await refusalOf(scene.backUp("none", ["mall"])), /there is no keyspace mall/);

  await scene.nodeOf(2).stop();
  await scene.nodeOf(1).kv.put("leader", "is elected");
  assert.match(await refusalOf(scene.backUp("none")), /no backup .* shard 0 of keyspace mail /);
  // The failed backup has given back the part of group 0.
  assert.ok(readFileSync(await scene.backUp("plain", ["default"]), "latin1").startsWith(sqlite));
  assert.equal(readdirSync(scene.folder).sort(), ["all", "plain", "some"]);

  await recordKeyspace(scene.serverOf(1), { name: "forming", on: [2] });
  await planAt(scene.serverOf(1), (catalog) => withoutKeyspace(catalog, 1));
  assert.is(partsOf(await scene.backUp("rest")), "kv-backup.json default.sqlite shop.0.sqlite");
});

scenario("a part that breaks off ends the download, and frees the other parts", async (scope) => {
  const scene = await backupScene(scope);
  const { operations } = scene.serverOf(1).http.reach.port;
  const canceled = await operations.backup([]);
  await must(canceled.ok ? canceled.body : null, "it is made").cancel();
  const made = await operations.backup([]);
  await scene.nodeOf(2).stop();
  const download = new Response(must(made.ok ? made.body : null, "it is made")).arrayBuffer();
  assert.match(await download.then(String, String), /a part of the backup has failed/);
  await scene.nodeOf(1).kv.keyspace("shop").put("leader", "is elected");
  await scene.backUp("others", ["default", "shop"]);
});

scenario(
  "damage that a backup finds in a replica is repaired there, and not in group 0",
  async (scope) => {
    const scene = await backupScene(scope);
    await scene.nodeOf(1).kv.keyspace("shop").get("k");
    await scene.nodeOf(1).stop();
    const path = `${scene.dataDir}/node-1/group-2/state.sqlite`;
    writeFileSync(path, readFileSync(path, "latin1").replaceAll("kshop", "kShop"), "latin1");
    await scene.startAgain(1);
    const { catalog, replicas } = scene.serverOf(1).shards;
    await until("node 1 would make the part", settleMs, () => {
      return replicas.preferred(must(catalog.table.shard(2), "the shard exists")) !== null;
    });
    const outcome = await scene.backUp("shop", ["shop"]).then(partsOf, String);
    const repairs = scene.lines.filter((line) => /until the damage is repaired/.test(line));
    assert.equal(
      repairs.map((line) => /^\[1\] .*keyspace shop/.test(line)),
      [true],
      repairs.join("\n"),
    );
    assert.is(outcome, "kv-backup.json shop.0.sqlite");

    // Streams and objects report their errors to the node as a whole.
    const options = scene.serverOf(2).http.reach.node;
    for (const group of [9, 1])
      options.onBug?.(
        new StateDamaged(`${scene.dataDir}/node-2/group-${group}/state.sqlite`, "a wrong row"),
      );
    const reported = scene.lines.filter((line) =>
      /a wrong row; the node stops|a bug in kv/.test(line),
    );
    assert.match(reported.join("\n"), /^\[2\] .*keyspace mail: .*$/);
  },
);

scenario("a restore brings back all that the file has, also onto fewer nodes", async (scope) => {
  const scene = await backupScene(scope);
  const [all, withoutShop] = [
    await scene.backUp("all"),
    await scene.backUp("b", ["mail", "default"]),
  ];
  const [onlyShop, shard] = [await scene.backUp("c", ["shop"]), join(scene.folder, "shard")];
  writeFileSync(shard, (await scene.ask(1, "GET /keyspaces/shop/shards/0/v1/backup")).body);
  await scene.stopAll();

  const three = await restoredCluster(scope, all, 3);
  const clockIndex = indexByClock(Date.now());
  assert.match(three.text, /^keyspace shop with 1 row: nodes 1, 2, 3$/m);
  const checked = await check(three.dataDir);
  assert.equal([checked.code, checked.lines.length], [0, 7], checked.lines.join("\n"));
  const cluster = await three.start();
  for (const name of ["default", "mail"]) await scene.assertRestored(cluster.kv, name);
  const first = await scene.assertRestored(cluster.kv, "shop");
  await untilShardsSettle(cluster.server);
  assert.is(cluster.server.shards.catalog.table.find("mail")?.keyspace.maxBytes, 1e9);
  assert.equal(cluster.server.shards.replicas.problems, []);
  await cluster.stop();

  await until("the next second begins", 2_000, () => indexByClock(Date.now()) > clockIndex);
  const one = await restoredCluster(scope, all, 1);
  assert.match(one.text, /^keyspace shop .* node 1; only 1 of its 3 replicas/m);
  const alone = await one.start();
  assert.ok((await scene.assertRestored(alone.kv, "shop")) > first + 1_000, "no revision repeats");

  const partial = await restoredCluster(scope, withoutShop, 1);
  assert.match(partial.text, /^keyspace shop is not in the backup, and is missing/m);

  const second = await restoredCluster(scope, onlyShop, 1);
  assert.match(second.text, /without tokens and with an empty keyspace default/);
  const { kv } = await second.start();
  await scene.assertRestored(kv, "shop");
  assert.is(await kv.get("k"), undefined);

  // Neither file has tokens, although its cluster may have had some.
  for (const file of [onlyShop, shard]) {
    const { dataDir } = await restoredCluster(scope, file, 1, {
      more: (text) => text.replaceAll("127.0.0.1", "192.0.2.1"),
    });
    const found = readIdentity(new NodeDisk(), `${dataDir}/node-1`);
    assert.ok(found.kind === "found" && found.identity.asksForTokens, file);
  }

  const bytes = readFileSync(all);
  const damaged = Buffer.from(bytes);
  damaged[bytes.indexOf("3".repeat(100))] = 0x34;
  const bad = [
    [bytes.subarray(0, bytes.lastIndexOf("shop.0.sqlite")), /its end is missing/],
    [damaged, /in mail\.0\.sqlite, the row of key "large\/3"/],
  ] as const;
  for (const [content, reason] of bad) {
    const [file, dataDir] = [join(scene.folder, "bad"), join(scene.folder, "never")];
    writeFileSync(file, content);
    const plan = new NodeSettings({}, {}).value("cluster");
    assert.match(await refusalOf(restore({ file, dataDir, plan, keepsTokens: true })), reason);
    assert.not.ok(existsSync(dataDir));
  }
});

/** Gives a stopped replica one more entry, which writes `text`. */
function appendTo(place: DiskPlace, group: number, text: string): void {
  const found = readIdentity(place.disk, `${place.path}/group-${group}`);
  const identity = must(found.kind === "found" ? found.identity : null, "the replica exists");
  const files = openAlone(groupIn(place, identity, group));
  const { appliedIndex, appliedTerm: term, appliedTimeMs: timeMs } = files.machine.applied;
  const put = { op: "put", key: "k", value: Buffer.from(text), contentType: null } as const;
  const data = frameCommand({ origin: nodeId(1), runId: 1, sequence: 1 }, encodeCommand(put));
  const entry = { index: index(appliedIndex + 1), term, timeMs, kind: "command", data } as const;
  files.log.append([entry]);
  files.log.sync();
  files.machine.apply(entry);
  abandonFiles(files);
}

scenario("a check reads every replica, and compares those of one shard", async (scope) => {
  const scene = await backupScene(scope);
  const file = await scene.backUp("shop", ["shop"]);
  await scene.stopAll();
  const textOf = async (dataDir: string, code: number): Promise<string> => {
    const found = await check(dataDir);
    const text = found.lines.join("\n").replaceAll(`${dataDir}/`, "");
    assert.is(found.code, code, text);
    return text;
  };
  assert.match(await textOf(scene.dataDir, 0), /^node-2\/group-1: no damage: 5 rows/m);
  for (const path of ["node-2/group-1/hard-state", "node-3/group-2/identity"])
    writeFileSync(join(scene.dataDir, path), readFileSync(join(scene.dataDir, path)).fill(7));
  const text = await textOf(scene.dataDir, 1);
  assert.match(
    text,
    /^node-2\/group-1\/hard-state: .*no other node has the data.*keyspace restore/m,
  );
  assert.match(text, /^node-3\/group-2\/identity is damaged; keep node-3\/group-2, /m);

  const { dataDir } = await restoredCluster(scope, file, 3);
  for (const id of [1, 2, 3])
    await inDirectory(`${dataDir}/node-${id}`, async (place) =>
      appendTo(place, 3, id === 2 ? "b" : "a"),
    );
  assert.match(
    await textOf(dataDir, 1),
    /^node-2\/group-3: its data .* differs from that of node-1\/group-3 and/m,
  );
});

test.run();
