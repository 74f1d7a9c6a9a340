/**
 * Members that have moved to other addresses than the list of members has. Such a member still has its data directory,
 * so it stays the same member, and the list is updated:
 *
 *   1. When two nodes connect, each sends its addresses (`Roster.identity`).
 *   2. The other nodes dial these addresses beside the listed ones (`PeerLink`).
 *   3. A node that reaches the member there requests the change of the list. The leader does this for the other members,
 *      and the other members do it for the leader.
 *
 * Members that have exchanged their addresses change together, because the list has no address twice (`exchangeWith`).
 *
 * An address never enters the list before a node has reached the member there.
 */

import type { MemberChange } from "../../store/cluster.ts";
import { memberOf, type Configuration, type Member } from "../../raft/configuration.ts";
import type { NodeId } from "../../raft/entry.ts";
import type { Place } from "./member-change.ts";

/** `host:port` of the peer port and of the HTTP port of a member. */
export type AddressPair = Pick<Member, "raft" | "http">;

/** The change that brings the addresses of a member into the list. */
export type Move = MemberChange & { readonly kind: "update" };

export const haveSameAddresses = (a: AddressPair, b: AddressPair): boolean =>
  a.raft === b.raft && a.http === b.http;

/**
 * The moves that form a ring with `first`: each member takes a listed address of the next member. Null if there is no ring.
 * `saidBy` returns the addresses that a connected member has reported of itself.
 */
export function exchangeWith(
  first: Place,
  { members }: Configuration,
  saidBy: (id: NodeId) => Place | undefined,
): Place[] | null {
  const ring = [first];
  for (const place of ring) {
    const holder = holderOf(place, members);
    if (holder?.id === first.id) return ring;
    const said = holder && saidBy(holder.id);
    if (said && !ring.some(({ id }) => id === said.id)) ring.push(said);
  }
  return null;
}

/** Another member for which the list has one of these addresses. */
const holderOf = ({ id, raft, http }: Place, members: readonly Member[]): Member | undefined =>
  members.find(
    (other) => other.id !== id && [other.raft, other.http].some((at) => at === raft || at === http),
  );

export interface MovesOptions {
  readonly self: NodeId;
  readonly list: Configuration;
  /** Addresses of this node in `--cluster`; null if the flag was not given. */
  readonly given: AddressPair | null;
}

/** The addresses that a member has reported of itself. */
interface Said {
  readonly addresses: AddressPair;
  /** Revision of the list that the member had at that time. */
  readonly revision: number;
}

export class Moves {
  readonly #self: NodeId;
  #list: Configuration;
  readonly #said = new Map<NodeId, Said>();
  /** Members whose listed addresses were changed after they had sent theirs. The list is right for them. */
  readonly #corrected = new Set<NodeId>();

  constructor({ self, list, given }: MovesOptions) {
    this.#self = self;
    this.#list = list;
    if (given !== null) this.heard(self, given, list.revision);
  }

  /** The addresses that `id` has sent; null if it has sent none. */
  addressesOf(id: NodeId): AddressPair | null {
    return this.#said.get(id)?.addresses ?? null;
  }

  /** A member has sent its addresses. Returns whether they are new. */
  heard(id: NodeId, { raft, http }: AddressPair, revision: number): boolean {
    const before = this.#said.get(id);
    if (before && haveSameAddresses(before.addresses, { raft, http })) return false;
    this.#said.set(id, { addresses: { raft, http }, revision });
    this.#corrected.delete(id);
    return true;
  }

  /** The list of members has changed. */
  update(list: Configuration): void {
    for (const [id, { revision }] of this.#said) {
      const [old, now] = [memberOf(this.#list, id), memberOf(list, id)];
      if (!now) this.#said.delete(id);
      else if (old && !haveSameAddresses(old, now) && list.revision > revision)
        this.#corrected.add(id);
    }
    this.#list = list;
  }

  /** One change for each member whose listed addresses are outdated. */
  get moved(): readonly Move[] {
    const { members } = this.#list;
    return members.flatMap((member) => {
      const said = this.addressesOf(member.id);
      if (!said || this.#corrected.has(member.id) || haveSameAddresses(member, said)) return [];
      // The other members request the change for this node, if there are any.
      if (member.id === this.#self && members.length > 1) return [];
      return [{ kind: "update", id: member.id, raft: said.raft, http: said.http }];
    });
  }

  /**
   * The change that this node should request now; null if none. `reachedAt` returns the address of a connected peer.
   * If a member has moved to the old address of another one, the change of the other one comes first.
   */
  next(leaderId: NodeId | null, reachedAt: (id: NodeId) => string | null): Move | null {
    const found = this.moved.filter(({ id, raft }) => {
      if (id === this.#self) return leaderId === id;
      return (leaderId === this.#self || leaderId === id) && reachedAt(id) === raft;
    });
    return found.find((move) => !holderOf(move, this.#list.members)) ?? found[0] ?? null;
  }
}
