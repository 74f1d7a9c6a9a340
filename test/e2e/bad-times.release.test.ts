/** A clock is wrong, or keys stay after their deadlines: `kv health`, an alert and the console say so. */

import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { fakeClocks, jump, whyNoFakeTime } from "../faults/clock-faults.ts";
import { lacksProgram, skipped } from "../harness/skipped.ts";
import { assertShown, badScenario, noticeMs, started } from "./bad-state-scene.ts";
import { Cluster, type ClusterNode } from "./cluster.ts";
import { kvOutput, kvTo } from "./members-scene.ts";
import { isLineOf, Remedy } from "./remedies.ts";
import { SmallDisk, whyNoSmallDisks } from "./small-disk.ts";
import { until } from "./wait.ts";

/** Puts a key whose date is in an hour. */
const putDated = (node: ClusterNode, keyspace: string) =>
  until("a put with a date", noticeMs, async () => {
    const path = `/keyspaces/${keyspace}/v1/kv/dated?expiresAt=${Date.now() + 3_600_000}`;
    return (await node.ask("PUT", path, { body: "v" })).status <= 201;
  });

badScenario("the clock of a node is ahead", async (scope) => {
  const why = whyNoFakeTime();
  if (why !== null) return lacksProgram(why);
  const cluster = await Cluster.prepare(scope);
  const remedy = new Remedy(scope, cluster);
  fakeClocks(scope, cluster);
  await started(cluster);
  const wrong = cluster.node(2);
  await until("node 2 leads", noticeMs, () => kvOutput(scope, [wrong], "transfer", "2"));
  await putDated(wrong, "default");
  await jump(wrong, 7_200);
  await assertShown(scope, cluster, {
    cause: "clock_differs",
    keyspaces: [],
    nodes: [2],
    line: /^warning: node 2: its clock is more than 2 s ahead of the other nodes/,
    alert: "KvClockDiffers",
  });
  assert.is((await wrong.ask("GET", "/v1/kv/dated")).status, 200);
  await remedy.byHand("clock_differs", "synchronize the clocks", () => jump(wrong, 0));
  await remedy.assertEnded("clock_differs");
});

badScenario("dates are held, and then a shard hears no other clock", async (scope) => {
  const cluster = await Cluster.prepare(scope);
  const remedy = new Remedy(scope, cluster);
  const node = cluster.node(1);
  node.flags = ["--zone", "near"];
  cluster.startAll();
  await cluster.whole(noticeMs);
  const run = (line: string, ...more: string[]) =>
    until(line, noticeMs, () => kvOutput(scope, [node], ...line.split(" "), ...more));
  await run("keyspace create mail --replicas 1 --zones near");
  await putDated(node, "mail");
  const backup = join(scope.temporaryDirectory(), "backup");
  await kvOutput(scope, [node], "backup", backup);
  await run("keyspace restore old --from-keyspace mail --hold-dates --file", backup);
  await assertShown(scope, cluster, {
    cause: "dates_held",
    keyspaces: ["old"],
    nodes: [1],
    line: /^warning: keyspace old: .* kv dates resume --keyspace old ends the hold/,
    alert: "KvExpiryLate",
  });
  await remedy.run("dates_held", "kv dates resume", { NAME: "old" });
  await remedy.assertEnded("dates_held");

  // Without a leader of `default`, the metrics show only that outage.
  for (const id of [2, 3]) await cluster.node(id).kill();
  await until("the dates wait", noticeMs, async () =>
    isLineOf("dates_waiting", (await kvTo(scope, [node], "health")).error),
  );
  await remedy.byHand("dates_waiting", "start the nodes", () => cluster.startAll());
  await remedy.assertEnded("dates_waiting");
});

badScenario("a full disk stops the sweep", async (scope) => {
  const why = whyNoSmallDisks(scope) ?? whyNoFakeTime();
  if (why !== null) return skipped(why);
  const cluster = await Cluster.prepare(scope, { size: 1 });
  const remedy = new Remedy(scope, cluster);
  const node = cluster.node(1);
  const disk = new SmallDisk(scope, node, 160 << 20);
  fakeClocks(scope, cluster);
  cluster.startAll();
  await putDated(node, "default");
  // The node frees its reserve, so the other program has to take that space too.
  const filling = setInterval(() => disk.fill(), 20);
  scope.onEnd(() => clearInterval(filling));
  await until("even a deletion is rejected", noticeMs, async () => {
    disk.fill();
    return (await node.ask("DELETE", `/v1/kv/${"k".repeat(500)}`)).status === 507;
  });
  await jump(node, 7_200);
  await assertShown(scope, cluster, {
    cause: "expiry_late",
    keyspaces: ["default"],
    nodes: [1],
    line: /^warning: keyspace default: expired keys are deleted more than 10 s late/,
    alert: "KvExpiryLate",
  });
  clearInterval(filling);
  await remedy.byHand("expiry_late", "free space", () => disk.empty());
  await remedy.assertEnded("expiry_late");
});

test.run();
