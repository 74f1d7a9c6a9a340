/** A standby whose source changes its keyspaces, and whose own replicas are damaged. */

import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { backup } from "../../../cmd/directory/backup.ts";
import { followersText } from "../../../cmd/requests/standby.ts";
import { nodeId } from "../../../server/raft/entry.ts";
import { withEachShard } from "../../../server/state/catalog/catalog.ts";
import { scenario } from "../../e2e/scope.ts";
import { endpointOf, groupsIn, restoreAt, untilGroups } from "./backup-scene.ts";
import { keyspaceNodes, planAt } from "./keyspace-nodes.ts";
import { areCurrent, operationsOf, standbyOf } from "./standby-scene.ts";

scenario("a standby follows keyspaces that move, are deleted, or are restored", async (scope) => {
  const source = await keyspaceNodes(scope);
  const [server, { kv }] = [source.serverOf(1), source.nodeOf(1)];
  const follow = endpointOf(server);
  const standby = await standbyOf(scope, { follow, followKeyspaces: "mail,typo" });
  const { ask, path, untilInfo, untilValue } = standby;
  await source.create({ name: "mail", on: [2] }, { name: "other", on: [1] });
  await kv.keyspace("mail").put("k", "first");
  await untilValue("mail", "k", "first");
  await untilInfo("other is missing", (info) => info.missingKeyspaces?.join() === "other");
  assert.is((await ask("GET /keyspaces/other/v1/kv/k?level=local")).status, 421);
  assert.match((await ask("GET /v1/health")).text, /names typo, but the source has no such/);
  const file = `${scope.temporaryDirectory()}/backup`;
  await backup({ file, endpoints: [follow], keyspaces: ["mail"], replaces: false });

  await planAt(server, (catalog) =>
    withEachShard(catalog, (each) => (each.group === 1 ? { ...each, wanted: [nodeId(3)] } : each)),
  );
  await untilGroups(`${source.options[1].dataDir}/node-2`, 0);
  await kv.keyspace("mail").put("k", "moved");
  await untilValue("mail", "k", "moved");

  // A pause at one node of the source holds only the streams of that node.
  const change = (kind: "suspend" | "resume") =>
    operationsOf(source.serverOf(3)).changeFollower({ name: "standby-1", kind });
  const paused = await change("suspend");
  assert.match(paused.ok ? followersText(paused.followers) : "", /suspended .* mail, shard 0/);
  await untilInfo("the pause has arrived", ({ shards }) => shards?.[0]?.problem);
  await kv.keyspace("mail").put("k", "late");
  const lagging = await untilInfo("mail lags", ({ shards }) => shards?.[0]?.lagEntries === 1);
  assert.equal([lagging.lagEntries, lagging.problem], [0, null]);
  await change("resume");
  await untilValue("mail", "k", "late");

  // The standby is stopped while the keyspace is deleted and restored.
  await standby.restart(async () => {
    assert.ok((await server.shards.keyspaces.remove("mail")).ok);
    assert.match(await restoreAt(server, "mail", { file }), /is restored/);
  });
  await untilValue("mail", "k", "first");
  await untilGroups(path, 0, 3);
  assert.is((await untilInfo("mail is current", areCurrent(1))).shards?.[0]?.copies, 1);

  // A restored shard is another group of the same keyspace.
  await kv.keyspace("mail").put("k", "lost");
  await untilValue("mail", "k", "lost");
  await planAt(server, (catalog) =>
    withEachShard(catalog, (each) =>
      each.group === 3 ? { ...each, clusterId: "0".repeat(32) } : each,
    ),
  );
  assert.match(await restoreAt(server, "mail", { file }), /is restored/);
  await untilValue("mail", "k", "first");
  await untilGroups(path, 0, 4);

  // A damaged replica is copied again, and one that cannot be opened stops no other.
  await standby.restart(
    () => {
      writeFileSync(`${path}/group-4/state.sqlite`, "damaged");
      mkdirSync(`${path}/group-2`);
    },
    { followKeyspaces: "*" },
  );
  await untilValue("mail", "k", "first");
  assert.match(
    (await ask("GET /v1/health")).text,
    /other, shard 0: .* no data .*identity is missing/,
  );
  rmSync(`${path}/group-2`, { recursive: true });
  await untilInfo("both are current", areCurrent(2));

  assert.ok((await server.shards.keyspaces.remove("mail")).ok);
  await untilGroups(path, 0, 2);
  // A keyspace that is no longer chosen keeps its directory.
  await standby.restart(undefined, { followKeyspaces: "default" });
  const promoted = await ask("POST /v1/standby/promote?force&acceptMissing");
  assert.equal(promoted.json()["missingKeyspaces"], ["other"]);
  assert.equal(groupsIn(path), ["group-0", "group-2"]);
});

test.run();
