/** Backups and restores of a keyspace with several shards, on real nodes. */

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Client } from "../../../client/client.ts";
import { shardOfKey, shardOfRevision } from "../../../client/wire/shard-key.ts";
import { backup } from "../../../cmd/directory/backup.ts";
import { restoreFromFile, type KeyspaceUpload } from "../../../cmd/directory/keyspace-upload.ts";
import { recover } from "../../../cmd/directory/recover.ts";
import {
  restoreEach,
  type sendRestore,
} from "../../../server/domains/keyspaces/restore-operations.ts";
import { must } from "../../../server/base/assert.ts";
import { nodeId } from "../../../server/raft/entry.ts";
import { scenario, shared } from "../../e2e/scope.ts";
import { endpointOf, loneNode, refusalOf, restoreAt, restoredCluster } from "./backup-scene.ts";
import { keyspaceNodes } from "./keyspace-nodes.ts";

const acceptLoss = true;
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
  return {
    ...nodes,
    log: nodes.lines,
    file,
    lines,
    revisions,
    parts: [await partOf(0), await partOf(1)] as const,
  };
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

scenario("a backup tries again if a delivery crosses its cut, and at last says so", async () => {
  const { ask, nodeOf, serverOf } = scene();
  const { catalog, replicas } = serverOf(1).shards;
  const group = catalog.table.find("shop")?.shards[0]?.group ?? 0;
  const { backups } = must(replicas.serving(group), "node 1 has shard 0");
  const shop = nodeOf(1).kv.keyspace("shop");
  const begin = backups.begin.bind(backups);
  let [tries, crossings] = [0, 0];
  // A deliverer that does not pause, between two shards.
  backups.begin = async (level) => {
    const name = String(++tries).padStart(32, "0");
    for (const key of tries <= crossings ? keys : []) {
      await shop.put(`${key}/receipt/${name}`, '"done"');
      await shop.delete(`${key}/receipt/${name}`);
    }
    return begin(level);
  };
  const isDoubted = async (count: number): Promise<boolean> => {
    [tries, crossings] = [0, count];
    const { status, text } = await ask(3, "GET /v1/backup?keyspace=shop,wide");
    assert.is(status, 200);
    return text.includes('"inconsistent":["shop"]');
  };
  assert.equal([await isDoubted(1), tries], [false, 2]);
  assert.equal([await isDoubted(Infinity), tries], [true, 4]);
  assert.match(scene().log.join("\n"), "shop may be no consistent cut");
  backups.begin = begin;
});

scenario("a copy is made shard by shard, and no part reaches a wrong shard", async () => {
  const { ask, file, nodeOf, parts, serverOf } = scene();
  const [server, source] = [serverOf(2), "shop"];
  assert.match(
    await restoreAt(server, "shop", { file }),
    /^conflict: .* no shard of it is missing or lost; .* delete it first/,
  );
  assert.match(
    await restoreAt(server, "wide", { file, source }),
    /has 2 shards of depth 2, but the backup has 3/,
  );
  assert.match(
    await restoreAt(server, "copy", { file, source, shard: 2, acceptLoss }),
    /^shard 2 of keyspace copy is restored/,
  );
  const { problems } = (await ask(1, "GET /v1/health")).json();
  assert.match(String(problems), /keyspace copy, shards 0, 1: missing/);
  assert.match(
    await restoreAt(server, "copy", { file: parts[1], shard: 0, acceptLoss }),
    /backup of shard 1, not of shard 0/,
  );
  assert.match(
    await restoreAt(server, "copy", { file: parts[1], acceptLoss }),
    /^shard 1 of keyspace copy is/,
  );
  assert.match(
    await restoreAt(server, "copy", { file, source, acceptLoss }),
    /^shard 0 of keyspace copy is restored[^\n]*$/,
  );
  await assertRestored(nodeOf(3).kv.keyspace("copy"));

  await restoreAt(server, "half", { file, source: "wide", shard: 1, acceptLoss });
  assert.match(
    await restoreAt(server, "half", { file: parts[0], shard: 0 }),
    /has 2 shards of depth 2, but the backup has 3/,
  );
});

