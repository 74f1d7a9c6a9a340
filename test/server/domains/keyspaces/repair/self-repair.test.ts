/** The decisions of self-repair, its reasons to wait, and the cancelling of moves. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { Absences } from "../../../../../server/domains/keyspaces/repair/absences.ts";
import { withMovesCancelled } from "../../../../../server/domains/keyspaces/placement/cancelling.ts";
import { repairFindings } from "../../../../../server/domains/keyspaces/repair/repair-findings.ts";
import {
  planRepair,
  type RepairSources,
} from "../../../../../server/domains/keyspaces/repair/repair-plan.ts";
import {
  SelfRepair,
  type SelfRepairOptions,
} from "../../../../../server/domains/keyspaces/repair/self-repair.ts";
import { planVotes } from "../../../../../server/domains/keyspaces/repair/vote-plan.ts";
import { configuration, voters } from "../../../../../server/raft/configuration.ts";
import { nodeId } from "../../../../../server/raft/entry.ts";
import { changed, nextStep } from "../../../../../server/replica/members/member-change.ts";
import { memberOfShard, steeringStep } from "../../../../../server/replica/shards/steering.ts";
import { emptyCatalog, newShard } from "../../../../../server/state/catalog/catalog.ts";
import { TestTime } from "../../../../test-time.ts";

interface Scene {
  /** One letter for each node. Default: nine nodes in three zones. */
  readonly zones?: string;
  /** One letter for each node. Default: each has its own host. */
  readonly hosts?: string;
  /** Default: 4. */
  readonly down?: readonly number[];
  readonly downMs?: number;
  readonly afterMs?: number | null;
  /** The voters of the keyspace `mail`. Default: 4, 5, 6. */
  readonly voting?: readonly number[];
  readonly wanted?: readonly number[];
  readonly onlyZones?: readonly string[];
  readonly maintenance?: readonly number[];
  readonly drained?: readonly number[];
  readonly probation?: readonly number[];
  readonly spareBytes?: Readonly<Record<number, number>>;
  readonly behind?: readonly number[];
  /** These nodes are connected, but have not reported. */
  readonly late?: readonly number[];
  /** This node is still connected to those that are down. */
  readonly reaching?: number;
  readonly starting?: number;
  readonly leaderId?: number | null;
}

const replicaOn = (id: number) => ({ node: nodeId(id), incarnation: `${id}`, isRetired: false });

function sourcesOf(scene: Scene): RepairSources {
  const { zones = "abcabcabc", down = [4], voting = [4, 5, 6], wanted = voting } = scene;
  const { afterMs = 60_000, downMs = 60_000, leaderId = 2 } = scene;
  const nodes = zones.split("").map((zone, at) => ({
    id: nodeId(at + 1),
    zone,
    host: scene.hosts?.[at] ?? `h${at}`,
    isUp: !down.includes(at + 1),
    isDrained: scene.drained?.includes(at + 1) ?? false,
    spareBytes: scene.spareBytes?.[at + 1] ?? 1e9,
  }));
  const place = { group: 1, keyspace: 1, number: 0, clusterId: "c", wanted: wanted.map(nodeId) };
  const records = voting.map(replicaOn);
  const shard = newShard({ ...place, wallMs: 0, features: [] });
  const settings = { replicas: wanted.length, maxBytes: null, zones: scene.onlyZones ?? null };
  const catalog = {
    head: { ...emptyCatalog.head, repairAfterMs: afterMs },
    keyspaces: [{ ...settings, id: 1, name: "mail", createdMs: 0, isDeleted: false }],
    shards: [{ ...shard, replicas: records, founders: records, voters: records, revision: 9 }],
    nodes: (scene.maintenance ?? []).map((id) => {
      return { id: nodeId(id), zone: null, isDrained: false, isInMaintenance: true };
    }),
  };
  const reportOf = (id: number) => {
    const isCaughtUp = !scene.behind?.includes(id);
    const usual = { role: "follower", term: 2, isCaughtUp, bytes: 100, commitIndex: 5 } as const;
    return {
      replicas: voting.includes(id) ? [{ ...usual, group: 1 }] : [],
      ...(id !== scene.starting && { ofDefault: { ...usual, group: 0 } }),
      unreachable: id === scene.reaching ? [] : [...down],
      problems: [],
    };
  };
  return {
    shards: {
      catalog,
      topology: { clusterId: "c", nodes, shardBytes: new Map([[1, 100]]) },
      reports: new Map(
        nodes
          .filter(({ id, isUp }) => isUp && !scene.late?.includes(id))
          .map(({ id }) => [id, reportOf(id)]),
      ),
    },
    configuration: configuration(
      nodes.map(({ id }) => memberOfShard(replicaOn(id), id <= 3 ? "voter" : "learner")),
    ),
    isWiped: () => false,
    leaderId: leaderId === null ? null : nodeId(leaderId),
    laggedMs: 0,
    absences: {
      downMs: () => downMs,
      isOnProbation: (id) => scene.probation?.includes(id) ?? false,
    },
  };
}

