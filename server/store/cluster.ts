/** The part of the store's contract about the cluster itself: its members, its leader, and compaction. */

import * as v from "valibot";
import type { Result } from "./failure.ts";
import type { NodeId } from "../raft/entry.ts";
import {
  documented,
  frozenList,
  indexField,
  namedObject,
  natural,
  nodeIdField,
  optionalField,
  type ValueOf,
} from "./field.ts";

export interface ClusterPort {
  /** The current members. The read is linearizable. */
  members(): Promise<MembersAnswer>;
  /**
   * Changes one member, and resolves when the change is committed. `revision` is that of the members on which
   * the caller has decided. If they have changed since, the change fails. Without it, the change applies to the
   * current members.
   */
  changeMembers(change: MemberChange, revision?: number): Promise<MembersAnswer>;
  /** Transfers leadership to a voter, and resolves when it is the leader. `warning` says that it is too sick to stay the leader. */
  transferLeadership(
    to: NodeId,
  ): Promise<Result<{ readonly leader: NodeId; readonly warning?: string }>>;
  /**
   * Deletes the log and the change history of this node up to `revision`, or up to the last applied one. The
   * node keeps what it still needs itself. Other members are not affected: if one of them lacks deleted
   * entries, it gets a snapshot.
   */
  compact(revision?: number): Promise<CompactAnswer>;
}

export type MemberChange =
  /** Adds a learner. */
  | { readonly kind: "add"; readonly id: NodeId; readonly raft: string; readonly http: string }
  /** Replaces a member by a new directory. The cluster removes the old one, adds the new one and promotes it. */
  | { readonly kind: "replace"; readonly id: NodeId; readonly raft: string; readonly http: string }
  /** Changes the addresses of a member that has moved with its directory. */
  | { readonly kind: "update"; readonly id: NodeId; readonly raft: string; readonly http: string }
  /** Makes a learner a voter. */
  | { readonly kind: "promote"; readonly id: NodeId }
  | MemberRemoval;

export interface MemberRemoval {
  readonly kind: "remove";
  readonly id: NodeId;
  /** Removes the member even if it has replicas of keyspaces. */
  readonly isForced?: boolean;
}

export const memberProperties = {
  id: nodeIdField,
  role: documented(v.picklist(["voter", "learner"]), "A learner until its promotion is complete."),
  raft: v.string(),
  http: v.string(),
};

const memberJson = namedObject("Member", {
  ...memberProperties,
  incarnation: documented(
    v.nullish(v.string()),
    "Identifies the data directory of the member. Null until the member has connected for the first time.",
  ),
});
export type MemberInfo = ValueOf<typeof memberJson>;
export type ShownRole = MemberInfo["role"];

export const membersJson = namedObject("Members", {
  members: frozenList(memberJson),
  revision: documented(natural, "The revision of this list. A change can name it."),
  drained: optionalField(
    frozenList(nodeIdField),
    "With `drained`: the nodes that get no replicas.",
  ),
  warning: optionalField(
    v.string(),
    "After a removal: the data that may be lost, or that the node may still serve.",
  ),
});
export type MemberList = ValueOf<typeof membersJson>;
export type MembersAnswer = Result<MemberList>;

export type CompactAnswer = Result<ValueOf<typeof compactedJson>>;

/** The revisions and entries that a node has kept after a compaction. */
export const compactedJson = namedObject("Compacted", {
  nodeId: nodeIdField,
  revision: documented(indexField, "The revision up to which the caller wanted to delete."),
  oldestRevision: documented(indexField, "Changes after this revision can still be watched."),
  firstLogIndex: documented(indexField, "May be before `revision`: whole segments are deleted."),
  snapshotIndex: documented(indexField, "The state on disk includes all entries up to this one."),
});
