/** What a node tells the others about its replicas. It is a part of the node's report (`members/node-report.ts`). */

import * as v from "valibot";
import { decodeJson } from "../../base/json.ts";
import { shaped } from "../../protocol/peer-json.ts";
import type { NodeId } from "../../raft/entry.ts";
import type { LastEntry } from "../../state/catalog/last-entry.ts";
import { requestUse } from "../../state/port/stored-requests.ts";
import type { Replica } from "../loop/replica.ts";
import type { Replicas, KeptReplica } from "./replicas.ts";
import type { ReplicaStatus } from "../loop/replica-status.ts";
import { workOf } from "../loop/slices.ts";

const count = v.pipe(v.number(), v.safeInteger(), v.minValue(0));

const lastShape = v.object({ index: count, term: count });

const replicaShape = v.object({
  group: count,
  role: v.picklist(["leader", "follower", "candidate", "learner"]),
  term: count,
  isCaughtUp: v.boolean(),
  bytes: count,
  commitIndex: count,
  /** From the leader of one of several shards, once it has counted them. */
  keys: v.optional(count),
  /** From a leader with idempotency keys: the fields of `RequestUse`, without their names to keep the report small. */
  requests: v.optional(v.tuple([count, count, count, count])),
  /** From a leader: the other members, each with the last index that it has. */
  matches: v.optional(v.array(v.tuple([count, count]))),
  /** The end of its log. */
  last: v.optional(lastShape),
  /** The names of `checks` that hold. A later version may add names. */
  conditions: v.optional(v.array(v.string())),
  /** The members whose data differs, as the leader has told this replica. */
  differing: v.optional(v.array(count)),
  /** From a leader: it accepts all writes although a member lacks space. */
  writesByMajority: v.optional(v.boolean()),
  /** From a leader: the members whose snapshots have failed repeatedly. */
  failing: v.optional(v.array(count)),
});
export type ReplicaReport = v.InferOutput<typeof replicaShape>;

/** A directory with data that does not run, or that the catalog does not name. */
const keptShape = v.object({
  group: count,
  clusterId: v.string(),
  incarnation: v.string(),
  /** Left out if the log cannot be read. */
  last: v.optional(lastShape),
});
export type KeptReport = v.InferOutput<typeof keptShape>;

const replicasShape = v.object({
  replicas: v.array(replicaShape),
  /** The replica of group 0. */
  ofDefault: v.optional(replicaShape),
  /** The members to which the node has no connection, that are silent, or whose disks have stalled. */
  unreachable: v.optional(v.array(count)),
  /** The members whose wall clocks are ahead of this node. An empty list is left out. */
  clocksAhead: v.optional(v.array(count)),
  /** The largest lead of a log of the node over the time of day, rounded. 0 is left out. */
  logLeadMinutes: v.optional(count),
  /** The free space above the watermark. 0 if the disk is low. */
  spareBytes: v.optional(count),
  /** The size of the data for whose backups the node has room. */
  backupRoomBytes: v.optional(count),
  /** Set if the certificate of the HTTP port is near its end. */
  certificateWarning: v.optional(v.string()),
  /** The ids of the tokens near their end that programs use on the node. */
  endingTokens: v.optional(v.array(v.string())),
  /** The ids of the expired tokens that programs send to the node. */
  expiredTokens: v.optional(v.array(v.string())),
  /** True if the node runs with `--open`. Otherwise left out. */
  isOpenOnPurpose: v.optional(v.boolean()),
  problems: v.array(v.string()),
  /** The node is left behind, and serves no keyspace, because it could not copy the tokens and the catalog. */
  lacksControlRows: v.optional(v.boolean()),
  kept: v.optional(v.array(keptShape)),
  /** See `RemovalAge`. */
  removal: v.optional(v.object({ incarnation: v.string(), ageMs: count })),
});
export type ReplicasReport = v.InferOutput<typeof replicasShape>;

/** These keep a report below `reportBytesMax`. The log of the node has all problems. */
const [problemsMax, problemLengthMax, keptMax] = [8, 600, 64];

/** `defaultReplica` is the replica of group 0. `reaches` is true for this node, and for each node that is connected to it. */
export function reportOfReplicas(
  all: Pick<Replicas<KeptReplica>, "running" | "problems" | "keyCountOf" | "kept" | "removal">,
  defaultReplica: Replica | null,
  reaches: (id: NodeId) => boolean,
): ReplicasReport {
  const members = defaultReplica?.configuration.members ?? [];
  const { running, problems, kept, removal } = all;
  const clocksAhead = defaultReplica?.conditions.clocksAhead ?? [];
  const logLeadMinutes = Math.max(
    ...[{ replica: defaultReplica }, ...running.values()].map(leadMinutesOf),
  );
  return {
    replicas: [...running].flatMap(([group, { replica }]) => {
      const keys = all.keyCountOf(group);
      if (!replica) return [];
      return [
        { ...reportOf(group, replica), ...leaderPartOf(replica), ...(keys !== null && { keys }) },
      ];
    }),
    ...(defaultReplica !== null && {
      ofDefault: reportOf(0, defaultReplica),
      spareBytes: spareBytesOf([{ replica: defaultReplica }, ...running.values()]),
    }),
    unreachable: members
      .map(({ id }) => id)
      .filter(
        (id) =>
          !reaches(id) ||
          defaultReplica?.conditions.hasStalled(id) ||
          defaultReplica?.silentMembers.has(id),
      ),
    ...(clocksAhead.length > 0 && { clocksAhead }),
    ...(logLeadMinutes > 0 && { logLeadMinutes }),
    problems: problems.slice(0, problemsMax).map((text) => text.slice(0, problemLengthMax)),
    ...(kept.length > 0 && { kept: kept.slice(0, keptMax) }),
    ...(removal !== null && { removal }),
  };
}

