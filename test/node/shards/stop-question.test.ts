/** The question whether a host or zone may stop, over HTTP and by command. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { runKv } from "../../e2e/https-scene.ts";
import { scenario } from "../../e2e/scope.ts";
import { until } from "../../e2e/wait.ts";
import { loneNode } from "./backup-scene.ts";
import { settleMs } from "./keyspace-nodes.ts";
import { freeMember, managedNodes } from "./managed-nodes.ts";

scenario("a host or zone may stop only if every keyspace keeps its majority", async (scope) => {
  const { ask, options, portOf, type } = await managedNodes(scope, { zone: "west" });
  const health = (code: number, ...words: string[]) =>
    runKv(scope, ["health", "--endpoints", `127.0.0.1:${portOf(1)}`, ...words], { code });
  const untilSafe = (path: string) =>
    until(path, settleMs, async () => (await ask(1, `GET ${path}`)).status === 200);

  await untilSafe("/safez");
  assert.is((await ask(1, "GET /safez/host/127.0.0.%31")).status, 503);
  assert.match(await health(1, "--stop-host", "127.0.0.1"), "too many of the votes of 1 shard");
  assert.is((await ask(1, "GET /safez/host/db9")).status, 400);
  assert.match(await health(2, "--stop-zone", "east"), "the zone of a member");
  await health(2, "--stop-host", "");
  await health(2, "--stop-host", "127.0.0.1", "--stop-zone", "east");

  const member = await freeMember(4);
  await type(`member add ${member}`);
  const [cluster, dataDir] = [`${options[0].cluster},${member}`, scope.temporaryDirectory()];
  await loneNode(scope, { id: 4, zone: "east", cluster, dataDir });
  await untilSafe("/safez/zone/east");
  await until("the consent", settleMs, async () => {
    return (await health(0, "--stop-zone", "east")) === "zone east may stop now (node 4)\n";
  });
  assert.not.match(await type("keyspace create mail --replicas 1 --zones east"), /^error/);
  assert.match(await health(1, "--stop-zone", "east", "-o", "json"), /"safe":false.*too many/);
});

test.run();
