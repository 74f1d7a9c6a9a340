/**
 * Leases, locks and elections as the programs with one token see them. A lease belongs to the name of the token that
 * made it: other tokens of that name, and admins, may renew it, attach keys and revoke it. For all others it does not
 * exist, because its number could be guessed, and revoking it deletes keys.
 */

import type { Failure } from "../store/failure.ts";
import type { SessionPort } from "../store/sessions.ts";
import type { TokenOwner } from "./owned-store.ts";
import { leaseGone, type StoreSessions } from "../domains/leases/sessions.ts";

export interface OwnedSessions extends SessionPort {
  /** Why the lease must not be used. Null if it may be. */
  refused(lease: number): Promise<Failure | null>;
}

/** New leases in `sessions` belong to the name of `owner`. */
export function ownedSessions(sessions: StoreSessions, owner: TokenOwner): OwnedSessions {
  async function refused(lease: number): Promise<Failure | null> {
    if (owner.isAdmin) return null;
    const answer = await sessions.owns(lease);
    if (!answer.ok) return answer;
    return owner.endFailure() ?? (answer.isOwn ? null : leaseGone(lease));
  }

  return {
    refused,
    grantLease: (ttlMs, options) => sessions.grantLease(ttlMs, owner.scopedWrite(options)),
    keepLeaseAlive: async (lease, options) =>
      (await refused(lease)) ?? sessions.keepLeaseAlive(lease, owner.scopedWrite(options)),
    lease: async (lease) => (await refused(lease)) ?? sessions.lease(lease),
    revokeLease: async (lease, options) =>
      (await refused(lease)) ?? sessions.revokeLease(lease, owner.scopedWrite(options)),

    async enter(queue, asked, options = {}) {
      const failure = asked.lease === null ? owner.endFailure() : await refused(asked.lease);
      if (failure !== null) return failure;
      const { ended } = owner;
      const signal = options.signal ? AbortSignal.any([options.signal, ended]) : ended;
      const answer = await sessions.enter(queue, asked, owner.scopedWrite({ ...options, signal }));
      return owner.endFailure() ?? answer;
    },

    async leave(queue, fencingToken, options) {
      if ((await refused(fencingToken)) !== null) {
        const place = await sessions.place(queue, fencingToken);
        if (!place.ok) return place;
        if (place.endsLease) return heldByOther;
        const ended = owner.endFailure();
        if (ended !== null) return ended;
      }
      return sessions.leave(queue, fencingToken, owner.scopedWrite(options));
    },

    proclaim: (name, about, options) => sessions.proclaim(name, about, owner.scopedWrite(options)),
    lockHolder: (name) => sessions.lockHolder(name),
    leader: (name) => sessions.leader(name),

    async watchLeaders(name, options) {
      const watch = await sessions.watchLeaders(name, owner.untilEnd(options));
      return watch.ok ? { ok: true, events: owner.endingWith(watch.events, one) } : watch;
    },
  };
}

const heldByOther: Failure = {
  ok: false,
  code: "forbidden",
  detail:
    "another program has this place, and its release would delete all keys that are attached to its lease; " +
    "use a token with the name of that program, or one with `admin`",
  outcome: "not_applied",
};

const one = <T>(event: T): T => event;
