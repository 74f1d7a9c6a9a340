/**
 * Locks and elections: what the holder can do, and what other clients see.
 *
 * Terms:
 *
 *   lease      a time to live that the client renews. Keys can share one, and each lock has one.
 *   lock       a queue of clients on the nodes. The first client holds the lock, with a lease.
 *   election   a lock whose holder, the leader, publishes a value that all clients can read
 *   token      the number of a holder. Each holder has a greater one than all holders before it.
 *
 * The life of a lock:
 *
 *   1. The client waits in the queue until it is the first (`acquisition.ts`).
 *   2. It renews the lease of the lock three times during each time to live (`lease.ts`).
 *   3. `release` ends the lease, and the next client in the queue gets the lock.
 *   4. If no renewal succeeds in time, the nodes release the lock, and `signal` tells the program.
 *
 * A program that was suspended may write before it notices step 4. To exclude such writes, make them in a
 * transaction with the condition that the lock still has this token, or let the protected resource reject
 * tokens that are smaller than the greatest one it has seen.
 */

import type { Call, Reply } from "../requests/call.ts";
import type { ClusterPin } from "../requests/cluster-pin.ts";
import { textOf, type Value } from "../values/bytes.ts";
import { bytesOfJson } from "../values/entry.ts";
import { badArgument } from "../values/error.ts";
import type { Lease } from "./lease.ts";
import { escaped, jsonHeaders, jsonOfValue } from "../requests/request-parts.ts";
import type { Duration } from "../values/time.ts";

export interface LockOptions {
  /** The time after which the nodes release the lock if the holder does not renew it. Default: 10 s. */
  readonly ttl?: Duration;
  /** The maximum time to wait for the lock. 0: do not wait. Default: until `signal` aborts. */
  readonly wait?: Duration;
  readonly signal?: AbortSignal;
}

type Write = Omit<Call, "write" | "repeatable">;

/** The requests that locks and leases need. */
export interface LockPort {
  /** Makes an idempotency key for a call that `repeat` sends. */
  newKey(call: Pick<Call, "waitMs">): string;
  /** Whether the node runs in this process. */
  readonly isInProcess?: boolean;
  /** Sends a write with a new idempotency key, so that it is executed once. */
  readonly enter: (call: Write) => Promise<Reply>;
  /** Sends a write that does no harm if it is executed twice. */
  readonly repeat: (call: Write) => Promise<Reply>;
  readonly closing: AbortSignal;
}

/** A lock that this client holds until it is released or lost. */
export class Lock {
  readonly name: string;
  /** Greater than the tokens of all earlier holders, so that the protected resource can reject older ones. */
  readonly token: number;
  /** The id of the lock's lease. Keys that are put with it are deleted when the lock is released or lost. */
  readonly lease: number;
  readonly #held: Lease;

  constructor(name: string, token: number, held: Lease) {
    this.name = name;
    this.token = token;
    this.lease = held.id;
    this.#held = held;
  }

  /** Aborts when the lock is lost. `release` does not abort it. */
  get signal(): AbortSignal {
    return this.#held.signal;
  }

  /** Releases the lock for the next client in the queue. Does nothing if the lock is lost already. */
  release(): Promise<void> {
    return this.#held.end();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#held[Symbol.asyncDispose]();
  }
}

/** The leadership in an election: a lock with a value that all clients can read. */
export class Leadership extends Lock {
  readonly #port: LockPort;
  readonly #pin: ClusterPin;

  constructor(lock: ConstructorParameters<typeof Lock>, pin: ClusterPin, port: LockPort) {
    super(...lock);
    this.#pin = pin;
    this.#port = port;
  }

  /** Replaces the value. Rejects with `conflict` if the leadership is lost. */
  async proclaim(value: Value): Promise<void> {
    const path = `${lockPath("election", this.name)}?token=${this.token}`;
    const body = JSON.stringify(jsonOfValue(value));
    await this.#port.repeat({ method: "PUT", path, headers: jsonHeaders, body, pin: this.#pin });
  }

  /** Ends the leadership. The next client in the queue leads. */
  resign(): Promise<void> {
    return this.release();
  }
}

/** The leader of an election, as other clients see it. */
export class Leader {
  readonly value: Uint8Array;
  readonly token: number;

  constructor(value: Uint8Array, token: number) {
    this.value = value;
    this.token = token;
  }

  text(): string {
    return textOf(this.value);
  }
}

export type LockKind = "lock" | "election";

export function lockPath(kind: LockKind, name: string, outcome?: "not_applied"): string {
  // URL parsers remove these names from the end of a path, even if they are escaped.
  if (name === "." || name === "..") {
    throw badArgument(
      "`.` and `..` are not names of locks or elections; use another name",
      "name",
      {
        outcome,
      },
    );
  }
  return `/v1/${kind === "lock" ? "locks" : "elections"}/${escaped(name, "name", outcome)}`;
}

/** Undefined if the election has no leader. */
export function leaderIn(json: Readonly<Record<string, unknown>>): Leader | undefined {
  const { leader } = json;
  if (typeof leader !== "object" || leader === null) return undefined;
  const { token, ...value } = leader as { readonly token: number };
  return new Leader(bytesOfJson(value), token);
}
