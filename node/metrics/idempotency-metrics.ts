/** The metrics of idempotency keys: how many are stored, their size, and how far back they and their large results reach. */

import { gauge, type Metric, type Sample } from "../../server/api/metrics/metrics.ts";
import type { Replica } from "../../server/replica/loop/replica.ts";
import {
  dayLife,
  requestCount,
  shortLife,
  storedBytes,
  type RequestLife,
  type RequestQueue,
} from "../../server/state/keys/stored-requests.ts";
import { keyGrowthOf } from "../shards/idempotency-growth.ts";

export function idempotencyMetrics(replica: Pick<Replica, "machine" | "logTime">): Metric[] {
  const { requests } = replica.machine;
  const nowMs = replica.logTime.ms;
  const each = (value: (life: RequestLife) => number): Sample[] => [
    { labels: { life: "day" }, value: value(dayLife) },
    { labels: { life: "short" }, value: value(shortLife) },
  ];
  const ageSeconds = (queue: RequestQueue): number =>
    Math.max(0, Math.floor((nowMs - (requests.oldest(queue)?.timeMs ?? nowMs)) / 1_000));
  return [
    gauge(
      "kv_idempotency_keys",
      "Stored idempotency keys.",
      each(({ keys }) => requestCount(requests, keys)),
    ),
    gauge(
      "kv_idempotency_bytes",
      "About the bytes that stored idempotency keys and their results take in the database.",
      each((life) => storedBytes(requests, life)),
    ),
    gauge(
      "kv_idempotency_growth_bytes",
      "Further bytes that idempotency keys will take at the rate of the last 10 minutes.",
      keyGrowthOf(replica).remainingBytes,
    ),
    gauge(
      "kv_idempotency_oldest_key_seconds",
      "Age of the oldest stored idempotency key; 0 if there is none.",
      each(({ keys }) => ageSeconds(keys)),
    ),
    gauge(
      "kv_idempotency_oldest_result_seconds",
      "Age of the oldest large result that a repeated request can get; 0 if there is none.",
      each(({ results }) => ageSeconds(results)),
    ),
  ];
}