function leadMinutesOf({ replica }: Pick<KeptReplica, "replica">): number {
  if (!replica || replica.machine.applied.appliedTimeMs === 0) return 0;
  const wallMs = replica.conditions.timeOfDayMs();
  return wallMs === null ? 0 : Math.round((replica.logTime.ms - wallMs) / 60_000);
}

/** The watermark grows with the replica, so the largest replica decides. */
function spareBytesOf(keepers: readonly Pick<KeptReplica, "replica">[]): number {
  const spare = keepers
    .flatMap(({ replica }) => replica?.info.disk ?? [])
    .map(({ room, freeBytes, neededBytes }) => (room === "ok" ? freeBytes - neededBytes : 0));
  return Math.max(0, Math.floor(Math.min(Number.MAX_SAFE_INTEGER, ...spare)));
}

function reportOf(group: number, replica: Replica): ReplicaReport {
  const { info, leadership } = replica;
  const { role, term } = leadership;
  const { commitIndex, dataBytes: bytes, differing, failing, isCaughtUp } = info;
  const conditions = conditionsOf(info, role === "leader" ? replica.expiryState : null);
  return {
    group,
    role,
    term,
    isCaughtUp,
    bytes,
    commitIndex,
    last: lastEntryOf(info),
    ...(conditions.length > 0 && { conditions }),
    ...(differing.length > 0 && { differing: [...differing] }),
    ...(info.writesByMajority && { writesByMajority: true }),
    ...(failing.length > 0 && { failing: [...failing] }),
  };
}

function leaderPartOf(replica: Replica): Pick<ReplicaReport, "requests" | "matches"> {
  const { configuration, info, leadership } = replica;
  if (leadership.role !== "leader") return {};
  const others = configuration.members.filter(({ id }) => id !== leadership.leaderId);
  const use = requestUse(replica.machine.requests, replica.logTime.ms);
  return {
    ...(use !== null && { requests: [use.count, use.bytes, use.firstFreeMs, use.allFreeMs] }),
    matches: others.map(({ id }) => [id, info.matchIndex(id) ?? 0]),
  };
}

export const lastEntryOf = ({ lastLogIndex, lastLogTerm }: Replica["info"]): LastEntry => ({
  index: lastLogIndex,
  term: lastLogTerm,
});

const carrierShape = v.object({ shards: v.optional(replicasShape) });

/** Reads the part `shards` of a node's report. */
export const replicasReportIn = (bytes: Uint8Array): ReplicasReport =>
  shaped(carrierShape, decodeJson(bytes))?.shards ?? { replicas: [], problems: [] };

/** Whether any replica of the node is left behind. */
export const hasLeftBehind = ({ replicas, ofDefault }: ReplicasReport): boolean =>
  [ofDefault, ...replicas].some((each) => each?.conditions?.includes("left_behind") === true);

/** Health reports a sweep that is later than this. */
export const sweepLateMsMax = 10_000;

/** Null unless the replica leads. */
type LeaderExpiry = Replica["expiryState"] | null;

/**
 * The faults of a replica, which only its own node can see. The report of a replica lists the conditions that hold, and
 * `server/domains/keyspaces/health/findings.ts` turns the faults into findings. Reports carry these names, so a name never changes.
 */
const checks = {
  /** The watermark grows with the replica, so the replicas on one disk can differ in this. */
  disk_low: ({ disk }) => disk.room !== "ok",
  disk_full: ({ disk }) => disk.room === "full",
  inodes_low: ({ lacksInodes }) => lacksInodes,
  left_behind: ({ isLeftBehind }) => isLeftBehind,
  rejects_all_writes: ({ rejectsAllWrites }) => rejectsAllWrites,
  over_quota: ({ isOverQuota }) => isOverQuota,
  no_room_for_snapshot: ({ lacksRoomForSnapshot }) => lacksRoomForSnapshot,
  sends_from_full_disk: ({ disk, sendsWithoutFile }) => disk.room === "full" && sendsWithoutFile,
  repairing: ({ repairs }) => repairs !== null,
  expiry_late: (_, expiry) => (expiry?.lateMs ?? 0) > sweepLateMsMax,
  dates_waiting: (_, expiry) => expiry?.dates === "waiting",
  dates_held: (_, expiry) => expiry?.dates === "held",
} satisfies Record<string, (info: ReplicaStatus, expiry: LeaderExpiry) => boolean>;

export type ReplicaCondition = keyof typeof checks;

const replicaConditions = Object.keys(checks) as ReplicaCondition[];

const conditionsOf = (info: ReplicaStatus, expiry: LeaderExpiry): string[] => [
  ...replicaConditions.filter((name) => checks[name](info, expiry)),
  ...workOf(info.dueSlices).map(({ condition }) => condition),
];
