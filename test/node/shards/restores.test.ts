/** `kv keyspace restore` on real nodes: after a deletion, a lost majority, `kv recover` and a promotion. */

import { cpSync, existsSync, readFileSync, renameSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { backup } from "../../../cmd/directory/backup.ts";
import { recover } from "../../../cmd/directory/recover.ts";
import { standbyText } from "../../../cmd/requests/standby.ts";
import { must } from "../../../server/base/assert.ts";
import { nodeId } from "../../../server/raft/entry.ts";
import { votesOn, withoutKeyspace } from "../../../server/state/catalog/catalog.ts";
import { scenario } from "../../e2e/scope.ts";
import { until } from "../../e2e/wait.ts";
import { freeCluster } from "../embedded-nodes.ts";
import {
  backupScene,
  endpointOf,
  groupsIn,
  loneNode,
  refusalOf,
  restoreAt,
  readStatusIn,
  untilGroups,
} from "./backup-scene.ts";
import { planAt, settleMs } from "./keyspace-nodes.ts";

const fromNode = (id: number) => ({ fromNode: nodeId(id) });

scenario(
  "a deleted keyspace comes back from a file, and a living one is never replaced",
  async (scope) => {
    const scene = await backupScene(scope);
    const [file, server, { kv }] = [await scene.backUp("all"), scene.serverOf(1), scene.nodeOf(3)];
    assert.match(
      await restoreAt(server, "shop", { file, force: true }),
      /^conflict: .* exists.* delete it first/,
    );
    const living = await restoreAt(server, "shop", { ...fromNode(2), force: true });
    assert.match(living, /^conflict: .* no shard of it is missing or lost; nothing to restore$/);
    assert.match(await restoreAt(server, "mail", fromNode(7)), /node 7 is not a member/);
    assert.match(await restoreAt(server, "mail", { ...fromNode(2), shard: 1 }), /has no shard 1/);
    assert.match(await restoreAt(server, "gone", fromNode(2)), /^no_keyspace/);
    assert.match(await restoreAt(server, "default", fromNode(2)), /^bad_request/);
    assert.match(
      await refusalOf(restoreAt(server, "gone", { file })),
      /has no keyspace gone.*: mail, shop/,
    );
    const plain = await scene.backUp("plain", ["default"]);
    // The advice to delete a keyspace must come only with a file that can replace it.
    assert.match(await refusalOf(restoreAt(server, "shop", { file: plain })), /only kv restore/);

    await planAt(server, (catalog) => withoutKeyspace(catalog, 1));
    await untilGroups(`${scene.dataDir}/node-2`, 0, 2);
    await until("the name is free", settleMs, () => server.shards.catalog.table.shard(1) === null);
    assert.match(
      await restoreAt(server, "mail", { file }),
      /^keyspace mail is restored .* on node \d$/,
    );
    await scene.assertRestored(kv, "mail");
    assert.is(server.shards.catalog.table.find("mail")?.keyspace.maxBytes, 1e9);
    assert.match(await restoreAt(server, "copy", { file, source: "shop" }), /on nodes 1, 2, 3$/);
    await scene.assertRestored(kv, "copy", "shop");

    // The backup of a restored keyspace is further ahead of the clock than the first backup.
    const sources = [await scene.backUp("later", ["mail"]), file, null];
    for (const source of sources) {
      const before = await kv.keyspace("mail").put("probe", "1");
      assert.ok((await server.shards.keyspaces.remove("mail")).ok);
      if (source === null) await server.shards.keyspaces.create("mail", { replicas: 1 });
      else assert.match(await restoreAt(server, "mail", { file: source }), /is restored/);
      const after = await kv.keyspace("mail").put("probe", "2");
      assert.ok(after.revision > before.revision, `revisions grow with the source ${source}`);
    }
    assert.equal(
      scene.lines.filter((line) => /unknown to the cluster/.test(line)),
      [],
    );
  },
);

scenario(
  "a shard without its majority continues from the last replica, and the old ones stay out",
  async (scope) => {
    const scene = await backupScene(scope);
    const old = await scene.nodeOf(1).kv.keyspace("shop").put("last", "acknowledged");
    const keeper = must(scene.serverOf(1).shards.replicas.serving(2), "node 1 has a replica");
    await until(
      "node 1 has it",
      settleMs,
      () => (keeper.replica?.appliedIndex ?? 0) >= old.revision,
    );
    const pathOf = (id: number) => `${scene.dataDir}/node-${id}/group-2`;
    const withStopped = async (change: (id: number) => void) => {
      await Promise.all([2, 3].map((id) => scene.nodeOf(id).stop()));
      for (const id of [2, 3]) change(id);
      await Promise.all([2, 3].map((id) => scene.startAgain(id)));
    };
    await withStopped((id) => renameSync(pathOf(id), join(scene.folder, String(id))));
    await until("the loss is known", settleMs, () => {
      const shard = must(scene.serverOf(1).shards.catalog.table.shard(2), "the shard exists");
      const isLost = [2, 3].every((id) => !votesOn(shard, nodeId(id)));
      return isLost && keeper.replica?.leadership.leaderId === null;
    });
    const server = scene.serverOf(3);
    assert.match(await restoreAt(server, "shop", fromNode(1)), /^conflict: .* add --force/);
    assert.match(
      await restoreAt(server, "shop", { ...fromNode(2), force: true }),
      /^conflict: (?:this node|node 1 has a newer copy .* node 2) has no data/,
    );
    assert.match(
      await restoreAt(server, "shop", { ...fromNode(1), shard: 0, force: true }),
      /on nodes 1, 2, 3$/,
    );
    await scene.assertRestored(scene.nodeOf(2).kv, "shop");
    assert.is((await scene.nodeOf(2).kv.keyspace("shop").get("last"))?.revision, old.revision);
    await until(
      "the old replicas are deleted",
      settleMs,
      () => ![1, 2, 3].map(pathOf).some(existsSync),
    );

    // Together they are a majority of the old group.
    await withStopped((id) => renameSync(join(scene.folder, String(id)), pathOf(id)));
    await until("they are reported", settleMs, () =>
      [2, 3].every((id) =>
        /group-2 is unknown/.test(scene.serverOf(id).shards.replicas.problems.join()),
      ),
    );
    for (const id of [2, 3])
      assert.is((await scene.nodeOf(id).kv.keyspace("shop").get("new"))?.text(), "v");
  },
);

scenario("a recovered node names its missing keyspaces, and fills them", async (scope) => {
  const scene = await backupScene(scope);
  const file = await scene.backUp("all");
  const last = await scene.nodeOf(1).kv.keyspace("shop").put("last", "only in the log");
  await scene.nodeOf(1).kv.keyspace("shop").get("last");
  // The files as a crash leaves them: the databases lack the newest entries.
  const dataDir = scope.temporaryDirectory();
  cpSync(`${scene.dataDir}/node-1`, `${dataDir}/node-1`, { recursive: true });
  await scene.stopAll();
  const text = (await recover({ nodeId: 1, dataDir, isForced: false })).lines.join("\n");
  assert.match(text, /^MISSING .* keyspaces mail, shop\./m);
  assert.match(
    text,
    /restore mail --file BACKUP .*node-2\/group-1\)\n.* restore shop --from-node 1\n/,
  );
  await recover({ nodeId: 1, dataDir, isForced: true });
  const { kv, server } = await loneNode(scope, { ...scene.options[0], dataDir });
  assert.is(await readStatusIn(server, "shop"), 503);
  const again = {
    file: `${file}2`,
    endpoints: [endpointOf(server)],
    keyspaces: [],
    replaces: false,
  };
  assert.match(await refusalOf(backup(again)), /keyspace mail is missing/);
  assert.match(await restoreAt(server, "mail", fromNode(1)), /^conflict: this node has no data/);
  assert.match(await restoreAt(server, "shop", fromNode(1)), /on node 1; only 1 of its 3 replicas/);
  assert.match(await restoreAt(server, "mail", { file }), /on node 1$/);
  for (const name of ["default", "mail", "shop"]) await scene.assertRestored(kv, name);
  assert.is((await kv.keyspace("shop").get("last"))?.revision, last.revision);
  assert.equal(server.shards.replicas.problems, []);
  await backup(again);
});

