/** The configuration of the cluster: its members, their roles and addresses, and the features in force. */

import { assert, unreachable } from "../base/assert.ts";
import { nodeId, type NodeId } from "./entry.ts";

/**
 * - `learner`: receives the log, but does not vote or count for commits (thesis §4.2.1).
 * - `promoted`: still counts as a learner. When this role is committed, the next change makes the member a
 *   voter.
 * - `voter`: votes and counts for commits.
 *
 * A learner becomes a voter with two entries, because every node must know the voters from its log alone.
 * The first entry is committed by a majority without the new voter. The second takes effect when it is in a
 * log.
 *
 * With one entry, the member would have to count from the moment when the entry is committed. If the leader
 * fails then, the other nodes may not know whether the entry was committed, and could wait forever for the
 * node that knows.
 */
export type MemberRole = "voter" | "promoted" | "learner";

export interface Member {
  readonly id: NodeId;
  readonly role: MemberRole;
  /** Address of the peer port, `host:port`. */
  readonly raft: string;
  /** Address of the HTTP port, `host:port`. */
  readonly http: string;
  /**
   * Random id of the member's data directory. A node whose directory was deleted has a new one. Empty for a
   * learner that has not connected yet.
   */
  readonly incarnation: string;
}

/** Maximum number of members. More would not fit into a handshake. Usual clusters have three to seven. */
export const membersMax = 64;
/** Maximum characters of an address or an incarnation. */
const textLengthMax = 256;
/** Maximum number of retired incarnations. If there are more, the oldest is removed. Its node then counts as new, and has no vote until it is added. */
export const retiredMax = 64;
/** Maximum number of features in force. */
const featuresMax = 256;

/**
 * Members are sorted by id, and ids are unique. There is at least one voter. No member's incarnation is
 * retired.
 */
export interface Configuration {
  /** Index of the configuration's entry. 0 for the configuration with which the cluster was formed. */
  readonly revision: number;
  readonly members: readonly Member[];
  /**
   * Incarnations that were members and must not become members again, oldest first. They are part of the
   * configuration, so that they are valid from the entry that removes the member, and no longer if that
   * entry is truncated.
   */
  readonly retired: readonly string[];
  /**
   * Replacements for members that were removed, each with the role that it will have in the end. The leader
   * adds a successor as a learner, and promotes it when it has caught up. At most one for each id.
   */
  readonly successors: readonly Member[];
  /**
   * Names of the features in force from this entry on, sorted. Missing if there are none, because versions
   * without features write it so. A feature is never removed. `server/replica/members/features.ts` explains
   * features.
   */
  readonly features?: readonly string[];
}

/** The newest configuration in the log, and the newest one that is committed. */
export interface Configurations {
  readonly current: Configuration;
  readonly committed: Configuration;
}

/** Makes a configuration. Sorts the members, and throws if an invariant of `Configuration` does not hold. */
export function configuration(
  members: readonly Member[],
  rest: Partial<Omit<Configuration, "members">> = {},
): Configuration {
  const { revision = 0, retired = [], successors = [], features = [] } = rest;
  const sorted = [...members].sort((a, b) => a.id - b.id);
  assert(sorted.length <= membersMax, "a configuration has a bounded number of members");
  assert(
    retired.length <= retiredMax,
    "a configuration has a bounded number of retired incarnations",
  );
  assert(successors.length <= membersMax, "a configuration has a bounded number of successors");
  assert(features.length <= featuresMax, "a configuration has a bounded number of features");
  for (let i = 1; i < sorted.length; i++) {
    assert(sorted[i - 1]?.id !== sorted[i]?.id, "a member is listed once");
  }
  assert(
    sorted.some((member) => member.role === "voter"),
    "a configuration has a voter",
  );
  const isRetired = ({ incarnation }: Member): boolean => retired.includes(incarnation);
  assert(!sorted.some(isRetired), "a retired incarnation is not a member");
  const found = { revision, members: sorted, retired, successors };
  return features.length === 0 ? found : { ...found, features: [...new Set(features)].sort() };
}

export const voters = (config: Configuration): NodeId[] =>
  config.members.filter((member) => member.role === "voter").map((member) => member.id);

export const learners = (config: Configuration): NodeId[] =>
  config.members.filter((member) => member.role === "learner").map((member) => member.id);

/** Whether another node could be the leader, and send this node the entries that it has lost. */
export const hasOtherVoter = ({ members }: Configuration, self: NodeId): boolean =>
  members.some(({ id, role }) => role === "voter" && id !== self);

