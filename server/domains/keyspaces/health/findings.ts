/**
 * Finds the faults of the shards of a survey. A *problem* fails `kv health`: a shard does not serve or rejects writes, a replica
 * cannot catch up, or a replica of the asked node lags.
 * A *warning* does not. To add a finding, add its cause, a check to `checksOfServingShard`, and a row to
 * the table of remedies in `docs/operate/repair.md`. `test/e2e/remedies.ts` says how a test runs that row.
 */

import type { NodeId } from "../../../raft/entry.ts";
import { datesAdvice } from "../../../replica/shards/kept-advice.ts";
import { sicknessText, type Sickness } from "../../../replica/condition/sickness.ts";
import { silenceText } from "../../../replica/condition/silent-members.ts";
import { sweepLateMsMax } from "../../../replica/shards/replica-report.ts";
import {
  hasLostMajority,
  recordOn,
  shardsOf,
  votesOn,
  type Keyspace,
  type Shard,
} from "../../../state/catalog/catalog.ts";
import { restoreCommandOf } from "../../../state/catalog/shard-words.ts";
import { copiesOf } from "./copies.ts";
import { nodesAre, nodesPhrase, unfinishedRestoreAdvice } from "../placement/phrases.ts";
import { majorityIn, mayHold, type PlacementNode } from "../placement/placement.ts";
import {
  hasMajority,
  isServing,
  keptOn,
  keyspaceDetails,
  nodesWith,
  noRoomText,
  replicaOn,
  separatedVoters,
  silentVoters,
  writesByMajority,
  type ShardSurvey,
} from "./shard-survey.ts";
import { skewOf, skewText } from "./skew.ts";
import { isOnOneHost, nodeIn } from "../placement/topology.ts";

/** The label `cause` of the metric `kv_finding`. Alerts select by it, so a name never changes. */
type FindingCause =
  | "missing"
  | "forming"
  | "no_leader"
  | "no_majority"
  | "lost"
  | "disk_low"
  | "voter_disk_low"
  | "learner_disk_low"
  | "over_quota"
  | "no_room_for_snapshot"
  | "repairing"
  | "differs"
  | "too_few_replicas"
  | "node_down"
  | "link_down"
  | "replica_stopped"
  | "replica_behind"
  | "concentrated"
  | "skew"
  | "repair_waits"
  | "clock_differs"
  | "expiry_late"
  | "dates_waiting"
  | "dates_held"
  | "directory";

/** The causes of `upkeep-findings.ts`. They are labels too. */
export type UpkeepCause =
  | "certificate_expiring"
  | "token_expiring"
  | "no_tokens"
  | "archive_behind"
  | "no_room_for_backup"
  | "standby_stopped"
  | "standby_incomplete";

interface Fault {
  readonly cause: FindingCause | UpkeepCause | Sickness;
  readonly isProblem: boolean;
  /** The nodes at fault. If no node is at fault: the nodes with the replicas that the finding concerns. */
  readonly nodes: readonly NodeId[];
  /** The nodes that `text` calls down. Default: none. */
  readonly down?: readonly NodeId[];
  /** Whether a replica lags because its disk had no room. Default: false. */
  readonly isLeftBehind?: boolean;
  /** The cause and the remedy, without the name of the keyspace. */
  readonly text: string;
}

export interface Finding extends Fault {
  /** Null if the finding is about no keyspace. `shard` is null if it is about the whole keyspace. */
  readonly place: { readonly keyspace: Keyspace; readonly shard: Shard | null } | null;
  /** Identifies a finding without a place, if its text has a measurement. Default: `text`. */
  readonly subject?: string;
}

interface CheckedShard {
  readonly survey: ShardSurvey;
  readonly keyspace: Keyspace;
  readonly shard: Shard;
  /** The asked node. */
  readonly self: NodeId;
}

const problem = (cause: FindingCause, nodes: readonly NodeId[], text: string): Fault => {
  return { cause, isProblem: true, nodes, text };
};

const warning = (cause: FindingCause, nodes: readonly NodeId[], text: string): Fault => {
  return { cause, isProblem: false, nodes, text };
};

/** Leaves out a fault that concerns no node. */
const ofSomeNode = (...faults: Fault[]): Fault[] => faults.filter(({ nodes }) => nodes.length > 0);

const checksOfServingShard = [shortagesOf, lagsOf, lossesOf, concentrationOf, expiryOf];

