/** Limits connections by the file descriptors of the process, so that some remain for files. */

import { readSystemFile } from "./system-file.ts";

/** Descriptors that are reserved for the log, the database, the reads of all histories, the other nodes and the runtime. */
const reservedMax = 128;
/** Further descriptors for each replica of a shard, with a snapshot under way, and for each member after the usual ones. */
const [perReplica, perMember, usualMembers] = [12, 2, 16];
/** The minimum number of connections, even if there are few descriptors. */
const connectionsMin = 16;

interface DescriptorUse {
  readonly replicas: number;
  readonly members: number;
}

/** The limit of this process; null if the system does not provide it. */
export function descriptorsMax(): number | null {
  const match = /^Max open files\s+(\d+)/m.exec(readSystemFile("/proc/self/limits") ?? "");
  return match ? Number(match[1]) : null;
}

/**
 * The maximum number of open connections: `wanted`, or fewer if there are not enough descriptors. If
 * connections used all descriptors, the node could not open the next file of its log, and would end.
 */
export function connectionsWithin(
  wanted: number,
  descriptors = descriptorsMax(),
  use: DescriptorUse = { replicas: 0, members: 0 },
): number {
  if (descriptors === null) return wanted;
  return Math.max(connectionsMin, Math.min(wanted, descriptors - reservedFor(use)));
}

const reservedFor = ({ replicas, members }: DescriptorUse): number =>
  reservedMax + perReplica * replicas + perMember * Math.max(0, members - usualMembers);

/** Why the process cannot have that many replicas. Null if it can. */
export function descriptorShortage(
  use: DescriptorUse,
  descriptors = descriptorsMax(),
): string | null {
  const needed = reservedFor(use) + connectionsMin;
  if (descriptors === null || needed <= descriptors) return null;
  return `this process may open only ${descriptors} files; raise its limit (ulimit -n) to 65536, and start it again`;
}
