/** The recovery of a lost shard keeps the newest copy, and never lets two groups serve it. */

import { cpSync, existsSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { backup } from "../../../cmd/directory/backup.ts";
import { recover } from "../../../cmd/directory/recover.ts";
import type { Clock } from "../../../server/ports.ts";
import { must } from "../../../server/base/assert.ts";
import { nodeId } from "../../../server/raft/entry.ts";
import { cutOffMs } from "../../../server/replica/shards/last-removal.ts";
import { hasLostMajority, votesOn, withEachShard } from "../../../server/state/catalog/catalog.ts";
import type { NodeServer } from "../../../node/node-server.ts";
import { scenario, type Scope } from "../../e2e/scope.ts";
import { until } from "../../e2e/wait.ts";
import { endpointOf, loneNode, restoreAt } from "./backup-scene.ts";
import { keyspaceNodes, planAt, settleMs, untilShardsSettle } from "./keyspace-nodes.ts";
import { freeMember, typeAt as type } from "./managed-nodes.ts";

const from = (id: number) => ({ fromNode: nodeId(id), force: true });

/** A clock for all nodes of a test, which the test sets forward. */
function movableClock() {
  let aheadMs = 0;
  const clock = (own: Clock): Clock => ({
    ...own,
    monotonicMs: () => own.monotonicMs() + aheadMs,
  });
  return { clock, pass: (ms: number) => void (aheadMs += ms) };
}

async function backupOf(scope: Scope, server: NodeServer): Promise<string> {
  const file = join(scope.temporaryDirectory(), "backup");
  await backup({ file, endpoints: [endpointOf(server)], keyspaces: [], replaces: false });
  return file;
}

const untilLost = (server: NodeServer) =>
  until("the loss is known", settleMs, () => {
    const leader = server.shards.replicas.at(1)?.replica?.leadership.leaderId ?? null;
    const shard = must(server.shards.catalog.table.shard(1), "the shard exists");
    return hasLostMajority(shard) && (leader === null || !votesOn(shard, server.id));
  });

scenario("a restore refuses to delete a copy that is newer than its source", async (scope) => {
  const scene = await keyspaceNodes(scope);
  const { dataDir = "", cluster } = scene.options[0];
  const members = [await freeMember(4), await freeMember(5)];
  const optionsOf = (id: number) => ({ id, dataDir, cluster: `${cluster},${members[id - 4]}` });
  for (const member of members) await type(scene.serverOf(1), `member add ${member}`);
  const learners = await Promise.all([4, 5].map((id) => loneNode(scope, optionsOf(id))));
  await scene.create({ name: "shop", on: [1, 2, 3, 4, 5] });
  const shop = scene.nodeOf(1).kv.keyspace("shop");
  await shop.put("k", "old");
  await scene.nodeOf(2).kv.keyspace("shop").get("k");
  const file = await backupOf(scope, scene.serverOf(1));
  await scene.nodeOf(2).stop();
  const { revision } = await shop.put("k", "new");
  await Promise.all([scene.nodeOf(3), ...learners].map((node) => node.stop()));
  for (const id of [3, 4, 5]) rmSync(`${dataDir}/node-${id}/group-1`, { recursive: true });
  // After a handover, node 1 would keep the vote of a stopped node, and lead for a moment when node 2 returns.
  await scene.nodeOf(1).stop();
  await Promise.all([1, 3].map((id) => scene.startAgain(id)));
  await Promise.all([4, 5].map((id) => loneNode(scope, optionsOf(id))));
  const server = scene.serverOf(1);
  await untilLost(server);
  assert.match(
    await restoreAt(server, "shop", from(1)),
    /^conflict: .* on node 2, which may be newer .*: node 2 is down; .* --lose-writes-on 2 /,
  );
  assert.match(await restoreAt(server, "shop", { ...from(1), acceptLoss: true }), /node 2 is down/);
  const health = await server.shards.keyspaces.health();
  assert.match(
    health.ok ? health.problems.join() : "",
    /node 2 is down, and may have a newer copy: start it first; of the nodes that answer, node 1/,
  );

  await scene.startAgain(2);
  const shown = await until("node 2 reports its log", settleMs, async () => {
    const text = await type(server, "keyspace show shop");
    return /node 2: .* last entry/.test(text) && text;
  });
  const lastOn = (id: number) =>
    Number(new RegExp(`node ${id}: .* last entry (\\d+) of term \\d`).exec(shown)?.[1]);
  assert.ok(lastOn(1) >= revision && lastOn(2) < revision, shown);
  const naming =
    /^conflict: node 1 has a newer copy .* run kv keyspace restore shop --from-node 1 --force/;
  assert.match(await restoreAt(server, "shop", from(2)), naming);
  assert.match(await restoreAt(server, "shop", { file, force: true }), naming);
  // Each restore of several shards from replicas needs that flag, so it must not accept this loss.
  assert.match(await restoreAt(server, "shop", { ...from(2), acceptLoss: true }), naming);
  assert.match(
    await restoreAt(server, "shop", { ...from(2), loseWritesOn: [nodeId(3)] }),
    /^conflict: node 1 has a newer copy .* add --lose-writes-on 1,3 /,
  );
  assert.ok(existsSync(`${dataDir}/node-1/group-1`));
  assert.match(await restoreAt(server, "shop", from(1)), /is restored/);
  assert.is((await scene.nodeOf(1).kv.keyspace("shop").get("k"))?.text(), "new");
  assert.match(await restoreAt(server, "shop", from(1)), /; nothing to restore$/);
});

scenario(
  "a missing shard is not filled from a backup that is older than a kept directory",
  async (scope) => {
    const scene = await keyspaceNodes(scope);
    await scene.create({ name: "shop", on: [1] });
    await scene.nodeOf(1).kv.keyspace("shop").put("k", "old");
    const file = await backupOf(scope, scene.serverOf(1));
    await scene.nodeOf(1).kv.keyspace("shop").put("k", "new");
    await Promise.all([1, 2, 3].map((id) => scene.nodeOf(id).stop()));
    await recover({ nodeId: 1, dataDir: scene.options[0].dataDir ?? "", isForced: true });
    const { kv, server } = await loneNode(scope, scene.options[0]);
    assert.match(
      await restoreAt(server, "shop", { file }),
      /node 1 has a newer copy .* --from-node 1, or/,
    );
    assert.match(
      server.shards.replicas.problems.join(),
      /of keyspace shop, .* keep it, and run kv/,
    );
    assert.match(
      await restoreAt(server, "shop", { file, loseWritesOn: [nodeId(1)] }),
      /is restored/,
    );
    assert.is((await kv.keyspace("shop").get("k"))?.text(), "old");
  },
);

scenario("a recovery names the directory with a newer replica of a keyspace", async (scope) => {
  const scene = await keyspaceNodes(scope);
  await scene.create({ name: "shop", on: [1, 2, 3] });
  await scene.nodeOf(3).stop();
  await scene.nodeOf(1).kv.keyspace("shop").put("k", "new");
  await Promise.all([1, 2].map((id) => scene.nodeOf(id).stop()));
  const textOf = async (id: number) => {
    const dataDir = scene.options[0].dataDir ?? "";
    return (await recover({ nodeId: id, dataDir, isForced: false })).lines.join("\n");
  };
  const stale = await textOf(3);
  assert.match(
    stale,
    /^NEWER COPY of keyspace shop: .*node-[12]\/group-1 .* kv keyspace restore shop --from-node [12] instead/m,
  );
  assert.not.match(stale, "It is not known");
  const newest = /--from-node (\d) instead/.exec(stale)?.[1];
  assert.not.match(await textOf(Number(newest)), "NEWER COPY of keyspace");
});

scenario(
  "a name that becomes free comes with a warning if a removed node may serve it",
  async (scope) => {
    const { clock, pass } = movableClock();
    const scene = await keyspaceNodes(scope, { clock });
    const ofThird = ["before", "after", "late"].map((name) => ({ name, on: [3] }));
    await scene.create(...ofThird, { name: "other", on: [1] });
    const server = scene.serverOf(1);
    const warningOf = async (name: string) => {
      const answer = await scene.ask(1, `DELETE /v1/keyspaces/${name}?confirm=${name}`);
      assert.ok(answer.status < 300, answer.text);
      return answer.json()["warning"];
    };
    await scene.nodeOf(3).stop();
    assert.is(await warningOf("before"), undefined);
    const removed = await until("node 3 is removed", settleMs, async () => {
      const answer = await scene.ask(1, "DELETE /v1/members/3?force", {
        headers: { "If-Match": "*" },
      });
      return answer.status === 200 && answer.json();
    });
    assert.match(String(removed["warning"]), /may still serve the deleted keyspace before/);
    assert.match(
      await type(server, "keyspace delete after --confirm after"),
      /warning: the former node 3 may .* still serve keyspace after, .* before you use the name again/,
    );
    assert.is(await warningOf("other"), undefined);
    pass(cutOffMs + 15_000);
    await until(
      "the cluster has a leader",
      settleMs,
      async () => (await server.shards.catalog.newest()).ok,
    );
    assert.is(await warningOf("late"), undefined);
  },
);

scenario("the removal of a node names a copy that the shard no longer counts", async (scope) => {
  const scene = await keyspaceNodes(scope);
  await scene.create({ name: "shop", on: [3] });
  const [server, path] = [scene.serverOf(1), `${scene.options[0].dataDir}/node-3`];
  await scene.nodeOf(1).kv.keyspace("shop").put("k", "only");
  await scene.nodeOf(3).stop();
  renameSync(`${path}/group-1`, `${path}-replica`);
  await scene.startAgain(3);
  await untilLost(server);
  await scene.nodeOf(3).stop();
  rmSync(`${path}/group-1`, { recursive: true, force: true });
  renameSync(`${path}-replica`, `${path}/group-1`);
  await scene.startAgain(3);
  await until("health names the copy", settleMs, async () => {
    const found = await server.shards.keyspaces.health();
    return found.ok && found.problems.join().includes("node 3 has the newest copy");
  });
  const remove = (query: string) =>
    scene.ask(1, `DELETE /v1/members/3${query}`, { headers: { "If-Match": "*" } });
  const naming = /node 3 has the newest copy .* kv keyspace restore shop --from-node 3 --force/;
  assert.match((await remove("")).text, naming);
  const removed = await until("node 3 is removed", settleMs, async () => {
    const answer = await remove("?force");
    return answer.status === 200 && answer.json();
  });
  assert.match(String(removed["warning"]), naming);
});

scenario("a restore waits until a removed node has stopped serving", async (scope) => {
  const { clock, pass } = movableClock();
  const scene = await keyspaceNodes(scope, { clock });
  await scene.create({ name: "shop", on: [3] }, { name: "mail", on: [3] });
  const server = scene.serverOf(1);
  await scene.nodeOf(1).kv.keyspace("shop").put("k", "old");
  const file = await backupOf(scope, server);
  await scene.nodeOf(3).stop();
  const only = "node 3 has the only copy of data in keyspaces mail, shop";
  await until("the rejection names the loss", settleMs, async () =>
    (await type(server, "member remove 3")).includes(only),
  );
  const removed = await until("node 3 is removed", settleMs, async () => {
    const headers = { "If-Match": "*" };
    const answer = await scene.ask(1, "DELETE /v1/members/3?force", { headers });
    return answer.status === 200 && answer.json();
  });
  assert.match(String(removed["warning"]), `${only}; stop node 3 if it still runs, and keep`);
  await untilLost(server);
  const ask = async () => {
    const body = JSON.stringify({ upload: "u", force: true, dryRun: true });
    const headers = { "Content-Type": "application/json" };
    return scene.ask(2, "POST /v1/keyspaces/shop/restore", { headers, body });
  };
  const { text, headers } = await ask();
  assert.ok(Number(headers["retry-after"]) > 1, "the response names the time");
  assert.match(text, /former node 3 may be disconnected and still serve keyspace shop/);
  assert.match(
    await restoreAt(server, "mail", { file, force: true, oldNodesStopped: true }),
    /is restored/,
  );

  const told: string[] = [];
  const restoring = restoreAt(server, "shop", {
    file,
    force: true,
    tell: (line) => told.push(line),
  });
  await until("the command says why it waits", settleMs, () => told.length > 0);
  assert.match(told[0] ?? "", /^waiting: .* --old-nodes-stopped/);
  assert.is(server.shards.catalog.table.find("shop")?.shards[0]?.group, 1);
  pass(cutOffMs + 15_000);
  assert.match(await restoring, /is restored/);
});

scenario(
  "a node that is disconnected stops serving clients without tokens, also after a restart",
  async (scope) => {
    const { clock, pass } = movableClock();
    const scene = await keyspaceNodes(scope, { clock, open: true });
    await scene.create({ name: "shop", on: [3] });
    const path = "/keyspaces/shop/v1/kv/k";
    const { revision } = await scene.nodeOf(3).kv.keyspace("shop").put("k", "old");
    await Promise.all([1, 2].map((id) => scene.nodeOf(id).stop()));
    assert.is((await scene.ask(3, `GET ${path}`)).status, 200);
    const watch = await fetch(`${endpointOf(scene.serverOf(3))}/keyspaces/shop/v1/watch`);
    const waiting = scene.ask(3, `GET ${path}?wait=5m&after=${revision}`);
    const assertSilent = async () => {
      const own = new Request(`http://localhost${path}`);
      const [get, put, ofProgram] = await Promise.all([
        scene.ask(3, `GET ${path}`),
        scene.ask(3, `PUT ${path}`, { body: "lost" }),
        scene.serverOf(3).http.own.app.fetch(own),
      ]);
      assert.equal([get.status, put.status, ofProgram.status], [503, 503, 503]);
      assert.match(put.text, /whether it is still a member.*not_applied/);
    };
    pass(cutOffMs + 1);
    await assertSilent();
    assert.is((await scene.ask(3, `GET ${path}?level=local`)).text, "old");
    await watch.text().catch(() => {});
    await scene.serverOf(3).shards.replicas.at(1)?.store.delete("k");
    assert.is((await waiting).status, 503, "a request that has waited gets no result");
    await scene.nodeOf(3).stop();
    await scene.startAgain(3);
    await until("the replica leads", settleMs, () => {
      return scene.serverOf(3).shards.replicas.at(1)?.replica?.leadership.role === "leader";
    });
    await assertSilent();
  },
);

scenario(
  "after a start with an empty directory, the messages lead to the only copy",
  async (scope) => {
    const scene = await keyspaceNodes(scope);
    await scene.create({ name: "shop", on: [3] });
    const [server, path] = [scene.serverOf(1), `${scene.options[0].dataDir}/node-3`];
    await scene.nodeOf(1).kv.keyspace("shop").put("k", "only");
    await scene.nodeOf(3).stop();
    renameSync(path, `${path}-volume`);
    await scene.startAgain(3);
    await untilLost(server);
    await scene.nodeOf(3).stop();
    rmSync(path, { recursive: true });
    renameSync(`${path}-volume`, path);
    // A node that has failed keeps its lock until the process ends, so this start uses a copy of the directory.
    const command = "kv keyspace restore shop --from-node 3 --force";
    const copy = scope.temporaryDirectory();
    cpSync(path, `${copy}/node-3`, { recursive: true });
    const { lines } = await loneNode(scope, { ...scene.options[2], dataDir: copy }, false);
    const ending = await until("it ends", settleMs, () =>
      lines.find((line) => /was removed/.test(line)),
    );
    assert.match(ending, /keep group-1 \(keyspace shop\), which may be the only/);
    assert.match(ending, command);
    assert.not.match(ending, /delete it/);

    for (const name of ["identity", "group-0"]) rmSync(`${path}/${name}`, { recursive: true });
    await scene.startAgain(3);
    const health = await until("health names the copy", settleMs, async () => {
      const found = await server.shards.keyspaces.health();
      return found.ok && /group-1 has data/.test(found.warnings.join()) && found;
    });
    assert.match(health.problems.join(), `keep its group-1, and run ${command}`);
    assert.match(health.warnings.join(), /data of keyspace shop, and may be the only .* keep it/);
    assert.is(scene.serverOf(3).shards.replicas.serving(1), null, "a restore may replace it");
    assert.match(await restoreAt(server, "shop", from(3)), /is restored/);
    assert.is((await scene.nodeOf(1).kv.keyspace("shop").get("k"))?.text(), "only");
  },
);

scenario("a node that returns keeps its retired replica if the shard is lost", async (scope) => {
  const scene = await keyspaceNodes(scope);
  const { dataDir = "" } = scene.options[0];
  await scene.create({ name: "shop", on: [1, 2, 3] });
  await scene.nodeOf(3).kv.keyspace("shop").put("k", "kept");
  await scene.nodeOf(3).stop();
  await planAt(scene.serverOf(1), (catalog) => ({
    ...withEachShard(catalog, (shard) => ({ ...shard, wanted: [nodeId(1)] })),
    keyspaces: catalog.keyspaces.map((each) => ({ ...each, replicas: 1 })),
  }));
  await untilShardsSettle(scene.serverOf(1));
  await until("node 2 has no copy", settleMs, () => !existsSync(`${dataDir}/node-2/group-1`));
  await scene.nodeOf(1).stop();
  rmSync(`${dataDir}/node-1/group-1`, { recursive: true });
  await scene.startAgain(1);
  await untilLost(scene.serverOf(1));
  await scene.startAgain(3);
  const server = scene.serverOf(3);
  await untilLost(server);
  await until("health names the copy", settleMs, async () => {
    const health = await server.shards.keyspaces.health();
    return health.ok && /node 3 has the newest copy/.test(health.problems.join());
  });
  await restoreAt(server, "shop", { ...from(3), oldNodesStopped: true });
  assert.is((await scene.nodeOf(2).kv.keyspace("shop").get("k"))?.text(), "kept");
});

test.run();
