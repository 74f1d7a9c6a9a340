/**
 * Computes the next configuration. Raft changes one member at a time, so a request of the operator may take several
 * steps. Each function makes one step, or returns why it is impossible. The remaining steps are recorded in the
 * configuration, by the role `promoted` and by `successors`, so that any later leader continues:
 *
 *     add         learner
 *     promote     learner -> promoted -> voter      the second step follows when the first is committed
 *     remove      the member is gone; its data directory is *retired* and never accepted again
 *     replace     remove, add a learner, promote it when it has caught up
 *     hand over   a voter becomes a learner, and another learner is promoted when it has caught up
 *
 * A wiped node is replaced in the same way, without a request of the operator: it asks to join with a new data directory,
 * and the old one is retired (`admitNewcomer`).
 */

import type { MemberChange } from "../../store/cluster.ts";
import { membersMaxOf } from "./features.ts";
import { isAddressText } from "../../socket/address.ts";
import {
  configuration,
  memberOf,
  retiredMax,
  voters,
  type Configuration,
  type Member,
  type MemberRole,
} from "../../raft/configuration.ts";
import type { NodeId } from "../../raft/entry.ts";

/** A data directory that asks to join, with the addresses that its node has sent. */
export interface Newcomer {
  readonly id: NodeId;
  readonly incarnation: string;
  readonly raft: string;
  readonly http: string;
}

/** A newcomer's request to join, as the leader remembers it. */
export interface JoinRequest extends Newcomer {
  /**
   * Incarnation that the configuration had for this id when the newcomer asked; null if none. Only that one may be
   * retired for the newcomer: the configuration may name another one by now.
   */
  readonly insteadOf: string | null;
  /** The newcomer has asked for `takeInMs`, and the member with its id was not connected all that time. */
  readonly hasWaited: boolean;
}

/** The learner `to` takes over the vote of the member `id`, which stays a member. Self-repair and a rebalance ask for it. */
export interface VoteHandover {
  readonly kind: "handOver";
  readonly id: NodeId;
  readonly to: NodeId;
}

export type ConfigurationChange = MemberChange | VoteHandover;

/** The next configuration, or why the change is impossible. */
export type Changed =
  | { readonly ok: true; readonly next: Configuration }
  | { readonly ok: false; readonly detail: string };

const impossible = (detail: string): Changed => ({ ok: false, detail });

const unknown = (id: NodeId): Changed => impossible(`node ${id} is not a member`);

/** Returns the first step of a requested change. `newcomer` is the request to join of the same id, if there is one. */
export function changed(
  before: Configuration,
  change: ConfigurationChange,
  newcomer: Newcomer | null,
): Changed {
  const { id } = change;
  const member = memberOf(before, id);
  switch (change.kind) {
    case "add":
      return addLearner(before, placeFor(change, newcomer));
    case "update":
      return member ? relocate(before, [change]) : unknown(id);
    case "promote":
      return member ? promote(before, id) : unknown(id);
    case "remove":
      return member || isAwaited(before, id) ? retire(before, id, null) : unknown(id);
    case "replace":
      if (!member) return unknown(id);
      return replace(before, { ...placeFor(change, newcomer), role: finalRole(before, member) });
    case "handOver":
      return member ? handOver(before, member, change.to) : unknown(id);
  }
}

/** The members that vote, or that will vote when they have caught up. */
export const wantedVoters = ({ members, successors }: Configuration): NodeId[] => [
  ...new Set([...members, ...successors].flatMap(({ id, role }) => (role === "learner" ? [] : id))),
];

/**
 * The old vote ends first. In the other order, three voters with one down would be four for a moment, and would need
 * all three that run.
 */
function handOver(before: Configuration, member: Member, to: NodeId): Changed {
  const [heir, wanted] = [memberOf(before, to), wantedVoters(before)];
  if (heir === undefined) return unknown(to);
  if (!wanted.includes(member.id)) return impossible(`node ${member.id} has no vote`);
  if (wanted.includes(to)) return impossible(`node ${to} has a vote already`);
  const rest = others(before.members, member.id);
  if (!rest.some(({ role }) => role === "voter"))
    return impossible(`node ${member.id} is the only voter`);
  const members = [...rest, { ...member, role: "learner" as const }];
  const successors = [
    ...others(without(before, member.id), to),
    { ...heir, role: "voter" as const },
  ];
  return { ok: true, next: configuration(members, { ...before, successors }) };
}

