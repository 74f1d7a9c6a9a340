/**
 * A put is *pinned* if a condition names the revision or the value of its key. Like an update, the pinned put of a typed store
 * keeps the stored parts that its schema hides. It needs the version that it replaces, and reads it unless its store knows it.
 * The condition ensures that the put replaces no other version.
 */

import type { GetOptions, RequestOptions } from "../requests/options.ts";
import { base64Of } from "../values/bytes.ts";
import { bytesOfJson, type Entry, type JsonEntry } from "../values/entry.ts";
import { KvError } from "../values/error.ts";
import type { TransactionJson } from "./transaction.ts";

/** Names a `Replacement` in an operation, or in the options of a put. The JSON of a request leaves symbols out. */
export const replacementKey: unique symbol = Symbol("replacement");

export interface Replacement {
  /** The value of the key at a revision, if the store remembers it. */
  readonly storedAt: (revision: number) => Uint8Array | undefined;
  /** The bytes to store in place of `stored`. Throws `bad_request` if a stored part would be lost. */
  readonly over: (stored: Uint8Array) => Uint8Array;
}

export interface Replacing {
  readonly [replacementKey]?: Replacement;
}

export type ReadKey = (key: string, options: GetOptions) => Promise<Entry | undefined | null>;

/** The value of `key` at `revision`. Undefined if the condition of the put will fail, or if the token may not read. */
export async function fetchStored(
  read: ReadKey,
  { key, revision }: { readonly key: string; readonly revision: number },
  { signal, idempotencyKey }: RequestOptions,
): Promise<Uint8Array | undefined> {
  const call = signal === undefined ? {} : { signal };
  try {
    let entry = await read(key, call);
    // The repetition of an executed write must have the same bytes.
    if (typeof idempotencyKey === "string" && (entry?.revision ?? 0) > revision)
      entry = await read(key, { ...call, revision });
    return entry?.revision === revision ? entry.value : undefined;
  } catch (error) {
    if (KvError.is(error, "forbidden") || KvError.is(error, "compacted")) return undefined;
    throw KvError.is(error) ? error.withOutcome("not_applied") : error;
  }
}

type Part = Partial<JsonEntry> & Replacing & { readonly not?: boolean };

/** The condition that pins the put `operation`. */
function pinOf(json: TransactionJson, operation: Part): Part | undefined {
  if (operation[replacementKey] === undefined) return undefined;
  return (json.if as readonly Part[]).find(
    ({ key, not, revision = 0, value, valueBase64 }) =>
      key === operation.key &&
      not !== true &&
      (revision > 0 || (value ?? valueBase64) !== undefined),
  );
}

const replacing = (operation: Part, stored: Uint8Array | undefined): Part => {
  const { [replacementKey]: replacement, ...put } = operation;
  return stored && replacement ? { ...put, valueBase64: base64Of(replacement.over(stored)) } : put;
};

/** Completes the pinned puts that need no read. */
export function withKnownParts(json: TransactionJson): TransactionJson {
  if (!hasPinnedPut(json)) return json;
  const then = json.then.map((operation: Part) => {
    const pin = pinOf(json, operation);
    if (pin === undefined) return operation;
    const stored =
      pin.revision === undefined
        ? bytesOfJson(pin)
        : operation[replacementKey]?.storedAt(pin.revision);
    return stored === undefined ? operation : replacing(operation, stored);
  });
  return { ...json, then };
}

export const hasPinnedPut = (json: TransactionJson): boolean =>
  json.if.length > 0 && json.then.some((operation) => pinOf(json, operation) !== undefined);

/** Completes the other pinned puts. */
export async function withFetchedParts(
  json: TransactionJson,
  read: ReadKey,
  options: RequestOptions,
): Promise<TransactionJson> {
  const completed = json.then.map(async (operation: Part) => {
    const { key, revision } = pinOf(json, operation) ?? {};
    if (key === undefined || revision === undefined) return operation;
    return replacing(operation, await fetchStored(read, { key, revision }, options));
  });
  return { ...json, then: await Promise.all(completed) };
}