scenario("the file of one shard never passes for a whole keyspace", async (scope) => {
  const { ask, parts, serverOf } = scene();
  assert.match(
    await refusalOf(restoredCluster(scope, parts[0], 1)),
    /has only shard 0 of 3; .*kv keyspace restore/,
  );
  assert.match(
    await restoreAt(serverOf(2), "one", { file: parts[0], acceptLoss }),
    /^shard 0 of keyspace one/,
  );
  const { problems } = (await ask(1, "GET /v1/health")).json();
  assert.match(String(problems), /keyspace one, shards 1, 2: missing/);
  // A program that calls the routes itself may leave out the layout.
  const url = `${endpointOf(serverOf(2))}/v1/keyspaces/two`;
  await fetch(`${url}/backup?upload=u&offset=0`, { method: "PUT", body: readFileSync(parts[0]) });
  const headers = { "content-type": "application/json" };
  const answer = await fetch(`${url}/restore`, { method: "POST", headers, body: '{"upload":"u"}' });
  assert.match(await answer.text(), "has 3 shards of depth 1, but this one has one shard");
  const restore = async (shard: 0 | 1, more: object = {}) => {
    const piece = { method: "PUT", body: readFileSync(parts[shard]) };
    await fetch(`${url}/backup?upload=u&offset=0`, piece);
    const body = JSON.stringify({ upload: "u", shards: 3, shardDepth: 1, shard, ...more });
    return (await fetch(`${url}/restore`, { method: "POST", headers, body })).text();
  };
  const refused = /"status":409.*may be lost or count twice.*--accept-loss/;
  assert.match(await restore(1), refused);
  assert.match(await restore(0, { wholeCut: true, dryRun: true }), /^{"name":"two"/);
  assert.match(await restore(1, { acceptLoss }), /"warning":"unless all shards .* count twice/);
  assert.match(await restore(0, { wholeCut: true }), refused, "shard 1 is of another instant");
});

test("a restore that stops names all shards that it has not tried", async () => {
  const answer = await restoreEach({ shard: undefined, shardCount: 4 }, async (shard) =>
    shard === 0
      ? ({ ok: true, answer: { shard } } as Awaited<ReturnType<typeof sendRestore>>)
      : { ok: false, code: "no_space", detail: "the disk is full" },
  );
  assert.is(
    answer.ok || answer.detail,
    "restored shard 0, but not shard 1: the disk is full; not tried: shards 2, 3",
  );
});

scenario("a restore warns unless it takes all shards from one backup", async () => {
  const { file, parts, serverOf } = scene();
  const endpoints = [endpointOf(serverOf(2))];
  const warns = async (name: string, upload: { file: string; source?: string }, shard?: number) => {
    const values = { name, shard, acceptLoss } as KeyspaceUpload["values"];
    const answer = await restoreFromFile({ values, endpoints, source: undefined, ...upload });
    assert.ok(answer.ok, JSON.stringify(answer));
    return /may be lost or count twice/.test(answer.remark ?? "");
  };
  const whole = { file, source: "wide" };
  assert.is(await warns("whole", whole), false);
  assert.is(await warns("pieces", whole, 1), true);
  assert.is(await warns("pieces", whole), true, "the rest of the shards");
  assert.is(await warns("single", { file: parts[0] }), true);
});

test("a restore of all shards from replicas warns, and a restore of the only shard does not", async () => {
  const restored = { ok: true, answer: { wanted: [], voters: [] } as object };
  const remarkOf = async (shardCount: number) => {
    const restore = async () => restored as Awaited<ReturnType<typeof sendRestore>>;
    const answer = await restoreEach({ shard: undefined, shardCount }, restore);
    return answer.ok && answer.remark;
  };
  assert.match(String(await remarkOf(2)), "may be lost or count twice");
  assert.is(await remarkOf(1), null);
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
      /^conflict: shards 0, .*2 may get another instant .*add --accept-loss/,
    );
    assert.match(
      await restoreAt(server, "shop", { fromNode: nodeId(1), acceptLoss }),
      /^conflict: restored shards 0, 2, but not shard 1: this node has no data/,
    );
    assert.match(
      await restoreAt(server, "shop", { file, acceptLoss }),
      /^shard 1 of keyspace shop is restored[^\n]*$/,
    );
    await assertRestored(kv.keyspace("shop"));
  },
);

test.run();
