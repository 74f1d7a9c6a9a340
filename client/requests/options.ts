/** The options of the client and of its methods. */

import type { ExpiryDate } from "../values/date.ts";
import type { Integer } from "../values/integer.ts";
import type { RequestEvent } from "./observer.ts";
import { inheritedNames } from "./option-names.ts";
import type { Token } from "./token.ts";
import type { Fetch } from "./request-parts.ts";
import type { Selection } from "../values/selection.ts";
import type { Duration } from "../values/time.ts";

export interface ConnectOptions {
  /** The keyspace whose data the client reads and writes. Default: `default`. */
  readonly keyspace?: string | undefined;
  /** The maximum time of one call, including all retries. Default: 10 s. */
  readonly timeout?: Duration;
  /**
   * The maximum time for a page of a list, a part of a count, or a read of the history, while its node shows that it is
   * running. Default: `timeout` if that is given, otherwise 5 min.
   */
  readonly longReadTimeout?: Duration;
  /**
   * Sent as a bearer token. A function is called before the first request, and again when a node refuses its
   * token. So a program goes on with a new token without a restart.
   */
  readonly token?: Token;
  /** Aborts every call, as `close()` does. */
  readonly signal?: AbortSignal;
  /**
   * Whether every write gets a new idempotency key. The nodes execute a write with a key at most once, so
   * the client can send it again even if an earlier try may have been executed. Default: true.
   */
  readonly idempotencyKeys?: boolean;
  /**
   * Whether calls that are in flight together may get one revision, if they write different keys. That costs the nodes less
   * time. Default: false, which means that only work on jobs, and puts and deletes without options, may share a revision.
   */
  readonly sharedRevisions?: boolean;
  /**
   * Whether concurrent calls on keys and jobs share requests. A shared request is sent in the asynchronous context of its first call.
   * Default: true, unless the program gives a `fetch` or has replaced the global `fetch`.
   */
  readonly sharedRequests?: boolean | undefined;
  /**
   * Whether the client learns the addresses of the other nodes and the leader. Default: true. If false, the
   * client sends requests to the given endpoints only, and never asks for a status.
   */
  readonly discover?: boolean;
  /**
   * Whether each node is asked at most once for a call. Default: false, which means that the client asks all
   * nodes again, with pauses, until one gives a result or the `timeout` is over. If true, a call also does not
   * wait for a silent node for long before it asks the next one.
   */
  readonly eachNodeOnce?: boolean;
  /** Called with each warning, such as for an address of another cluster. Default: `console.warn`. */
  readonly warn?: (message: string) => void;
  /** Called after each request to a node, for logs and metrics. */
  readonly onRequest?: (event: RequestEvent) => void;
  /** Replaces the runtime's `fetch`. */
  readonly fetch?: Fetch;
}

export interface CallOptions {
  readonly signal?: AbortSignal | undefined;
}

/** Leaves out the other options of a call, which its inner requests would reject. */
export const onlySignal = ({ signal }: CallOptions): CallOptions => ({ signal });

export interface WriteCallOptions extends CallOptions {
  /** Writes with the same key are executed once and get the same answer. 1 to 255 printable ASCII characters. */
  readonly idempotencyKey?: string;
}

export interface RequestOptions extends CallOptions {
  /**
   * For a write: executed once under this key. Default: a new key, unless the client was made without
   * `idempotencyKeys`. If false, the request has no key, and is not repeated if it may have been executed.
   */
  readonly idempotencyKey?: string | false;
}

export interface DeleteOptions extends WriteCallOptions {
  /**
   * Write only if the key has this revision, or, with `"*"`, if it exists. Otherwise the call rejects with
   * `condition_failed`.
   */
  readonly ifMatch?: number | "*";
  /** Write only if the key does not have this revision, or, with `"*"`, if it does not exist. */
  readonly ifNoneMatch?: number | "*";
}

export interface PutOptions extends DeleteOptions {
  readonly contentType?: string;
  /**
   * The key expires after this time. A number is milliseconds; over HTTP it is seconds. `keep`: the key keeps its
   * deadline or its lease.
   */
  readonly ttl?: Duration;
  /** The key expires at this `Date` or these milliseconds since 1970, also after an outage or a restore. Not together with `ttl` or `lease`. Null means unset. */
  readonly expiresAt?: ExpiryDate | null | undefined;
  /** The id of a lease. The key is deleted when the lease ends. `not_found` if the lease has ended already. */
  readonly lease?: number;
}

