/**
 * Leases, locks and elections as the programs with one token see them. A lease belongs to the name of the token that
 * made it: other tokens of that name, and admins, may renew it, attach keys and revoke it. For all others it does not
 * exist, because its number could be guessed, and revoking it deletes keys.
 */

import type { Failure } from "../store/failure.ts";
import type {
  EnterAnswer,
  Entering,
  QueueName,
  SessionPort,
  SessionRead,
  SessionWrite,
} from "../store/sessions.ts";
import type { TokenOwner } from "./owned-store.ts";
import { leaseGone, type StoreSessions } from "../features/leases/sessions.ts";

export class OwnedSessions implements SessionPort {
  readonly #sessions: StoreSessions;
  readonly #owner: TokenOwner;

  /** New leases in `sessions` belong to the name of `owner`. */
  constructor(sessions: StoreSessions, owner: TokenOwner) {
    this.#sessions = sessions;
    this.#owner = owner;
  }

  grantLease(ttlMs: number, options?: SessionWrite) {
    return this.#sessions.grantLease(ttlMs, this.#owner.scoped(options));
  }

  async keepLeaseAlive(lease: number, options?: SessionWrite) {
    const refused = await this.refused(lease);
    return refused ?? this.#sessions.keepLeaseAlive(lease, this.#owner.scoped(options));
  }

  async lease(lease: number, options?: SessionRead) {
    return (await this.refused(lease)) ?? this.#sessions.lease(lease, options);
  }

  async revokeLease(lease: number, options?: SessionWrite) {
    const refused = await this.refused(lease);
    return refused ?? this.#sessions.revokeLease(lease, this.#owner.scoped(options));
  }

  async enter(queue: QueueName, asked: Entering, options: SessionWrite = {}): Promise<EnterAnswer> {
    const refused = asked.lease === null ? null : await this.refused(asked.lease);
    if (refused !== null) return refused;
    const { ended } = this.#owner;
    const signal = options.signal === undefined ? ended : AbortSignal.any([options.signal, ended]);
    const answer = await this.#sessions.enter(
      queue,
      asked,
      this.#owner.scoped({ ...options, signal }),
    );
    return this.#owner.endFailure() ?? answer;
  }

  async leave(queue: QueueName, token: number, options?: SessionWrite) {
    if ((await this.refused(token)) !== null) {
      const place = await this.#sessions.place(queue, token);
      if (!place.ok) return place;
      if (place.endsLease) return heldByOther;
      const ended = this.#owner.endFailure();
      if (ended !== null) return ended;
    }
    return this.#sessions.leave(queue, token, this.#owner.scoped(options));
  }

  proclaim(
    name: string,
    about: { readonly token: number; readonly value: Uint8Array },
    options?: SessionWrite,
  ) {
    return this.#sessions.proclaim(name, about, this.#owner.scoped(options));
  }

  lockHolder(name: string, options?: SessionRead) {
    return this.#sessions.lockHolder(name, options);
  }

  leader(name: string, options?: SessionRead) {
    return this.#sessions.leader(name, options);
  }

  async watchLeaders(name: string, options: SessionRead) {
    const watch = await this.#sessions.watchLeaders(name, this.#owner.untilEnd(options));
    return watch.ok
      ? { ok: true as const, events: this.#owner.endingWith(watch.events, one) }
      : watch;
  }

  /** Why the lease must not be used. Null if it may be. */
  async refused(lease: number): Promise<Failure | null> {
    if (this.#owner.isAdmin) return null;
    const answer = await this.#sessions.owns(lease);
    if (!answer.ok) return answer;
    return this.#owner.endFailure() ?? (answer.isOwn ? null : leaseGone(lease));
  }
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