/** The wanted nodes of `mail`, the handover of a vote, and the reasons to wait. */
function outcomeOf(scene: Scene): string {
  const { catalog, handover, waits } = planRepair(sourcesOf(scene));
  return [
    catalog.shards[0]?.wanted.toSorted((a, b) => a - b).join(),
    ...(handover === null ? [] : [`vote ${handover.id} to ${handover.to}`]),
    ...waits.map(({ node, isIntended, text }) => `${isIntended ? "note" : "warn"} ${node} ${text}`),
  ].join(" | ");
}

const machines = { zones: "aaaaaaaaa", hosts: "xyzxyzxyz" };

const cases: readonly (readonly [name: string, scene: Scene, outcome: RegExp])[] = [
  ["the replica stays in its zone", {}, /^1,5,6$/],
  ["it is off", { afterMs: null }, /^4,5,6$/],
  ["the time has not passed", { downMs: 59_999 }, /^4,5,6 \| note 4 .* down for 1m$/],
  ["maintenance", { maintenance: [4] }, /^4,5,6 \| note 4 .* maintenance ends$/],
  ["a node that holds nothing", { down: [7] }, /^4,5,6$/],
  ["a target under maintenance", { maintenance: [1] }, /^5,6,7$/],
  ["a drained target", { drained: [1] }, /^5,6,7$/],
  ["a target that has just returned", { probation: [1] }, /^5,6,7$/],
  ["a target without space for two copies", { spareBytes: { 1: 200 } }, /^5,6,7$/],
  ["the vote skips learners of other zones", { down: [3] }, /^4,5,6 \| vote 3 to 6$/],
  [
    "the learners of the zone lag",
    { down: [3], behind: [6, 9] },
    /^4,5,6 \| warn 3 .* 6, 9 to catch up/,
  ],
  ["the learners of the zone report late", { down: [3], late: [6, 9] }, /^4,5,6 \| warn 3 /],
  ["the lagging learner is unfit", { down: [3, 9], behind: [6], drained: [6] }, /vote 3 to 4$/],
  ["a whole zone is lost", { down: [1, 4, 7] }, /^2,5,6 \| vote 1 to 5$/],
  [
    "replica and vote stay on their machine",
    { ...machines, down: [3, 6] },
    /^4,5,9 \| vote 3 to 9$/,
  ],
  ["a whole machine is lost", { ...machines, down: [1, 4, 7] }, /^2,5,6 \| vote 1 to 5$/],
  ["over a third", { down: [4, 7, 8, 9] }, /^4,5,6 \| warn 4 .* a third .*nodes 4, 7, 8, 9/],
  ["no majority", { down: [4, 5] }, /^4,5,6 \| warn 4 .* with a majority .* \| warn 5 /],
  ["the only copy", { voting: [4] }, /^4 \| warn 4 .* with a majority/],
  ["two of five", { voting: [4, 5, 6, 7, 8], down: [4, 5] }, /^1,2,6,7,8$/],
  ["the target of a move is lost", { voting: [7, 5, 6], wanted: [4, 5, 6] }, /^5,6,7$/],
  ["another node reaches it", { reaching: 9 }, /^4,5,6 \| warn 4 .* connected to node 9;/],
  ["no leader", { leaderId: null, downMs: 0 }, /^4,5,6 \| warn 4 .* for a leader/],
  [
    "each other node has its reason",
    { zones: "dbcabca", onlyZones: ["a", "b", "c"], drained: [2], spareBytes: { 3: 0, 7: 50 } },
    /^4,5,6 \| warn 4 .*: node 1 is outside its zones, and node 2 is drained, and nodes 3, 7 are short of disk space$/,
  ],
  [
    "three nodes",
    { zones: "abc", voting: [1, 2, 3], down: [1] },
    /^1,2,3 \| warn 1 .* no node is free; add one \| warn 1 .* no learner; add one$/,
  ],
  ["the vote stays in its zone", { down: [3] }, /^4,5,6 \| vote 3 to 6$/],
  ["a learner that is behind", { down: [3], behind: [6] }, /^4,5,6 \| vote 3 to 9$/],
  [
    "a learner whose replica does not run",
    { zones: "abca", voting: [2], down: [1], starting: 4 },
    /without a current copy$/,
  ],
  [
    "no learner is fit",
    { zones: "abca", voting: [2], down: [1], behind: [4] },
    /^2 \| warn 1 .* vote .*: node 4 is without a current copy$/,
  ],
];

