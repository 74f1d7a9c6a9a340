/** Presents group 0 as the only shard of the keyspace `default`, so that the checks of a shard apply to it too. */

import type { Configuration } from "../../../raft/configuration.ts";
import type { NodeId } from "../../../raft/entry.ts";
import { wantedVoters } from "../../../replica/members/member-change.ts";
import type { ReplicaReport, ReplicasReport } from "../../../replica/shards/replica-report.ts";
import {
  defaultKeyspace,
  emptyCatalog,
  recordOn,
  type Keyspace,
  type Shard,
} from "../../../state/catalog/catalog.ts";
import type { ShardSurvey } from "./shard-survey.ts";
import { nodeIn } from "../placement/topology.ts";

export interface DefaultSources {
  /** The committed configuration of group 0. */
  readonly configuration: Configuration;
  /** Whether the member runs with an empty data directory. */
  readonly isWiped: (id: NodeId) => boolean;
  /** Whether a connected member that has not reported counts as working. */
  readonly trustsSilence: boolean;
}

/** The reports of all nodes at one moment. */
export interface ClusterSurvey extends Omit<DefaultSources, "trustsSilence"> {
  readonly shards: ShardSurvey;
}

/** Stands for a late report, and for the report of a node whose replica of group 0 does not run. */
const assumed: ReplicaReport = {
  group: 0,
  role: "follower",
  term: 0,
  isCaughtUp: true,
  bytes: 0,
  commitIndex: 0,
};

/** Adds a report of working replicas for each connected node that has not reported in time. `trustsAll` includes the other nodes. */
export function withAssumedReports(survey: ShardSurvey, { trustsAll = false } = {}): ShardSurvey {
  const reports = new Map(survey.reports);
  const late: NodeId[] = [];
  for (const { id, isUp } of survey.topology.nodes) {
    if (!(isUp || trustsAll) || reports.has(id)) continue;
    late.push(id);
    const own = survey.catalog.shards.filter((shard) => recordOn(shard, id) !== undefined);
    reports.set(id, { replicas: own.map(({ group }) => ({ ...assumed, group })), problems: [] });
  }
  return { ...survey, reports, late };
}

export function defaultSurvey(survey: ShardSurvey, sources: DefaultSources): ShardSurvey {
  const { topology } = survey;
  const shard = defaultShard(sources.configuration, topology.clusterId);
  const keyspace: Keyspace = {
    id: shard.keyspace,
    name: defaultKeyspace,
    replicas: advisedVoters(shard, survey),
    maxBytes: null,
    zones: null,
    createdMs: 0,
    isDeleted: false,
  };
  const reports = new Map<NodeId, ReplicasReport>();
  for (const { id } of topology.nodes) {
    const replicas = replicasOn(survey, id, sources);
    const { unreachable = [] } = survey.reports.get(id) ?? {};
    if (replicas !== null) reports.set(id, { replicas, unreachable, problems: [] });
  }
  return {
    catalog: { ...emptyCatalog, keyspaces: [keyspace], shards: [shard] },
    topology,
    reports,
  };
}

/** One or two voters survive no failure, so learners should be promoted if that gives three voters. */
function advisedVoters({ wanted }: Shard, { topology }: ShardSurvey): number {
  const learners = topology.nodes.filter(({ id }) => !wanted.includes(id));
  if (wanted.length === 2 && learners.length > 0) return 3;
  const promotable = learners.filter(({ isUp, isDrained }) => isUp && !isDrained);
  return wanted.length === 1 && promotable.length >= 2 ? 3 : wanted.length;
}

/** Null if the node counts as down. */
function replicasOn(
  { reports, topology }: ShardSurvey,
  id: NodeId,
  { isWiped, trustsSilence }: DefaultSources,
): ReplicaReport[] | null {
  const report = reports.get(id);
  if (report !== undefined) return [report.ofDefault ?? assumed];
  if (nodeIn(topology, id)?.isUp) return trustsSilence ? [assumed] : null;
  return isWiped(id) ? [] : null;
}

/** Every member has a replica. The wanted ones are those that vote, or that will vote when they have caught up. */
function defaultShard(configuration: Configuration, clusterId: string): Shard {
  const replicas = configuration.members.map(({ id, incarnation, role }) => {
    return { node: id, incarnation, isRetired: false, role };
  });
  const voters = replicas.filter(({ role }) => role === "voter");
  return {
    group: 0,
    keyspace: 0,
    number: 0,
    clusterId,
    start: { index: 0, timeMs: 0, features: [] },
    wanted: wantedVoters(configuration),
    replicas,
    founders: voters,
    voters,
    revision: 1,
    isDeleted: false,
  };
}
