/**
 * The faults of a replica that only its own node can find. The report of a replica lists the conditions that hold, and
 * `server/features/keyspaces/findings.ts` turns them into findings. Reports carry these names, so a name never changes.
 */

import type { ReplicaStatus } from "../loop/replica-status.ts";

const checks = {
  /** The watermark grows with the replica, so the replicas on one disk can differ in this. */
  disk_low: ({ disk }) => disk.room !== "ok",
  over_quota: ({ isOverQuota }) => isOverQuota,
  no_room_for_snapshot: ({ lacksRoomForSnapshot }) => lacksRoomForSnapshot,
  repairing: ({ repairs }) => repairs !== null,
} satisfies Record<string, (info: ReplicaStatus) => boolean>;

export type ReplicaCondition = keyof typeof checks;

const replicaConditions = Object.keys(checks) as ReplicaCondition[];

export const conditionsOf = (info: ReplicaStatus): ReplicaCondition[] =>
  replicaConditions.filter((name) => checks[name](info));
