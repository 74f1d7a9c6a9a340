/** Backups and restores of a keyspace with several shards, on real nodes. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Client } from "../../../client/client.ts";
import { shardOfKey, shardOfRevision } from "../../../client/values/shard-key.ts";
import { backup } from "../../../cmd/directory/backup.ts";
import { recover } from "../../../cmd/directory/recover.ts";
import { nodeId } from "../../../server/raft/entry.ts";
import { scenario, shared } from "../../e2e/scope.ts";
import { endpointOf, loneNode, restoreAt, restoredCluster } from "./backup-scene.ts";
import { keyspaceNodes } from "./keyspace-nodes.ts";

const layout = { shards: 3, depth: 1 };
const keys = Array.from({ length: 20 }, (_, at) => `${at}/key`);

/** Node 1 has the shards 0 and 2 of `shop`. `wide` has another layout. */
const scene = shared(async (scope) => {
  const nodes = await keyspaceNodes(scope);
  await nodes.create(
    { name: "shop", on: [[1], [2], [1]], shardDepth: 1 },
    { name: "wide", on: [[3], [3]] },
  );
  const shop = nodes.nodeOf(1).kv.keyspace("shop");
  const revisions = await Promise.all(keys.map(async (key) => (await shop.put(key, key)).revision));
  const folder = scope.temporaryDirectory();
  const [file, endpoints] = [join(folder, "all"), [endpointOf(nodes.serverOf(3))]];
  const { lines } = await backup({ file, endpoints, keyspaces: [], replaces: false });
  const partOf = async (shard: number): Promise<string> => {
    const { body } = await nodes.ask(2, `GET /keyspaces/shop/shards/${shard}/v1/backup`);
    writeFileSync(join(folder, `${shard}`), body);
    return join(folder, `${shard}`);
  };
  return { ...nodes, file, lines, revisions, parts: [await partOf(0), await partOf(1)] as const };
});

/** Each key has its old revision, and its next one is in the range of its shard. */
async function assertRestored(keyspace: Client): Promise<void> {
  const check = async (key: string, at: number): Promise<void> => {
    const row = await keyspace.get(key);
    assert.equal([row?.text(), row?.revision], [key, scene().revisions[at]]);
    const { revision } = await keyspace.put(key, "new");
    assert.is(shardOfRevision(revision), shardOfKey(key, layout));
    assert.ok(revision >= (row?.revision ?? Infinity) + 2 ** 32);
  };
  await Promise.all(keys.map(check));
}

scenario(
  "a backup names each shard, and a new cluster gets them with their depth",
  async (scope) => {
    assert.match(scene().lines.join("\n"), /^keyspace shop, shard 2: \d+ rows/m);
    const made = await restoredCluster(scope, scene().file, 1);
    assert.match(made.text, /^keyspace shop with 20 rows in 3 shards: node 1$/m);
    await assertRestored((await made.start()).kv.keyspace("shop"));
  },
);

scenario("a copy is made shard by shard, and no part reaches a wrong shard", async () => {
  const { ask, file, nodeOf, parts, serverOf } = scene();
  const [server, source] = [serverOf(2), "shop"];
  assert.match(
    await restoreAt(server, "shop", { file }),
    /^conflict: shard 0 .* delete the keyspace first/,
  );
  assert.match(
    await restoreAt(server, "wide", { file, source }),
    /has 2 shards of depth 2, but the backup has 3/,
  );
  assert.match(
    await restoreAt(server, "copy", { file, source, shard: 2 }),
    /^shard 2 of keyspace copy is restored/,
  );
  const { problems } = (await ask(1, "GET /v1/health")).json();
  assert.match(String(problems), /keyspace copy, shards 0, 1: missing/);
  assert.match(
    await restoreAt(server, "copy", { file: parts[1], shard: 0 }),
    /backup of shard 1, not of shard 0/,
  );
  assert.match(
    await restoreAt(server, "other", { file: parts[1] }),
    /backup of shard 1, not of shard 0/,
  );
  assert.match(await restoreAt(server, "copy", { file: parts[1], shard: 1 }), /is restored/);
  assert.match(
    await restoreAt(server, "copy", { file, source }),
    /^shard 0 of keyspace copy is restored[^\n]*$/,
  );
  await assertRestored(nodeOf(3).kv.keyspace("copy"));

  await restoreAt(server, "half", { file, source: "wide", shard: 1 });
  assert.match(
    await restoreAt(server, "half", { file: parts[0], shard: 0 }),
    /another number of shards/,
  );
});

scenario(
  "a recovered node restores the shards that it has, and a file the others",
  async (scope) => {
    const { file, nodeOf, options } = scene();
    await Promise.all([1, 2, 3].map((id) => nodeOf(id).stop()));
    const { lines } = await recover({
      nodeId: 1,
      dataDir: options[0].dataDir ?? "",
      isForced: true,
    });
    assert.match(
      lines.join("\n"),
      /shop --shard 0 --from-node 1\n.* shop --shard 1 --file BACKUP .*node-2\/group-2/,
    );
    const { kv, server } = await loneNode(scope, options[0]);
    assert.match(
      await restoreAt(server, "shop", { fromNode: nodeId(1) }),
      /^conflict: restored shards 0, 2, but not shard 1: this node has no data/,
    );
    assert.match(
      await restoreAt(server, "shop", { file }),
      /^shard 1 of keyspace shop is restored[^\n]*$/,
    );
    await assertRestored(kv.keyspace("shop"));
  },
);

test.run();
