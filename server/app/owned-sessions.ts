/**
 * Leases, locks and elections as the programs with one token see them. A lease belongs to the name of the token that
 * made it: other tokens of that name, and admins, may renew it, attach keys and revoke it. For all others it does not
 * exist, because its number could be guessed, and revoking it deletes keys.
 *
 * Tokens of one name may have different rights. So a token cannot end a lease with a key that only other tokens of its name
 * may write. A key that no token of the name may write is no obstacle, because an admin has attached it to end with the lease.
 */

import { stoppingFailure } from "../replica/requests/failures.ts";
import { isHidden, queueOfPlace } from "../state/rows/hidden-rows.ts";
import { notApplied, type Failure } from "../store/failure.ts";
import type { QueueName, SessionPort } from "../store/sessions.ts";
import type { TokenOwner } from "./owned-store.ts";
import { leaseGone, type StoreSessions } from "../domains/leases/sessions.ts";

export interface OwnedSessions extends SessionPort {
  /** Why the lease must not be used. Null if it may be. */
  refused(lease: number): Promise<Failure | null>;
}

export interface LeaseAccess {
  /** Its new leases belong to the name of the token. */
  readonly sessions: StoreSessions;
  /** The keys of all rows of a lease in the state of this replica. Null if the replica is not open. */
  readonly keysOf: (lease: number) => readonly string[] | null;
}

export function ownedSessions({ sessions, keysOf }: LeaseAccess, owner: TokenOwner): OwnedSessions {
  async function refused(lease: number): Promise<Failure | null> {
    if (owner.isAdmin) return null;
    const answer = await sessions.owns(lease);
    if (!answer.ok) return answer;
    return owner.endFailure() ?? (answer.isOwn ? null : leaseGone(lease));
  }

  /** Why the token must not end a lease of its name. Null if it may. */
  async function refusedEnd(lease: number): Promise<Failure | null> {
    const isOfNamesake = owner.isAdmin ? null : owner.namesakeKeyTest();
    if (isOfNamesake === null) return null;
    // After this read, the replica has every key that was attached before the request.
    const found = await sessions.lease(lease);
    if (!found.ok) return notApplied(found);
    const keys = keysOf(lease);
    if (keys === null) return notApplied(stoppingFailure);
    return owner.endFailure() ?? (keys.flatMap(namesIn).some(isOfNamesake) ? ofNamesake : null);
  }

  /** Like `refusedEnd`, but only if the lease was granted with a place in this queue, and so ends with that place. */
  async function refusedPlace(queue: QueueName, lease: number): Promise<Failure | null> {
    const failure = await refusedEnd(lease);
    if (failure !== ofNamesake) return failure?.code === "not_found" ? null : failure;
    const place = await sessions.place(queue, lease);
    if (!place.ok) return notApplied(place);
    return place.endsLease ? failure : owner.endFailure();
  }

  return {
    refused,
    grantLease: (ttlMs, options) => sessions.grantLease(ttlMs, owner.scopedWrite(options)),
    keepLeaseAlive: async (lease, options) =>
      (await refused(lease)) ?? sessions.keepLeaseAlive(lease, owner.scopedWrite(options)),
    lease: async (lease) => (await refused(lease)) ?? sessions.lease(lease),
    revokeLease: async (lease, options) =>
      (await refused(lease)) ??
      (await refusedEnd(lease)) ??
      sessions.revokeLease(lease, owner.scopedWrite(options)),

    async enter(queue, asked, options = {}) {
      const { lease } = asked;
      // A wait that times out removes the place.
      const failure =
        lease === null
          ? owner.endFailure()
          : ((await refused(lease)) ?? (await refusedPlace(queue, lease)));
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
      } else {
        const failure = await refusedPlace(queue, fencingToken);
        if (failure !== null) return failure;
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

const ofNamesake: Failure = {
  ok: false,
  code: "forbidden",
  detail:
    "the end of this lease would delete keys or release locks that this token may not write; " +
    "use the token of the same name that has those rights, or one with `admin`",
  outcome: "not_applied",
};

/** The names that rights see in the key of a row: the key itself, or the name of its lock or election. */
function namesIn(key: string): string[] {
  if (!isHidden(key)) return [key];
  return /^(?:lock|election)\/(.*)/s.exec(queueOfPlace(key) ?? "")?.slice(1) ?? [];
}

const one = <T>(event: T): T => event;
