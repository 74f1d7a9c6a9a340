/** The part of the contract about standbys: nodes that follow a cluster at a distance (`server/features/standby/`). */

import type { Index, Term } from "../raft/entry.ts";
import type { MemberInfo } from "./cluster.ts";
import type { Failure, Result } from "./failure.ts";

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
  source(isNewest: boolean): Promise<Result<{ readonly source: SourceInfo }>>;
  /** Streams committed entries, or a copy of the whole state. The body must be read or canceled. */
  follow(asked: FollowRequest): Promise<Result<{ readonly body: ReadableStream<Uint8Array> }>>;
  followers(): Promise<Result<{ readonly followers: readonly FollowerInfo[] }>>;
  /** Suspends or resumes a standby at this node, until the node restarts. Returns all standbys of this node. */
  changeFollower(
    change: FollowerChange,
  ): Promise<Result<{ readonly followers: readonly FollowerInfo[] }>>;
}

export interface FollowerChange {
  readonly name: string;
  readonly kind: "suspend" | "resume";
}

export interface SourceInfo {
  /** Null until the cluster has formed. */
  readonly clusterId: string | null;
  /** Whether requests need a token. A standby asks for one too, before the tokens arrive with the entries. */
  readonly asksForTokens: boolean;
  /** Whether the addresses of the members are for HTTPS. The source may be reached through its plain port. */
  readonly https: boolean;
  /** A copy costs the node some work, so another node should make it if this is the leader. */
  readonly isLeader: boolean;
  /** The newest entry that the node has applied. */
  readonly revision: Index;
  /** Missing if the token of the request may neither see the members nor read all keys. */
  readonly members?: readonly MemberInfo[];
  /** The data directories through which the entries come: that of this node, and those that it follows. */
  readonly directories: readonly string[];
  /** Set if this node was a standby and was promoted: the cluster that it followed, and its last entry here. */
  readonly origin: { readonly clusterId: string; readonly revision: Index } | null;
}

export type FollowRequest = FollowPosition & {
  /** The name of the standby for operators, such as `standby-1`. */
  readonly name: string;
  /** The IP address of the standby. Null if it is unknown. */
  readonly address: string | null;
  /** Maximum bytes in a second. Null: no limit. */
  readonly rateBytes: number | null;
};

/** Where a stream begins. */
export type FollowPosition =
  | { readonly kind: "entries"; readonly after: Index; readonly term: Term }
  /** `part`: bytes of this copy that the standby has already. */
  | {
      readonly kind: "copy";
      readonly part: { readonly id: number; readonly offset: number } | null;
    };

export interface FollowerInfo {
  readonly name: string;
  /** The IP address from which the standby has connected. Null if it is unknown. */
  readonly address: string | null;
  /** `suspended`: an operator of the source has interrupted the stream. The standby stays connected. */
  readonly state: "following" | "copying" | "suspended";
  /** Entries that were not sent to the standby yet. */
  readonly lagEntries: number;
  /** Milliseconds since the standby had been sent all entries. Null: never on this connection. */
  readonly lagMs: number | null;
}

/** What a standby does for its operators. On other nodes, every method fails with `conflict`. */
export interface StandbyPort {
  standby(): Promise<Result<{ readonly standby: StandbyInfo }>>;
  changeStandby(change: StandbyChange): Promise<Result<{ readonly standby: StandbyInfo }>>;
  /** Makes this node a cluster of its own. Fails with `conflict` if the source still answers, unless forced. */
  promote(isForced: boolean): Promise<Result<{ readonly promoted: Promoted }>>;
}

export const notStandby: Failure = {
  ok: false,
  code: "conflict",
  detail: "this node is not a standby; start one with --follow",
  outcome: "not_applied",
};

/**
 * - `connecting`: there is no connection to the source.
 * - `copying`: the node gets a copy of the whole state.
 * - `suspended`: an operator has interrupted the following.
 * - `off`: the following has ended for good.
 */
export type StandbyState = "connecting" | "copying" | "following" | "suspended" | "off";

export interface StandbyInfo {
  readonly state: StandbyState;
  readonly clusterId: string;
  /** The address of the source that is used, or that is tried next. */
  readonly source: string;
  /** Why there is no connection. Null if there is one. */
  readonly problem: string | null;
  /** The newest entry of the source that this node has heard of. */
  readonly sourceRevision: Index;
  readonly revision: Index;
  /** Entries up to `sourceRevision` that are not applied here. */
  readonly lagEntries: number;
  /** False if the source may have entries that this node has not heard of, so that `lagEntries` is too low. */
  readonly lagKnown: boolean;
  /** Milliseconds since this node had the newest state of the source. Null: never since the start. */
  readonly lagMs: number | null;
  readonly receivedBytes: number;
  /** Copies of the whole state since the start of the process. */
  readonly copies: number;
  /** Maximum bytes in a second. Null: no limit. */
  readonly rateBytes: number | null;
}

export type StandbyChange =
  | { readonly kind: "suspend" | "resume" | "off" }
  | { readonly kind: "rate"; readonly rateBytes: number | null };

export interface Promoted {
  readonly clusterId: string;
  /** The last entry of the source that the new cluster has. */
  readonly revision: Index;
}