for (const [name, scene, outcome] of cases) {
  test(`plan: ${name}`, () => assert.match(outcomeOf(scene), outcome));
}

test("a vote waits a minute for the learners of its zone, also after a long maintenance", async () => {
  const time = new TestTime();
  let survey = sourcesOf({});
  const targets = new Set<number>();
  const replica = {
    leadership: { role: "leader", leaderId: 2 },
    conditions: { hasLowDisk: false },
    configurations: { committed: survey.configuration },
    changeCluster({ change }: { change: { to: number } }, done: (answer: object) => void) {
      targets.add(change.to);
      done({ ok: false, detail: "busy" });
    },
  };
  const table = { current: survey.shards.catalog };
  new SelfRepair({
    catalog: { table },
    clock: time.clock(),
    cluster: () => ({ replica }),
    survey: () => Promise.resolve(survey),
    topology: () => survey.shards.topology,
    warn: () => {},
  } as unknown as SelfRepairOptions).follow();
  const targetsWithin = async (seconds: number, scene: Scene): Promise<number[]> => {
    survey = sourcesOf({ down: [3], ...scene });
    table.current = survey.shards.catalog;
    targets.clear();
    for (let second = 0; second < seconds; second++) {
      time.run(1_000);
      await new Promise((done) => void setImmediate(done));
    }
    return [...targets];
  };
  assert.equal(await targetsWithin(200, { behind: [6, 9], maintenance: [3] }), []);
  assert.equal(await targetsWithin(50, { behind: [6, 9] }), []);
  assert.equal(await targetsWithin(1, { behind: [6] }), [9]);
  assert.equal(await targetsWithin(60, { behind: [6, 9] }), []);
  assert.equal(await targetsWithin(1, { behind: [6, 9] }), [4]);
});

test("a rebalance hands over only the votes that end the majority of a zone or a host", () => {
  const planOf = (hosts: string, scene: Scene = {}) => {
    const { handovers, notes } = planVotes(sourcesOf({ ...machines, hosts, down: [], ...scene }));
    return [...handovers.map(({ id, to }) => `${id} to ${to}`), ...notes].join();
  };
  assert.is(planOf("xxxyyyzzz"), "3 to 4,2 to 7");
  assert.is(planOf("xxyxyzzzz", { drained: [6], behind: [7], maintenance: [8] }), "2 to 9");
  assert.is(planOf("rstuvwxyz", { zones: "aabbbbccc" }), "2 to 7");
  assert.is(planOf("rstuvwxyz", { zones: "aaabbbbbb" }), "");
  assert.is(planOf("xxxxxxxxx", { zones: "aabbbbccc" }), "");
  for (const hosts of ["xyzxyzxyz", "xxxyyyyyy"]) assert.is(planOf(hosts), "");
  assert.match(planOf("xxyxyzzzz", { down: [3] }), /^the votes .* node 3 is down$/);
  assert.match(
    planOf("xxyxyyyyz", { starting: 9 }),
    /^the votes .* node 9 is without a current copy$/,
  );
});

test("health suggests it only where it was never set, and a spare node exists", () => {
  const notesOf = (scene: Scene, head: object) => {
    const sources = sourcesOf({ down: [], ...scene });
    const catalog = { ...sources.shards.catalog, head: { ...emptyCatalog.head, ...head } };
    const survey = { ...sources, shards: { ...sources.shards, catalog } };
    return repairFindings(survey, { waits: [], wallMs: 7_200_000 }).notes.join("|");
  };
  assert.match(notesOf({}, {}), /^the cluster has a spare node.* kv repair --after 10m/);
  assert.is(notesOf({}, { repairAfterMs: null }), "");
  assert.is(notesOf({}, { repairAfterMs: 5_000 }), "");
  assert.is(notesOf({ zones: "abc", voting: [1, 2, 3] }, {}), "");
  const decided = {
    repairAfterMs: 5_000,
    repairs: ["c", "source"].map((clusterId) => ({ clusterId, atMs: 0, node: 7, text: "moved" })),
  };
  assert.is(notesOf({}, decided), "");
  assert.match(notesOf({ down: [7] }, decided), /^1970-01-01T00:00:00Z moved\|node 7 is down and/);
  assert.is(notesOf({ down: [4], wanted: [1, 5, 6] }, decided), "", "it still votes");
});

