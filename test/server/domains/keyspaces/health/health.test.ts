/** The findings and the replicas that follow from a catalog and from the reports of the nodes. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { keyspaceInfo } from "../../../../../server/domains/keyspaces/placement/catalog-views.ts";
import { defaultSurvey } from "../../../../../server/domains/keyspaces/health/default-survey.ts";
import { findingLines } from "../../../../../server/domains/keyspaces/health/finding-lines.ts";
import {
  absenceFindings,
  findingsIn,
} from "../../../../../server/domains/keyspaces/health/findings.ts";
import { detailsReply } from "../../../../../server/domains/keyspaces/keyspace-text.ts";
import {
  laggingNodes,
  MemberReadiness,
} from "../../../../../server/domains/keyspaces/health/member-readiness.ts";
import {
  fragileShards,
  stoppableNodes,
} from "../../../../../server/domains/keyspaces/health/stop-safety.ts";
import {
  keyspaceDetails,
  pendingLeaders,
  pendingMoves,
  shardInfo,
  type ShardSurvey,
} from "../../../../../server/domains/keyspaces/health/shard-survey.ts";
import { must } from "../../../../../server/base/assert.ts";
import { nodeId, type NodeId } from "../../../../../server/raft/entry.ts";
import type { ReplicaReport } from "../../../../../server/replica/shards/replica-report.ts";
import { emptyCatalog, newShard, type Shard } from "../../../../../server/state/catalog/catalog.ts";
import { staleFailure } from "../../../../../server/store/failure.ts";

interface Scene {
  /** One letter for each node. Default: four nodes without a zone, on one host. */
  readonly zones?: string;
  readonly hosts?: string;
  readonly down?: readonly number[];
  /** Nodes that answer, and whose replica does not run. */
  readonly absent?: readonly number[];
  readonly replicas?: Readonly<Record<number, Partial<ReplicaReport>>>;
  /** Two nodes without a connection to each other. */
  readonly apart?: readonly number[];
  /** A node that keeps a directory of the shard, which does not run. */
  readonly keeper?: number;
  /** Nodes that are left behind in `default`, without a copy of the tokens. */
  readonly uninformed?: readonly number[];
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
    reports: new Map(
      up.map(({ id }) => {
        const unreachable = scene.apart?.includes(id)
          ? scene.apart.filter((each) => each !== id)
          : [];
        const kept =
          scene.keeper === id ? [{ group: 1, clusterId: shard.clusterId, incarnation: "a" }] : [];
        const lacksControlRows = scene.uninformed?.includes(id);
        return [id, { replicas: reportOf(id), unreachable, kept, lacksControlRows, problems: [] }];
      }),
    ),
  };
}

const lagging = { isCaughtUp: false };
const having = (...conditions: string[]) => ({ conditions });
const moving = { wanted: [1, 2, 4].map(nodeId), replicas: [...voters, record(4)] };
const wiped = (...ids: number[]) => ({
  replicas: [1, 2, 3].map((id) => record(id, ids.includes(id) ? "b" : "a")),
});