/** The role that a successor inherits. The member may itself be a successor that still waits for its vote. */
const finalRole = (config: Configuration, { id }: Member): MemberRole =>
  wantedVoters(config).includes(id) ? "voter" : "learner";

/** The new member. If a newcomer with these addresses waits, the member gets its incarnation at once. */
function placeFor(
  { id, raft, http }: Omit<Newcomer, "incarnation">,
  newcomer: Newcomer | null,
): Member {
  const isThere = newcomer !== null && newcomer.id === id && newcomer.raft === raft;
  const incarnation = isThere ? newcomer.incarnation : "";
  return { id, role: "learner", raft, http, incarnation };
}

const isAwaited = (config: Configuration, id: NodeId): boolean =>
  config.successors.some((successor) => successor.id === id);

const others = (members: readonly Member[], id: NodeId): readonly Member[] =>
  members.filter((member) => member.id !== id);

/** Every new member starts as a learner. */
function addLearner(before: Configuration, newcomer: Member): Changed {
  const { id, incarnation } = newcomer;
  const known = memberOf(before, id);
  if (known?.incarnation === "") {
    return impossible(
      `node ${id} is a member already, and has not started yet; use update to correct its addresses`,
    );
  }
  if (known) return impossible(`node ${id} is a member already; use replace`);
  const membersMax = membersMaxOf(before);
  if (before.members.length >= membersMax) {
    return impossible(`a cluster has at most ${membersMax} members; remove one first`);
  }
  const problem = addressProblem(before, newcomer);
  if (problem !== null) return impossible(problem);
  if (before.retired.includes(incarnation)) {
    return impossible(
      `the data directory of node ${id} was removed and cannot join again; the log of that node says what to do`,
    );
  }
  const members = [...before.members, { ...newcomer, role: "learner" as const }];
  return { ok: true, next: configuration(members, before) };
}

/** A member with its addresses. */
export type Place = Pick<Member, "id" | "raft" | "http">;

/** Returns why `member` cannot have its addresses; null if it can. */
function addressProblem(before: Configuration, { id, raft, http }: Place): string | null {
  // The request may come from another node, so the text is not checked yet, and the log keeps it for good.
  const wrong = [raft, http].find((text) => !isAddressText(text));
  if (wrong !== undefined) return `${JSON.stringify(wrong)} is not an address; write HOST:PORT`;
  const own = [raft, http].map(comparable);
  if (own[0] === own[1]) return `${raft} is given for peers and for HTTP; use two different ports`;
  const taken = others(before.members, id).find((member) =>
    [member.raft, member.http].some((address) => own.includes(comparable(address))),
  );
  return taken ? `node ${taken.id} has one of these addresses; use others` : null;
}

/** Changes the addresses of members. They keep their data directories, their roles and their votes. */
export function relocate(before: Configuration, places: readonly Place[]): Changed {
  const moved = (member: Member): Member => {
    const { raft, http } = places.find(({ id }) => id === member.id) ?? member;
    return { ...member, raft, http };
  };
  const members = before.members.map(moved);
  for (const place of places) {
    const problem = addressProblem({ ...before, members }, place);
    if (problem !== null) return impossible(problem);
  }
  return {
    ok: true,
    next: configuration(members, { ...before, successors: before.successors.map(moved) }),
  };
}

const comparable = (address: string): string => address.toLowerCase();

export function promote(before: Configuration, id: NodeId): Changed {
  const learner = memberOf(before, id);
  if (learner?.role === "voter") return impossible(`node ${id} is a voter already`);
  if (learner?.role !== "learner") return impossible(`node ${id} is being promoted`);
  const members = [...others(before.members, id), { ...learner, role: "promoted" as const }];
  return { ok: true, next: configuration(members, { ...before, successors: without(before, id) }) };
}

/** The second step of a promotion. */
const enfranchise = (before: Configuration, promoted: Member): Configuration =>
  configuration([...others(before.members, promoted.id), { ...promoted, role: "voter" }], before);

