/**
 * A storage for Keyv 5 and 6 in this store: `new Keyv({ store: keyvStore(kv) })`.
 *
 * This folder makes kv the storage of other libraries. Each file is an *adapter* for one library, and an export of
 * the package, such as `kv/client/keyv`:
 *
 *   program ──► library ──► adapter ──► `Client` ──► any node
 *
 * | File | Stores | Keys begin with |
 * |---|---|---|
 * | `keyv.ts` | caches | `keyv/` |
 * | `express-session.ts` | sessions of web applications | `session/` |
 * | `better-auth.ts` | sessions, one-time codes and rate limits of Better Auth | `better-auth/` |
 * | `rate-limiter-flexible.ts` | rate limits | `rate-limits/` |
 *
 * All adapters follow the same rules:
 *
 *   - An adapter imports no other library. If it needs a class of the library, the caller passes it.
 *   - All keys have a prefix, so that a library that clears its storage deletes no other keys.
 *   - Expiry is left to the cluster: each value is written with its time to live, and an adapter has no timer. A value
 *     whose time is over counts as missing, even if the cluster has not deleted it yet (`unexpired.ts`).
 *   - Adapters for logins can store a date instead (`expiry.ts`). Keyv needs none, because it checks a date in each value.
 *   - Keys and values count as they were at the call.
 *   - If a library needs an atomic operation, such as an increment, the adapter makes it one request or a
 *     transaction.
 *   - Errors are `KvError`s, as everywhere in the client. A function with several requests has one outcome (`asOneWrite`).
 *   - An adapter does what the library's store in memory does. The tests in `test/client/originals` compare them.
 */

import type { Client } from "../client.ts";
import { asOneWrite } from "../values/call-effect.ts";
import { json } from "../values/json.ts";
import { encoding } from "../values/forms.ts";
import type { Entry } from "../values/entry.ts";
import { badArgument, KvError } from "../values/error.ts";
import { ttlWithin } from "../values/time.ts";
import { clearPrefix } from "./clear.ts";
import { checkOptions } from "../requests/option-checks.ts";
import { anyRevision } from "../requests/options.ts";
import { wellFormed } from "../requests/request-parts.ts";
import { unexpired } from "./unexpired.ts";

const anyJson = json<unknown>();
const jsonType = anyJson.contentType;

export interface KeyvStoreOptions {
  /** The prefix of all keys, so that Keyv clears only its own keys. Default: `keyv/`. */
  readonly prefix?: string;
}

export function keyvStore(kv: Client, options: KeyvStoreOptions = {}): KeyvStore {
  const { prefix = "keyv/" } = checkOptions("keyvStore", options);
  return new KeyvStore(kv, prefix);
}

/** A Keyv that has taken a store. Keyv 5 names its namespace directly afterwards. */
interface Taker {
  namespace?: string;
}

/** All promises reject only with a `KvError`. Keyv passes it on, or emits it as an event. */
export class KeyvStore {
  /** Keyv iterates only over stores whose dialect it knows by name. */
  readonly opts = { dialect: "etcd", url: "" };
  readonly #kv: Client;
  readonly #prefix: string;
  #namespace: string | undefined;
  /** The number of Keyvs that have taken this store. */
  #takers = 0;
  #newestTaker: Taker = {};
  /** `iterator` as it was before the first Keyv took this store. */
  #iterator: KeyvStore["iterator"] | undefined;
  #hasSeveralNamespaces = false;
  /** Whether Keyv has stored a value under a key that lacks the namespace. Direct calls of the program do not count. */
  #hasBareKeys = false;
  /** Whether a key has begun with the namespace, which shows that Keyv uses its key prefix. */
  #hasPrefixedKeys = false;
  #isOfKeyv6 = false;
  #hasWarned = false;
  /** The codes of the errors of `set` that were printed. */
  readonly #warnedCodes = new Set<string>();

  constructor(kv: Client, prefix: string) {
    this.#kv = kv;
    this.#prefix = prefix;
  }

  /** Set by Keyv 5, which also puts it before every key. Keyv 6 keeps its namespace to itself. */
  get namespace(): string | undefined {
    return this.#namespace;
  }