const cases: readonly (readonly [name: string, scene: Scene, asked: number, findings: RegExp])[] = [
  ["all is well on one machine", {}, 1, /^$/],
  ["three zones on one machine", { zones: "abca" }, 1, /^$/],
  [
    "the third zone is down",
    { zones: "aabc", down: [4] },
    1,
    /zone a .* start or replace node 4, and run/,
  ],
  [
    "no voter knows the tokens",
    { uninformed: [1, 2, 3] },
    4,
    /^problem.*all requests are rejected/,
  ],
  ["one voter knows the tokens", { uninformed: [1, 2] }, 4, /^$/],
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
    /^problem.*no leader among nodes 1, 2, 3$/,
  ],
  [
    "a full disk may prevent the election",
    {
      replicas: {
        1: { ...lagging, role: "candidate" },
        2: { ...lagging, ...having("disk_full") },
        3: lagging,
      },
    },
    4,
    /^problem.*no leader among nodes 1, 2, 3; the disk of node 2 is full, so free space there$/,
  ],
  ["the shard is of another cluster", { shard: { clusterId: "old" } }, 1, /^problem.*missing/],
  ["a founder is down", { shard: { revision: 0 }, down: [3] }, 1, /^problem.*cannot form/],
  ["the asked node lags", { replicas: { 2: lagging } }, 2, /^problem.*node 2 has not caught up/],
  ["another node lags", { replicas: { 2: lagging } }, 3, /^warning.*node 2 has not caught up/],
  [
    "the snapshots for another node fail",
    { replicas: { 1: { failing: [2] }, 2: lagging } },
    3,
    /^problem.*node 2 .* snapshots fail repeatedly/,
  ],
  ["another node is healed", { shard: wiped(2) }, 4, /^warning.*node 2 has not caught up/],
  [
    "a voter's disk is full",
    { replicas: { 2: having("disk_low") } },
    4,
    /^problem.*rejected.*disk of node 2/,
  ],
  [
    "the others write without a voter whose disk is full",
    { replicas: { 1: { writesByMajority: true }, 2: having("disk_low", "disk_full") } },
    4,
    /^warning.*disk of node 2 is full, so writes depend.*kv member drain/,
  ],
  [
    "a voter is left behind",
    { replicas: { 2: { ...lagging, ...having("left_behind") } } },
    4,
    /^warning.*node 2 has not caught up: it fell behind, because its disk had no room$/,
  ],
  [
    "a voter is down, and the missed entries do not fit on a low disk",
    { down: [3], replicas: { 1: having("rejects_all_writes"), 2: having("disk_low") } },
    4,
    /^problem.*all writes are rejected.*node 2 is almost full; free space there, or start node 3/,
  ],
  [
    "most voters cannot write",
    { replicas: { 1: having("disk_low", "disk_full"), 2: having("disk_low", "disk_full") } },
    4,
    /^problem.*all writes are rejected.*nodes 1, 2 is full; free space there$/,
  ],
  [
    "a learner's disk is full",
    { shard: moving, replicas: { 4: having("disk_low") } },
    1,
    /^warning.*disk of node 4/,
  ],
  [
    "the leader is above the quota",
    { replicas: { 1: having("over_quota") } },
    4,
    /^problem.*quota.*keyspace set mail/,
  ],
  ["only a follower is above the quota", { replicas: { 2: having("over_quota") } }, 4, /^$/],
  [
    "a move lacks room",
    { shard: moving, replicas: { 4: having("no_room_for_snapshot") } },
    1,
    /^warning.*node 4 has no room/,
  ],
  [
    "a replica is repaired",
    { replicas: { 3: having("repairing") } },
    1,
    /^warning.*damaged data on node 3/,
  ],
  [
    "a replica differs",
    { replicas: { 1: { differing: [3] } } },
    4,
    /^warning.*data on node 3 differs/,
  ],
  ["a later version has another condition", { replicas: { 3: having("new") } }, 1, /^$/],
  ["the asked node is healed", { shard: wiped(2) }, 2, /^problem.*node 2 has not caught up/],
  ["the own replica is damaged", { absent: [2] }, 2, /^problem.*node 2 does not run$/],
  ["a replica moves to the asked node", { shard: moving, replicas: { 4: lagging } }, 4, /^$/],
  ["a replica was abandoned", { shard: { wanted: [1, 2].map(nodeId) } }, 1, /^warning.*2 of 3/],
  ["two followers are apart", { apart: [2, 3] }, 1, /^warning.*nodes 2, 3 cannot all reach/],
  ["two zones", { zones: "aabb" }, 1, /^warning.*zone a has a majority.*use three zones$/],
  ["a zone is unused", { zones: "aabc" }, 1, /^warning.*zone a has a majority.*kv rebalance$/],
  ["one zone was asked for", { zones: "aaab", onlyZones: ["a"] }, 1, /^$/],
  ["a host is unused", { hosts: "xyyz" }, 1, /^warning.*host y has a majority/],
  ["a deleted keyspace", { shard: { isDeleted: true }, down: [2, 3] }, 1, /^$/],
];

for (const [name, scene, asked, findings] of cases) {
  test(`health: ${name}`, () => {
    const lines = linesOf(surveyOf(scene), asked);
    assert.match(lines, findings, lines);
  });
}

function linesOf(survey: ShardSurvey, asked: number): string {
  const { problems, warnings } = findingLines(findingsIn(survey, nodeId(asked)));
  return [
    ...problems.map((text) => `problem ${text}`),
    ...warnings.map((text) => `warning ${text}`),
  ].join("\n");
}

const fourVoters = { ...moving, voters: moving.replicas };
const five = [1, 2, 3, 4, 5].map((id) => record(id));
const ofFive = { wanted: five.map(({ node }) => node), replicas: five, voters: five };

