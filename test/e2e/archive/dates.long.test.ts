/** Dates in an archive, through the commands of a shell. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { loneNode } from "../../node/shards/backup-scene.ts";
import {
  assertCodesExpired,
  assertCodesHeld,
  passTwoHours,
  putDatedKeys,
} from "../../node/shards/dated-keys.ts";
import { Cluster } from "../cluster.ts";
import { createKeyspaceAt } from "../keyspaces.ts";
import { scenario } from "../scope.ts";
import { archivedNode } from "./scene.ts";

scenario("an archive replays expiry, and both restores obey or hold its dates", async (scope) => {
  const { cluster, scene, archiver, kv } = await archivedNode(scope);
  await createKeyspaceAt(cluster.node(1), { name: "shop", replicas: 1, shards: 2 });
  await scene.head(() => true, 2);
  for (const each of [kv, kv.keyspace("shop")]) {
    await putDatedKeys(each);
    await each.put("gone", "v", { expiresAt: Date.now() - 1_000 });
    assert.not(await each.getAndDelete("gone"));
  }
  await scene.stop(archiver);
  assert.match(await scene.run("archive verify @"), /^0 [^]*the archive is whole/);
  const restore = "keyspace restore --archive @ --from-keyspace shop";
  assert.match(await scene.run(`${restore} copy`), /^0 [^]*times to live .*\n.*deleted at once/);
  assert.match(
    await scene.run(`${restore} held --hold-dates`),
    /^0 [^]*until kv dates resume --keyspace held\n/,
  );
  assert.is(await scene.run("dates resume --keyspace held"), "0 resumed in 2 shards\n");

  passTwoHours(scope);
  for (const [flag, check] of [
    ["", assertCodesExpired],
    [" --hold-dates", assertCodesHeld],
  ] as const) {
    const { dataDirectory: dataDir, spec } = await Cluster.prepare(scope, { size: 1 });
    assert.match(
      await scene.run(`restore @ --data-dir ${dataDir} --cluster ${spec}${flag}`),
      /^0 /,
    );
    const node = await loneNode(scope, { id: 1, cluster: spec, dataDir });
    for (const each of [node.kv, node.kv.keyspace("shop")]) await check(each);
  }
});

test.run();
