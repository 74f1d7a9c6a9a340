/**
 * The *holders* that an empty node knows: nodes that may have the data of an existing cluster. While there is a holder,
 * the empty node forms no other cluster (`formation.ts`, rule 3).
 *
 * A member that this node meets is a holder, and so is every member in its configuration. A holder is forgotten only when it
 * has connected with an empty data directory. Silence proves nothing, because a node that is down keeps its data.
 */

import { setNewest } from "../../base/newest-entries.ts";
import type { PeerMember } from "../../protocol/peer-identity.ts";
import { membersMax } from "../../raft/configuration.ts";
import type { NodeId } from "../../raft/entry.ts";

/**
 * How long an empty node waits for connections before it forms a cluster. If its data directory was lost, the members
 * of the old cluster connect in this time.
 */
export const formationListenMs = 400;

/** The address counts too, because an empty node on another machine says nothing about the member with its id. */
type Machine = Pick<PeerMember, "id" | "raft">;

interface Holder {
  readonly id: NodeId;
  /** False if only the configuration of another member has named it. */
  readonly wasMet: boolean;
  /** The empty directory with which it connects, and the time of the first such connection. */
  empty: { readonly incarnation: string; readonly sinceMs: number } | null;
}

/** Enough for a cluster whose members have all moved. If there are more, the oldest is forgotten. */
const holdersMax = 2 * membersMax;

const keyOf = ({ id, raft }: Machine): string => `${id}=${raft}`;

export class DataHolders {
  readonly #ownKey: string;
  readonly #holders = new Map<string, Holder>();

  constructor(own: Machine) {
    this.#ownKey = keyOf(own);
  }

  /** `member` belongs to a cluster, and its configuration names `listed`. */
  met(member: Machine, listed: readonly Machine[]): void {
    for (const machine of [...listed, member]) {
      const key = keyOf(machine);
      if (key === this.#ownKey) continue;
      const before = this.#holders.get(key);
      const wasMet = machine === member || (before?.wasMet === true && before.empty === null);
      setNewest(this.#holders, [key, { id: machine.id, wasMet, empty: null }], holdersMax);
    }
  }

  /**
   * Call with every handshake of an empty node. A holder is forgotten `formationListenMs` after its first one. In that time,
   * members that this node does not know reach the holder, which then rejects this node.
   */
  foundEmpty(machine: Machine, incarnation: string, nowMs: number): void {
    const holder = this.#holders.get(keyOf(machine));
    if (holder === undefined) return;
    if (holder.empty?.incarnation !== incarnation) holder.empty = { incarnation, sinceMs: nowMs };
    if (nowMs - holder.empty.sinceMs >= formationListenMs) this.#holders.delete(keyOf(machine));
  }

  get isEmpty(): boolean {
    return this.#holders.size === 0;
  }

  /** The holders that messages name: the members that were met, or all holders if no such member is left. */
  get named(): NodeId[] {
    const all = [...this.#holders.values()];
    const met = all.filter(({ wasMet }) => wasMet);
    return [...new Set((met.length > 0 ? met : all).map(({ id }) => id))];
  }
}
