/** The only replica of a shard is lost: a standby has its data, or it starts empty. */

import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { shardOfKey, shardOfRevision } from "../../../client/wire/shard-key.ts";
import { backup } from "../../../cmd/directory/backup.ts";
import { saveKeptCopy } from "../../../cmd/directory/kept-copy.ts";
import { recover } from "../../../cmd/directory/recover.ts";
import { nodeId } from "../../../server/raft/entry.ts";
import { scenario, type Scope } from "../../e2e/scope.ts";
import { until } from "../../e2e/wait.ts";
import { endpointOf, loneNode, refusalOf, restoreAt, restoredCluster } from "./backup-scene.ts";
import { keyspaceNodes, settleMs } from "./keyspace-nodes.ts";
import { typeAt } from "./managed-nodes.ts";
import { standbyOf } from "./standby-scene.ts";

const keys = Array.from({ length: 12 }, (_, at) => `${at}/key`);
const shardOf = (key: string): number => shardOfKey(key, { shards: 3, depth: 1 });
const [lostKey = ""] = keys.filter((key) => shardOf(key) === 2);

/** Each node has one shard of `shop`. */
async function shopScene(scope: Scope) {
  const nodes = await keyspaceNodes(scope);
  await nodes.create({ name: "shop", on: [[1], [2], [3]], shardDepth: 1 });
  const [server, shop] = [nodes.serverOf(1), nodes.nodeOf(1).kv.keyspace("shop")];
  for (const key of keys) await shop.put(key, key);
  return {
    ...{ ...nodes, server, shop },
    values: () => Promise.all(keys.map(async (key) => (await shop.get(key))?.text())),
    /** Deletes the only replica of shard 2, and returns the problem that `kv health` reports. */
    lose: async (): Promise<string> => {
      const group = server.shards.catalog.table.find("shop")?.shards[2]?.group;
      await nodes.nodeOf(3).stop();
      rmSync(`${nodes.options[0].dataDir}/node-3/group-${group}`, { recursive: true });
      await nodes.startAgain(3);
      return until("the loss is known", settleMs, async () => {
        const health = await server.shards.keyspaces.health();
        return health.ok && health.problems.find((text) => text.includes("has a copy"));
      });
    },
  };
}

scenario("the backup of a standby restores a shard that its source has lost", async (scope) => {
  const { server, lose, values } = await shopScene(scope);
  const standby = await standbyOf(scope, { follow: endpointOf(server) });
  for (const key of keys) await standby.untilValue("shop", key, key);
  await lose();
  const folder = scope.temporaryDirectory();
  const backUp = async (name: string, keyspaces: string[], isLocal: boolean) => {
    const [file, endpoints] = [join(folder, name), [endpointOf(standby.node().server)]];
    await backup({ file, endpoints, keyspaces, isLocal, replaces: false });
    return file;
  };
  assert.match(await refusalOf(backUp("none", [], false)), /shard 2 .* add --level local/);
  const file = await backUp("shop", ["shop"], true);

  assert.is((await standby.ask("POST /v1/standby/suspend")).status, 200);
  const whole = await backUp("whole", [], true);
  const { body } = await standby.ask("GET /keyspaces/shop/shards/2/v1/backup?level=local");
  const part = join(folder, "part");
  writeFileSync(part, body);
  for (const each of [file, part]) {
    const answer = await restoreAt(server, "shop", { file: each, force: true, acceptLoss: true });
    assert.match(answer, /^shard 2 of keyspace shop is restored[^\n]*$/);
    assert.equal(await values(), keys);
    if (each === file) await lose();
  }
  assert.match(
    (await restoredCluster(scope, whole, 1, { acceptsLoss: true })).text,
    "shop with 12 rows in 3 shards",
  );
});

