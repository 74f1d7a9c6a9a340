/** The grid of shards and nodes, and the keyspace that the views of data work in. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import {
  chooseKeyspace,
  dataPath,
  grantedIn,
  keyspaceOfTabs,
  readablePrefixes,
  usableKeyspaces,
} from "../../console/keyspace-choice.ts";
import {
  gridHeadline,
  gridRows,
  moveRows,
  rowsWithin,
  zoneColumns,
  type ReplicaLayout,
} from "../../console/shard-grid.ts";
import { viewAddress } from "../../console/view.ts";
import { must } from "../../server/base/assert.ts";
import type { NodeId } from "../../server/raft/entry.ts";
import type { KeyspaceOverview } from "../../server/store/keyspaces.ts";
import { largeLayout } from "./large-layout.ts";

/** The keyspace mail with one shard. Node 1 has the first role. The type checks that the page reads the server's answer. */
function mail(
  roles: readonly KeyspaceOverview["keyspaces"][0]["shards"][0]["replicas"][0]["role"][],
  {
    state = "ready",
    maxBytes = null,
    hasMajority = true,
  }: Partial<KeyspaceOverview["keyspaces"][0] & { hasMajority: boolean }> = {},
): ReplicaLayout {
  const replicas = roles.map((role, at) => {
    return {
      node: (at + 1) as NodeId,
      zone: null,
      role,
      isWanted: true,
      lag: null,
      bytes: role === "down" ? null : 2e6,
    };
  });
  const leader = replicas.find(({ role }) => role === "leader")?.node ?? null;
  const shards = roles.length === 0 ? [] : [{ shard: 0, group: 1, leader, hasMajority, replicas }];
  const settings = { name: "mail", id: 1, replicas: 3, zones: null, nodes: [], createdMs: 0 };
  const answer: KeyspaceOverview = {
    keyspaces: [{ ...settings, state, maxBytes, shards }],
    ...{ nodes: [], moves: [], problems: [], warnings: [] },
  };
  return answer;
}

const firstRow = (layout: ReplicaLayout) => must(gridRows(layout)[0], "there is a row");
const badgesOf = (layout: ReplicaLayout) => [...firstRow(layout).badges.values()];
const headlineOf = (layout: ReplicaLayout) => gridHeadline(layout, gridRows(layout)).join(": ");

test("columns are grouped by zone, and a removed node with a replica has one", () => {
  const node = (id: number, zone: string | null) => ({ id, zone, isUp: true, isDrained: false });
  const nodes = [node(10, "b"), node(4, null), node(2, "b"), node(3, "a")];
  const columns = zoneColumns({ ...mail(["down", "leader"]), nodes });
  assert.equal(
    columns.map(([zone, own]) => [zone, ...own.map(({ id }) => id)]),
    [
      ["a", 3],
      ["b", 2, 10],
      [null, 1, 4],
    ],
  );
});

test("a row says the worst thing about its shard", () => {
  const cases = {
    "good ready": mail(["leader", "follower", "follower"]),
    "warn 1 down": mail(["leader", "follower", "absent"]),
    "warn full": mail(["leader", "follower", "down"], { maxBytes: 1e6 }),
    "bad no leader": mail(["candidate", "follower", "follower"]),
    "bad leader not reachable": mail(["candidate", "follower", "down"]),
    "bad no majority": mail(["leader", "down", "down"], { hasMajority: false }),
    "warn forming": mail(["absent"], { state: "forming", hasMajority: false }),
    "warn deleting": mail([], { state: "deleting" }),
    "bad missing": mail([], { state: "missing" }),
  };
  for (const [expected, layout] of Object.entries(cases)) {
    const { tone, state } = firstRow(layout);
    assert.is(`${tone} ${state}`, expected);
  }
});

test("a node that reports late is not down, and may be the leader", () => {
  const withLateNode = (layout: ReplicaLayout): ReplicaLayout => {
    Object.assign(layout.keyspaces[0]?.shards[0]?.replicas[2] ?? {}, { isLate: true, bytes: null });
    return layout;
  };
  const led = withLateNode(mail(["leader", "follower", "absent"]));
  assert.equal([firstRow(led).state, badgesOf(led)[2]?.text], ["ready", "node 3: reports late"]);
  const { tone, state } = firstRow(withLateNode(mail(["follower", "follower", "follower"])));
  assert.equal([tone, state], ["warn", "leader unknown"]);
});