export const memberOf = (config: Configuration, id: NodeId): Member | undefined =>
  config.members.find((member) => member.id === id);

/**
 * Whether a leader may propose `after` while `before` is in force. Only one member may change, so that the
 * old and the new majorities have a node in common (thesis §4.1). In detail:
 *
 * - At most one member is added, removed or changed. If none is, the successors or the features change.
 * - New addresses of several members count as one change, because they change no majority.
 * - A new voter was `promoted` before.
 * - The incarnation of a member changes only while it is a learner.
 * - An incarnation that is no longer a member is retired.
 * - No feature is removed.
 */
export function isSingleChange(before: Configuration, after: Configuration): boolean {
  const { features: oldFeatures = [] } = before;
  const { features = [] } = after;
  if (!oldFeatures.every((name) => features.includes(name))) return false;
  const ids = new Set([...before.members, ...after.members].map((member) => member.id));
  let changes = 0;
  let hasMoves = false;
  for (const id of ids) {
    const [old, now] = [memberOf(before, id), memberOf(after, id)];
    if (old && now && isSameMember(old, now)) continue;
    if (old && now && isSameMember({ ...old, raft: now.raft, http: now.http }, now)) {
      hasMoves = true;
      continue;
    }
    changes++;
    if (now && !mayBecome(now.role, old?.role)) return false;
    if (old?.incarnation === now?.incarnation) continue;
    const isVoterReplaced = old && now && (old.role !== "learner" || now.role !== "learner");
    const isForgotten = old && old.incarnation !== "" && !after.retired.includes(old.incarnation);
    if (isVoterReplaced || isForgotten) return false;
  }
  if (hasMoves) changes++;
  const isOther = before.successors !== after.successors || features.length > oldFeatures.length;
  return changes === 1 || (changes === 0 && isOther);
}

function mayBecome(role: MemberRole, before: MemberRole | undefined): boolean {
  switch (role) {
    case "learner":
      return true;
    case "promoted":
      return before === "learner";
    case "voter":
      return before === "voter" || before === "promoted";
    default:
      return unreachable(role);
  }
}

const isSameMember = (a: Member, b: Member): boolean =>
  a.role === b.role && a.incarnation === b.incarnation && a.raft === b.raft && a.http === b.http;

/**
 * Encodes as JSON, because configurations are rare and small, and JSON is readable in a hex dump of the
 * log.
 */
export const encodeConfiguration = (config: Configuration): Uint8Array =>
  new TextEncoder().encode(JSON.stringify(config));

/** Throws if the bytes are not a valid configuration. */
export function decodeConfiguration(data: Uint8Array): Configuration {
  const value: unknown = JSON.parse(new TextDecoder("utf-8", { fatal: true }).decode(data));
  assert(typeof value === "object" && value !== null, "a configuration is an object");
  const { revision, members, retired, successors, features } = value as Record<string, unknown>;
  assert(Number.isSafeInteger(revision), "a configuration has a revision");
  assert(
    Array.isArray(retired) && retired.every(isText),
    "retired incarnations are a list of texts",
  );
  return configuration(decodeMembers(members), {
    revision: revision as number,
    retired,
    successors: decodeMembers(successors),
    features: decodeFeatures(features),
  });
}

/** Throws if `value` is not a list of names. Returns an empty list for undefined. */
export function decodeFeatures(value: unknown): readonly string[] {
  if (value === undefined) return [];
  assert(Array.isArray(value) && value.every(isText), "features are a list of names");
  return value;
}

/** Throws if `value` is not a list of members in the form of JSON. */
export function decodeMembers(value: unknown): Member[] {
  assert(Array.isArray(value), "members are a list");
  return value.map(decodeMember);
}

const isText = (value: unknown): value is string =>
  typeof value === "string" && value.length <= textLengthMax;

function decodeMember(value: unknown): Member {
  assert(typeof value === "object" && value !== null, "a member is an object");
  const { id, role, raft, http, incarnation } = value as Record<string, unknown>;
  assert(typeof id === "number" && Number.isInteger(id), "a member's id is an integer");
  assert(id > 0 && id < 2 ** 32, "a member's id is from 1 to 2^32 - 1");
  assert(role === "voter" || role === "promoted" || role === "learner", "a member has a role");
  assert(isText(raft) && isText(http), "a member has two addresses");
  assert(isText(incarnation), "a member has an incarnation");
  return { id: nodeId(id), role, raft, http, incarnation };
}
