/** Each way to ask for a backup, on nodes whose free space is needed for the history. */

import { statSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { type Client, connect } from "../../../client/client.ts";
import { HttpGroupSource } from "../../../cmd/archive/record/http-group-source.ts";
import { backup } from "../../../cmd/directory/backup.ts";
import { scenario } from "../../e2e/scope.ts";
import { until } from "../../e2e/wait.ts";
import { backupScene, endpointOf, loneNode, refusalOf } from "./backup-scene.ts";
import { fillDisks } from "./full-disk.ts";
import { settleMs } from "./keyspace-nodes.ts";

/** The disk is not low yet. */
const cramped = { freeBytes: 100 << 20, totalBytes: 2 ** 40 };

/** Stores more than the 4 MiB that `cramped` leaves, and waits for the checkpoint of `default` in the node's directory. */
async function storeData(kv: Client, directory: string): Promise<void> {
  for (let nth = 0; nth < 5; nth++) await kv.put(`large/${nth}`, new Uint8Array(1 << 20));
  const bytesOf = (end: string) => statSync(`${directory}/group-0/state.sqlite${end}`).size;
  await until("a checkpoint", settleMs, () => bytesOf("") > 5 << 20 && bytesOf("-wal") === 0);
}

scenario(
  "command and archiver pass over a node without room, or bring it the option",
  async (scope) => {
    const { ask, folder, serverOf } = await backupScene(scope);
    using kv = connect(`127.0.0.1:${serverOf(1).config.httpListen.port}`);
    await storeData(kv, serverOf(2).directoryPath);
    fillDisks(scope, (path) => path.includes("node-2"), cramped);
    const endpoints = [2, 1].map((id) => endpointOf(serverOf(id)));
    const asked = { file: join(folder, "backup"), endpoints, keyspaces: [], replaces: true };
    await backup({ ...asked, keyspaces: ["default", "shop"] });
    assert.is((await ask(2, "GET /v1/backup?keyspace=shop")).status, 200);
    assert.is((await ask(1, "GET /v1/backup")).status, 507);
    assert.is((await ask(1, "GET /v1/backup?displace_history=maybe")).status, 400);
    assert.match(await refusalOf(backup(asked)), /mail failed: .* are missing.*--displace-history/);
    await backup({ ...asked, endpoints: endpoints.slice(1), displacesHistory: true });

    const { clusterId } = await HttpGroupSource.ofCluster(endpoints, null).state();
    const baseOf = (name: string, group: number, displacesHistory: boolean) =>
      HttpGroupSource.ofCluster(endpoints.toReversed(), clusterId, { displacesHistory })
        .ofShard({ name, group, keyspace: group, number: 0 })
        .backUp(asked.file);
    await baseOf("shop", 2, false);
    assert.match(await refusalOf(baseOf("mail", 1, false)), "--displace-history");
    await baseOf("mail", 1, true);
  },
);

scenario("a single node warns, and its library has the option", async (scope) => {
  const dataDir = scope.temporaryDirectory();
  const { kv } = await loneNode(scope, { id: 1, single: true, dataDir });
  await storeData(kv, join(dataDir, "node-1"));
  fillDisks(scope, () => true, cramped);
  assert.match(
    await kv.cluster.backup().then(() => "made", String),
    /are missing.*displaceHistory/,
  );
  await (await kv.cluster.backup({ displaceHistory: true })).cancel();
  await until("health warns", settleMs, async () => {
    const health = await kv.open({ method: "GET", path: "/v1/health" });
    return (await new Response(health.body).text()).includes("no_room_for_backup");
  });
});

test.run();
