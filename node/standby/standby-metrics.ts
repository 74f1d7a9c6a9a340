/** The metrics of a standby, and those of a node about its standbys and archives. */

import { counter, gauge, type Metric } from "../../server/api/metrics/metrics.ts";
import {
  shownNameOf,
  type FollowedShardInfo,
  type FollowerInfo,
  type StandbyInfo,
} from "../../server/store/standby.ts";
import type { ArchiveLag } from "../../server/domains/standby/archives.ts";

const connected: readonly StandbyInfo["state"][] = ["following", "copying"];

export function standbyMetrics(standby: StandbyInfo): Metric[] {
  const { state, lagEntries, lagMs, receivedBytes, copies } = standby;
  const isConnected = connected.includes(state);
  return [
    gauge("kv_standby_connected", "1 if the source sends its entries.", isConnected ? 1 : 0),
    gauge(
      "kv_standby_suspended",
      "1 if an operator has suspended or ended the following.",
      state === "suspended" || state === "off" ? 1 : 0,
    ),
    gauge("kv_standby_lag_entries", "Known entries that are not applied here.", lagEntries),
    ...(lagMs === null ? [] : [gauge("kv_standby_lag_seconds", "Age of the data.", lagMs / 1_000)]),
    counter("kv_standby_received_bytes_total", "Bytes of entries and copies.", receivedBytes),
    counter("kv_standby_copies_total", "Copies of all data since the start.", copies),
    ...followedShardMetrics(standby),
  ];
}

function followedShardMetrics({ shards = [], missingKeyspaces = [] }: StandbyInfo): Metric[] {
  if (shards.length + missingKeyspaces.length === 0) return [];
  const each = (valueOf: (info: FollowedShardInfo) => number | null) =>
    shards.flatMap((info) => {
      const [{ keyspace, shard }, value] = [info, valueOf(info)];
      return value === null ? [] : [{ labels: { keyspace, shard }, value }];
    });
  return [
    gauge(
      "kv_standby_missing_keyspaces",
      "Keyspaces that a promotion would lack.",
      missingKeyspaces.length,
    ),
    gauge(
      "kv_standby_shard_connected",
      "1 if the source sends the entries of the shard.",
      each(({ state }) => (connected.includes(state) ? 1 : 0)),
    ),
    gauge(
      "kv_standby_shard_lag_entries",
      "Known entries of the shard that are not applied here.",
      each(({ lagEntries }) => lagEntries),
    ),
    gauge(
      "kv_standby_shard_lag_seconds",
      "Age of the data of the shard.",
      each(({ lagMs }) => lagMs && lagMs / 1_000),
    ),
    counter(
      "kv_standby_shard_received_bytes_total",
      "Bytes of entries and copies of the shard.",
      each(({ receivedBytes }) => receivedBytes),
    ),
  ];
}

/**
 * Prometheus keeps only one of two samples with equal labels. Two streams have one name if a standby has
 * connected again before its old connection has ended. The later stream then gets a number.
 */
function lagSamples(followers: readonly FollowerInfo[]) {
  const counts = new Map<string, number>();
  return followers.map((each) => {
    const { keyspace, shard = 0, lagEntries } = each;
    const follower = shownNameOf(each, followers);
    const labels = { follower, ...(keyspace !== undefined && { keyspace, shard }) };
    const key = JSON.stringify(labels);
    const connection = (counts.get(key) ?? 0) + 1;
    counts.set(key, connection);
    return { labels: { ...labels, ...(connection > 1 && { connection }) }, value: lagEntries };
  });
}

export const followerMetrics = (
  followers: readonly FollowerInfo[],
  sentBytes: number,
): Metric[] => [
  gauge(
    "kv_follower_lag_entries",
    "Entries that were not sent to a connected standby yet.",
    lagSamples(followers),
  ),
  counter("kv_follower_sent_bytes_total", "Bytes sent to standbys.", sentBytes),
];

export const archiveMetrics = (lags: readonly ArchiveLag[]): Metric[] => [
  gauge(
    "kv_archive_lag_seconds",
    "Time for which an archive may lack writes.",
    lags.map(({ location, lagMs }) => ({ labels: { archive: location }, value: lagMs / 1_000 })),
  ),
  gauge(
    "kv_archive_problem_seconds",
    "Time for which an archiver has failed at some of its work.",
    lags.map(({ location, problemMs }) => ({
      labels: { archive: location },
      value: problemMs / 1_000,
    })),
  ),
  gauge(
    "kv_archive_gap_end_time_seconds",
    "End of the last gap of an archive, in seconds since 1970.",
    lags.flatMap(({ location, gap }) =>
      gap ? { labels: { archive: location }, value: gap.toMs / 1_000 } : [],
    ),
  ),
];
