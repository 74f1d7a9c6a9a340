/** The findings and the replicas that follow from a catalog and from the reports of the nodes. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { keyspaceHealth } from "../../../../server/features/keyspaces/health.ts";
import {
  pendingLeaders,
  pendingMoves,
  shardInfo,
  type ShardSurvey,
} from "../../../../server/features/keyspaces/shard-survey.ts";
import { must } from "../../../../server/raft/assert.ts";
import { nodeId } from "../../../../server/raft/entry.ts";
import type { ReplicaReport } from "../../../../server/replica/shards/replica-report.ts";
import { emptyCatalog, newShard, type Shard } from "../../../../server/state/catalog/catalog.ts";

interface Scene {
  /** One letter for each node. Default: four nodes without a zone, on one host. */
  readonly zones?: string;
  readonly hosts?: string;
  readonly down?: readonly number[];
  /** Nodes that answer, and whose replica does not run. */
  readonly absent?: readonly number[];
  readonly replicas?: Readonly<Record<number, Partial<ReplicaReport>>>;
  readonly shard?: Partial<Shard>;
  readonly onlyZones?: readonly string[];
}

const record = (id: number, incarnation = "a") => ({
  node: nodeId(id),
  incarnation,
  isRetired: false,
});
const voters = [1, 2, 3].map((id) => record(id));

/** The keyspace `mail` on the nodes 1, 2 and 3. Node 1 leads. */
function surveyOf(scene: Scene): ShardSurvey {
  const { zones, hosts, down = [], absent = [], onlyZones = null } = scene;
  const place = { group: 1, keyspace: 1, number: 0, clusterId: "c", wanted: [1, 2, 3].map(nodeId) };
  const formed = { replicas: voters, founders: voters, voters, revision: 9 };
  const shard = { ...newShard({ ...place, wallMs: 0, features: [] }), ...formed, ...scene.shard };
  const keyspace = { id: 1, name: "mail", replicas: 3, maxBytes: null, zones: onlyZones };
  const nodes = [1, 2, 3, 4].map((id) => ({
    ...{ id: nodeId(id), zone: zones?.[id - 1] ?? null, host: hosts?.[id - 1] ?? "h" },
    ...{ isUp: !down.includes(id), isDrained: false },
  }));
  const reportOf = (id: number): ReplicaReport[] => {
    if (absent.includes(id) || !shard.replicas.some(({ node }) => node === id)) return [];
    const usual = { group: 1, term: 2, isCaughtUp: true, bytes: 5, commitIndex: 50 };
    return [{ ...usual, role: id === 1 ? "leader" : "follower", ...scene.replicas?.[id] }];
  };
  const up = nodes.filter(({ isUp }) => isUp);
  return {
    catalog: {
      ...emptyCatalog,
      keyspaces: [{ ...keyspace, createdMs: 0, isDeleted: false }],
      shards: [shard],
    },
    topology: { clusterId: "c", nodes },
    reports: new Map(up.map(({ id }) => [id, { replicas: reportOf(id), problems: [] }])),
  };
}

const lagging = { isCaughtUp: false };
const moving = { wanted: [1, 2, 4].map(nodeId), replicas: [...voters, record(4)] };
const wiped = (...ids: number[]) => ({
  replicas: [1, 2, 3].map((id) => record(id, ids.includes(id) ? "b" : "a")),
});

