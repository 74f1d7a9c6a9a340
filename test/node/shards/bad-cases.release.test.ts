/** Keyspaces on nodes that fail: lost majorities, restarts, replaced machines, a full disk, and a restore with tokens. */

import { join as joinPath } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { backup } from "../../../cmd/directory/backup.ts";
import { restore } from "../../../cmd/directory/restore.ts";
import { NodeSettings } from "../../../node/config/node-settings.ts";
import type { NodeServer } from "../../../node/node-server.ts";
import { useAccessToken } from "../../../node/outbound/access-token.ts";
import { nodeId } from "../../../server/raft/entry.ts";
import { askPort } from "../../e2e/http.ts";
import { scenario } from "../../e2e/scope.ts";
import { until } from "../../e2e/wait.ts";
import { endpointOf, loneNode, restoreAt } from "./backup-scene.ts";
import { recordKeyspace, settleMs, untilShardsSettle } from "./keyspace-nodes.ts";
import { freeMember, managedNodes } from "./managed-nodes.ts";
import { fillDisks } from "./full-disk.ts";

/** Asks for the key `k`. A put writes `v`. */
const askKey = ({ http }: NodeServer, method: string, name: string, token?: string) =>
  askPort(http.listener?.port ?? 0, method, `/keyspaces/${name}/v1/kv/k`, {
    ...(method === "PUT" && { body: "v" }),
    ...(token && { headers: { authorization: `Bearer ${token}` } }),
  });

const untilWritten = (server: NodeServer, name: string) =>
  until(`${name} takes a write`, settleMs, async () => {
    return (await askKey(server, "PUT", name)).status <= 201;
  });

scenario(
  "without a majority of group 0, a shard elects and a restarted node votes",
  async (scope) => {
    const { create, join, nodeOf } = await managedNodes(scope);
    const [fourth, fifth] = [await join("add", 4), await join("add", 5)];
    await create({ name: "mail", on: [1, 4, 5] });
    await untilWritten(fourth.server, "mail");
    await Promise.all([2, 3].map((id) => nodeOf(id).stop()));
    await nodeOf(1).stop();
    await untilWritten(fourth.server, "mail");

    await fifth.stop();
    const restarted = await loneNode(scope, fifth.options, false);
    await untilWritten(fourth.server, "mail");
    const { keyspaces, catalog } = fourth.server.shards;
    const [own, deleted] = await Promise.all([
      askKey(restarted.server, "PUT", "mail"),
      keyspaces.remove("mail"),
    ]);
    assert.equal([own.status, own.json()["outcome"]], [503, "not_applied"]);
    assert.is(deleted.ok || deleted.outcome, "not_applied");
    assert.ok(catalog.table.find("mail"));
  },
);

scenario("after the forced removal of its majority, a shard waits for a restore", async (scope) => {
  const { create, join, serverOf, type } = await managedNodes(scope);
  const learners = [await join("add", 4), await join("add", 5)];
  await create({ name: "mail", on: [3, 4, 5] }, { name: "solo", on: [4] });
  for (const name of ["mail", "solo"]) await untilWritten(serverOf(3), name);
  assert.is((await askKey(serverOf(3), "GET", "mail")).text, "v");
  await Promise.all(learners.map((node) => node.stop()));
  const fromThird = (force?: true) =>
    restoreAt(serverOf(1), "mail", { fromNode: nodeId(3), force, oldNodesStopped: true });
  assert.match(await fromThird(true), /^conflict: .*member remove --force/);
  for (const id of [4, 5]) assert.not.match(await type(`member remove ${id} --force`), /^error/);
  await until("health names the remedy", settleMs, async () => {
    const found = await serverOf(1).shards.keyspaces.health();
    return found.ok && found.problems.filter((text) => /keyspace restore/.test(text)).length === 2;
  });
  const waiting = await Promise.all(
    ["mail", "solo"].map((name) => askKey(serverOf(1), "GET", name)),
  );
  assert.equal(
    waiting.map(({ status }) => status),
    [503, 503],
    "neither starts empty",
  );
  assert.match(await fromThird(), /^conflict: .* add --force/);
  assert.match(await fromThird(true), /on nodes 1, 2, 3$/);
  assert.is((await askKey(serverOf(2), "GET", "mail")).text, "v");
  assert.match(
    await type("keyspace delete solo --confirm solo"),
    /^solo: deleted\nwarning: the former node 4 may be disconnected/,
  );
  await until("all copies exist again", settleMs, async () => {
    return (await type("keyspace list")) === "mail: ready, 3 replicas on nodes 1, 2, 3";
  });
});

