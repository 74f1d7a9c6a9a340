/**
 * A put is *pinned* if a condition on its key can hold while the key exists. Like an update, the pinned put of a typed store keeps
 * the stored parts that its schema hides. It needs the version that it replaces, and reads it unless its store or the condition
 * has it. If the condition names a revision or a value, the put replaces no other version.
 */

import type { GetOptions, RequestOptions } from "../requests/options.ts";
import { base64Of } from "../values/bytes.ts";
import { bytesOfJson, type Entry, type JsonEntry } from "../values/entry.ts";
import { KvError } from "../values/error.ts";
import type { TransactionJson } from "./transaction.ts";

/** Names a `Replacement` in an operation, or in the options of a put. The JSON of a request leaves symbols out. */
export const replacementKey: unique symbol = Symbol("replacement");

type Stored = Promise<Uint8Array | undefined>;

/** Resolves to the bytes of a put. It calls `stored` unless it knows the version at `revision`. Rejects if a part would be lost. */
export type Replacement = (
  revision: number | undefined,
  stored: () => Stored,
) => Promise<Uint8Array>;

export interface Replacing {
  readonly [replacementKey]?: Replacement;
}

/** Reads the key of a put. */
type Read = (options: GetOptions) => Promise<Entry | undefined | null>;

/** The value at `revision`, or the current value. Undefined if the condition will fail, or if the token may not read. */
export async function fetchStored(
  read: Read,
  revision: number | undefined,
  options: RequestOptions,
): Stored {
  const { signal, idempotencyKey } = options;
  const call = { signal };
  try {
    let entry = await read(call);
    if (revision === undefined) return entry?.value;
    // The repetition of an executed write must have the same bytes.
    if (typeof idempotencyKey === "string" && (entry?.revision ?? 0) > revision)
      entry = await read({ ...call, revision });
    return entry?.revision === revision ? entry.value : undefined;
  } catch (error) {
    if (KvError.is(error, "forbidden") || KvError.is(error, "compacted")) return undefined;
    throw KvError.is(error) ? error.withOutcome("not_applied") : error;
  }
}

type Part = Partial<JsonEntry> & Replacing & { readonly not?: boolean; readonly exists?: boolean };

const allowsKey = ({ not = false, exists, revision, createRevision }: Part): boolean =>
  not ? exists !== true : exists !== false && revision !== 0 && createRevision !== 0;

const pinsOf = (json: TransactionJson, put: Part): Part[] =>
  put[replacementKey] === undefined
    ? []
    : json.if.filter((condition: Part) => condition.key === put.key && allowsKey(condition));

export const hasPinnedPut = (json: TransactionJson): boolean =>
  json.if.length > 0 && json.then.some((operation) => pinsOf(json, operation).length > 0);

/** The transaction with the final bytes of its pinned puts. */
export async function withStoredParts(
  json: TransactionJson,
  fetch: (key: string, revision: number | undefined) => Stored,
): Promise<TransactionJson> {
  const then = json.then.map(async (put: Part) => {
    const [{ key = "", [replacementKey]: replacement }, pins] = [put, pinsOf(json, put)];
    if (replacement === undefined || pins.length === 0) return put;
    const held = pins.filter(({ not }) => not !== true);
    const revision = held.find((pin) => pin.revision !== undefined)?.revision;
    const compared = held.find((pin) => (pin.value ?? pin.valueBase64) !== undefined);
    const stored = async () => (compared ? bytesOfJson(compared) : fetch(key, revision));
    return { ...put, valueBase64: base64Of(await replacement(revision, stored)) };
  });
  return { ...json, then: await Promise.all(then) };
}
