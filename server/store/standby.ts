/** The part of the contract about standbys: nodes that follow a cluster at a distance (`server/domains/standby/`). */

import * as v from "valibot";
import type { Index, Term } from "../raft/entry.ts";
import type { MemberInfo } from "./cluster.ts";
import { conflict, type Failure, type Result } from "./failure.ts";
import {
  documented,
  frozenList,
  indexField,
  natural,
  nullableText,
  openObject,
  optionalField,
  type ValueOf,
} from "./field.ts";
import { sourceStateJson } from "./archive.ts";

/**
 * Minimum of the limit for the bytes in a second. Below it, the pauses between two messages would look like a broken
 * connection.
 */
export const rateBytesMin = 64 << 10;
/** Maximum of that limit: a terabyte. */
export const rateBytesMax = 1e12;

/** What a node offers to its standbys. */
export interface SourcePort {
  /** `isNewest`: the revision includes every entry that was committed before the call. This needs a leader. */
  source(isNewest: boolean, withState?: boolean): Promise<Result<{ readonly source: SourceInfo }>>;
  /** Streams committed entries, or a copy of the whole state. The body must be read or canceled. */
  follow(asked: FollowRequest): Promise<Result<{ readonly body: ReadableStream<Uint8Array> }>>;
  followers(): Promise<FollowersAnswer>;
  /** Suspends or resumes a standby at this node, also beyond a restart. Returns all standbys of this node. */
  changeFollower(change: FollowerChange): Promise<FollowersAnswer>;
  /** Stores the report in the cluster, so that its health warns if the standby stops. */
  reportStandby(report: StandbyReport): Promise<Result<object>>;
}

/** The beginning of the names of the elections with the reports of standbys. The cluster's id, `/` and the standby's name follow. */
export const standbyElections = "kv-standby/";
/** Time between two reports of a standby. */
export const standbyReportMs = 20_000;
/** Minimum time between two stored reports of a standby, unless the second one begins a pause. */
export const reportSpacingMs = standbyReportMs / 4;
/** Maximum number of keyspaces in a report. */
export const reportedLacksMax = 16;

export interface StandbyReport {
  /** See `fullNameOf`. */
  readonly name: string;
  /** An operator has suspended or ended the following, so no further report is due. */
  readonly isPaused: boolean;
  /** The keyspaces that the standby should follow, and of which it has no current copy. */
  readonly lacks: readonly string[];
}

export interface FollowerChange {
  readonly name: string;
  readonly kind: "suspend" | "resume";
}

export const sourceJson = openObject({
  clusterId: documented(nullableText, "Null until the cluster has formed."),
  // A standby asks for one too, before the tokens arrive with the entries.
  asksForTokens: documented(v.boolean(), "Whether requests need a token."),
  // The source may be reached through its plain port.
  https: documented(v.boolean(), "Whether the addresses of the members are for HTTPS."),
  isLeader: documented(v.boolean(), "A copy costs some work, so the leader should not make it."),
  revision: documented(indexField, "The newest entry that the node has applied."),
  directories: documented(frozenList(v.string()), "Its data directory, and those that it follows."),
  group: optionalField(
    natural,
    "Of a shard: its group. A shard that is restored gets another one.",
  ),
  atMs: optionalField(
    v.number(),
    "With the parameter `newest`: the agreed time of day, if it is known.",
  ),
  state: optionalField(sourceStateJson, "With the parameter `state` and the right `admin`."),
  origin: v.nullable(v.looseObject({})),
  members: v.optional(v.array(v.unknown())),
});

export interface SourceInfo extends Omit<ValueOf<typeof sourceJson>, "members" | "origin"> {
  /** Missing if the token of the request may neither see the members nor read all keys. */
  readonly members?: readonly MemberInfo[];
  /** Set if this node was a standby and was promoted: the cluster that it followed, and its last entry here. */
  readonly origin: { readonly clusterId: string; readonly revision: Index } | null;
}

export interface FollowerRequest {
  /** The name of the standby for operators, such as `standby-1`. */
  readonly name: string;
  /** The id of the standby's data directory. */
  readonly directory?: string | undefined;
  /** The IP address of the standby. Null if it is unknown. */
  readonly address: string | null;
  /** Maximum bytes in a second. Null: no limit. */
  readonly rateBytes: number | null;
}

export type FollowRequest = FollowPosition & FollowerRequest;

/** Where a stream begins. */
export type FollowPosition =
  | { readonly kind: "entries"; readonly after: Index; readonly term: Term }
  /** `part`: bytes of this copy that the standby has already. */
  | {
      readonly kind: "copy";
      readonly part: { readonly id: number; readonly offset: number } | null;
    };

const lagMs = v.nullable(v.number());

export const followerJson = openObject({
  name: v.string(),
  directory: optionalField(
    v.string(),
    "The id of the standby's data directory. It tells standbys of one name apart.",
  ),
  keyspace: optionalField(v.string(), "Missing for the stream of the keyspace `default`."),
  shard: optionalField(natural, "The shard of `keyspace` that this stream has."),
  address: documented(v.nullish(v.string()), "The IP address of the standby. Null: unknown."),
  state: documented(
    v.picklist(["following", "copying", "suspended"]),
    "`suspended`: an operator of the source has interrupted the stream. The standby stays connected.",
  ),
  lagEntries: documented(natural, "Entries that were not sent to the standby yet."),
  lagMs: documented(lagMs, "Time since it had been sent all. Null: never on this connection."),
});
export type FollowerInfo = ValueOf<typeof followerJson>;