for (const [name, scene, asked, isSafe] of [
  ["all replicas work", {}, 1, true],
  ["a voter is down", { down: [3] }, 4, false],
  ["a node without a replica is down", { down: [4] }, 1, true],
  ["another voter lags", { replicas: { 2: lagging } }, 1, false],
  ["a voter has an empty directory", { shard: wiped(2) }, 1, false],
  ["the catalog takes a learner for a voter", { replicas: { 2: { role: "learner" } } }, 1, false],
  ["a voter is repaired", { replicas: { 2: having("repairing") } }, 1, false],
  ["a disk stops the writes already", { replicas: { 2: having("disk_low") } }, 1, true],
  [
    "writes depend on the voters with room",
    { replicas: { 1: { writesByMajority: true }, 2: having("disk_low") } },
    1,
    false,
  ],
  ["a voter was removed", { shard: { voters: voters.slice(0, 2) } }, 1, false],
  ["a learner catches up", { shard: moving, replicas: { 4: lagging } }, 4, true],
  ["one of four voters is down", { shard: fourVoters, down: [3] }, 1, false],
  ["one of five voters is down", { shard: ofFive }, 1, true],
  ["two of five voters do not work", { shard: ofFive, replicas: { 2: lagging } }, 1, false],
  ["two followers are apart", { apart: [2, 3] }, 1, false],
  ["a node without a replica is apart", { apart: [2, 4] }, 1, true],
  ["a node keeps a missing shard", { shard: { clusterId: "old" }, keeper: 2 }, 1, false],
  ["the shard is lost", { shard: wiped(2, 3) }, 1, false],
  ["the shard is missing", { shard: { clusterId: "old" } }, 1, true],
] satisfies [string, Scene, number, boolean][]) {
  test(`a node may${isSafe ? "" : " not"} be stopped if ${name}`, () => {
    assert.is(fragileShards(surveyOf(scene), nodeId(asked)).length === 0, isSafe);
  });
}

/** Whether `/memberz` of node 2 is 200 in the last of the scenes. */
async function isReadyAfter(...scenes: Scene[]): Promise<boolean> {
  let found: NodeId[] = [];
  const readiness = new MemberReadiness(nodeId(2), () => Promise.resolve(found));
  let isReady = false;
  for (const scene of scenes) {
    found = laggingNodes(surveyOf(scene));
    isReady = (await readiness.whyNot(null)) === null;
  }
  return isReady;
}

const election = { 1: { ...lagging, role: "candidate" as const }, 2: lagging, 3: lagging };
const votersOn = (...ids: number[]) => ({ voters: ids.map((id) => record(id)) });

for (const [name, scene, afterStart, later] of [
  ["all replicas work", {}, true, true],
  ["another node is down", { down: [3] }, true, true],
  ["another node lags", { replicas: { 3: lagging } }, true, true],
  ["its replica lags", { replicas: { 2: lagging } }, false, false],
  ["its replica does not run", { absent: [2] }, false, false],
  ["its replica is repaired", { replicas: { 2: having("repairing") } }, false, false],
  ["its directory is new", { shard: wiped(2) }, false, false],
  ["it waits for its vote", { shard: votersOn(1, 3) }, false, false],
  ["the majority is down", { down: [1, 3], replicas: { 2: lagging } }, false, true],
  ["an election lasts", { replicas: election }, false, true],
  ["the shard grows from one replica to three", { shard: votersOn(1) }, false, true],
  [
    "a replica moves to it",
    { shard: { ...votersOn(1, 3, 4), replicas: moving.replicas } },
    true,
    true,
  ],
  ["the shard is lost", { shard: wiped(2, 3) }, true, true],
  ["the shard is missing", { shard: { clusterId: "old" }, absent: [2] }, true, true],
  ["the shard cannot form", { shard: { revision: 0, voters: [] }, down: [3] }, true, true],
] satisfies [string, Scene, boolean, boolean][]) {
  test(`the readiness of a member if ${name}`, async () => {
    assert.is(await isReadyAfter(scene, scene), afterStart, "after its start");
    assert.is(await isReadyAfter({}, scene), later, "after it was ready");
  });
}

test("a member waits for /readyz only after its start", async () => {
  const readiness = new MemberReadiness(nodeId(2), () => Promise.resolve([]));
  const failure = staleFailure("behind");
  assert.is(await readiness.whyNot(failure), failure);
  assert.is(await readiness.whyNot(null), null);
  assert.is(await readiness.whyNot(failure), null);
});

