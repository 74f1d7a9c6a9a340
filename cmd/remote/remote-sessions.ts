/** Leases, locks and elections through the client, as the contract of the store has them. */

import type { Client, RawRequest, Reply } from "../../client/client.ts";
import { jsonOf, notOfNode } from "../../client/requests/reply.ts";
import { jsonHeaders, newIdempotencyKey } from "../../client/requests/request-parts.ts";
import { waitMsMax } from "../../server/state/commands/command.ts";
import { valueJson } from "../../server/store/format/json-row.ts";
import { pathOfQueue } from "../../server/store/format/key-path.ts";
import type {
  EnterAnswer,
  Entering,
  Holder,
  LeaseAnswer,
  QueueName,
  RevisionAnswer,
  SessionPort,
  SessionRead,
  SessionWrite,
} from "../../server/store/sessions.ts";
import { answered, mustRevisionIn, numbersIn } from "../../node/outbound/answers.ts";
import { leaderOfJson, watchRemoteLeaders } from "./remote-watch.ts";

export class RemoteSessions implements SessionPort {
  readonly #kv: Pick<Client, "request" | "follow">;

  constructor(kv: Pick<Client, "request" | "follow">) {
    this.#kv = kv;
  }

  grantLease(ttlMs: number, options?: SessionWrite): Promise<LeaseAnswer> {
    const call = {
      method: "POST",
      path: "/v1/leases",
      ...jsonBody({ ttl: `${ttlMs}ms` }),
    } as const;
    return this.#lease(call, options);
  }

  keepLeaseAlive(lease: number, options?: SessionWrite): Promise<LeaseAnswer> {
    return this.#lease({ method: "POST", path: `/v1/leases/${lease}/keepalive` }, options);
  }

  #lease(call: RawRequest, options?: SessionWrite): Promise<LeaseAnswer> {
    return answered(async () => {
      const reply = await this.#write(call, options);
      const { ttlMs } = numbersIn(reply, ["ttlMs"], "unknown");
      return { ttlMs, revision: mustRevisionIn(reply, "unknown") };
    });
  }

  lease(lease: number, options?: SessionRead) {
    return answered(async () => {
      const reply = await this.#read(`/v1/leases/${lease}`, options);
      const { ttlMs, remainingMs } = numbersIn(reply, ["ttlMs", "remainingMs"]);
      return { ttlMs, remainingMs, revision: mustRevisionIn(reply) };
    });
  }

  revokeLease(lease: number, options?: SessionWrite) {
    return answered(async () => {
      const reply = await this.#write({ method: "DELETE", path: `/v1/leases/${lease}` }, options);
      const { deleted } = numbersIn(reply, ["deleted"], "unknown");
      return { deleted, revision: mustRevisionIn(reply, "unknown") };
    });
  }

  /** A node waits at most ten minutes. After that, the next request keeps the place in the queue. */
  async enter(queue: QueueName, asked: Entering, options: SessionWrite = {}): Promise<EnterAnswer> {
    const { signal } = options;
    let { lease, waitMs } = asked;
    let once = options;
    while (waitMs > waitMsMax) {
      const part = { ...asked, lease, waitMs: waitMsMax, keepsPlace: true };
      const entered = await this.#enterOnce(queue, part, once);
      if (!entered.ok || entered.isWaiting !== true) return entered;
      waitMs -= waitMsMax;
      ({ lease } = entered);
      // An idempotency key identifies one request. The lease identifies the place.
      once = signal === undefined ? {} : { signal };
    }
    return this.#enterOnce(queue, { ...asked, lease, waitMs }, once);
  }

  #enterOnce(
    queue: QueueName,
    { value, lease, ttlMs, waitMs, keepsPlace = false }: Entering,
    // With a key, a wait goes on with another node if its node fails.
    { idempotencyKey = waitMs > 0 ? newIdempotencyKey() : undefined, signal }: SessionWrite,
  ): Promise<EnterAnswer> {
    const body = jsonBody({
      ...(lease === null ? { ttl: `${ttlMs}ms` } : { lease }),
      ...(waitMs === 0 ? {} : { wait: `${waitMs}ms` }),
      ...(keepsPlace ? { keepPlace: true } : {}),
      ...(queue.kind === "election" ? valueJson(value) : {}),
    });
    // If the connection closes before the answer, the node removes the request from the queue.
    const how = { waitMs, isExclusive: true };
    const call = { method: "POST", path: pathOf(queue), ...body, ...how } as const;
    return answered(async () => {
      const until = signal === undefined ? {} : { signal };
      const reply = await this.#kv.request(call, {
        ...until,
        idempotencyKey: idempotencyKey ?? false,
      });
      const { token, lease: given } = numbersIn(reply, ["token", "lease"], "unknown");
      const entered = { token, lease: given };
      return reply.status === 202 ? { ...entered, isWaiting: true as const } : entered;
    });
  }

  leave(queue: QueueName, token: number, options?: SessionWrite): Promise<RevisionAnswer> {
    return this.#revision({ method: "DELETE", path: `${pathOf(queue)}?token=${token}` }, options);
  }

  proclaim(
    name: string,
    { token, value }: { readonly token: number; readonly value: Uint8Array },
    options?: SessionWrite,
  ): Promise<RevisionAnswer> {
    const path = `${pathOf({ kind: "election", name })}?token=${token}`;
    return this.#revision({ method: "PUT", path, ...jsonBody(valueJson(value)) }, options);
  }

  #revision(call: RawRequest, options?: SessionWrite): Promise<RevisionAnswer> {
    return answered(async () => ({
      revision: mustRevisionIn(await this.#write(call, options), "unknown"),
    }));
  }

  lockHolder(name: string, options?: SessionRead) {
    return answered(async () => {
      const reply = await this.#read(pathOf({ kind: "lock", name }), options);
      const { waiting } = numbersIn(reply, ["waiting"]);
      const { holder } = jsonOf(reply);
      if (typeof holder !== "object") throw notOfNode();
      return { holder: holder as Holder | null, waiting, revision: mustRevisionIn(reply) };
    });
  }

  leader(name: string, options?: SessionRead) {
    return answered(async () => {
      const reply = await this.#read(pathOf({ kind: "election", name }), options);
      const leader = leaderOfJson(jsonOf(reply)["leader"]);
      if (leader === undefined) throw notOfNode();
      return { leader, revision: mustRevisionIn(reply) };
    });
  }

  watchLeaders(name: string, { signal }: SessionRead) {
    return watchRemoteLeaders(this.#kv, name, signal);
  }

  #read(path: string, { signal }: SessionRead = {}): Promise<Reply> {
    return this.#kv.request({ method: "GET", path }, signal === undefined ? {} : { signal });
  }

  #write(call: RawRequest, { signal, idempotencyKey }: SessionWrite = {}): Promise<Reply> {
    const once = idempotencyKey === undefined ? {} : { idempotencyKey };
    return this.#kv.request(call, { ...(signal === undefined ? {} : { signal }), ...once });
  }
}

const jsonBody = (value: object) => ({ headers: jsonHeaders, body: JSON.stringify(value) });

const pathOf = ({ kind, name }: QueueName): string => pathOfQueue(kind, name);