export function findingsIn(survey: ShardSurvey, self: NodeId): Finding[] {
  const { catalog, reports } = survey;
  const keyspaces = new Map(catalog.keyspaces.map((each) => [each.id, each]));
  const ofShards = catalog.shards.flatMap((shard) => {
    const keyspace = keyspaces.get(shard.keyspace);
    if (shard.isDeleted || keyspace === undefined) return [];
    const checked = { survey, keyspace, shard, self };
    const outage = outageOf(checked);
    const faults = outage ? [outage] : checksOfServingShard.flatMap((check) => check(checked));
    return [...faults, ...damageOf(checked)].map((fault) => {
      return { ...fault, place: { keyspace, shard } };
    });
  });
  const ofSkew = catalog.keyspaces.flatMap((keyspace) => {
    const { shardDepth, isDeleted } = keyspace;
    if (shardDepth === undefined || isDeleted) return [];
    const skew = skewOf(keyspaceDetails(survey, keyspace));
    if (skew === null) return [];
    const nodes = shardsOf(catalog, keyspace).flatMap(({ number, wanted }) =>
      number === skew.shard ? wanted : [],
    );
    const text = skewText(skew, shardDepth, { nodes });
    return [{ ...warning("skew", nodes, text), place: { keyspace, shard: null } }];
  });
  const ofDirectories = [...reports]
    .sort(([a], [b]) => a - b)
    .flatMap(([id, { problems }]) =>
      problems.map((text) => ({ ...warning("directory", [id], text), place: null })),
    );
  return [...ofShards, ...ofSkew, ...ofDirectories];
}

/** `docs/operate/sick-nodes.md` has their remedies. They are warnings, because the other nodes serve. */
export const sicknessFindings = (sick: Iterable<readonly [NodeId, Sickness]>): Finding[] =>
  [...sick].flatMap(([id, cause]) => {
    // The findings of each shard say what a lack of space means for it.
    if (cause === "disk_low") return [];
    return { cause, isProblem: false, nodes: [id], text: sicknessText(cause), place: null };
  });

/** A silent member is a finding even if no shard needs it, because its process runs, and nothing else shows the fault. */
export const silenceFinding = (id: NodeId): Finding => ({
  cause: "unresponsive",
  isProblem: false,
  nodes: [id],
  down: [id],
  text: silenceText,
  place: null,
});

/** The members that are down, unless another finding names them, or an operator or self-repair has dealt with them. */
export function absenceFindings(
  { catalog, topology }: ShardSurvey,
  others: readonly Finding[],
): Finding[] {
  const known = new Set([
    ...others.flatMap(({ nodes }) => nodes),
    ...catalog.nodes.flatMap(({ id, isInMaintenance }) => (isInMaintenance ? id : [])),
    ...(catalog.head.repairs ?? []).map(({ node }) => node),
  ]);
  const text = "it is a member, but does not respond; start it, check its network, or remove it";
  return topology.nodes
    .filter(({ id, isUp, isDrained }) => !isUp && !isDrained && !known.has(id))
    .map(({ id }) => ({ ...silenceFinding(id), text }));
}

function outageOf(checked: CheckedShard): Fault | null {
  const { survey, shard } = checked;
  if (shard.clusterId !== survey.topology.clusterId) return missingOf(survey, shard);
  if (shard.revision === 0) return formingOf(survey, shard);
  if (hasMajority(survey, shard)) return unservedOf(survey, shard);
  const silent = silentVoters(survey, shard);
  if (2 * silent.length < shard.voters.length) {
    const running = shard.voters.map(({ node }) => node).filter((id) => !silent.includes(id));
    const full = nodesWith(survey, shard, "disk_full").filter((id) => running.includes(id));
    const advice =
      full.length > 0 ? `; the disk of ${nodesPhrase(full)} is full, so free space there` : "";
    return problem("no_leader", running, `no leader among ${nodesPhrase(running)}${advice}`);
  }
  const down = silent.filter((id) => nodeIn(survey.topology, id) && !survey.reports.has(id));
  const lost = silent.filter((id) => !down.includes(id));
  if (2 * lost.length < shard.voters.length)
    return {
      ...problem("no_majority", down, `no majority, because ${nodesAre(down, "down")}`),
      down,
    };
  const kept = lost.filter((id) => !votesOn(shard, id) && keptOn(survey, shard, id));
  const state = kept.length > 0 ? "no longer belong to it" : "are lost or damaged";
  // Group 0 has the catalog, which a restore needs.
  const remedy = shard.group === 0 ? "see kv recover" : restoreAdvice(checked);
  const first =
    down.length > 0
      ? `${nodesAre(down, "down")}, and may have a newer copy: start ${down.length > 1 ? "them" : "it"} first; `
      : "";
  const text = `no majority, because the replicas of ${nodesPhrase(lost)} ${state}; ${first}${remedy}`;
  return { ...problem("lost", lost, text), down };
}