scenario("a standby keeps its copy of a restored shard, at most twice", async (scope) => {
  const { server, shop, lose, nodeOf } = await shopScene(scope);
  const standby = await standbyOf(scope, { follow: endpointOf(server) });
  const untilHealth = (pattern: RegExp) =>
    until(`kv health matches ${pattern}`, settleMs, async () =>
      pattern.exec((await standby.ask("GET /v1/health")).text),
    );
  const restoreEmpty = async () => {
    await lose();
    assert.match(await restoreAt(server, "shop", { empty: true, force: true }), /^shard 2 /);
  };
  await standby.untilValue("shop", lostKey, lostKey);
  await restoreEmpty();
  const [, kept = ""] = await untilHealth(/shop, shard 2 from before its restore.*? save (\S+) /);
  await shop.put(lostKey, "second");
  await standby.untilValue("shop", lostKey, "second");

  await restoreEmpty();
  await shop.put(lostKey, "third");
  await untilHealth(/are kept copies of this shard, so it is not copied again/);
  const file = join(scope.temporaryDirectory(), "kept");
  assert.match(await refusalOf(saveKeptCopy(`${standby.path}/group-1`, file)), "not a kept");
  await saveKeptCopy(kept, file);
  assert.match(await restoreAt(server, "old", { file, acceptLoss: true }), /is restored/);
  assert.is((await nodeOf(1).kv.keyspace("old").get(lostKey))?.text(), lostKey);
  rmSync(kept, { recursive: true });
  await standby.untilValue("shop", lostKey, "third");

  assert.is((await standby.ask("POST /v1/standby/promote?force&acceptMissing")).status, 200);
  await untilHealth(/kept-group-\d+ has keyspace shop, shard 2/);
});

scenario("only a lost shard starts empty, above its old revisions", async (scope) => {
  const { server, shop, lose, values } = await shopScene(scope);
  const empty = { empty: true, force: true };
  assert.match(await restoreAt(server, "shop", empty), /or lost; nothing to restore$/);
  assert.match(await restoreAt(server, "other", empty), /^no_keyspace/);
  assert.match(await restoreAt(server, "shop", { ...empty, fromNode: nodeId(1) }), /^bad_request/);
  // The second time, the lost shard was ahead of the clock.
  for (let cycle = 0; cycle < 2; cycle++) {
    const { revision: before } = await shop.put(lostKey, "old");
    assert.match(await lose(), /^keyspace shop, shard 2: .* restore shop --empty --force$/);
    assert.match(await restoreAt(server, "shop", { empty: true }), /add --force to start it empty/);
    assert.match(
      await restoreAt(server, "shop", empty),
      /^shard 2 of keyspace shop has started empty, on node \d$/,
    );
    assert.equal(
      await values(),
      keys.map((key) => (shardOf(key) === 2 ? undefined : key)),
    );
    const { revision } = await shop.put(lostKey, "new");
    assert.ok(revision >= before + 2 ** 32, `${revision} after ${before}`);
    assert.is(shardOfRevision(revision), 2);
  }
});

scenario("a shard of which a node keeps a copy starts empty only at a loss", async (scope) => {
  const { nodeOf, options } = await shopScene(scope);
  await Promise.all([1, 2, 3].map((id) => nodeOf(id).stop()));
  await recover({ nodeId: 1, dataDir: options[0].dataDir ?? "", isForced: true });
  const { kv, server } = await loneNode(scope, options[0]);
  assert.match(await restoreAt(server, "shop", { empty: true }), /^conflict: shard 2 .* --force/);
  const empty = { empty: true, force: true };
  assert.match(
    await restoreAt(server, "shop", empty),
    /^conflict: restored shards 1, 2, but not shard 0: node 1 has a newer copy .* --from-node 1/,
  );
  assert.match(await restoreAt(server, "shop", { ...empty, acceptLoss: true }), /a newer copy/);
  assert.match(
    await typeAt(server, "keyspace restore shop --empty --force --lose-writes-on 1,2"),
    /^shard 0 .* empty/,
  );
  assert.is(await kv.keyspace("shop").count(), 0);
});

test.run();