/** Group 0 with the voters 1, 2 and 3 and the learner 4. The reports of its nodes lack that group. */
function surveyOfDefault(
  scene: Scene,
  { silent = 0, trustsSilence = true, voterCount = 3, nodeCount = 4, drained = 0 } = {},
): ShardSurvey {
  const survey = surveyOf(scene);
  const reports = new Map([...survey.reports].filter(([id]) => id !== silent));
  const nodes = survey.topology.nodes
    .slice(0, nodeCount)
    .map((node) => ({ ...node, isDrained: node.id === drained }));
  const members = nodes.map(({ id }) => {
    const role = id > voterCount ? ("learner" as const) : ("voter" as const);
    return { id: nodeId(id), role, raft: "", http: "", incarnation: "a" };
  });
  const configuration = { revision: 0, members, retired: [], successors: [] };
  return defaultSurvey(
    { ...survey, reports, topology: { ...survey.topology, nodes } },
    { configuration, isWiped: () => false, trustsSilence },
  );
}

test("default gets the findings of a shard", () => {
  assert.is(linesOf(surveyOfDefault({ down: [4], zones: "aabc" }), 1), "");
  assert.match(linesOf(surveyOfDefault({ down: [3] }), 1), /^warning keyspace default: fewer.*3/);
  assert.match(
    linesOf(surveyOfDefault({ down: [2, 3] }), 1),
    /^problem keyspace default: no majority/,
  );
});

test("default is concentrated like a shard, unless the cluster is on one host", () => {
  const linesIn = (scene: Scene) => linesOf(surveyOfDefault(scene), 1);
  assert.match(
    linesIn({ hosts: "xxyz" }),
    /^warning keyspace default: host x .*; run kv rebalance --votes$/,
  );
  assert.match(linesIn({ hosts: "xxyz", down: [4] }), /start or replace node 4, and run/);
  assert.match(linesIn({ hosts: "xxyy" }), /use three hosts$/);
  assert.match(linesIn({ hosts: "wxyz", zones: "aabc" }), /zone a has a majority/);
  for (const scene of [{}, { zones: "aabc" }, { hosts: "xyzx" }]) assert.is(linesIn(scene), "");
});

test("a host with two of four votes is a warning", () => {
  const linesWith = (hosts: string) => linesOf(surveyOfDefault({ hosts }, { voterCount: 4 }), 1);
  assert.match(linesWith("xyzx"), /host x has at least half of the votes; get an odd number/);
  assert.not.match(linesWith("wxyz"), /half of the votes/);
});

test("two voters of default need the vote of a learner", () => {
  const survey = surveyOfDefault({}, { voterCount: 2 });
  assert.match(linesOf(survey, 1), /^warning keyspace default: only 2 voters.* kv member promote/);
  assert.is(fragileShards(survey, nodeId(1)).length, 1);
});

test("one voter beside two learners that could be promoted is a warning, and no node may stop", () => {
  const survey = surveyOfDefault({ down: [4] }, { voterCount: 1 });
  assert.match(
    linesOf(survey, 1),
    /^warning keyspace default: only 1 voter .* it; give two learners/,
  );
  for (const id of [1, 2, 3]) assert.is(fragileShards(survey, nodeId(id)).length, 1);
  assert.equal(laggingNodes(survey), [], "an upgrade that waits for /memberz ends");
});

for (const [name, scene, more] of [
  ["only one learner exists", {}, { nodeCount: 2 }],
  ["only one learner is up", { down: [3, 4] }, {}],
  ["the second learner is drained", {}, { nodeCount: 3, drained: 3 }],
] as const) {
  test(`one voter is a warning, but holds up no restart, if ${name}`, () => {
    const survey = surveyOfDefault(scene, { voterCount: 1, ...more });
    assert.match(linesOf(survey, 1), /^warning .*only 1 voter .* start or add nodes/);
    for (const id of [1, 2]) assert.equal(fragileShards(survey, nodeId(id)), []);
  });
}

test("a cluster of one node is healthy", () => {
  const survey = surveyOfDefault({}, { voterCount: 1, nodeCount: 1 });
  assert.equal([linesOf(survey, 1), fragileShards(survey, nodeId(1))], ["", []]);
});

test("a connected node that does not report is no finding, but nothing may rely on it", () => {
  assert.is(linesOf(surveyOfDefault({}, { silent: 2 }), 1), "");
  const survey = surveyOfDefault({}, { silent: 2, trustsSilence: false });
  assert.is(fragileShards(survey, nodeId(1)).length, 1);
});

