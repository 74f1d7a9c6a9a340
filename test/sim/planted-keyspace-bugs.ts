/** Mistakes in the life of replicas, in the relay and in restores. The simulators of `groups/` have to notice each. */

import type { PlantedBug } from "./planted-bugs.ts";

const bugs: readonly PlantedBug[] = [
  {
    name: "keyspaces: an acknowledgement leaves before its sync",
    file: "server/replica/loop/ready-handler.ts",
    find: "raft.withoutUnsynced(ready.messagesAfterSync)",
    replace:
      "raft.log.isHeld ? raft.withoutUnsynced(ready.messagesAfterSync) : ready.messagesAfterSync",
  },
  {
    name: "keyspaces: a new directory has the incarnation of an earlier one",
    file: "storage/directory/replica-directories.ts",
    find: "incarnation: drawIncarnation(),",
    replace: 'incarnation: String(nodeId).padStart(32, "0"),',
  },
  {
    name: "keyspaces: a replica is deleted because an old catalog does not name it",
    file: "server/replica/shards/replicas.ts",
    find: "    if (record === undefined || record.incarnation !== held.incarnation) return;\n",
    replace:
      '    if (record?.incarnation !== held.incarnation && held.kind === "running") this.delete(group);\n' +
      "    if (record === undefined || record.incarnation !== held.incarnation) return;\n",
  },
  {
    name: "keyspaces: a relay is repeated after its outcome was unknown",
    file: "server/replica/relay/routing.ts",
    find: 'if (attempt.kind === "broken" && request.isWrite) return { kind: "unknown" };',
    replace: "",
  },
  {
    name: "keyspaces: a later directory begins as a founder",
    file: "server/replica/shards/replicas.ts",
    find: 'founders.map((founder) => memberOfShard(founder, "voter"));',
    replace: 'founders.map((one) => memberOfShard(one.node === self ? record : one, "voter"));',
  },
  {
    name: "keyspaces: a name is free while its old replicas can commit",
    file: "server/state/catalog/catalog.ts",
    find: ".length > fewestVoters / 2;",
    replace: ".length > fewestVoters + 9;",
  },
];

const recoveryBugs: readonly PlantedBug[] = [
  {
    name: "recovery: a restore does not wait for removed nodes that still run",
    file: "node/backup/keyspace-restorer.ts",
    find: "(old && oldNodesObstacle(survey, old.shard, asked)) ?? ",
    replace: "",
  },
  {
    name: "recovery: a disconnected node serves its shards with no time limit",
    file: "server/replica/shards/last-removal.ts",
    find: "ofCluster.isOlderThan(cutOffMs)",
    replace: "ofCluster.isOlderThan(Infinity)",
  },
  {
    name: "recovery: a restore takes an older copy although a newer one answers",
    file: "server/domains/keyspaces/health/copies.ts",
    find: "source !== null && isNewer(last, source)",
    replace: "false",
  },
  {
    name: "recovery: a restore from a replica does not compare it with the other replicas",
    file: "server/domains/keyspaces/health/copies.ts",
    find: "return compareLastEntries(last, source.last) > 0;",
    replace: "return false;",
  },
  {
    name: "recovery: a start deletes a provisional replica without asking the catalog",
    file: "node/backup/keyspace-restorer.ts",
    find: "provisionalGroups()) this.#settleLater(group);",
    replace: "provisionalGroups()) this.#settle(group, false);",
  },
  {
    name: "recovery: a restore deletes a replica whose node does not answer",
    file: "server/domains/keyspaces/health/copies.ts",
    find: "  if (unknown.length === 0) return null;\n",
    replace: "  return null;\n",
  },
];

const plan = "server/domains/keyspaces/repair/repair-plan.ts";

const repairBugs: readonly PlantedBug[] = [
  {
    name: "repair: a shard without a majority is repaired",
    file: plan,
    find: "shard.wanted.includes(id) && hasOwnMajority(shard);",
    replace: "shard.wanted.includes(id);",
  },
  {
    name: "repair: it acts although more than a third of the nodes are down",
    file: plan,
    find: "3 * down.length > topology.nodes.length",
    replace: "false",
  },
  {
    name: "repair: a node under maintenance is replaced",
    file: plan,
    find: 'return "until its maintenance ends";',
    replace: "{}",
  },
  {
    name: "repair: the learner that takes over a vote is not promoted",
    file: "server/replica/members/member-change.ts",
    find: '{ ...heir, role: "voter" as const }',
    replace: "heir",
  },
  {
    name: "repair: short absences add up",
    file: "server/domains/keyspaces/repair/absences.ts",
    find: "return { downMs: null, probationMs:",
    replace: "return { downMs: before, probationMs:",
  },
];

export const plantedKeyspaceBugs = [
  ...bugs.map((bug): PlantedBug => ({ ...bug, simulator: "keyspaces" })),
  ...recoveryBugs.map((bug): PlantedBug => ({ ...bug, simulator: "recovery" })),
  ...repairBugs.map((bug): PlantedBug => ({ ...bug, simulator: "repair" })),
];
