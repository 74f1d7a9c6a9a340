/** The history of real nodes: it survives a crash of all of them, and `kv compact` and `--history off` erase it. */

import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { Cluster, type ClusterNode } from "./cluster.ts";
import { putOthers, putsPerTransaction, watchUntilCurrent } from "./history-scene.ts";
import { scenario } from "./scope.ts";
import { until } from "./wait.ts";

function historyHas({ directory }: ClusterNode, text: string): boolean {
  const folder = join(directory, "group-0", "history");
  const names = existsSync(folder) ? readdirSync(folder) : [];
  return names.some((name) => readFileSync(join(folder, name)).includes(text));
}

scenario("a watcher continues after many other writes and kill -9 of all nodes", async (scope) => {
  const cluster = await Cluster.start(scope);
  const leader = await cluster.leader();
  const since = await leader.mustPut("config/mode", "first secret");
  await leader.mustPut("config/mode", "second");
  // More than a node has in memory, and than it applies without a flush.
  for (let from = 0; from < 15_000; from += putsPerTransaction) {
    await putOthers(leader, { from, keys: 500, value: "x".repeat(300) });
  }
  await leader.mustPut("config/mode", "third");
  await cluster.killAll();
  cluster.startAll();
  await cluster.whole();

  const query = `prefix=config/&since=${since}&prev`;
  for (const node of cluster.nodes) {
    const seen: string[] = [];
    await node.get("config/mode");
    const status = await watchUntilCurrent(node, query, ({ value, prev }) => {
      seen.push(`${prev?.value} → ${value}`);
    });
    assert.equal([status, seen], [200, ["first secret → second", "second → third"]]);
    assert.ok(historyHas(node, "first secret"));
  }

  const [compacted, turnedOff] = await cluster.followers();
  assert.ok(compacted && turnedOff);
  assert.is((await compacted.ask("POST", "/v1/compact")).status, 200);
  await turnedOff.kill();
  turnedOff.start({ flags: ["--history", "off"] });
  await until("the node is ready", 5_000, () => turnedOff.isReady());
  for (const node of [compacted, turnedOff]) {
    assert.is(await watchUntilCurrent(node, query, () => {}), 200);
    assert.not.ok(historyHas(node, "first secret"));
  }
  const keeper = cluster.nodes.find((node) => node !== compacted && node !== turnedOff);
  assert.is((await keeper?.ask("POST", "/v1/compact"))?.status, 200);
  for (const node of cluster.nodes) assert.is(await watchUntilCurrent(node, query, () => {}), 410);
});

test.run();
