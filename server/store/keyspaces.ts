/** The contract for managing keyspaces and the places of their replicas. `server/domains/keyspaces` implements it. */

import * as v from "valibot";
import type { NodeId } from "../raft/entry.ts";
import type { Failure, Result } from "./failure.ts";
import {
  documented,
  frozenList,
  namedObject,
  natural,
  nodeIdField,
  nullableText,
  optionalField,
  type ValueOf,
} from "./field.ts";

export interface KeyspacePort {
  list(): Promise<Result<{ readonly keyspaces: readonly KeyspaceInfo[] }>>;
  /** Asks the nodes that have the replicas. */
  show(name: string): Promise<Result<KeyspaceDetails>>;
  /** All that `show`, `moves` and `health` say, from one survey. Needs no leader of group 0. */
  overview(): Promise<Result<KeyspaceOverview>>;
  /** Resolves when each shard has a leader, or after some seconds with the state `forming`. */
  create(name: string, settings: KeyspaceSettings & ShardSettings): Promise<Result<KeyspaceInfo>>;
  /** Resolves before replicas have moved. */
  set(name: string, settings: KeyspaceSettings): Promise<Result<KeyspaceInfo>>;
  /** Resolves when the keyspace can take no more writes, or after some seconds with the state `deleting`. */
  remove(name: string): Promise<Result<KeyspaceInfo>>;
  /** Resolves before replicas have moved. */
  rebalance(isDryRun: boolean, movesVotes?: boolean): Promise<Result<MovePlan>>;
  /** Resolves before replicas have moved. `isDrained: false` lets the node get replicas again. */
  drain(id: NodeId, isDrained: boolean): Promise<Result<MovePlan>>;
  moves(): Promise<Result<PendingMoves>>;
  /** Resolves before the new replicas are deleted. */
  cancelMoves(selection: MoveSelection): Promise<Result<MovePlan>>;
  /** Needs no leader of group 0. */
  health(): Promise<Result<KeyspaceHealth>>;
  /** Needs no leader of group 0. */
  repair(): Promise<Result<RepairState>>;
  /** Null turns self-repair off. */
  setRepair(afterMs: number | null): Promise<Result<RepairState>>;
  /** Without `evictsLeaders`, a maintenance that has begun keeps its setting. */
  setMaintenance(
    id: NodeId,
    isInMaintenance: boolean,
    evictsLeaders?: boolean,
  ): Promise<Result<RepairState>>;
}

/** Without `keyspace`, all shards are selected. */
export interface MoveSelection {
  readonly keyspace?: string | undefined;
  readonly shard?: number | undefined;
}

const withoutKeyspaces = async (): Promise<Failure> => ({
  ok: false,
  code: "not_implemented",
  detail: "this cluster has only the keyspace default",
});

/** The port of a node that cannot have replicas, such as a simulated one. */
export const noKeyspaces: KeyspacePort = {
  list: withoutKeyspaces,
  show: withoutKeyspaces,
  create: withoutKeyspaces,
  set: withoutKeyspaces,
  remove: withoutKeyspaces,
  rebalance: withoutKeyspaces,
  drain: withoutKeyspaces,
  moves: withoutKeyspaces,
  cancelMoves: withoutKeyspaces,
  health: withoutKeyspaces,
  repair: withoutKeyspaces,
  setRepair: withoutKeyspaces,
  setMaintenance: withoutKeyspaces,
  overview: withoutKeyspaces,
};

/** A setting that is left out stays as it is, or gets its default. */
export interface KeyspaceSettings {
  readonly replicas?: number | undefined;
  readonly maxBytes?: number | null | undefined;
  readonly zones?: readonly string[] | null | undefined;
}

/** Only a new keyspace takes these. Default: one shard, and for several the depth 2. */
export interface ShardSettings {
  readonly shards?: number | undefined;
  readonly shardDepth?: number | undefined;
}

const nodeList = frozenList(nodeIdField);
const sentences = frozenList(v.string());

