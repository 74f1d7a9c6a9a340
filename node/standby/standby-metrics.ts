/** The metrics of a standby, and those of a node about its standbys. */

import { counter, gauge, type Metric } from "../../server/api/metrics/metrics.ts";
import type { FollowerInfo, StandbyInfo } from "../../server/store/standby.ts";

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
  ];
}

export const followerMetrics = (
  followers: readonly FollowerInfo[],
  sentBytes: number,
): Metric[] => [
  gauge(
    "kv_follower_lag_entries",
    "Entries that were not sent to a connected standby yet.",
    followers.map(({ name, lagEntries }) => ({ labels: { follower: name }, value: lagEntries })),
  ),
  counter("kv_follower_sent_bytes_total", "Bytes sent to standbys.", sentBytes),
];