scenario(
  "a standby names the keyspaces that it lacks, and its promotion needs force",
  async (scope) => {
    const scene = await backupScene(scope);
    const [file, follow] = [await scene.backUp("all"), endpointOf(scene.serverOf(1))];
    const [cluster = ""] = (await freeCluster()).split(",");
    const options = { id: 1, cluster, dataDir: scope.temporaryDirectory() };
    const standby = await loneNode(
      scope,
      { ...options, follow, followKeyspaces: "default" },
      false,
    );
    const { operations } = standby.server.http.reach.port;
    await until("it has all entries", settleMs, async () => {
      return (await standby.kv.get("k", { level: "local" }).catch(() => undefined)) !== undefined;
    });
    const info = await operations.standby();
    assert.match(info.ok ? standbyText(info) : "", /\n.* lacks the keyspaces mail, shop$/);
    await until("it logs them", settleMs, () =>
      /mail, shop, because --follow-keyspaces/.test(standby.lines.join()),
    );
    assert.match(await restoreAt(standby.server, "mail", { file }), /^wrong_host/);
    const early = await operations.promote(false, true);
    assert.match(early.ok ? "" : early.detail, /^the source still answers/);
    await scene.stopAll();
    const refused = await operations.promote(false);
    assert.match(
      refused.ok ? "" : refused.detail,
      /^this standby lacks the keyspaces mail, shop; promote with --accept-missing/,
    );
    const promoted = await operations.promote(false, true);
    assert.equal(promoted.ok && promoted.missingKeyspaces, ["mail", "shop"]);
    await standby.kv.put("leader", "is elected");
    assert.is(await readStatusIn(standby.server, "mail"), 503);
    assert.match(await restoreAt(standby.server, "mail", { file }), /is restored/);
    await scene.assertRestored(standby.kv, "mail");

    // A node of the old cluster becomes a standby of the new one.
    const path = `${scene.dataDir}/node-2`;
    const former = {
      ...scene.options[1],
      follow: endpointOf(standby.server),
      followKeyspaces: "default",
    };
    const discard = /"clusterId":"(\w+)"/.exec(readFileSync(`${path}/identity`, "utf8"))?.[1] ?? "";
    assert.equal(groupsIn(path), ["group-0", "group-1", "group-2"]);
    await loneNode(scope, { ...former, discard }, false);
    await untilGroups(path, 0);
  },
);

test.run();