export const keyspaceJson = namedObject("Keyspace", {
  name: v.string(),
  id: documented(natural, "A keyspace that is created again has another id."),
  state: v.picklist(["forming", "ready", "moving", "missing", "deleting", "deleted"]),
  lostShards: optionalField(
    frozenList(natural),
    "With `missing`: shards that lost their majority for good.",
  ),
  shardCount: optionalField(natural, "The number of shards, if there are several."),
  shardDepth: optionalField(natural, "With `shardCount`: the number of segments in a shard key."),
  replicas: natural,
  maxBytes: documented(v.nullable(natural), "The quota. Null if there is none."),
  zones: documented(v.nullable(sentences), "The zones that may have replicas. Null for all."),
  nodes: documented(nodeList, "The nodes that should have replicas, or that delay the deletion."),
  createdMs: natural,
  warning: optionalField(
    v.string(),
    "After a deletion: removed nodes may still serve it, or an archive may lack its last writes.",
  ),
});
export type KeyspaceInfo = ValueOf<typeof keyspaceJson>;

const replicaJson = namedObject("Replica", {
  node: nodeIdField,
  zone: nullableText,
  role: documented(
    v.picklist(["leader", "follower", "candidate", "learner", "absent", "down"]),
    "`absent`: the node answers, but its replica does not run.",
  ),
  isWanted: documented(v.boolean(), "False for a replica that is about to be deleted."),
  lag: documented(v.nullable(natural), "Committed entries that it lacks. Null if unknown."),
  isBehind: optionalField(v.boolean(), "True if it lacks entries, and has not caught up lately."),
  isLate: optionalField(
    v.boolean(),
    "True if its node has not reported in time, but does not count as down. `role` is only assumed then.",
  ),
  bytes: documented(v.nullable(natural), "The size that the quota counts."),
  lastIndex: optionalField(natural, "If the shard has no leader: the last entry of its log."),
  lastTerm: optionalField(natural, "The term of that entry. The newest replica has the highest."),
});
export type ReplicaInfo = ValueOf<typeof replicaJson>;

const idempotencyKeysJson = namedObject("IdempotencyKeys", {
  count: natural,
  bytes: documented(natural, "About their part of the size, with their results."),
  firstFreeMs: documented(natural, "The time until the life of the first one ends."),
  allFreeMs: documented(natural, "The time until the life of the last one ends."),
});

const shardJson = namedObject("Shard", {
  shard: natural,
  group: documented(natural, "The replicas are in directories named `group-` and this number."),
  leader: v.nullable(nodeIdField),
  hasMajority: v.boolean(),
  keys: optionalField(natural, "For one of several shards, once its leader has counted them."),
  idempotencyKeys: optionalField(idempotencyKeysJson, "Left out if the leader stores none."),
  replicas: frozenList(replicaJson),
});
export type ShardInfo = ValueOf<typeof shardJson>;

export const keyspaceDetailsJson = namedObject("KeyspaceDetails", {
  ...keyspaceJson.entries,
  shards: frozenList(shardJson),
});
export type KeyspaceDetails = ValueOf<typeof keyspaceDetailsJson>;

const moveFields = {
  keyspace: v.string(),
  shard: natural,
  shardCount: keyspaceJson.entries.shardCount,
  from: documented(nodeList, "The nodes that lose their replica."),
  to: documented(nodeList, "The nodes that get one."),
};

const plannedMoveJson = namedObject("PlannedMove", {
  ...moveFields,
  leader: documented(v.nullable(nodeIdField), "The new leader. Null if it stays."),
});
export type PlannedMove = ValueOf<typeof plannedMoveJson>;

export const movePlanJson = namedObject("MovePlan", {
  moves: frozenList(plannedMoveJson),
  notes: documented(sentences, "What the plan leaves out, and what else is to do."),
});
export type MovePlan = ValueOf<typeof movePlanJson>;

const pendingMoveJson = namedObject("PendingMove", {
  ...moveFields,
  obstacle: documented(nullableText, "Why the move cannot go on. Null if it can."),
});
export type PendingMove = ValueOf<typeof pendingMoveJson>;