/** The header in which a standby sends the id of its data directory. */
export const standbyDirectoryHeader = "X-KV-Standby-Directory";

/** The name that selects one standby, even if others have the same `--nodeid`: `standby-1.3fa85f64`. */
export const fullNameOf = ({ name, directory }: Pick<FollowerInfo, "name" | "directory">): string =>
  directory === undefined ? name : `${name}.${directory.slice(0, 8)}`;

/** The name of a standby among `all`: its full name if another standby has its short one. */
export function shownNameOf(follower: FollowerInfo, all: readonly FollowerInfo[]): string {
  const { name, directory } = follower;
  const isShared = all.some((other) => other.name === name && other.directory !== directory);
  return isShared ? fullNameOf(follower) : name;
}

export type FollowersAnswer = Result<{ readonly followers: readonly FollowerInfo[] }>;

/** What a standby does for its operators. On other nodes, every method fails with `conflict`. */
export interface StandbyPort {
  standby(): Promise<Result<StandbyInfo>>;
  changeStandby(change: StandbyChange): Promise<Result<StandbyInfo>>;
  /**
   * Makes this node a cluster of its own. Fails with `conflict` if the source still answers, if keyspaces are missing, or if
   * messages between shards may be lost. Each parameter skips one of these checks.
   */
  promote(
    isForced: boolean,
    acceptsMissing?: boolean,
    acceptsLoss?: boolean,
  ): Promise<Result<Promoted>>;
}

export const notStandby: Failure = conflict("this node is not a standby; start one with --follow");

/**
 * - `connecting`: there is no connection to the source.
 * - `copying`: the node gets a copy of the whole state.
 * - `suspended`: an operator has interrupted the following.
 * - `off`: the following has ended for good.
 */
const standbyStates = ["connecting", "copying", "following", "suspended", "off"] as const;
export type StandbyState = (typeof standbyStates)[number];

/** Says that a standby does not have these keyspaces. */
export const lackOfStandby = (names: readonly string[]): string =>
  `this standby lacks the keyspace${names.length > 1 ? "s" : ""} ${names.join(", ")}`;

/** Says what a promotion can do to the messages in these keyspaces. `names` is empty if they are not known yet. */
export const messageWarningOf = (names: readonly string[]): string =>
  `the shards of ${names.join(", ") || "a keyspace"} may end at different instants on this standby; ` +
  "after a promotion, a recent message or job between objects of two shards may be lost, count twice, or count without its sender's change; " +
  "if the source was not idle and fully copied, check sums over objects, or restore a backup of the source";

const messageWarning = optionalField(
  v.string(),
  "Set if a keyspace has several shards: a promotion can lose or double a message between them.",
);

const missingKeyspaces = optionalField(
  frozenList(v.string()),
  "The keyspaces of the source of which this node lacks a shard, if there are any.",
);

const streamFields = {
  state: v.picklist(standbyStates),
  source: documented(v.string(), "The address of the source that is used, or that is tried next."),
  problem: documented(nullableText, "Why there is no connection. Null if there is one."),
  sourceRevision: documented(indexField, "The source's newest entry that this node has heard of."),
  revision: indexField,
  lagEntries: documented(natural, "Entries up to `sourceRevision` that are not applied here."),
  lagMs: documented(lagMs, "Time since it had the newest state. Null: never since the start."),
  lagKnown: optionalField(v.boolean(), "False if the source may have more than `sourceRevision`."),
  receivedBytes: natural,
  copies: documented(natural, "Copies of the whole state since the start of the process."),
};

const followedShardJson = openObject({ keyspace: v.string(), shard: natural, ...streamFields });
export type FollowedShardInfo = ValueOf<typeof followedShardJson>;
/** How far a standby is with one group of its source. */
export type StreamProgress = Omit<FollowedShardInfo, "keyspace" | "shard">;

/** The fields of a stream concern the keyspace `default`. */
export const standbyJson = openObject({
  ...streamFields,
  clusterId: v.string(),
  rateBytes: documented(v.nullable(natural), "Maximum bytes in a second. Null: no limit."),
  shards: optionalField(frozenList(followedShardJson), "The followed shards, if there are any."),
  missingKeyspaces,
  messageWarning,
});
export type StandbyInfo = ValueOf<typeof standbyJson>;

export type StandbyChange =
  | { readonly kind: "suspend" | "resume" | "off" }
  | { readonly kind: "rate"; readonly rateBytes: number | null };

export const promotedJson = v.object({
  clusterId: v.string(),
  revision: documented(indexField, "The last entry of the source that the new cluster has."),
  missingKeyspaces,
  messageWarning,
  warning: optionalField(
    v.string(),
    "The source has, or may have, entries that the new cluster lacks. Or dates are held, because the clock was ahead.",
  ),
});
export type Promoted = ValueOf<typeof promotedJson>;
