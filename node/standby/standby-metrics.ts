/** The metrics of a standby, and those of a node about its standbys. */

import { counter, gauge, type Metric } from "../../server/api/metrics/metrics.ts";
import type { FollowedShardInfo, FollowerInfo, StandbyInfo } from "../../server/store/standby.ts";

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

export const followerMetrics = (
  followers: readonly FollowerInfo[],
  sentBytes: number,
): Metric[] => [
  gauge(
    "kv_follower_lag_entries",
    "Entries that were not sent to a connected standby yet.",
    followers.map(({ name, keyspace, shard = 0, lagEntries }) => ({
      labels: { follower: name, ...(keyspace !== undefined && { keyspace, shard }) },
      value: lagEntries,
    })),
  ),
  counter("kv_follower_sent_bytes_total", "Bytes sent to standbys.", sentBytes),
];