const pendingLeaderJson = namedObject("PendingLeader", {
  keyspace: v.string(),
  shard: natural,
  leader: documented(nodeIdField, "The node that should lead."),
});
export type PendingLeader = ValueOf<typeof pendingLeaderJson>;

export const pendingMovesJson = namedObject("Moves", {
  moves: frozenList(pendingMoveJson),
  leaders: optionalField(
    frozenList(pendingLeaderJson),
    "The other shards whose planned leader runs, and does not lead yet.",
  ),
});
export type PendingMoves = ValueOf<typeof pendingMovesJson>;

const findingJson = namedObject("Finding", {
  cause: documented(v.string(), "As in the metric `kv_finding`."),
  nodes: nodeList,
  keyspace: optionalField(v.string(), "Absent if the finding is about no keyspace."),
  shard: optionalField(natural, "Absent if the finding is about no single shard."),
  subject: optionalField(v.string(), "Tells findings apart that are about no keyspace."),
});
export type FindingIdentity = ValueOf<typeof findingJson>;

export const keyspaceHealthJson = namedObject("KeyspaceHealth", {
  problems: documented(
    sentences,
    "Shards that do not serve or reject writes, and replicas of this node that lag.",
  ),
  warnings: documented(sentences, "Risks, and directories that an operator has to look at."),
  notes: optionalField(
    sentences,
    "Recent decisions of self-repair, and advice. They are no faults.",
  ),
  down: optionalField(
    frozenList(namedObject("DownNodes", { line: v.string(), nodes: nodeList })),
    "Each problem or warning that calls nodes down, with these nodes.",
  ),
  lines: optionalField(
    frozenList(namedObject("FindingLine", { line: v.string(), findings: frozenList(findingJson) })),
    "Each problem or warning that has a cause, with its findings.",
  ),
});
export type KeyspaceHealth = ValueOf<typeof keyspaceHealthJson>;

const repairDecisionJson = namedObject("RepairDecision", {
  atMs: natural,
  node: documented(nodeIdField, "The node that was down."),
  text: v.string(),
});

export const repairJson = namedObject("Repair", {
  afterMs: documented(
    v.nullable(natural),
    "A node that is down this long is repaired. Null: never.",
  ),
  maintenance: documented(nodeList, "The nodes under maintenance."),
  evicted: optionalField(
    nodeList,
    "The nodes that leaders are kept off. Absent if there are none.",
  ),
  waits: documented(sentences, "Why the nodes that are down are not repaired yet."),
  decisions: documented(frozenList(repairDecisionJson), "The last decisions, the oldest first."),
});
export type RepairState = ValueOf<typeof repairJson>;

const placeJson = namedObject("ReplicaPlace", {
  id: nodeIdField,
  zone: nullableText,
  isUp: v.boolean(),
  isDrained: v.boolean(),
});

/** The optional fields are those of `KeyspaceOverview`. */
export const keyspaceListJson = namedObject("Keyspaces", {
  keyspaces: frozenList(
    namedObject("ListedKeyspace", {
      ...keyspaceJson.entries,
      shards: optionalField(frozenList(shardJson), "With `details`."),
    }),
  ),
  nodes: optionalField(frozenList(placeJson), "With `details`: all members."),
  moves: optionalField(frozenList(pendingMoveJson), "With `details`: as in `/v1/moves`."),
  problems: optionalField(sentences, "With `details`: as in `/v1/health`."),
  warnings: optionalField(sentences, "With `details`: as in `/v1/health`."),
  notes: optionalField(sentences, "With `details`: as in `/v1/health`."),
});

export interface KeyspaceOverview extends KeyspaceHealth {
  readonly keyspaces: readonly KeyspaceDetails[];
  readonly nodes: readonly ValueOf<typeof placeJson>[];
  readonly moves: readonly PendingMove[];
}

/** Nodes that may stop together: the members whose peer addresses have one host, or the members of one zone. */
export interface FailureDomain {
  readonly kind: "host" | "zone";
  readonly name: string;
}
