/**
 * Waits in the queue of a lock or an election until this client is the first.
 *
 * One request waits for a few seconds (`long-wait.ts`). If other clients are still in front when the request ends, the
 * node keeps the place together with a lease, and the next request continues with that lease.
 */

import type { Call, Reply } from "../requests/call.ts";
import { CallEffect } from "../values/call-effect.ts";
import type { Value } from "../values/bytes.ts";
import { KvError } from "../values/error.ts";
import { Lease } from "./lease.ts";
import { lockPath, type Lock, type LockOptions, type LockPort } from "./lock.ts";
import type { LockKind } from "./lock.ts";
import { ClusterPin } from "../requests/cluster-pin.ts";
import { waitPartOf } from "../requests/long-wait.ts";
import { jsonHeaders, jsonPost, jsonOfValue } from "../requests/request-parts.ts";
import { elapsedMs, millisecondsOf, pause, thisMoment } from "../values/time.ts";
import type { Duration, Moment } from "../values/time.ts";
import { jsonOf } from "../requests/reply.ts";

const ttlMsDefault = 10_000;
/** The pause before the client enters the queue again after it has lost its place. */
const againMs = 100;
/** The time limit for leaving the queue, because the request keeps the process alive. A node in this process does so anyway. */
const abandonMs = 1_000;

export interface LockTarget {
  readonly kind: LockKind;
  readonly name: string;
  /** For an election: the value of the leader, which all clients can read. */
  readonly value?: Value;
}

type Held = readonly [lock: ConstructorParameters<typeof Lock>, pin: ClusterPin];

/** Rejects with `conflict` if other clients are in front for all of `wait`. */
export async function acquire(
  port: LockPort,
  queue: LockTarget,
  options: LockOptions,
): Promise<Held> {
  const { ttl = ttlMsDefault, wait, signal } = options;
  const ttlMs = millisecondsOf(ttl, "ttl", "not_applied");
  const endMs = performance.now() + waitMsOf(wait);
  const places = new Places(port, queue, { ttlMs, signal });
  try {
    for (;;) {
      const asked = thisMoment();
      const leftMs = Math.max(0, Math.ceil(endMs - asked.monotonicMs));
      try {
        const reply = await places.enter(leftMs);
        if (reply === null) continue;
        const held = await holding(port, { ...queue, ttlMs, asked, pin: places.pin }, reply);
        if (held !== null) return held;
      } catch (error) {
        const isOver = KvError.is(error, "conflict") && performance.now() >= endMs;
        if (isOver || !isPlaceLost(error)) throw error;
      }
      places.forget();
      await pause(againMs, signal ?? port.closing);
    }
  } catch (error) {
    places.abandon();
    throw places.effect.errorFor(error);
  }
}

/**
 * Whether the place in the queue is gone, because its connection or its lease has ended. A node answers the same at
 * the end of a wait. A conflict that names a field is a limit of the cluster, which another try would meet too.
 */
const isPlaceLost = (error: unknown): boolean =>
  (KvError.is(error, "conflict") && error.field === undefined) ||
  (KvError.is(error, "not_found") && error.field === "lease");

function waitMsOf(wait: Duration | undefined): number {
  if (wait === undefined) return Infinity;
  return /^0(?:ms|s|m|h|d)$/.test(String(wait)) || wait === 0
    ? 0
    : millisecondsOf(wait, "wait", "not_applied");
}

/** The place of this client in the queue, over several requests. */
class Places {
  readonly #port: LockPort;
  readonly #queue: LockTarget;
  readonly #options: { readonly ttlMs: number; readonly signal: AbortSignal | undefined };
  /** Marked if a place may outlast the call. */
  readonly effect = new CallEffect();
  /** The cluster in whose queue the place is. */
  pin = ClusterPin.ofLease();
  /** The lease of the place. Null until a node has named it. */
  #lease: number | null = null;
  /** A request that may have got a place, and has no answer. */
  #unanswered: Pick<Call, "method" | "path" | "headers" | "body" | "pin"> | null = null;