function unservedOf({ reports }: ShardSurvey, shard: Shard): Fault | null {
  const up = shard.voters.map(({ node }) => node).filter((id) => reports.has(id));
  if (up.length === 0 || !up.every((id) => reports.get(id)?.lacksControlRows)) return null;
  const text = `all requests are rejected, because default has not caught up on ${nodesPhrase(up)}, and no other node sends the tokens; free space there`;
  return problem("replica_behind", up, text);
}

/** The ids in the catalog belong to another cluster, so only a node that keeps a copy can be named. */
function missingOf(survey: ShardSurvey, shard: Shard): Fault {
  const [newest] = copiesOf(survey, shard);
  const missing = "missing in this cluster; use kv keyspace restore";
  // The first shard of a restore creates the other shards without a cluster.
  if (shard.clusterId === "")
    return problem(
      "missing",
      [],
      `missing in this cluster; ${unfinishedRestoreAdvice}; or use kv keyspace delete`,
    );
  if (newest === undefined)
    return problem(
      "missing",
      [],
      `${missing} with --archive or --file, whichever has the newer data, or add a former node that has a copy; or lose the data with --empty or kv keyspace delete`,
    );
  const { node } = newest;
  const text = `${missing} with --from-node ${node}, because node ${node} has the newest copy; ${datesAdvice}`;
  return problem("missing", [node], text);
}

/** A shard forms when every wanted node has recorded its directory in the catalog. */
function formingOf({ reports }: ShardSurvey, shard: Shard): Fault {
  const down = shard.wanted.filter((id) => !reports.has(id));
  if (down.length > 0)
    return { ...problem("forming", down, `cannot form, because ${nodesAre(down, "down")}`), down };
  const late = shard.wanted.filter((id) => recordOn(shard, id) === undefined);
  const waiting = late.length === 0 ? "" : `; waiting for ${nodesPhrase(late)}`;
  return problem("forming", late, `still forming${waiting}`);
}

/** It names a command only if the cluster counts the shard as lost, because a restore is rejected until then. */
function restoreAdvice({ survey, shard, keyspace }: CheckedShard): string {
  const [newest] = copiesOf(survey, shard);
  const mayHaveCopy = shard.voters.some(
    ({ node }) => votesOn(shard, node) && survey.reports.has(node),
  );
  if (!hasLostMajority(shard) || (newest === undefined && mayHaveCopy))
    return "see kv keyspace restore";
  if (newest === undefined) {
    const restore = `kv keyspace restore ${keyspace.name}`;
    return `no node that answers has a copy: run ${restore} --file BACKUP --force (with an archive, --archive LOCATION instead of --file), or lose the data with ${restore} --empty --force`;
  }
  const command = `${restoreCommandOf(survey.catalog, shard, newest.node)} --force`;
  return `of the nodes that answer, node ${newest.node} has the newest copy: keep its group-${shard.group}, and run ${command}`;
}

const rejected = "writes that add data are rejected, because";

/** Empty unless one of the `low` disks lacks inodes. */
function inodesText(survey: ShardSurvey, shard: Shard, low: readonly NodeId[]): string {
  const ids = nodesWith(survey, shard, "inodes_low").filter((id) => low.includes(id));
  return ids.length === 0 ? "" : ` (too few free inodes on ${nodesPhrase(ids)})`;
}

/** `low` are the voters whose disks are low or full. */
function lowVotersOf({ survey, shard }: CheckedShard, low: readonly NodeId[]): Fault {
  const full = nodesWith(survey, shard, "disk_full");
  const isFull = low.every((id) => full.includes(id));
  const disks = `the disk of ${nodesPhrase(low)} is ${isFull ? "full" : "almost full"}${inodesText(survey, shard, low)}`;
  if (writesByMajority(survey, shard)) {
    const advice =
      "free space there, or replace the node: add another one, give it the vote with kv member promote, and use kv member drain and kv member remove";
    return warning(
      "voter_disk_low",
      low,
      `${disks}, so writes depend on the other nodes; ${advice}`,
    );
  }
  const silent = silentVoters(survey, shard);
  const writing = shard.voters.filter(({ node }) => !full.includes(node) && !silent.includes(node));
  const start = silent.length > 0 ? `, or start ${nodesPhrase(silent)}` : "";
  // Only the leader knows whether the entries that a low disk has missed would fit on it.
  const rejectsAll = nodesWith(survey, shard, "rejects_all_writes").length > 0;
  const text =
    2 * writing.length > shard.voters.length && !rejectsAll
      ? `${rejected} ${disks}; free space there${start || ", or delete keys"}`
      : `all writes are rejected, because ${disks}; free space there${start}`;
  return problem("disk_low", low, text);
}