test("a replica that does not run yet joins only if a move brings it", () => {
  const layout = mail(["leader", "absent", "down"]);
  assert.equal(
    badgesOf(layout).map(({ text }) => text),
    ["node 1: leader, 2 MB", "node 2: does not run, 2 MB", "node 3: down"],
  );
  const moves = [{ keyspace: "mail", shard: 0, from: [], to: [2, 3], obstacle: "node 3 is down" }];
  assert.equal(
    badgesOf({ ...layout, moves }).map(({ kind }) => kind),
    ["leader", "joining", "down"],
  );
  assert.equal(moveRows({ ...layout, moves }), [["mail", "–", "nodes 2, 3", "node 3 is down"]]);
});

test("each of several shards has a row, a share of the quota, and its own move", () => {
  const layout = largeLayout();
  const [first, second, ...others] = gridRows(layout);
  assert.is(others.length, 126);
  assert.equal(
    [first?.label, first?.state, first?.size, first?.used, first?.lag],
    ["mail 0", "moving", "910 MB of 1 GB", 0.91, `${(52_000).toLocaleString()} on node 4`],
  );
  assert.equal(
    badgesOf(layout).map(({ sign }) => sign),
    ["L−", "F", "F", "+"],
  );
  assert.equal([second?.label, second?.state, second?.lag], ["mail 1", "ready", "0"]);
  assert.equal(moveRows(layout), [["mail 0", "node 1", "node 4", null]]);
});

test("if rows are left out, those with a fault stay", () => {
  const rows = ["ready", "forming", "missing"] as const;
  const all = rows.map((state) => firstRow(mail(["leader"], { state })));
  const statesOf = (max: number) => rowsWithin(all, max).map(({ state }) => state);
  assert.equal([statesOf(3), statesOf(2)], [rows, ["missing", "forming"]]);
});

test("the headline counts keyspaces, not shards", () => {
  const well = mail(["leader"]);
  const moves = [{ keyspace: "mail", shard: 0, from: [], to: [2], obstacle: null }];
  assert.is(headlineOf(well), "good: The only keyspace serves");
  assert.is(headlineOf({ ...well, moves }), "good: The only keyspace serves, 1 move under way");
  assert.is(headlineOf({ ...well, warnings: ["a risk"] }), "warn: The only keyspace serves");
  assert.is(headlineOf(mail(["down"])), "bad: 1 of 1 keyspace does not serve");
  assert.is(headlineOf(largeLayout()), "warn: 2 of 2 keyspaces need attention");
});

test("paths and addresses keep the chosen keyspace, and default has no prefix", () => {
  chooseKeyspace("shop");
  const inShop = [
    dataPath("/v1/kv"),
    viewAddress("keys", { prefix: "a/" }),
    viewAddress("keys", { keyspace: "default" }),
  ];
  chooseKeyspace("default");
  assert.equal(inShop, ["/keyspaces/shop/v1/kv", "#keys?keyspace=shop&prefix=a/", "#keys"]);
  assert.equal([dataPath("/v1/kv"), viewAddress("keys")], ["/v1/kv", "#keys"]);
});

test("a token is offered the keyspaces in which it can see data", () => {
  const own = { keyspaces: { shop: { watch: ["w/"], write: ["cart/"] }, mail: { read: [""] } } };
  assert.equal(grantedIn(own, "shop"), {
    writable: ["cart/"],
    readable: ["cart/"],
    watchable: ["cart/", "w/"],
  });
  assert.equal(grantedIn(own, "constructor").watchable, []);
  assert.equal(usableKeyspaces(own, ["other"]), ["mail", "shop"]);
  assert.equal(usableKeyspaces({ monitor: true, read: ["a/"] }, ["other"]), ["default"]);
  assert.equal(usableKeyspaces({ admin: true }, ["other"]), ["default", "other"]);
  assert.equal([keyspaceOfTabs(own, "default"), keyspaceOfTabs(own, "shop")], ["mail", "shop"]);
  assert.is(keyspaceOfTabs({ admin: true }, "shop"), "shop");
});

test("a search covers each readable key once, and no other", () => {
  const granted = ["show/", "mail/eu/", "mail/", "show/"];
  assert.equal(readablePrefixes(granted, ""), ["mail/", "show/"]);
  assert.equal(readablePrefixes(granted, "ma"), ["mail/"]);
  assert.equal(readablePrefixes(granted, "mail/e"), ["mail/e"]);
  assert.equal(readablePrefixes(granted, "other"), []);
});

test.run();