test("a keyspace with a lost shard does not look as if it moved", () => {
  const { catalog, topology } = surveyOf({ shard: wiped(2, 3) });
  const { state, lostShards } = keyspaceInfo(
    catalog,
    topology,
    must(catalog.keyspaces[0], "it exists"),
  );
  assert.equal([state, lostShards], ["missing", [0]]);
});

test("a restored shard keeps its place in the list, and in the warning about skew", () => {
  const survey = surveyOf({});
  const [first, keyspace] = [
    must(survey.catalog.shards[0], "a shard"),
    must(survey.catalog.keyspaces[0], "a keyspace"),
  ];
  const shards = [1, 2, 0].map((number, at) => ({ ...first, number, group: at + 1 }));
  const sharded = { ...keyspace, shardDepth: 1 };
  const reports = new Map(
    [...survey.reports].map(([id, report]) => {
      const replicas = report.replicas.flatMap((replica) =>
        shards.map(({ group, number }) => ({ ...replica, group, keys: number === 0 ? 900 : 10 })),
      );
      return [id, { ...report, replicas }];
    }),
  );
  const restored = {
    ...survey,
    reports,
    catalog: { ...survey.catalog, keyspaces: [sharded], shards },
  };
  assert.equal(
    keyspaceDetails(restored, sharded).shards.map(({ shard }) => shard),
    [0, 1, 2],
  );
  assert.match(linesOf(restored, 1), /^warning keyspace mail: shard 0 \(nodes 1, 2, 3\) has 97 %/);
});

test("if a new leader has not heard from a replica, the lag is from its report, or unknown", () => {
  const matches: ReplicaReport["matches"] = [
    [2, 0],
    [3, 0],
  ];
  const survey = surveyOf({ replicas: { 1: { matches }, 2: { commitIndex: 47 } }, down: [3] });
  const lagsIn = (each: ShardSurvey) =>
    shardInfo(each, must(each.catalog.shards[0], "it exists")).replicas.map(({ lag }) => lag);
  assert.equal(lagsIn(survey), [0, 3, null]);
  assert.equal(lagsIn({ ...survey, late: [nodeId(2)] }), [0, null, null]);
});

