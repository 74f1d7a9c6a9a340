/**
 * Predicts the space that idempotency keys will take. Only time deletes a key with a day's life, so a program that writes
 * steadily with such keys fills the disk for two days. The prediction assumes
 * that keys keep arriving at the rate of the last `windowMs`, so it warns long before writes are rejected.
 */

import type { Replica } from "../../server/replica/loop/replica.ts";
import {
  dayLife,
  indexedRequestBytes,
  requestCount,
  type RequestPosition,
  type RequestReader,
} from "../../server/state/port/stored-requests.ts";
import { byteSizeText } from "../../server/store/format/byte-size.ts";
import { StateDamaged } from "../../storage/tables/state-damaged.ts";

const windowMs = 10 * 60_000;
const hourMs = 60 * 60_000;
/** A few writes by hand are no reason for a warning. */
const growthBytesMin = 1 << 20;

export interface KeyGrowth {
  readonly hourlyBytes: number;
  /** The bytes that are added until keys expire as fast as they arrive. */
  readonly remainingBytes: number;
}

const noGrowth: KeyGrowth = { hourlyBytes: 0, remainingBytes: 0 };

type GrowingNode = {
  readonly machine: Pick<Replica["machine"], "requests">;
  readonly logTime: Pick<Replica["logTime"], "ms">;
};

/** Large results and keys with a short life are left out, because their space is bounded. */
export function keyGrowthOf({ machine: { requests }, logTime }: GrowingNode): KeyGrowth {
  const { keys } = dayLife;
  const [oldest, newest] = [requests.oldest(keys), requests.newest(keys)];
  if (oldest === null || newest === null || requestCount(requests, keys) < 2) return noGrowth;
  const bytesAfter = ({ number, bytesEver }: RequestPosition): number =>
    newest.bytesEver - bytesEver + (newest.number - number) * indexedRequestBytes;
  try {
    const recentBytes = bytesAfter(lastBefore(requests, logTime.ms - windowMs, [oldest, newest]));
    const finalBytes = (recentBytes * keys.lifeMs) / windowMs;
    return {
      hourlyBytes: (recentBytes * hourMs) / windowMs,
      remainingBytes: Math.max(0, finalBytes - bytesAfter(oldest)),
    };
  } catch (error) {
    // Metrics and health must still work on a node with a damaged record. The check of the database finds the damage.
    if (error instanceof StateDamaged) return noGrowth;
    throw error;
  }
}

/** The last record that is not newer than `timeMs`, or else the oldest record. */
function lastBefore(
  requests: RequestReader,
  timeMs: number,
  [before, after]: [RequestPosition, RequestPosition],
): RequestPosition {
  if (after.timeMs <= timeMs) return after;
  while (before.timeMs <= timeMs && after.number - before.number > 1) {
    const middle = requests.at(before.number + Math.floor((after.number - before.number) / 2));
    if (middle === null) break;
    if (middle.timeMs <= timeMs) before = middle;
    else after = middle;
  }
  return before;
}

export interface GrowingReplica {
  /** Such as `keyspace mail`. */
  readonly name: string;
  readonly replica: GrowingNode & {
    readonly info: Pick<Replica["info"], "disk" | "dataBytes" | "quotaBytes">;
  };
}

const advice = "in programs that write often, use idempotency keys that begin with kv-10m-";

/** The warnings of `kv health`. `replicas` are all replicas on the disk of one node. */
export function growthWarnings(self: number, replicas: readonly GrowingReplica[]): string[] {
  const growths = replicas.map((each) => ({ ...each, ...keyGrowthOf(each.replica) }));
  const warnings = growths.flatMap(({ name, replica: { info }, ...growth }) => {
    const leftBytes = (info.quotaBytes ?? Infinity) - info.dataBytes;
    if (growth.remainingBytes < Math.max(growthBytesMin, leftBytes)) return [];
    return [`${name}: ${growthText(growth, "quota", leftBytes)}; ${advice}, or raise the quota`];
  });
  const disk = replicas[0]?.replica.info.disk;
  if (disk === undefined) return warnings;
  const all = {
    hourlyBytes: growths.reduce((sum, each) => sum + each.hourlyBytes, 0),
    remainingBytes: growths.reduce((sum, each) => sum + each.remainingBytes, 0),
  };
  const leftBytes = disk.freeBytes - disk.neededBytes;
  // The free space that a node needs grows with its database, so only half of the rest is available.
  if (all.remainingBytes < Math.max(growthBytesMin, leftBytes / 2)) return warnings;
  return [
    `node ${self}: ${growthText(all, "disk", leftBytes)}; ${advice}, or add space`,
    ...warnings,
  ];
}

function growthText(growth: KeyGrowth, limit: string, leftBytes: number): string {
  const [hourly, remaining, left] = [growth.hourlyBytes, growth.remainingBytes, leftBytes].map(
    (bytes) => byteSizeText(Math.max(0, bytes)),
  );
  return (
    `idempotency keys arrive at ${hourly} an hour, and at this rate take ${remaining} more within two days; ` +
    `the ${limit} has ${left} left before writes are rejected`
  );
}