scenario("running nodes are replaced only while the others have a majority", async (scope) => {
  const { create, join, serverOf, type } = await managedNodes(scope);
  await join("add", 4);
  await create({ name: "mail", on: [2, 3, 4] });
  await untilWritten(serverOf(1), "mail");
  assert.not.match(await type(`member replace ${await freeMember(4)}`), /^error/);
  assert.match(
    await type(`member replace ${await freeMember(3)}`),
    /too few replicas of keyspace mail/,
  );
  await until("the successor is a member", settleMs, async () =>
    /not started/.test(await type("member list")),
  );
  const { server } = await join("replace", 4);
  await until("the successor votes", settleMs, () => server.shards.replicas.serving(1));
  await untilShardsSettle(server);
  assert.is((await askKey(server, "GET", "mail")).text, "v");
  assert.not.match(await type("member list"), /drained/);
  assert.not.match(await type(`member replace ${await freeMember(3)}`), /^error/);
});

scenario(
  "a full disk stops only the groups that vote there, and its node can be removed",
  async (scope) => {
    const { create, join, serverOf, type } = await managedNodes(scope);
    const { options } = await join("add", 4);
    await create({ name: "full", on: [4] }, { name: "other", on: [1, 2, 3] });
    await untilWritten(serverOf(1), "full");
    fillDisks(scope, (path) => path.startsWith(options.dataDir));
    await until("the keyspace is full", settleMs, async () => {
      return (await askKey(serverOf(1), "PUT", "full")).status === 507;
    });
    assert.is((await askKey(serverOf(1), "GET", "full")).text, "v");
    for (const name of ["other", "default"]) await untilWritten(serverOf(1), name);
    assert.match(await type("member drain 4"), /node 4 has no replicas/);
    await untilWritten(serverOf(1), "full");
    assert.not.match(await type("member remove 4"), /^error/);
  },
);

scenario(
  "a creation and a move that have begun continue after all nodes restart",
  async (scope) => {
    const { create, nodeOf, serverOf, startAgain, type } = await managedNodes(scope);
    await create({ name: "moved", on: [3] });
    await untilWritten(serverOf(1), "moved");
    await nodeOf(3).stop();
    await until("node 3 is down", settleMs, async () =>
      /3: down/.test(await type("keyspace show moved")),
    );
    assert.ok((await serverOf(1).shards.keyspaces.drain(nodeId(3), true)).ok);
    await recordKeyspace(serverOf(1), { name: "new", on: [1, 2, 3] });
    await until("the running nodes have made their directories", settleMs, () => {
      return serverOf(1).shards.catalog.table.current.shards.every(({ replicas }) => replicas[1]);
    });
    assert.match(await type("keyspace list"), /^moved: moving.*\nnew: forming/);
    await Promise.all([1, 2].map((id) => nodeOf(id).stop()));
    await Promise.all([1, 2, 3].map(startAgain));
    await until("both are ready", settleMs, async () => {
      return (await type("keyspace list")).startsWith(
        "moved: ready, 1 replica on node 1\nnew: ready",
      );
    });
    assert.is((await askKey(serverOf(1), "GET", "moved")).text, "v");
    await untilWritten(serverOf(2), "new");
  },
);

// It is the last one, because the commands of this process keep the token.
scenario("a restore needs an admin, and the tokens of a keyspace work after it", async (scope) => {
  const { create, serverOf, type } = await managedNodes(scope);
  await create({ name: "mail", on: [2] }, { name: "shop", on: [3] });
  for (const name of ["mail", "shop"]) await untilWritten(serverOf(1), name);
  const tokenOf = async (rights: string) =>
    (await type(`token create t ${rights}`)).split("\n")[0] ?? "";
  const [admin, own] = [await tokenOf("--admin"), await tokenOf("--keyspace mail --write k")];
  const file = joinPath(scope.temporaryDirectory(), "all");
  useAccessToken(admin);
  await backup({ file, endpoints: [endpointOf(serverOf(1))], keyspaces: [], replaces: false });
  assert.match(
    await type("keyspace delete mail --confirm mail"),
    /^mail: deleted\nwarning: these tokens keep their rights [^\n]*: \w+ "t"$/,
  );
  useAccessToken(own);
  assert.match(await restoreAt(serverOf(1), "mail", { file }), /^forbidden/);
  useAccessToken(admin);
  assert.match(await restoreAt(serverOf(1), "mail", { file }), /is restored/);

  const [cluster, dataDir] = [await freeMember(1), joinPath(scope.temporaryDirectory(), "new")];
  const plan = new NodeSettings({ cluster }, {}).value("cluster");
  await restore({ file, dataDir, plan, keepsTokens: true });
  const restored = await loneNode(scope, { id: 1, cluster, dataDir });
  for (const server of [serverOf(1), restored.server]) {
    await until("the token reads", settleMs, async () => {
      return (await askKey(server, "GET", "mail", own)).text === "v";
    });
    assert.is((await askKey(server, "GET", "shop", own)).status, 403);
    assert.is((await askKey(server, "GET", "mail")).status, 401);
  }
});

test.run();
