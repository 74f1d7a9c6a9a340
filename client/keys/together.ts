/**
 * Plain calls of one turn of the event loop share a request: puts and deletes in one, and gets in another one. A node
 * executes the writes of a request together, under one idempotency key.
 *
 * Only calls that cannot fail by themselves go together, so an error concerns all of them. `call-queue.ts` decides when
 * a request is sent, and `batch.ts` has its form.
 */

import { entriesIn, readsBody, writesBody, writtenIn } from "./batch.ts";
import type { PlainWrite, Written } from "./batch.ts";
import { type again, CallQueue } from "./call-queue.ts";
import { isDotKey } from "./dot-keys.ts";
import type { Call, Reply } from "../requests/call.ts";
import type { CallOptions } from "../requests/options.ts";
import { newIdempotencyKey } from "../requests/idempotency-key.ts";
import { Entry } from "../values/entry.ts";
import { KvError, type KvErrorCode } from "../values/error.ts";

/** The limits of a request are those of the nodes. */
const operationsMax = 128;
const requestBytesMax = 1 << 20;
/** Larger values have requests of their own. */
const valueBytesMax = 16 << 10;
/** A key with at most this many UTF-16 code units has at most 2,048 bytes. */
const keyUnitsMax = 682;
/** The maximum bytes of an operation in JSON, without its key, and of a UTF-16 code unit of the key. */
const operationBytes = 32;
const unitBytes = 6;
/** After this time, older nodes that do not know the requests may have been upgraded. */
const olderNodesMs = 60_000;

export interface TogetherPort {
  /** Whether writes get an idempotency key. */
  readonly hasIdempotencyKeys: boolean;
  /** The maximum time of a call. */
  readonly timeoutMs: number;
  /** Whether calls can share a request at this moment. */
  readonly sharesRequests: () => boolean;
  /** Sends a request with the retries of the client. */
  readonly ask: (call: Call) => Promise<Reply>;
  /** Sends a call alone. */
  readonly write: (write: PlainWrite, options: CallOptions) => Promise<Written>;
  /** Sends a call alone. */
  readonly read: (key: string, options: CallOptions) => Promise<Entry | undefined>;
}

export class Together {
  readonly #writes: CallQueue<PlainWrite, Written>;
  readonly #reads: CallQueue<string, Entry | undefined>;
  readonly #isOn: () => boolean;
  #resumesAtMs = -Infinity;

  constructor(port: TogetherPort) {
    const { hasIdempotencyKeys, timeoutMs, ask, write: writeAlone, read: readAlone } = port;
    this.#isOn = port.sharesRequests;
    const isForSome = (error: unknown): boolean => this.#isForSome(error);
    this.#writes = new CallQueue({
      isWrite: true,
      timeoutMs,
      fitting: fittingWrites,
      together: async (writes) => {
        const once = hasIdempotencyKeys ? { "Idempotency-Key": newIdempotencyKey(timeoutMs) } : {};
        const kind = { write: true, repeatable: hasIdempotencyKeys, headers: once };
        const call = {
          method: "POST",
          path: "/v1/batch",
          body: writesBody(writes),
          ...kind,
        } as const;
        return writtenIn(await ask(call), writes.length);
      },
      alone: (write, signal) => writeAlone(write, signal === undefined ? {} : { signal }),
      isForSome,
    });
    this.#reads = new CallQueue({
      isWrite: false,
      timeoutMs,
      fitting: fittingReads,
      together: async (keys) => {
        const different = [...new Set(keys)];
        const kind = { write: false, repeatable: true } as const;
        const call = {
          method: "POST",
          path: "/v1/batch/read",
          body: readsBody(different),
        } as const;
        const entries = entriesIn(await ask({ ...call, ...kind }), different);
        return different.length === keys.length ? entries : spread(entries, different, keys);
      },
      alone: (key, signal) => readAlone(key, signal === undefined ? {} : { signal }),
      isForSome,
    });
  }

  /** Returns null if the call has to be sent alone. */
  put(key: string, value: Uint8Array, options: CallOptions): Promise<Written> | null {
    if (value.length > valueBytesMax || !this.#takes(key, options)) return null;
    return this.#writes.call({ key, value }, options.signal);
  }

  /** Returns null if the call has to be sent alone. */
  delete(key: string, options: CallOptions): Promise<Written> | null {
    return this.#takes(key, options)
      ? this.#writes.call({ key, value: null }, options.signal)
      : null;
  }

  /** Returns null if the call has to be sent alone. */
  get(key: string, options: CallOptions): Promise<Entry | undefined> | null {
    return this.#takes(key, options) ? this.#reads.call(key, options.signal) : null;
  }

  /** Whether a node surely accepts the call. Otherwise it would fail the other calls of its request. */
  #takes(key: string, options: object): boolean {
    if (!isPlainKey(key) || !hasOnlySignal(options) || !this.#isOn()) return false;
    return performance.now() >= this.#resumesAtMs;
  }

  /** Whether some calls may succeed alone after this error of a request. */
  #isForSome(error: unknown): boolean {
    if (!KvError.is(error) || error.outcome === "unknown") return false;
    // An older node, or a proxy that admits only known paths.
    const isUnknown = unknownCodes.has(error.code);
    if (isUnknown) this.#resumesAtMs = performance.now() + olderNodesMs;
    return isUnknown || codesOfSome.has(error.code);
  }
}

const unknownCodes: ReadonlySet<KvErrorCode> = new Set<KvErrorCode>([
  ...(["not_found", "method_not_allowed", "not_implemented", "protocol"] as const),
]);

/** Errors that depend on the key, or on whether the call deletes or writes. */
const codesOfSome: ReadonlySet<KvErrorCode> = new Set<KvErrorCode>([
  ...(["bad_request", "key_too_long", "too_large", "forbidden", "no_space"] as const),
]);

const isPlainKey = (key: unknown): key is string =>
  typeof key === "string" &&
  key.length > 0 &&
  key.length <= keyUnitsMax &&
  !isDotKey(key) &&
  !key.includes("\0") &&
  key.isWellFormed();

function hasOnlySignal(options: object): boolean {
  for (const [name, value] of Object.entries(options)) {
    if (name !== "signal" && value !== undefined) return false;
  }
  return true;
}

/** The keys differ, because a write waits for the earlier one on its key (`call-order.ts`). */
function fittingWrites(calls: readonly { readonly item: PlainWrite }[]): number {
  let count = 0;
  let bytes = 0;
  for (const { item } of calls) {
    bytes += operationBytes + unitBytes * item.key.length + (item.value?.length ?? 0);
    if (count === operationsMax || bytes > requestBytesMax) break;
    count++;
  }
  return count;
}

/** Several reads of one key have one answer. */
function fittingReads(calls: readonly { readonly item: string }[]): number {
  const keys = new Set<string>();
  let count = 0;
  for (const { item: key } of calls) {
    if (keys.size === operationsMax && !keys.has(key)) break;
    keys.add(key);
    count++;
  }
  return count;
}

/** The results for `keys`, in which some of the `different` ones are more than once. */
function spread(
  entries: readonly (Entry | undefined | typeof again)[],
  different: readonly string[],
  keys: readonly string[],
): (Entry | undefined | typeof again)[] {
  const found = new Map(different.map((key, at) => [key, entries[at]] as const));
  const given = new Set<unknown>();
  return keys.map((key) => {
    const entry = found.get(key);
    if (!(entry instanceof Entry) || !given.has(entry)) {
      given.add(entry);
      return entry;
    }
    // Each caller may change the bytes that it gets.
    return new Entry({ ...entry, value: entry.value.slice() });
  });
}
