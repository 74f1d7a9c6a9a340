/**
 * A database of Deno KV, with the methods of `Deno.Kv`. It speaks KV Connect, the protocol of Deno's own client:
 *
 *   program ──► `DenoDatabase` ──► `DenoConnection` ──► `Client` ──► any node
 *
 * | File | Job |
 * |---|---|
 * | `atomic-operation.ts`, `listing.ts`, `watch.ts`, `queue.ts` | writes, listings, watches and the queue |
 * | `connection.ts` | the requests of one database |
 * | `limits.ts` | the sizes that Deno allows |
 * | `library-fetcher.ts` | the requests of `@deno/kv`, if a program uses that library instead |
 * | `key-parts.ts`, `stored-value.ts` | keys and values as bytes |
 * | `message.ts`, `atomic-write.ts`, `enqueued.ts` | messages of the protocol |
 *
 * Three rules hold in all of them:
 *
 *   - A call turns its keys and values into bytes before it returns, so the caller may change them afterwards.
 *   - Calls on one key take effect in the order in which they were made (`keys/call-order.ts`).
 *   - A mistake of the caller has the error class that it has in Deno, and is thrown at the same step. Some messages
 *     begin with Deno's words, because programs look for them.
 */

import { DenoOperation, type Committed, type SetOptions } from "./atomic-operation.ts";
import { versionstampPart } from "./atomic-operation.ts";
import { rangeOfKey, type DenoConnection, type DenoReadOptions } from "./connection.ts";
import type { EnqueueOptions } from "./enqueued.ts";
import { denoKeyOf, type DenoKey } from "./key-parts.ts";
import { DenoListing, type DenoListOptions, type DenoSelector } from "./listing.ts";
import { listenTo } from "./queue.ts";
import type { DenoEntry } from "./stored-value.ts";
import { watchDenoKeys } from "./watch.ts";

export class DenoDatabase {
  readonly #connection: DenoConnection;

  constructor(connection: DenoConnection) {
    this.#connection = connection;
    withBoundMembers(this, { enumerable: true });
  }

  async get(key: DenoKey, options?: DenoReadOptions): Promise<DenoEntry> {
    const asked = denoKeyOf(key);
    const [found] = await this.#connection.read([rangeOfKey(asked)], options);
    return this.#connection.values.entryOf(asked, found?.[0]);
  }

  async getMany(keys: readonly DenoKey[], options?: DenoReadOptions): Promise<DenoEntry[]> {
    const asked = Array.from(keys, denoKeyOf);
    const found = await this.#connection.read(asked.map(rangeOfKey), options);
    return asked.map((key, at) => this.#connection.values.entryOf(key, found[at]?.[0]));
  }

  list(selector: DenoSelector, options: DenoListOptions = {}): DenoListing {
    return withBoundMembers(new DenoListing(this.#connection, selector, options));
  }

  async set(key: DenoKey, value: unknown, options?: SetOptions): Promise<Committed> {
    return this.atomic().set(key, value, options).commit();
  }

  async delete(key: DenoKey): Promise<void> {
    await this.atomic().delete(key).commit();
  }

  async enqueue(value: unknown, options?: EnqueueOptions): Promise<Committed> {
    return this.atomic().enqueue(value, options).commit();
  }

  atomic(): DenoOperation {
    return withBoundMembers(new DenoOperation(this.#connection));
  }

  /** As the last part of the key of a `set`, it stands for the versionstamp of the write. */
  commitVersionstamp(): symbol {
    return versionstampPart;
  }

  watch(
    keys: readonly DenoKey[],
    options?: { readonly raw?: boolean },
  ): ReadableStream<DenoEntry[]> {
    return watchDenoKeys(this.#connection, Array.from(keys, denoKeyOf), options?.raw ?? false);
  }

  listenQueue(handler: (value: unknown) => unknown): Promise<void> {
    return listenTo(this.#connection, handler);
  }

  /** Ends watches and listeners. Reads and writes that are under way finish. The client stays open. */
  close(): void {
    this.#connection.checkOpen();
    this.#connection.close();
  }

  [Symbol.dispose](): void {
    this.#connection.close();
  }
}

type Method = (this: unknown, ...args: unknown[]) => unknown;

/**
 * Programs wrap the objects of `@deno/kv` in a `Proxy`, inherit from them, and take their methods out. A class with private
 * fields rejects all three, because its methods then get another `this`.
 * Gives `target` the methods and getters of its class as its own, bound to it. A spread copies `enumerable` methods.
 */
function withBoundMembers<T extends object>(target: T, { enumerable = false } = {}): T {
  const prototype = Object.getPrototypeOf(target) as object;
  for (const name of Reflect.ownKeys(prototype)) {
    if (name === "constructor") continue;
    const member: { value?: Method; get?: () => unknown } =
      Object.getOwnPropertyDescriptor(prototype, name) ?? {};
    const own =
      member.value === undefined
        ? { get: () => member.get?.call(target) }
        : { value: bound(member.value, target), writable: true, enumerable };
    Object.defineProperty(target, name, { ...own, configurable: true });
  }
  return target;
}

/** A method that returns its object returns the wrapper instead, so that the wrapper sees every call of a chain. */
function bound(method: Method, target: object): Method {
  return function (...args) {
    const result = method.apply(target, args);
    return result === target ? (this ?? target) : result;
  };
}