  constructor(
    port: LockPort,
    queue: LockTarget,
    options: { readonly ttlMs: number; readonly signal: AbortSignal | undefined },
  ) {
    this.#port = port;
    this.#queue = queue;
    this.#options = options;
  }

  /** Sends one request. Resolves to null if other clients are still in front and the next request has to continue. */
  async enter(leftMs: number): Promise<Reply | null> {
    const { kind, name, value } = this.#queue;
    const { ttlMs, signal } = this.#options;
    const part = waitPartOf(leftMs);
    const { holdMs } = part;
    const keepsPlace = leftMs > holdMs;
    const lease = this.#lease;
    const json = {
      ...(lease === null ? { ttl: `${ttlMs}ms` } : { lease }),
      ...(holdMs === 0 ? {} : { wait: `${holdMs}ms` }),
      ...(keepsPlace ? { keepPlace: true } : {}),
      ...(value === undefined ? {} : jsonOfValue(value)),
    };
    const path = lockPath(kind, name, "not_applied");
    // With the key, a retry after a lost answer finds the same place.
    const headers = { ...jsonHeaders, "Idempotency-Key": this.#port.newKey(part) };
    const call = { ...jsonPost(path, json), headers, pin: this.pin };
    try {
      const reply = await this.#port.repeat({ ...call, ...part, signal });
      this.#lease = leaseIn(reply);
      return reply.status === 202 ? null : reply;
    } catch (error) {
      this.#unanswered = KvError.is(error, "aborted") && error.outcome === "unknown" ? call : null;
      if (isPlaceLost(error)) this.forget();
      throw error;
    }
  }

  /** The place is gone. The next request enters the queue again. */
  forget(): void {
    this.#lease = null;
    this.pin = ClusterPin.ofLease();
  }

  /** Leaves the place. If no node is reached, the place ends with its lease. */
  abandon(): void {
    const { pin } = this;
    const [lease, unanswered] = [this.#lease, this.#unanswered];
    this.forget();
    if (lease === null && unanswered === null) return;
    this.effect.mark();
    const signal = this.#port.isInProcess === true ? undefined : AbortSignal.timeout(abandonMs);
    const leave = async (): Promise<void> => {
      // A node removes a waiting client that disconnects, but not one that has just got the lock.
      const id =
        lease ?? (unanswered && leaseIn(await this.#port.repeat({ ...unanswered, signal })));
      if (id !== null)
        await this.#port.repeat({ method: "DELETE", path: `/v1/leases/${id}`, signal, pin });
    };
    leave().catch(() => {});
  }
}

function leaseIn(reply: Reply): number | null {
  const { lease } = jsonOf(reply);
  return typeof lease === "number" ? lease : null;
}

/** Null if the lock is lost already. */
async function holding(
  port: LockPort,
  {
    kind,
    name,
    ttlMs,
    asked,
    pin,
  }: LockTarget & { readonly ttlMs: number; readonly asked: Moment; readonly pin: ClusterPin },
  reply: Reply,
): Promise<Held | null> {
  const { token, lease: id } = jsonOf(reply);
  if (typeof token !== "number" || typeof id !== "number") {
    throw new KvError("protocol", "the answer is not one of this store", { outcome: "unknown" });
  }
  const renewing = { method: "POST", path: `/v1/leases/${id}/keepalive`, pin } as const;
  const releasing = {
    method: "DELETE",
    path: `${lockPath(kind, name)}?token=${token}`,
    pin,
  } as const;
  let from = asked;
  if (elapsedMs(asked) > ttlMs / 3) {
    // The request has waited, and the age of the answer is unknown. A renewal gives the lease its full time.
    from = thisMoment();
    try {
      await port.repeat(renewing);
    } catch (error) {
      if (KvError.is(error, "not_found")) return null;
      throw error;
    }
  }
  const lease = new Lease({
    id,
    ttlMs,
    from,
    renew: (signal) => port.repeat({ ...renewing, signal }),
    end: () => port.repeat(releasing),
    closing: port.closing,
  });
  return [[name, token, lease], pin];
}