test("only an unbroken absence counts, and a long one is followed by as long a probation", () => {
  const [absences, id] = [new Absences(), nodeId(1)];
  const after = (states: string) => {
    for (const state of states)
      absences.observe([{ id, isUp: state === "u" }], { elapsedMs: 1_000, afterMs: 3_000 });
    return [absences.downMs(id), absences.isOnProbation(id)];
  };
  assert.equal(after("uddd"), [2_000, false]);
  assert.equal(after("uddd"), [2_000, false]);
  assert.equal(after("d"), [3_000, true]);
  assert.equal(after("uuu"), [0, true]);
  assert.equal(after("duuu"), [0, true]);
  assert.equal(after("u"), [0, false]);
});

test("a cancelled move goes back to the old node, and a cancelled repair does not begin again", () => {
  const cancelled = (scene: Scene, selection = {}) => {
    const sources = sourcesOf({ wanted: [1, 5, 6], ...scene });
    const found = withMovesCancelled(sources.shards.catalog, sources.shards.topology, selection);
    if (!found.ok) return found.detail;
    const { catalog } = planRepair({ ...sources, shards: { ...sources.shards, ...found } });
    return [catalog.shards[0]?.wanted.join(), ...found.notes].join(" | ");
  };
  assert.is(cancelled({ down: [] }), "4,5,6");
  assert.match(cancelled({}), /^4,5,6 \| node 4 is down, and now under maintenance/);
  assert.match(cancelled({ down: [], drained: [4] }), /^4,5,6 \| node 4 is still drained/);
  assert.match(cancelled({ down: [], voting: [1, 4, 5, 6] }), /^1,5,6 \| .* vote already/);
  assert.match(cancelled({ down: [], voting: [5] }), /^1,5,6 \| .* kv keyspace set/);
  assert.match(cancelled({}, { keyspace: "mail", shard: 1 }), "has no shard 1");
  assert.match(cancelled({}, { keyspace: "post" }), "post");
});

const viewWithout = (...silent: number[]) => {
  const answers = (id: number) => !silent.includes(id);
  return {
    isAnswering: answers,
    isCaughtUp: answers,
    isConnected: answers,
    isFitToLead: answers,
    isCopyingHistory: () => false,
  };
};

test("a vote is handed over without a larger majority in between, and no member leaves", () => {
  const before = sourcesOf({}).configuration;
  const step = changed(before, { kind: "handOver", id: nodeId(1), to: nodeId(4) }, null);
  const view = { ...viewWithout(1), joinRequests: [], isMajorityThere: () => true };
  const seen = [];
  for (let next = step.ok ? step.next : null; next !== null; next = nextStep(next, view))
    seen.push(`${voters(next).join()} of ${next.members.length}`);
  assert.equal(seen, ["2,3 of 9", "2,3 of 9", "2,3,4 of 9"]);
  assert.not(changed(before, { kind: "handOver", id: nodeId(1), to: nodeId(2) }, null).ok);
  assert.not(changed(before, { kind: "handOver", id: nodeId(5), to: nodeId(4) }, null).ok);
});

test("a shard retires a silent voter before it promotes the successor, and a working one after", () => {
  const [shard] = sourcesOf({ wanted: [5, 6, 7] }).shards.catalog.shards;
  const members = [4, 5, 6, 7].map((id) =>
    memberOfShard(replicaOn(id), id === 7 ? "learner" : "voter"),
  );
  const rolesAfter = (...silent: number[]) => {
    assert.ok(shard);
    const recorded = { ...shard, replicas: [4, 5, 6, 7].map(replicaOn) };
    const goal = { self: nodeId(5), shard: recorded, features: [] };
    const step = steeringStep(configuration(members), goal, viewWithout(...silent));
    return step?.kind === "propose" && step.next.members.map(({ role }) => role).join();
  };
  assert.is(rolesAfter(), "voter,voter,voter,promoted");
  assert.is(rolesAfter(4), "voter,voter,learner");
  assert.is(rolesAfter(4, 7), false);
  assert.is(rolesAfter(4, 6), "voter,voter,voter,promoted");
});

test.run();
