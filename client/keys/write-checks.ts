/**
 * Rules that the nodes cannot keep, because they need the code of the program. A unique index with older values has one
 * (`indexes/older-holders.ts`), and most programs have no rule. A rule holds for all clients of one `connect` and one keyspace.
 */

import type { CallOptions } from "../requests/options.ts";
import type { Entry } from "../values/entry.ts";
import { KvError } from "../values/error.ts";
import { onBehalfOf } from "./own-writes.ts";
import type { CommitVerdict, TransactionJson } from "./transaction.ts";

/** Does not wait for other calls, because the checked write has its place among them. */
export type ReadNow = (key: string, call: CallOptions) => Promise<Entry | undefined | null>;

/** Resolves to the error that forbids the operations, if there is one. */
type PendingCheck = (read: ReadNow, call: CallOptions) => Promise<KvError | undefined>;

/** Gets the JSON of operations that are executed together. Undefined if they are allowed without a read. */
export type WriteCheck = (operations: readonly object[]) => PendingCheck | undefined;

type Send = (json: TransactionJson) => Promise<unknown>;

/** The checks by the origin of their client, by keyspace and by name. */
const registered = new WeakMap<object, Map<string, Map<string, WriteCheck>>>();

export class WriteChecks {
  readonly #origin: object;
  readonly #keyspace: string;
  readonly #read: ReadNow;

  constructor({ origin, keyspace }: { origin: object; keyspace: string }, read: ReadNow) {
    this.#origin = origin;
    this.#keyspace = keyspace;
    this.#read = read;
  }

  get #checks(): Map<string, WriteCheck> | undefined {
    return registered.get(this.#origin)?.get(this.#keyspace);
  }

  get isEmpty(): boolean {
    return !this.#checks?.size;
  }

  set(name: string, check: WriteCheck): void {
    const byKeyspace = registered.get(this.#origin) ?? new Map<string, Map<string, WriteCheck>>();
    byKeyspace.set(this.#keyspace, new Map(this.#checks).set(name, check));
    registered.set(this.#origin, byKeyspace);
  }

  delete(name: string): void {
    this.#checks?.delete(name);
  }

  /** Undefined if the operations are allowed without a read. The function resolves to the error that forbids them. */
  of(operations: readonly object[], { signal }: CallOptions) {
    const pending = [...(this.#checks?.values() ?? [])].flatMap((check) => check(operations) ?? []);
    if (pending.length === 0) return undefined;
    const firstRefusal = async (): Promise<KvError | undefined> => {
      for (const check of pending) {
        const refusal = await check(this.#read, { signal });
        if (refusal !== undefined) return refusal;
      }
      return undefined;
    };
    // The reads decide nothing in a transaction whose function makes the write.
    return () =>
      onBehalfOf(undefined, firstRefusal).catch((error: unknown) => {
        throw KvError.is(error) ? error.withOutcome("not_applied") : error;
      });
  }

  /** A forbidden side is sent empty, and rejects only if the conditions choose it. Undefined if both sides are allowed without a read. */
  ofTransaction(json: TransactionJson, call: CallOptions) {
    if (this.isEmpty) return undefined;
    const sides = [this.of(json.then, call), this.of(json.else, call)];
    if (!sides.some(Boolean)) return undefined;
    return async (final: TransactionJson, send: Send): Promise<unknown> => {
      const [ifMet, otherwise] = await Promise.all(sides.map(async (check) => check?.()));
      if (ifMet !== undefined && json.if.length === 0) throw ifMet;
      const allowed = { ...final, ...(ifMet && { then: [] }), ...(otherwise && { else: [] }) };
      const answer = (await send(allowed)) as CommitVerdict;
      const refusal = answer.succeeded ? ifMet : otherwise;
      if (refusal !== undefined) throw refusal;
      return answer;
    };
  }
}
