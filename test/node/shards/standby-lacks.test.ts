/** A standby tells its operator which data it lacks, and can get that data after its promotion. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { backup } from "../../../cmd/directory/backup.ts";
import { nodeId } from "../../../server/raft/entry.ts";
import { withCatalogNode, withEachShard } from "../../../server/state/catalog/catalog.ts";
import { scenario, type Scope } from "../../e2e/scope.ts";
import { until } from "../../e2e/wait.ts";
import { freeCluster } from "../embedded-nodes.ts";
import { endpointOf, loneNode, restoreAt } from "./backup-scene.ts";
import { planAt, recordKeyspace, settleMs } from "./keyspace-nodes.ts";
import { areCurrent, standbyOf } from "./standby-scene.ts";

/** A cluster of one node, with the key `k` in the keyspace `mail`. */
async function loneSource(scope: Scope) {
  const [cluster = ""] = (await freeCluster()).split(",");
  const { server, kv } = await loneNode(scope, {
    ...{ id: 1, cluster },
    dataDir: scope.temporaryDirectory(),
  });
  await recordKeyspace(server, { name: "mail", on: [1] });
  await kv.keyspace("mail").put("k", "first");
  return { server, kv, follow: endpointOf(server) };
}

scenario("a standby names a keyspace that does not fit, and an unknown lag", async (scope) => {
  const { server, kv, follow } = await loneSource(scope);
  const { ask, untilInfo } = await standbyOf(scope, { follow });
  await untilInfo("mail is current", areCurrent(1));

  // The shards count as formed, on a node that does not run.
  const id = await recordKeyspace(server, {
    name: "wide",
    on: Array.from({ length: 64 }, () => [9]),
  });
  const founders = [{ node: nodeId(9), incarnation: "9".repeat(32) }];
  await planAt(server, (catalog) =>
    withEachShard(catalog, (each) => (each.keyspace === id ? { ...each, founders } : each)),
  );
  await until("kv health names the keyspace", settleMs, async () =>
    /lacks the keyspace wide, because it follows at most 64/.test(
      (await ask("GET /v1/health")).text,
    ),
  );

  await ask("POST /v1/standby/suspend");
  await kv.keyspace("mail").put("k", "second");
  assert.match(
    (await ask("POST /v1/standby/promote")).text,
    /has at least \d+ entr.* lacks; the lag of mail is unknown; to lose no write, /,
  );
  // Each planned move needs `force`, so it must not accept that a keyspace is missing.
  assert.match(
    (await ask("POST /v1/standby/promote?force")).text,
    /lacks .*wide.*--accept-missing/,
  );
  const { warning } = (await ask("POST /v1/standby/promote?force&acceptMissing")).json();
  assert.match(String(warning), /has at least \d+ entr.* lacks; .* keep its data directories/);
});

scenario("a standby makes the backup of one keyspace", async (scope) => {
  const { follow } = await loneSource(scope);
  const { node } = await standbyOf(scope, { follow });
  await until("the standby has the keyspace", settleMs, () =>
    node().kv.keyspace("mail").get("k", { level: "local" }),
  );
  const file = `${scope.temporaryDirectory()}/backup`;
  const endpoints = [endpointOf(node().server)];
  const report = await backup({ file, endpoints, keyspaces: ["mail"], replaces: false });
  assert.match(JSON.stringify(report), /keyspace mail: 1 row/);
});

scenario(
  "a standby says why it makes no backup, and warns if its source is gone",
  async (scope) => {
    const { follow, server } = await loneSource(scope);
    const standby = await standbyOf(scope, { follow, followKeyspaces: "default" });
    const { ask, node } = standby;
    const { table } = node().server.shards.catalog;
    await until("the standby has the catalog", settleMs, () => table.find("mail"));
    await until("it names the keyspace", settleMs, async () =>
      /keyspace mail failed: this standby has no copy/.test((await ask("GET /v1/backup")).text),
    );
    await server.shutDown();
    await until("kv health warns", settleMs, async () =>
      /keyspace default, shard 0: .* not connected/.test((await ask("GET /v1/health")).text),
    );
    assert.match((await ask("GET /v1/backup")).text, /resume or promote it; .* --level local/);
    assert.match((await ask("GET /v1/backup?level=local")).text, "this standby has no copy");
    await standby.restart();
    await until("it backs up default", settleMs, async () => {
      return (await ask("GET /v1/backup?level=local&keyspace=default")).status === 200;
    });
  },
);

scenario("a promoted standby is not drained because a node of its source was", async (scope) => {
  const { server, follow } = await loneSource(scope);
  const file = `${scope.temporaryDirectory()}/backup`;
  await backup({ file, endpoints: [follow], keyspaces: ["mail"], replaces: false });
  await planAt(server, (catalog) =>
    withCatalogNode(catalog, { id: nodeId(1), zone: null, isDrained: true }),
  );
  const { ask, node } = await standbyOf(scope, { follow, followKeyspaces: "default" });
  const { shards } = node().server;
  await until("the standby has the catalog", settleMs, () => shards.catalog.table.current.nodes[0]);
  assert.not.match((await ask("GET /v1/health")).text, "mail", "the operator has left it out");
  assert.is((await ask("POST /v1/standby/promote?force&acceptMissing")).status, 200);
  assert.match(await restoreAt(node().server, "mail", { file }), /is restored/);
  assert.is((await node().kv.keyspace("mail").get("k"))?.text(), "first");
  assert.equal(shards.catalog.table.current.nodes, []);
});

test.run();