test("lags are those that the newest leader knows", () => {
  const matches: ReplicaReport["matches"] = [
    [1, 1],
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
  assert.is(
    obstacleIn({ replicas: { 4: having("no_room_for_snapshot") } }),
    "node 4 has no room for a copy",
  );
  for (const leader of [having("no_room_for_snapshot"), having("disk_full", "rejects_all_writes")])
    assert.match(
      obstacleIn({ replicas: { 1: leader } }) ?? "",
      /node 1 is full.*delete other files/,
    );
  const sending = having("disk_full", "rejects_all_writes", "sends_from_full_disk");
  assert.is(obstacleIn({ replicas: { 1: sending } }), null);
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

test("a leader that only the asked node cannot reach is not shown as missing", () => {
  const survey = surveyOf({ down: [1] });
  const details = keyspaceDetails(survey, must(survey.catalog.keyspaces[0], "there is a keyspace"));
  assert.match(detailsReply(details).text(null) ?? "", "leader not reachable from here");
});

test("one of several shards names a replica that has fallen behind, however small its lag", () => {
  const textOf = (replica: Partial<ReplicaReport>): string => {
    const survey = surveyOf({ replicas: { 1: { matches: [[2, 40]] }, 2: replica } });
    const keyspace = must(survey.catalog.keyspaces[0], "it has a keyspace");
    const shards = survey.catalog.shards.map((shard) => {
      return { ...shard, start: { ...shard.start, index: 0 } };
    });
    const details = keyspaceDetails(
      { ...survey, catalog: { ...survey.catalog, shards } },
      keyspace,
    );
    return detailsReply({ ...details, shardCount: 2 }).text(null) ?? "";
  };
  assert.not.match(textOf({}), "node 2:");
  assert.match(textOf(lagging), /node 2: follower, not caught up, .*lag 10/);
});

test("the advice to replace a full node keeps the number of voters", () => {
  const survey = surveyOf({ replicas: { 1: { writesByMajority: true }, 2: having("disk_low") } });
  const { warnings } = findingLines(findingsIn(survey, nodeId(1)));
  assert.match(warnings.join(), /kv member promote.*kv member drain.*kv member remove/);
});

/** The findings of `mail`, and of the keyspace `shop`, which has shards. */
function findingsOfTwo(mail: Scene, shop: Scene, asked: number) {
  const survey = surveyOf(shop);
  const keyspaces = survey.catalog.keyspaces.map((each) => {
    return { ...each, name: "shop", shardDepth: 1 };
  });
  const surveys = [surveyOf(mail), { ...survey, catalog: { ...survey.catalog, keyspaces } }];
  return surveys.flatMap((each) => findingsIn(each, nodeId(asked)));
}

const leftBehind = (...more: string[]): Scene => ({
  replicas: {
    1: { writesByMajority: true },
    2: { ...lagging, ...having("disk_low", "left_behind", ...more) },
  },
});

test("one full disk has one line, which is a problem only on its node", () => {
  for (const asked of [1, 2]) {
    const shop = leftBehind("disk_full", "no_room_for_snapshot");
    const findings = findingsOfTwo(leftBehind(), shop, asked);
    assert.is(findings.length, 5);
    const { problems, warnings } = findingLines(findings);
    assert.equal([problems.length, warnings.length], asked === 2 ? [1, 0] : [0, 1]);
    assert.match(
      [...problems, ...warnings].join(),
      /^keyspace mail and keyspace shop, shard 0: the disk of node 2 .* has not caught up/,
    );
  }
});

test("the line of a full disk hides neither rejected writes nor another node", () => {
  const shop = { replicas: { 2: having("disk_low"), 3: having("no_room_for_snapshot") } };
  const { problems, warnings } = findingLines(findingsOfTwo(leftBehind(), shop, 1));
  assert.match(problems.join(), /^keyspace shop, shard 0: writes that add data are rejected/);
  assert.match(warnings.join("\n"), /^keyspace mail: the disk of node 2.*\n.*node 3 has no room/);
});

test("a shard that rejects writes is not said to write on other nodes", () => {
  const shop = { replicas: { 2: having("disk_low", "no_room_for_snapshot") } };
  const { warnings } = findingLines(findingsOfTwo(leftBehind(), shop, 1));
  assert.not.match(warnings.join("\n"), /shop.*depend on the other nodes/);
});

const stops: readonly (readonly [name: string, scene: Scene, verdict: RegExp])[] = [
  ["has one vote and a spare node", { hosts: "abca" }, /^1,4$/],
  ["has two votes", { hosts: "aabc" }, /too many of the votes/],
  ["is getting a second vote", { hosts: "abca", shard: moving }, /too many of the votes/],
  ["still has a second vote", { hosts: "abac", shard: moving }, /lacks a working copy/],
  ["is down already", { hosts: "abcd", down: [1] }, /^1$/],
  ["is needed beside a node that is down", { hosts: "abcd", down: [2] }, /lacks a working copy/],
  ["is needed beside a lag", { hosts: "abcd", replicas: { 2: lagging } }, /lacks a working copy/],
  ["links the other voters", { hosts: "abcd", apart: [2, 3] }, /lacks a working copy/],
  ["keeps a missing shard", { hosts: "abcd", keeper: 1, shard: { clusterId: "x" } }, /lacks/],
  ["is unknown", { hosts: "bcde" }, /is "a"; use the/],
];

for (const [name, { hosts = "", ...scene }, verdict] of stops) {
  test(`the stop of a host or zone that ${name}`, () => {
    for (const kind of ["host", "zone"] as const) {
      const survey = surveyOf({ ...scene, [`${kind}s`]: hosts });
      const found = stoppableNodes([survey], { kind, name: "a" });
      assert.match(found.ok ? found.nodes.join() : found.detail, verdict);
    }
  });
}

test("a node without a zone may be in the zone that is to stop", () => {
  const verdictOf = (scene: Scene, name: string): string => {
    const found = stoppableNodes([surveyOf(scene)], { kind: "zone", name });
    return found.ok ? found.nodes.join() : found.detail;
  };
  assert.match(verdictOf({ zones: "ab" }, "a"), /do not stop zone a.*nodes 3, 4 is not known/);
  assert.is(verdictOf({ zones: "abc" }, "a"), "1");
  assert.match(verdictOf({ zones: "abc", down: [4] }, "d"), /zone of node 4 is not known/);
});

test("a member that is down is named once, also if it has no vote and no shard", () => {
  const survey = surveyOf({ down: [3, 4] });
  const absent = absenceFindings(survey, findingsIn(survey, nodeId(1)));
  assert.equal(
    absent.map(({ nodes, isProblem }) => [nodes, isProblem]),
    [[[4], false]],
  );
});

test.run();
