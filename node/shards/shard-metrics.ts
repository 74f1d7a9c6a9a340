/** The metrics `kv_shard_*`. All other metrics of a node mean group 0. */

import {
  counter,
  gauge,
  histogramSamples,
  type Metric,
  type Sample,
} from "../../server/api/metrics/metrics.ts";
import { isInPlace, nameOfShard } from "../../server/domains/keyspaces/placement/catalog-views.ts";
import type { Topology } from "../../server/domains/keyspaces/placement/placement.ts";
import { nodeIn } from "../../server/domains/keyspaces/placement/topology.ts";
import type { Replica } from "../../server/replica/loop/replica.ts";
import type { Replicas, KeptReplica } from "../../server/replica/shards/replicas.ts";
import { votesOn, type Catalog, type Shard } from "../../server/state/catalog/catalog.ts";
import { requestUse } from "../../server/state/port/stored-requests.ts";
import { keyGrowthOf } from "./idempotency-growth.ts";

export interface ShardFigures {
  readonly catalog: Catalog;
  readonly replicas: Pick<Replicas<KeptReplica>, "running" | "problems">;
  /** Null unless this node leads group 0. Only that node lists all shards, so that each has one series. */
  readonly topology: Topology | null;
  /** The requests that this node has relayed. */
  readonly relayed: number;
}

export function shardMetrics({ catalog, replicas, topology, relayed }: ShardFigures): Metric[] {
  const { running, problems } = replicas;
  const shards = catalog.shards.filter(({ isDeleted }) => !isDeleted);
  if (shards.length === 0 && problems.length === 0) return [];
  const labelsOf = (shard: Shard) => {
    return { keyspace: nameOfShard(catalog, shard), shard: String(shard.number) };
  };
  const samples = (valueOf: (shard: Shard) => number | boolean | null): Sample[] =>
    shards.flatMap((shard) => {
      const value = valueOf(shard);
      if (value === null) return [];
      return [{ labels: labelsOf(shard), value: Number(value) }];
    });
  const own = (valueOf: (replica: Replica) => number | boolean | null): Sample[] =>
    samples(({ group }) => {
      const replica = running.get(group)?.replica;
      return replica ? valueOf(replica) : null;
    });
  return [
    gauge(
      "kv_shard_leader_known",
      "1 if the replica knows a leader.",
      own(({ leadership }) => leadership.leaderId !== null),
    ),
    gauge(
      "kv_shard_leads",
      "1 if the replica is the leader.",
      own(({ leadership }) => leadership.role === "leader"),
    ),
    counter(
      "kv_shard_leader_changes_total",
      "Elections in the shard.",
      own(({ measures }) => measures.leaderChanges),
    ),
    gauge(
      "kv_shard_caught_up",
      "1 if the replica has caught up with its leader.",
      own(({ info }) => info.isCaughtUp),
    ),
    gauge(
      "kv_shard_applied_index",
      "Last log entry applied to the replica.",
      own(({ appliedIndex }) => appliedIndex),
    ),
    gauge(
      "kv_shard_pending_writes",
      "Writes that wait for their result.",
      own(({ pendingWriteCount }) => pendingWriteCount),
    ),
    counter(
      "kv_shard_log_syncs_total",
      "Syncs of the replica's log.",
      own(({ measures }) => measures.logSync.counts.reduce((sum, count) => sum + count)),
    ),
    {
      name: "kv_shard_commit_duration_seconds",
      type: "histogram",
      help: "Time from a client's write on this replica until it is committed and applied.",
      samples: shards.flatMap((shard) => {
        const replica = running.get(shard.group)?.replica;
        return replica ? histogramSamples(replica.measures.commit, labelsOf(shard)) : [];
      }),
    },
    counter("kv_shard_relayed_requests_total", "Requests that this node has relayed.", relayed),
    gauge(
      "kv_shard_data_bytes",
      "Size of the data, as the quota counts it.",
      own(({ info }) => info.dataBytes),
    ),
    gauge(
      "kv_shard_idempotency_bytes",
      "About the bytes that idempotency keys and their results take in the replica.",
      own(({ machine, logTime }) => requestUse(machine.requests, logTime.ms)?.bytes ?? 0),
    ),
    gauge(
      "kv_shard_idempotency_growth_bytes",
      "Further bytes that idempotency keys will take at the rate of the last 10 minutes.",
      own((replica) => keyGrowthOf(replica).remainingBytes),
    ),
    gauge(
      "kv_shard_keys",
      "On the leader of a shard: its keys.",
      samples(({ group }) => {
        const { replica, store } = running.get(group) ?? {};
        return replica?.leadership.role === "leader" ? (store?.keyCount ?? null) : null;
      }),
    ),
    gauge(
      "kv_shard_quota_bytes",
      "The quota, or the shard's share of it, if there is one.",
      own(({ info }) => info.quotaBytes),
    ),
    gauge(
      "kv_shard_directory_problems",
      "Directories of replicas that are damaged or unknown.",
      problems.length,
    ),
    ...(topology === null ? [] : clusterMetrics(catalog, topology, samples)),
  ];
}

function clusterMetrics(
  catalog: Catalog,
  topology: Topology,
  samples: (valueOf: (shard: Shard) => number | boolean) => Sample[],
): Metric[] {
  const votingCount = (shard: Shard): number =>
    shard.clusterId === topology.clusterId
      ? shard.voters.filter(({ node }) => votesOn(shard, node) && nodeIn(topology, node)?.isUp)
          .length
      : 0;
  return [
    gauge(
      "kv_shard_replicas_wanted",
      "The replicas that the shard should have.",
      samples((shard) => catalog.keyspaces.find(({ id }) => id === shard.keyspace)?.replicas ?? 0),
    ),
    gauge(
      "kv_shard_replicas_voting",
      "The voters of the shard that are connected and have their directory.",
      samples(votingCount),
    ),
    gauge(
      "kv_shard_majority_connected",
      "1 if most voters of the shard are connected.",
      samples((shard) => 2 * votingCount(shard) > shard.voters.length),
    ),
    gauge(
      "kv_shard_moving",
      "1 while the replicas are not on the wanted nodes.",
      samples((shard) => !isInPlace(shard)),
    ),
  ];
}