  set namespace(namespace: string | undefined) {
    if (this.#takers > 1 && namespace !== this.#namespace) this.#hasSeveralNamespaces = true;
    this.#namespace = namespace;
    this.#newestTaker.namespace ??= namespace ?? "";
  }

  /** Only Keyv 6 asks for them, when it takes the store. Without any, it passes times to live as Keyv 5 does. */
  get capabilities(): undefined {
    this.#isOfKeyv6 = true;
    return undefined;
  }

  /** Keyv calls it when it takes the store. This store emits no events. */
  on(): this {
    this.#takers++;
    const taker = (this.#newestTaker = {});
    const iterator = (this.#iterator ??= this.iterator.bind(this));
    // Keyv 5 keeps the `iterator` that it finds now, so this function knows its caller. It looks `clear` up at each call.
    this.iterator = <Value>(namespace?: string) => {
      if (this.#isDisplaced(taker)) throw this.#namespaceError("iterator");
      return iterator<Value>(namespace);
    };
    return this;
  }

  async get<Value>(key: string): Promise<Value | undefined> {
    return valueOf(await this.#kv.get(this.#keyOf(key))) as Value | undefined;
  }

  async getMany<Value>(keys: string[]): Promise<(Value | undefined)[]> {
    const entries = await this.#kv.getMany(keys.map((key) => this.#keyOf(key)));
    return entries.map((entry) => valueOf(entry) as Value | undefined);
  }

  /**
   * `ttl` is in milliseconds. 0 means that the value does not expire, as in Keyv itself. If `ttl` is
   * negative, the value has expired already.
   */
  async set(key: string, value: unknown, ttl?: number): Promise<boolean> {
    if (ttl !== undefined && ttl < 0) {
      await this.delete(key);
      return true;
    }
    if (!this.#isInNamespace(key) && isValueOfKeyv(value)) this.#hasBareKeys = true;
    const lives =
      ttl === undefined || ttl === 0 ? anyRevision : { ...anyRevision, ttl: ttlWithin(ttl) };
    try {
      await (typeof value === "string"
        ? this.#kv.put(this.#keyOf(key), value, lives)
        : this.#kv.put(
            this.#keyOf(key),
            encoding(() => anyJson.encode(value)),
            {
              contentType: jsonType,
              ...lives,
            },
          ));
    } catch (error) {
      if (KvError.is(error)) this.#warnOfSet(error);
      throw error;
    }
    return true;
  }

  async delete(key: string): Promise<boolean> {
    return (await this.#kv.delete(this.#keyOf(key))).deleted;
  }

  /**
   * Resolves to true if all keys existed. For Keyv 6 it resolves to a list with one result for each key, although the
   * type is the one that Keyv 5 demands.
   */
  async deleteMany(keys: string[]): Promise<boolean> {
    const results = await asOneWrite(async (effect) => {
      const deletions = keys.map((key) => effect.of(this.delete(key)));
      // The outcome is known only when all deletions have ended.
      await Promise.allSettled(deletions);
      return Promise.all(deletions);
    });
    return this.#isOfKeyv6 ? (results as unknown as boolean) : results.every(Boolean);
  }

  /** Deletes all keys of the namespace. */
  async clear(): Promise<void> {
    this.#checkNamespace("clear");
    await clearPrefix(this.#kv, this.#prefixOf(this.namespace));
  }

  async *iterator<Value>(namespace?: string): AsyncGenerator<[string, Value | undefined], void> {
    this.#checkNamespace("iterator");
    for await (const entry of this.#kv.list({ prefix: this.#prefixOf(namespace) })) {
      if (unexpired(entry) === undefined) continue;
      yield [entry.key.slice(this.#prefix.length), valueOf(entry) as Value];
    }
  }

  /** Keyv drops the error of `set` unless the program listens for errors. */
  #warnOfSet({ code, message }: KvError): void {
    if (this.#warnedCodes.has(code)) return;
    this.#warnedCodes.add(code);
    console.warn(
      `kv: \`set\` of Keyv has failed, so \`get\` may return the earlier value: ${message}`,
    );
  }

  #keyOf(key: string): string {
    if (this.namespace && this.#isInNamespace(key)) this.#hasPrefixedKeys = true;
    return this.#prefix + wellFormed(key, "key", "not_applied");
  }

  #isInNamespace(key: string): boolean {
    return (this.#prefix + key).startsWith(this.#prefixOf(this.namespace));
  }

  /** Whether a later Keyv has given the store another namespace, which Keyv 5 passes to `iterator` in place of its own. */
  #isDisplaced({ namespace }: Taker): boolean {
    const current = this.#namespace ?? "";
    return (
      namespace !== undefined && namespace !== current && current === this.#newestTaker.namespace
    );
  }

  /** Warns or throws if the store cannot know which keys the caller means. */
  #checkNamespace(method: "clear" | "iterator"): void {
    const lacksKeyPrefix = this.#hasBareKeys && !this.#hasPrefixedKeys;
    if (!this.#hasSeveralNamespaces && !lacksKeyPrefix) return;
    const error = this.#namespaceError(method);
    // The newest Keyv of a shared store finds its keys, and Keyv's own tests of stores rely on that.
    if (method === "clear" || !this.#hasSeveralNamespaces) throw error;
  }

  /** Also prints the first error as a warning. */
  #namespaceError(method: "clear" | "iterator"): Error {
    const why = this.#hasSeveralNamespaces
      ? "Keyv 5 has given this store several namespaces; give each Keyv a `keyvStore` of its own"
      : "they do not begin with the namespace; with `useKeyPrefix: false`, use `namespace: undefined` and give `keyvStore` a `prefix`";
    const detail = `\`${method}\` cannot find the keys of its Keyv, because ${why}`;
    // Keyv 5 drops the error of `clear` unless the program listens for errors.
    if (!this.#hasWarned) console.warn(`kv: ${detail}`);
    this.#hasWarned = true;
    return badArgument(detail, "namespace", method === "clear" ? { outcome: "not_applied" } : {});
  }

  #prefixOf(namespace: string | undefined): string {
    return namespace ? `${this.#prefix}${namespace}:` : this.#prefix;
  }
}

/** Keyv wraps each value as `{ value, expires }`, and by default serializes that as JSON. */
const isValueOfKeyv = (value: unknown): boolean =>
  typeof value === "string"
    ? value.startsWith('{"value":')
    : typeof value === "object" && value !== null && "value" in value && "expires" in value;

/** Keyv serializes values itself, unless its user turns that off. Then `set` has stored JSON. */
function valueOf(found: Entry | undefined): unknown {
  const entry = unexpired(found);
  return entry?.contentType === jsonType ? entry.json() : entry?.text();
}