/** How recent the answer to a read has to be. */
export interface RecencyOptions extends CallOptions {
  /**
   * `lease`: the leader answers without a message to other nodes, and relies on their clocks. `local`: the state of
   * the node that answers, which may be old. Default: `linearizable`.
   */
  readonly level?: "linearizable" | "lease" | "local";
  /** The node that answers has applied at least this revision. */
  readonly minRevision?: number;
  /** The maximum age of the state in a `local` answer. */
  readonly maxStale?: Duration;
}

export interface GetOptions extends RecencyOptions {
  /**
   * Read the data as it was at this revision. Rejects with `compacted` if the history of no node reaches back to it, and with
   * `bad_request` if there is no such revision yet.
   */
  readonly revision?: number | undefined;
}

export interface HistoryOptions extends RecencyOptions {
  /** Begin with the version that the key had at this revision. Default: with the newest one. */
  readonly revision?: number | undefined;
  /** The maximum number of versions. Default: no limit. */
  readonly limit?: number;
}

export interface WaitOptions extends RecencyOptions {
  /** The maximum time to wait for a change of the key. */
  readonly wait: Duration;
  /**
   * The revision that the caller knows. A later change ends the wait, even if it happened before the call.
   * Without `after`, the wait begins when a node receives the request.
   */
  readonly after?: number;
}

export interface ListOptions extends Selection, GetOptions {
  /** The last key or group of the page before. The list continues after it, or with `reverse` before it. Null stands for the first page. */
  readonly after?: string | null | undefined;
  /** List in descending order, starting with the last key. */
  readonly reverse?: boolean;
  /** The maximum number of entries. Default: no limit. */
  readonly limit?: number;
  /**
   * Keys that continue after the next delimiter behind the `prefix` are left out, as the files in other
   * directories are. `prefixes` of the listing names their groups.
   */
  readonly delimiter?: string;
  /**
   * Read all pages at the revision of the first one, so that a transaction is never half in the listing. The loop rejects with
   * `compacted` if it takes longer than the nodes keep their history. Default: a loop reads each page at the newest revision,
   * and `toArray()` shows one instant of each shard unless the history is off.
   */
  readonly oneInstant?: boolean;
}

export interface DeleteRangeOptions extends WriteCallOptions {
  /** Delete at most this many keys, the first ones of the range. The maximum is 10,000. */
  readonly limit?: number;
}

export interface IncrementOptions extends WriteCallOptions {
  /** The minimum result. A smaller one rejects with `conflict` and changes nothing. */
  readonly min?: Integer;
  /** The maximum result. A larger one rejects with `conflict` and changes nothing. */
  readonly max?: Integer;
  /** The time to live of a counter that this call creates. An existing counter keeps its own. */
  readonly ttl?: Duration;
}

export const sharesRevision: unique symbol = Symbol.for("kv.sharesRevision");
/** The options of a write whose revision the program never sees. It shares a revision as with `sharedRevisions`, which is faster. */
export const anyRevision: CallOptions = Object.freeze({ [sharesRevision]: true }) as CallOptions;

export const withoutIdempotencyKey = (signal: AbortSignal | undefined): RequestOptions => ({
  signal,
  idempotencyKey: false,
});

/** The options as they are now, because the program may change its object as soon as a call returns. */
export function optionsAtCall<T extends object>(options: T): T {
  // Programs without types may pass anything. A later check rejects it.
  if (typeof options !== "object" || options === null) return options;
  const copy = { ...options };
  if (Object.getPrototypeOf(options) === Object.prototype) return copy;
  // An option may be inherited, or a getter of a class.
  for (const name of inheritedNames as (keyof T)[]) if (name in options) copy[name] = options[name];
  return copy;
}

export const recencyOf = ({ signal, level, minRevision, maxStale }: RecencyOptions) =>
  ({ signal, level, minRevision, maxStale }) as RecencyOptions;