/** Removes a member for good. The next steps add `successor`. */
export function retire(before: Configuration, id: NodeId, successor: Member | null): Changed {
  const rest = others(before.members, id);
  if (!rest.some(({ role }) => role === "voter")) {
    return impossible(`node ${id} is the only voter; promote another member first`);
  }
  const gone = memberOf(before, id)?.incarnation ?? "";
  const retired = gone === "" ? before.retired : [...before.retired, gone].slice(-retiredMax);
  const successors = [...without(before, id), ...(successor ? [successor] : [])];
  return { ok: true, next: configuration(rest, { ...before, retired, successors }) };
}

/** Removes the member with the id of the newcomer, if the newcomer could be added after that. */
function replace(before: Configuration, newcomer: Member): Changed {
  const removal = retire(before, newcomer.id, newcomer);
  if (!removal.ok) return removal;
  const addition = addLearner(removal.next, newcomer);
  return addition.ok ? removal : addition;
}

/** Gives a data directory to a learner that was added before its machine started. */
function identify(before: Configuration, { id, incarnation }: Newcomer): Changed {
  const learner = memberOf(before, id);
  if (learner?.incarnation !== "") return impossible(`node ${id} has a data directory already`);
  const members = [...others(before.members, id), { ...learner, incarnation }];
  return { ok: true, next: configuration(members, before) };
}

/** Removes the successor: it has reached its role, or its data directory was retired. */
export const settle = (before: Configuration, id: NodeId): Changed => ({
  ok: true,
  next: configuration(before.members, { ...before, successors: without(before, id) }),
});

const without = (config: Configuration, id: NodeId): readonly Member[] =>
  others(config.successors, id);

/** The leader's knowledge about the nodes. The automatic steps depend on it. */
export interface LeaderView {
  /** Recent requests to join, from data directories that the configuration does not name. */
  readonly joinRequests: readonly JoinRequest[];
  isConnected(id: NodeId): boolean;
  /** The member answers, and lacks few log entries. */
  isCaughtUp(id: NodeId): boolean;
  /** Whether a majority of these voters answers. */
  isMajorityThere(ids: readonly NodeId[]): boolean;
}

/**
 * Returns the next automatic step: it completes a promotion, adds or promotes a successor, or replaces a wiped member.
 * Null if there is none, or if it is not due yet.
 */
export function nextStep(before: Configuration, view: LeaderView): Configuration | null {
  const promoted = before.members.find(({ role }) => role === "promoted");
  if (promoted) return enfranchise(before, promoted);
  for (const successor of before.successors) {
    const step = followSuccessor(before, successor, view);
    if (step?.ok) return step.next;
  }
  for (const request of view.joinRequests) {
    const step = admitNewcomer(before, request, view);
    if (step?.ok) return step.next;
  }
  return null;
}

function followSuccessor(
  before: Configuration,
  successor: Member,
  view: LeaderView,
): Changed | null {
  const { id, role } = successor;
  const member = memberOf(before, id);
  if (!member) {
    const isGone = before.retired.includes(successor.incarnation);
    return isGone ? settle(before, id) : addLearner(before, successor);
  }
  if (role === member.role) return settle(before, id);
  return member.incarnation !== "" && view.isCaughtUp(id) ? promote(before, id) : null;
}

/** Gives a member that waits for its machine the data directory of the newcomer, or replaces a wiped member. */
function admitNewcomer(
  before: Configuration,
  request: JoinRequest,
  view: LeaderView,
): Changed | null {
  const { insteadOf, hasWaited, ...newcomer } = request;
  const { id, incarnation, raft } = newcomer;
  const member = memberOf(before, id);
  if (!member || member.incarnation === incarnation) return null;
  if (before.retired.includes(incarnation)) return null;
  if (member.incarnation === "") return member.raft === raft ? identify(before, newcomer) : null;
  if (member.incarnation !== insteadOf || !hasWaited) return null;
  // The known data directory is in use, so two nodes have the same id. This is a mistake, not a wiped node.
  if (view.isConnected(id)) return null;
  const left = voters(before).filter((voter) => voter !== id);
  if (!view.isMajorityThere(left)) return null;
  return replace(before, { ...newcomer, role: finalRole(before, member) });
}