/** The leader rejects writes if no majority has room, and for its own size. */
function shortagesOf(checked: CheckedShard): Fault[] {
  const { survey, shard, keyspace } = checked;
  const low = nodesWith(survey, shard, "disk_low");
  const voters = low.filter((id) => votesOn(shard, id));
  const learners = low.filter((id) => !voters.includes(id));
  const leaders = nodesWith(survey, shard, "over_quota").filter(
    (id) => replicaOn(survey, shard, id)?.role === "leader",
  );
  const cramped = nodesWith(survey, shard, "no_room_for_snapshot");
  const quota = `delete keys, or raise it with kv keyspace set ${keyspace.name} --max-bytes SIZE`;
  return ofSomeNode(
    lowVotersOf(checked, voters),
    problem(
      "over_quota",
      leaders,
      `${rejected} the data on ${nodesPhrase(leaders)} is larger than the quota; ${quota}`,
    ),
    warning(
      "learner_disk_low",
      learners,
      `the disk of ${nodesPhrase(learners)} is almost full${inodesText(survey, shard, learners)}, so a learner may fall behind; free space there`,
    ),
    warning("no_room_for_snapshot", cramped, `${noRoomText(cramped)}; free space there`),
  );
}

/** Only a leader reports these conditions, because it deletes the keys. */
function expiryOf({ survey, shard, keyspace }: CheckedShard): Fault[] {
  const late = nodesWith(survey, shard, "expiry_late");
  const waiting = nodesWith(survey, shard, "dates_waiting");
  const resume = `kv dates resume${shard.group === 0 ? "" : ` --keyspace ${keyspace.name}`}`;
  return ofSomeNode(
    warning(
      "expiry_late",
      late,
      `expired keys are deleted more than ${sweepLateMsMax / 1_000} s late, so lists still show them; if this lasts, check the disk and the load of ${nodesPhrase(late)}`,
    ),
    warning(
      "dates_waiting",
      waiting,
      `keys do not expire at their dates, because the time of day is unknown on ${nodesPhrase(waiting)}, which needs the clocks of most voters of default; start these voters, or check the network`,
    ),
    warning(
      "dates_held",
      nodesWith(survey, shard, "dates_held"),
      `keys do not expire at their dates, because of a promotion with a clock that was ahead, or a restore or recovery with --hold-dates; ${resume} ends the hold, and deletes the keys whose dates have passed`,
    ),
  );
}

/** Damage is also reported during an outage, because it may be the reason. */
function damageOf({ survey, shard }: CheckedShard): Fault[] {
  const repairing = nodesWith(survey, shard, "repairing");
  const reports = [...survey.reports.keys()].map((id) => replicaOn(survey, shard, id));
  const named = new Set(reports.flatMap((report) => report?.differing ?? []));
  const differing = survey.topology.nodes.map(({ id }) => id).filter((id) => named.has(id));
  const damaged = `damaged data on ${nodesPhrase(repairing)}`;
  const hasIntactVoter = shard.voters.some(({ node }) => !repairing.includes(node));
  const differs = `the data on ${nodesPhrase(differing)} differs`;
  // A comparison names most voters only if no majority has equal data. All of these voters reject requests then.
  const isUndecided = reports.some(
    (report) =>
      2 *
        (report?.differing ?? []).filter((id) => shard.voters.some(({ node }) => node === id))
          .length >
      shard.voters.length,
  );
  const seeLogs = "see the logs of the nodes";
  return ofSomeNode(
    warning(
      "repairing",
      repairing,
      hasIntactVoter
        ? `${damaged} is being repaired from the other nodes`
        : `${damaged}, and no voter has an intact copy; ${seeLogs}`,
    ),
    isUndecided
      ? problem(
          "differs",
          differing,
          `requests are rejected, because ${differs}, and no majority decides; start the other voters, or ${seeLogs}`,
        )
      : warning("differs", differing, `${differs} from that of another replica; ${seeLogs}`),
  );
}

