/** An index, also a unique one, survives a backup, an archive and a promotion, and each copy goes on keeping it. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { json, type Client } from "../../../client/client.ts";
import { Cluster } from "../cluster.ts";
import { scopedTest } from "../scope.ts";
import { assertCaughtUp, followFlags, kvAt } from "../standby-scene.ts";
import { archivedNode, clientOfCluster } from "./scene.ts";

const usersOf = (kv: Client) => kv.typed(json<{ score: number }>(), "user/");
const rankingOf = (kv: Client) => usersOf(kv).index(["score"]);

async function best(kv: Client): Promise<(string | number)[]> {
  const keys = await Array.fromAsync(rankingOf(kv).keys({ reverse: true, limit: 2 }));
  return [...keys, await rankingOf(kv).count()];
}

scopedTest("each copy has the index, and keeps it", async (scope) => {
  const { cluster, scene, archiver, kv } = await archivedNode(scope);
  const standby = await Cluster.prepare(scope, { size: 1, flags: followFlags(cluster.node(1)) });
  standby.startAll();
  const directory = scope.temporaryDirectory();
  const [rows, backup] = [join(directory, "rows.jsonl"), join(directory, "backup")];
  await Promise.all(
    Array.from({ length: 600 }, (_, score) => usersOf(kv).put(`${score}`, { score })),
  );
  // The base of the archive is older, so its restore repeats the build.
  await rankingOf(kv).create();
  assert.match(await scene.run("index create user/ score --unique"), /^0 /);
  writeFileSync(rows, `${JSON.stringify({ key: "user/imported", value: '{"score":700}' })}\n`);
  assert.match(await scene.run(`import ${rows}`), /^0 /);
  await kv.delete("user/599");
  assert.match(await scene.run(`backup ${backup}`), /^0 /);
  await scene.reached((await kv.put("last", "")).revision);
  await assertCaughtUp(standby.node(1), cluster);
  await scene.stop(archiver);
  await cluster.killAll();

  const promoted = await kvAt(scope, standby.node(1), "standby", "promote");
  assert.is(promoted.code, 0, promoted.text);
  const restored = await Cluster.prepare(scope, { size: 1 });
  assert.match(
    await scene.run(
      `restore ${backup} --data-dir ${restored.dataDirectory} --cluster ${restored.spec}`,
    ),
    /^0 /,
  );
  restored.startAll();
  for (const copy of [standby, restored, (await scene.restored()).cluster]) {
    const client = clientOfCluster(scope, copy);
    assert.equal(await best(client), ["imported", "598", 600]);
    const rejected = await usersOf(client)
      .put("0", { score: 700 })
      .catch((error: unknown) => error);
    assert.match(String(rejected), "unique index");
    await usersOf(client).put("0", { score: 800 });
    await client.delete("user/imported");
    assert.equal(await best(client), ["0", "598", 599]);
  }
});

test.run();
