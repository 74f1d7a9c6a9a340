/** The commands and routes that manage keyspaces, on three nodes in this process. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { nodeId } from "../../../server/raft/entry.ts";
import { shardOfRevision } from "../../../client/wire/shard-key.ts";
import type { KeyspaceDetails, KeyspaceOverview } from "../../../server/store/keyspaces.ts";
import { withEachShard } from "../../../server/state/catalog/catalog.ts";
import { scenario } from "../../e2e/scope.ts";
import { until } from "../../e2e/wait.ts";
import { planAt, recordKeyspace, settleMs } from "./keyspace-nodes.ts";
import { freeMember, managedNodes } from "./managed-nodes.ts";

scenario("bad input gets one line, and changes nothing, not even the features", async (scope) => {
  const { features, send, serverOf, type } = await managedNodes(scope);
  const lines: readonly (readonly [string, RegExp])[] = [
    ["keyspace create Mail", /Mail is not a valid NAME.*a-z, 0-9/],
    ["keyspace create default", /default is built in/],
    ["keyspace create mail --replicas 2", /use 1, 3 or 5/],
    ["keyspace create mail --replicas 5", /needs 5 nodes, but the cluster has 3;.*--replicas 3/],
    ["keyspace create mail --max-bytes 10KB", /at least 1MB/],
    ["keyspace create mail --max-bytes much", /such as 500MB/],
    ["keyspace create mail --zones a", /no node is in the zone a; start the nodes with --zone/],
    ["keyspace create mail --zones EU-1", /no node is in the zone eu-1;/],
    ["keyspace create mail --zones a,,b", /such as a,b/],
    ["keyspace create mail --shards 0", /1 to 64/],
    ["keyspace create mail --shards 65", /1 to 64/],
    ["keyspace create mail --shard-depth 1", /needs several shards.*add --shards/],
    ["keyspace create mail --shards 2 --shard-depth 9", /1 to 8/],
    ["keyspace create mail --shards 6 --max-bytes 5MB", /equal shares.*at least 6MB/],
    ["keyspace set mail --shards 2", /--shards/],
    ["keyspace show mail", /there is no keyspace mail/],
    ["keyspace set mail", /needs a setting/],
    ["keyspace set mail --replicas 1", /there is no keyspace mail/],
    ["keyspace delete mail", /add --confirm mail/],
    ["keyspace delete mail --confirm shop", /add --confirm mail/],
    ["keyspace delete mail --confirm mail", /there is no keyspace mail/],
    ["member drain 7", /node 7 is not a member/],
    ["member drain x", /needs the id of a node/],
    ["member maintenance 7", /node 7 is not a member/],
    ["member maintenance 2 --undo --evict-leaders", /cannot be combined/],
    ["repair --after 4999ms", /from 5s/],
    ["repair --after soon", /such as 30s or 10m/],
    ["repair --after 1m --off", /cannot be combined/],
    ["move cancel", /needs one keyspace, or --all/],
    ["move cancel mail --all", /needs one keyspace, or --all/],
    ["move cancel --all --shard 0", /cannot be combined/],
    ["move cancel mail", /there is no keyspace mail/],
  ];
  for (const [line, says] of lines) {
    const text = await type(line);
    assert.match(text, says, `${line}: ${text}`);
    assert.match(text, /^error[^\n]*$/, text);
  }
  const requests: readonly (readonly [string, object | undefined, number])[] = [
    ["POST /v1/keyspaces", { name: "default" }, 400],
    ["POST /v1/keyspaces", { name: "mail", replicas: "3" }, 400],
    ["POST /v1/keyspaces", { name: "mail", zones: [] }, 400],
    ["POST /v1/keyspaces", { name: "mail", maxBytes: 1e6 + 0.5 }, 400],
    ["POST /v1/keyspaces", { name: "mail", quota: 1 }, 400],
    ["POST /v1/keyspaces", { name: "mail", replicas: 5 }, 409],
    ["POST /v1/keyspaces", { name: "mail", shardDepth: 1 }, 400],
    ["PATCH /v1/keyspaces/mail", { shards: 2 }, 400],
    ["PATCH /v1/keyspaces/mail", {}, 400],
    ["DELETE /v1/keyspaces/mail", undefined, 400],
    ["DELETE /v1/keyspaces/mail?confirm=mail", undefined, 404],
    ["PUT /v1/repair", { after: 4 }, 400],
    ["PUT /v1/repair", {}, 400],
    ["PUT /v1/members/2/maintenance?evictLeaders=all", undefined, 400],
    ["DELETE /v1/moves", undefined, 400],
    ["DELETE /v1/moves?all&shard=0", undefined, 400],
  ];
  for (const [request, json, status] of requests) {
    const answer = await send(request, json);
    assert.equal([answer.status, answer.json()["outcome"]], [status, "not_applied"], answer.text);
  }
  assert.is(await type("rebalance"), "nothing to move");
  assert.match(await type("member drain 3"), /no keyspaces, so nothing was changed/);
  await type(`member add ${await freeMember(4)}`);
  assert.match(await type("member remove 4"), /\(3 members/);
  assert.is(await type("keyspace list"), "no keyspaces besides default");
  assert.is(serverOf(1).shards.catalog.table.current.head.plans, 0);
  assert.not.ok((await features()).some((name) => name === "keyspaces" || name === "shards"));
});

scenario(
  "each shard has its own leader, range of revisions and share of the quota",
  async (scope) => {
    const { ask, features, lines, serverOf, type } = await managedNodes(scope);
    await type("keyspace create mail --replicas 1");
    assert.not.ok((await features()).includes("shards"));
    assert.is(
      await type("keyspace create shop --shards 3 --shard-depth 1 --max-bytes 6MB", 2),
      "shop: ready, 3 shards of depth 1, each with 3 replicas on nodes 1, 2, 3, at most 6 MB",
    );
    assert.ok((await features()).includes("shards"));
    const { shardCount, shardDepth } = (await ask(1, "GET /v1/keyspaces/shop")).json();
    assert.equal([shardCount, shardDepth], [3, 1]);
    const { catalog, replicas } = serverOf(1).shards;
    const { shards = [] } = catalog.table.find("shop") ?? {};
    assert.is(new Set(shards.map(({ wanted }) => wanted[0])).size, 3);
    for (const { group, number, start } of shards) {
      const replica = await until("it runs", settleMs, () => replicas.running.get(group)?.replica);
      assert.equal([shardOfRevision(replica.appliedIndex), replica.info.quotaBytes], [number, 2e6]);
      assert.ok(start.features.includes("shards"), "earlier versions reject its backup");
    }
    const leads = (): boolean[] =>
      shards.map(({ group }) => replicas.at(group)?.replica?.leadership.role === "leader");
    await type("transfer 1");
    assert.match(await type("member maintenance 1 --evict-leaders"), /only if no other node can/);
    assert.match(await type("repair"), /leaders are kept off node 1/);
    await until("node 1 leads only mail, which has no other replica", settleMs, async () => {
      const { role } = (await ask(1, "GET /v1/status")).json();
      return role === "follower" && !leads().includes(true);
    });
    assert.match(lines.join("\n"), /INFO +keyspace shop, shard \d: leader, term \d+/);
    assert.match(await type("keyspace set shop --max-bytes 2MB"), /at least 3MB/);
    assert.is(await type("keyspace delete shop --confirm shop"), "shop: deleted");
  },
);

scenario("a keyspace is created, changed, moved and deleted, and keeps its data", async (scope) => {
  const { ask, send, type } = await managedNodes(scope);
  const created = await send("POST /v1/keyspaces", { name: "mail", replicas: 1, maxBytes: "2MB" });
  assert.equal([created.status, created.json()["state"]], [201, "ready"], created.text);
  assert.is((await ask(2, "PUT /keyspaces/mail/v1/kv/k", { body: "v" })).status, 201);
  assert.match(await type("keyspace create mail", 2), /exists already/);
  assert.match(await type("member remove 1", 2), /has replicas of keyspace mail;.*member drain 1/);
  assert.match(await type("member remove 1 --force"), /ask another node/);
  assert.match(await type("member drain 1"), /^node 1 has no replicas\nnode 1 also votes/);
  assert.is(await type("keyspace list"), "mail: ready, 1 replica on node 2, at most 2 MB");
  assert.match(await type("keyspace set mail --replicas 3"), /finds 2: node 1 is drained/);
  assert.match(await type("member list", 2), /^member +1, [^\n]*, drained\n(?![^]*drained)/);
  const members = await send("GET /v1/members");
  assert.equal(Object.keys(members.json()), ["members", "revision"], "the ETag covers the answer");
  assert.match(await type("member drain 1 --undo"), /can get replicas/);
  assert.is(
    await type("keyspace set mail --replicas 3 --max-bytes none", 3),
    "mail: ready, 3 replicas on nodes 1, 2, 3",
  );
  assert.match(await type("member drain 3"), /without node 3, the keyspace mail needs 3 nodes/);
  await until("each replica has the entries", settleMs, async () => {
    const [shard] = ((await send("GET /v1/keyspaces/mail")).json() as KeyspaceDetails).shards;
    const shown = shard?.replicas.map(
      ({ role, lag, bytes }) => `${role} ${lag} ${Number(bytes) > 0}`,
    );
    return shown?.join() === "follower 0 true,leader 0 true,follower 0 true";
  });
  assert.is((await ask(1, "GET /keyspaces/mail/v1/kv/k")).text, "v");
  assert.is(await type("keyspace delete mail --confirm mail"), "mail: deleted");
  assert.match(await type("keyspace create mail", 3), /^mail: ready/);
  assert.is((await ask(3, "GET /keyspaces/mail/v1/kv/k")).json()["code"], "not_found");
});

scenario("a move to a node that is down is listed, and cancelled", async (scope) => {
  const { create, nodeOf, serverOf, type } = await managedNodes(scope);
  await create({ name: "mail", on: [1] });
  await nodeOf(3).stop();
  await planAt(serverOf(1), (catalog) =>
    withEachShard(catalog, (shard) => ({ ...shard, wanted: [nodeId(3)] })),
  );
  assert.is(await type("move list"), "mail: from node 1 to node 3; waits, because node 3 is down");
  assert.is(await type("move cancel mail"), "mail: stays on node 1");
  assert.is(await type("move"), "no replica is moving");
  assert.is(await type("move cancel --all"), "no move can be cancelled");
});

scenario("a replacement or a removal takes no keyspace with it", async (scope) => {
  const { create, nodeOf, serverOf, type } = await managedNodes(scope);
  await create({ name: "solo", on: [2] });
  const replace = `member replace ${await freeMember(2)}`;
  const refusal = /^error.* without node 2, .* keyspace solo .*drain 2.*remove 2 --force[^\n]*$/;
  assert.match(await type(replace), refusal);

  // The check of the removal has passed, and the leader has not decided yet.
  const { keyspaces } = serverOf(1).shards;
  let meanwhile = "";
  await keyspaces.removeMember({ kind: "remove", id: nodeId(3) }, async () => {
    meanwhile = await type("keyspace create mail", 2);
    return { ok: false, code: "conflict", detail: "rejected", outcome: "not_applied" };
  });
  assert.match(meanwhile, /^error.*node 3 is drained/);
  assert.is(await type("keyspace create mail", 2), "mail: ready, 3 replicas on nodes 1, 2, 3");

  // A replacement keeps plans away too, and a second one must not take the next replica.
  let other = "";
  await type("keyspace delete solo --confirm solo");
  await keyspaces.replaceMember(nodeId(3), async () => {
    [meanwhile, other] = [await type("keyspace create shop", 2), await type(replace, 3)];
    return { ok: false, code: "conflict", detail: "rejected", outcome: "not_applied" };
  });
  assert.match(meanwhile, /^error.*node 3 is drained/);
  assert.match(other, /^error.* without node 2, .* keyspace mail/);
  assert.not.match(await type("member list"), /drained/);
  await create({ name: "solo", on: [2] });

  const [first, second] = await Promise.all([keyspaces.health(), keyspaces.health()]);
  assert.is(first, second, "probes share one check");

  await nodeOf(2).stop();
  await until("node 2 is down", settleMs, async () =>
    /2: down/.test(await type("keyspace show solo")),
  );
  assert.match(await type(replace), refusal);
});

scenario("a rebalance ends when the leaders have moved", async (scope) => {
  const { create, send, type } = await managedNodes(scope);
  await create(...["a", "b", "c"].map((name) => ({ name, on: [1, 2, 3] })));
  assert.is(await type("rebalance"), "moved 0 replicas and 2 leaders");
  const { keyspaces } = (await send("GET /v1/keyspaces?details")).json();
  const leaders = (keyspaces as KeyspaceDetails[]).map(({ shards }) => shards[0]?.leader);
  assert.equal(new Set(leaders), new Set([1, 2, 3]));
});

scenario("of two creations of one name, one succeeds", async (scope) => {
  const { type } = await managedNodes(scope);
  const texts = await Promise.all([1, 2, 3].map((id) => type("keyspace create mail", id)));
  assert.equal(texts.map((text) => /ready|exists already/.exec(text)?.[0] ?? text).sort(), [
    ...["exists already", "exists already", "ready"],
  ]);
});

scenario("a token lists its own keyspaces, and only an admin changes them", async (scope) => {
  const { send, serverOf, type } = await managedNodes(scope);
  await type("keyspace create mail --replicas 1");
  await recordKeyspace(serverOf(1), { name: "lost", on: [1], clusterId: "another" });
  const tokenOf = async (rights: string) => (await type(`token create t ${rights}`)).split("\n")[0];
  await tokenOf("--admin");
  const tokens = {
    own: await tokenOf("--keyspace mail --read a/"),
    other: await tokenOf("--write a/"),
    monitor: await tokenOf("--monitor"),
  };
  const namesFor = async (token: string | undefined) => {
    const { keyspaces } = (await send("GET /v1/keyspaces", undefined, token)).json();
    return (keyspaces as KeyspaceDetails[]).map(({ name, state }) => `${name} ${state}`);
  };
  assert.equal(await namesFor(tokens.own), ["mail ready"]);
  assert.equal(await namesFor(tokens.other), []);
  assert.equal(await namesFor(tokens.monitor), ["lost missing", "mail ready"]);
  assert.is((await send("GET /v1/keyspaces")).status, 401);
  const all = (await send("GET /v1/keyspaces?details", undefined, tokens.monitor)).json();
  const { keyspaces, nodes, moves, problems } = all as unknown as KeyspaceOverview;
  assert.equal(
    keyspaces.map(({ name, shards }) => [name, shards[0]?.replicas.map(({ role }) => role)]),
    [
      ["lost", []],
      ["mail", ["leader"]],
    ],
  );
  assert.equal(
    nodes,
    [1, 2, 3].map((id) => ({ id, zone: null, isUp: true, isDrained: false })),
  );
  assert.equal(moves, []);
  assert.match(problems.join(), /^keyspace lost: missing/);
  for (const path of ["keyspaces/mail", "keyspaces?details", "moves", "health"]) {
    const request = `GET /v1/${path}`;
    assert.is((await send(request, undefined, tokens.own)).status, 403, request);
    assert.is((await send(request, undefined, tokens.monitor)).status, 200, request);
  }
  const changes = {
    "POST /v1/keyspaces": { name: "shop" },
    "PATCH /v1/keyspaces/mail": { replicas: 3 },
    "DELETE /v1/keyspaces/mail?confirm=mail": undefined,
    "POST /v1/rebalance": undefined,
    "PUT /v1/members/1/drain": undefined,
  };
  for (const [request, json] of Object.entries(changes))
    assert.is((await send(request, json, tokens.monitor)).status, 403, request);
  const counted = await send("GET /readyz?findings=count");
  assert.equal(counted.json(), { ready: true, problems: 1, warnings: 0 });
  assert.match(await type("keyspace show lost"), /^lost: missing.*\n.*kv keyspace restore/);
  assert.is(await type("keyspace delete lost --confirm lost"), "lost: deleted");
});

scenario("the prompt of a node names the shard key that crowds a shard", async (scope) => {
  const { nodeOf, type } = await managedNodes(scope);
  await type("keyspace create shop --shards 2 --shard-depth 1");
  const shop = nodeOf(1).kv.keyspace("shop");
  await Promise.all(Array.from({ length: 300 }, (_, at) => shop.put(`orders/${at}`, "")));
  await until("it names the key", settleMs, async () =>
    (await type("keyspace show shop")).includes("all keys with the shard key orders are"),
  );
});

scenario("a long poll learns that its keyspace was deleted", async (scope) => {
  const { ask, serverOf, type } = await managedNodes(scope);
  await type("keyspace create mail --replicas 1");
  const polls = [1, 2, 3].map((id) => ask(id, "GET /keyspaces/mail/v1/kv/k?wait=50s"));
  await until("the polls wait", settleMs, () =>
    [1, 2, 3].some((id) => serverOf(id).shards.replicas.serving(1)?.running?.watches.count === 3),
  );
  await type("keyspace delete mail --confirm mail");
  for (const poll of await Promise.all(polls))
    assert.equal([poll.status, poll.json()["code"]], [404, "no_keyspace"], poll.text);
});

scenario("a drain asks for no further voter if three remain", async (scope) => {
  const { join, type } = await managedNodes(scope);
  await type("keyspace create mail --replicas 1");
  await join("add", 4);
  await until(
    "node 4 votes",
    settleMs,
    async () => !(await type("member promote 4")).startsWith("error"),
  );
  await until("the drain counts node 4", settleMs, async () =>
    (await type("member drain 3")).endsWith("keeps 3 running voters after kv member remove 3"),
  );
});

test.run();
