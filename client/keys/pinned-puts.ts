/**
 * A put is *pinned* if a condition on its key can hold while the key exists. Like an update, the pinned put of a typed store keeps the stored parts
 * that its schema hides. It needs the version that it replaces, and reads it unless its store or the condition has it.
 * If the condition names a revision or a value, the put replaces no other version.
 */

import type { GetOptions, RequestOptions } from "../requests/options.ts";
import { base64Of } from "../values/bytes.ts";
import { bytesOfJson, type Entry, type JsonEntry } from "../values/entry.ts";
import { KvError } from "../values/error.ts";
import type { TransactionJson } from "./transaction.ts";

/** Names a `Replacement` in an operation, or in the options of a put. The JSON of a request leaves symbols out. */
export const replacementKey: unique symbol = Symbol("replacement");

export interface Replacement {
  /** Like `over`, for the value at a revision. Undefined unless the store remembers that version. */
  readonly overKnown: (revision: number) => Uint8Array | undefined;
  /** The bytes to store in place of `stored`. Throws `bad_request` if a stored part would be lost. */
  readonly over: (stored: Uint8Array) => Uint8Array;
}

export interface Replacing {
  readonly [replacementKey]?: Replacement;
}

export type ReadKey = (key: string, options: GetOptions) => Promise<Entry | undefined | null>;

/** The value of `key` at `revision`, or without one its current value. Undefined if the condition of the put will fail, or if the token may not read. */
export async function fetchStored(
  read: ReadKey,
  { key, revision }: { readonly key: string; readonly revision: number | undefined },
  { signal, idempotencyKey }: RequestOptions,
): Promise<Uint8Array | undefined> {
  const call = signal === undefined ? {} : { signal };
  try {
    let entry = await read(key, call);
    if (revision === undefined) return entry?.value;
    // The repetition of an executed write must have the same bytes.
    if (typeof idempotencyKey === "string" && (entry?.revision ?? 0) > revision)
      entry = await read(key, { ...call, revision });
    return entry?.revision === revision ? entry.value : undefined;
  } catch (error) {
    if (KvError.is(error, "forbidden") || KvError.is(error, "compacted")) return undefined;
    throw KvError.is(error) ? error.withOutcome("not_applied") : error;
  }
}

type Part = Partial<JsonEntry> & Replacing & { readonly not?: boolean; readonly exists?: boolean };

/** The condition that pins the put `operation`. */
function pinOf(json: TransactionJson, operation: Part): Part | undefined {
  if (operation[replacementKey] === undefined) return undefined;
  const own = (json.if as readonly Part[]).filter(({ key }) => key === operation.key);
  return own.find(namesVersion) ?? own.find(allowsKey);
}

const hasValue = ({ value, valueBase64 }: Part): boolean => (value ?? valueBase64) !== undefined;

const namesVersion = (condition: Part): boolean =>
  condition.not !== true && ((condition.revision ?? 0) > 0 || hasValue(condition));

/** Whether the condition can hold for a key that exists. */
const allowsKey = ({ not = false, exists, revision, createRevision }: Part): boolean =>
  not ? exists !== true : exists !== false && revision !== 0 && createRevision !== 0;

/** The put with its final bytes. Without them, it stores its value as it is. */
function completed(operation: Part, bytes: Uint8Array | undefined): Part {
  const { [replacementKey]: _, ...put } = operation;
  return bytes === undefined ? put : { ...put, valueBase64: base64Of(bytes) };
}

/** Completes the pinned puts that need no read. */
export function withKnownParts(json: TransactionJson): TransactionJson {
  if (!hasPinnedPut(json)) return json;
  const then = json.then.map((operation: Part) => {
    const pin = pinOf(json, operation);
    if (pin === undefined || !namesVersion(pin)) return operation;
    const replacement = operation[replacementKey];
    const bytes =
      pin.revision === undefined
        ? replacement?.over(bytesOfJson(pin))
        : replacement?.overKnown(pin.revision);
    return bytes === undefined ? operation : completed(operation, bytes);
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
  const then = json.then.map(async (operation: Part) => {
    const pin = pinOf(json, operation);
    if (pin?.key === undefined) return operation;
    const version = { key: pin.key, revision: namesVersion(pin) ? pin.revision : undefined };
    const stored = await fetchStored(read, version, options);
    return completed(operation, stored && operation[replacementKey]?.over(stored));
  });
  return { ...json, then: await Promise.all(then) };
}