/** Replicas on nodes that are up. A replica that only takes the place of a working one is no finding, unless its snapshots fail. */
function lagsOf({ survey, shard, self }: CheckedShard): Fault[] {
  const up = [...survey.reports.keys()];
  const named = new Set(up.flatMap((id) => replicaOn(survey, shard, id)?.failing ?? []));
  const failures = up
    .filter((id) => named.has(id))
    .map((id) => {
      const text = `the replica on node ${id} has not caught up, because its snapshots fail repeatedly; see the log of the leader`;
      return problem("replica_behind", [id], text);
    });
  const serving = shard.voters.filter(({ node }) => isServing(survey, shard, node));
  if (serving.length >= shard.wanted.length) return failures;
  const lags = shard.wanted
    .filter((id) => up.includes(id) && !named.has(id) && !isServing(survey, shard, id))
    .map((id) => {
      const fault = id === self ? problem : warning;
      if (replicaOn(survey, shard, id) === undefined)
        return fault("replica_stopped", [id], `the replica on node ${id} does not run`);
      const isLeftBehind = nodesWith(survey, shard, "left_behind").includes(id);
      const why = isLeftBehind ? ": it fell behind, because its disk had no room" : " yet";
      const text = `the replica on node ${id} has not caught up${why}`;
      return { ...fault("replica_behind", [id], text), isLeftBehind };
    });
  return [...failures, ...lags];
}

function lossesOf({ survey, shard, keyspace: { replicas } }: CheckedShard): Fault[] {
  const { group, wanted } = shard;
  const members = wanted.filter((id) => nodeIn(survey.topology, id) !== undefined);
  if (group === 0 && members.length === 1 && survey.topology.nodes.length > 1) {
    const first = replicas === 1 ? "start or add nodes until two learners are up, and " : "";
    const text = `only 1 voter (${nodesPhrase(members)}), so the cluster stops with it; ${first}give two learners the vote with kv member promote`;
    return [warning("too_few_replicas", members, text)];
  }
  if (members.length < replicas) {
    const where = members.length === 0 ? "" : ` (${nodesPhrase(members)})`;
    const text =
      group === 0
        ? `only 2 voters${where}, so neither may fail; give a learner the vote with kv member promote`
        : `only ${members.length} of ${replicas} replicas${where}; add a node if none is free, and run kv rebalance`;
    return [warning("too_few_replicas", members, text)];
  }
  const down = wanted.filter((id) => !survey.reports.has(id));
  const separated = separatedVoters(survey, shard);
  return ofSomeNode(
    { ...warning("node_down", down, `fewer copies, because ${nodesAre(down, "down")}`), down },
    warning(
      "link_down",
      separated,
      `${nodesPhrase(separated)} cannot all reach each other; check the network between them`,
    ),
  );
}

/**
 * If all nodes that may have the keyspace are in one zone, or on one host, the operator knows the risk. On one host,
 * zones say nothing about the voters of group 0.
 */
function concentrationOf({ survey: { topology }, shard, keyspace }: CheckedShard): Fault[] {
  const { group, wanted } = shard;
  if (wanted.length === 1 || (group === 0 && isOnOneHost(topology))) return [];
  const nodes = wanted.flatMap((id) => nodeIn(topology, id) ?? []);
  const allowed = topology.nodes.filter((node) => mayHold(node, keyspace));
  // With an even number of voters, the loss of half of them stops the group too.
  const isEven = group === 0 && wanted.length >= 4 && wanted.length % 2 === 0;
  for (const kind of ["zone", "host"] as const) {
    const placeOf = (node: PlacementNode) => node[kind];
    const places = new Set(allowed.map(placeOf)).size;
    const crowded = majorityIn(kind, nodes, wanted.length - Number(isEven));
    const place = crowded[0]?.[kind];
    if (place === undefined || places < 2) continue;
    const where = place === null ? "the nodes without a zone have" : `${kind} ${place} has`;
    const down = allowed.filter(({ isUp }) => !isUp).map(({ id }) => id);
    const isShort = new Set(allowed.filter(({ isUp }) => isUp).map(placeOf)).size < 3;
    const first = isShort ? `start or replace ${nodesPhrase(down)}, and ` : "";
    const command = group === 0 ? "kv rebalance --votes" : "kv rebalance";
    const advice = places < 3 ? `use three ${kind}s` : `${first}run ${command}`;
    const ids = crowded.map(({ id }) => id);
    const fault = isEven
      ? "at least half of the votes; get an odd number of voters with kv member promote or remove, then"
      : "a majority of the replicas;";
    return [warning("concentrated", ids, `${where} ${fault} ${advice}`)];
  }
  return [];
}