const cases: readonly (readonly [name: string, scene: Scene, asked: number, findings: RegExp])[] = [
  ["all is well on one machine", {}, 1, /^$/],
  ["three zones on one machine", { zones: "abca" }, 1, /^$/],
  ["a minority is down", { down: [3] }, 1, /^warning.*node 3 is down$/],
  [
    "a majority is down",
    { down: [2, 3] },
    4,
    /^problem.*no majority, because nodes 2, 3 are down$/,
  ],
  ["a majority is wiped", { shard: wiped(2, 3) }, 4, /^problem.*nodes 2, 3 are lost.*restore$/],
  ["one is wiped, and one down", { shard: wiped(2), down: [3] }, 4, /^problem.*node 3 is down$/],
  [
    "no replica has a leader",
    { replicas: { 1: { ...lagging, role: "candidate" }, 2: lagging, 3: lagging } },
    4,
    /^problem.*no leader$/,
  ],
  ["the shard is of another cluster", { shard: { clusterId: "old" } }, 1, /^problem.*missing/],
  ["a founder is down", { shard: { revision: 0 }, down: [3] }, 1, /^problem.*cannot form/],
  ["the asked node lags", { replicas: { 2: lagging } }, 2, /^problem.*node 2 has not caught up/],
  ["another node lags", { replicas: { 2: lagging } }, 3, /^$/],
  ["the asked node is healed", { shard: wiped(2) }, 2, /^problem.*node 2 has not caught up/],
  ["the own replica is damaged", { absent: [2] }, 2, /^problem.*node 2 does not run$/],
  ["a replica moves to the asked node", { shard: moving, replicas: { 4: lagging } }, 4, /^$/],
  ["a replica was abandoned", { shard: { wanted: [1, 2].map(nodeId) } }, 1, /^warning.*2 of 3/],
  ["two zones", { zones: "aabb" }, 1, /^warning.*zone a has a majority.*use three zones$/],
  ["a zone is unused", { zones: "aabc" }, 1, /^warning.*zone a has a majority.*kv rebalance$/],
  ["one zone was asked for", { zones: "aaab", onlyZones: ["a"] }, 1, /^$/],
  ["a host is unused", { hosts: "xyyz" }, 1, /^warning.*host y has a majority/],
  ["a deleted keyspace", { shard: { isDeleted: true }, down: [2, 3] }, 1, /^$/],
];

for (const [name, scene, asked, findings] of cases) {
  test(`health: ${name}`, () => {
    const { problems, warnings } = keyspaceHealth(surveyOf(scene), nodeId(asked));
    const lines = [
      ...problems.map((text) => `problem ${text}`),
      ...warnings.map((text) => `warning ${text}`),
    ];
    assert.match(lines.join("\n"), findings, lines.join("\n"));
  });
}

test("lags are those that the newest leader knows", () => {
  const matches: ReplicaReport["matches"] = [
    [1, 0],
    [3, 44],
  ];
  const survey = surveyOf({ replicas: { 2: { role: "leader", term: 3, matches } }, down: [3] });
  const { leader, replicas } = shardInfo(survey, must(survey.catalog.shards[0], "it exists"));
  assert.is(leader, 2);
  assert.equal(
    replicas.map(({ role, lag }) => `${role} ${lag}`),
    ["follower 49", "leader 0", "down 6"],
  );
});

test("a move names what it waits for", () => {
  const obstacleIn = (scene: Scene) =>
    pendingMoves(surveyOf({ shard: moving, ...scene }))[0]?.obstacle;
  assert.equal(pendingMoves(surveyOf({})), []);
  assert.equal(pendingMoves(surveyOf({ shard: moving, down: [3] })), [
    { keyspace: "mail", shard: 0, from: [3], to: [4], obstacle: null },
  ]);
  assert.is(obstacleIn({ down: [4] }), "node 4 is down");
  assert.is(obstacleIn({ absent: [4] }), "no replica runs on node 4");
  assert.is(obstacleIn({ absent: [2, 3] }), "it has no majority");
});

test("a planned leader is awaited only if it can take over", () => {
  const replicas = { 1: { role: "follower" }, 2: { role: "leader" } } as const;
  const awaited = (scene: Scene) => pendingLeaders(surveyOf(scene)).map(({ leader }) => leader);
  assert.equal(awaited({}), []);
  assert.equal(awaited({ replicas }), [1]);
  assert.equal(awaited({ replicas, down: [1] }), []);
  assert.equal(awaited({ replicas, down: [2, 3] }), []);
});

test.run();
