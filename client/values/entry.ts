/**
 * Keys with their values, as reads return them.
 *
 * The files of this folder define what calls take and return. They send nothing, and import only `wire`.
 *
 *   entry       a key with its value, its revisions and its time to live
 *   value       bytes. Text is stored as UTF-8 (`bytes.ts`).
 *   codec       converts values of one type to bytes and back (`codec.ts`)
 *   form        what a write through a codec stores; `json-form.ts` has the rules for JSON (`forms.ts`)
 *   integer     the value of a counter: a `number`, or a `bigint` if a `number` would not be exact (`integer.ts`)
 *   duration    milliseconds, or text with a unit, such as `30s` (`time.ts`)
 *   date        the time of day at which a key expires (`date.ts`)
 *   selection   a range of keys (`selection.ts`)
 *   `KvError`   the error of every call, with a code (`error.ts`)
 *
 * In the JSON of the nodes, a value is in `value` if it is UTF-8, and otherwise in `valueBase64`.
 */

import { parseJson } from "../wire/users-json.ts";
import { bytesOf, bytesOfBase64, strictTextOf, textOf } from "./bytes.ts";
import { decoded } from "./error.ts";
import { inspectMethod, printed, valueFields } from "./print.ts";

/** The nodes report this time to live for an overdue key. */
export const overdueTtlMs = 1;

export class Entry {
  readonly key: string;
  readonly value: Uint8Array;
  /** The revision of the last write of the key. */
  readonly revision: number;
  /** The revision of the write that created the key. Undefined in the result of `getAndDelete`. */
  readonly createRevision: number | undefined;
  readonly contentType: string | undefined;
  /** The time until the key expires. Undefined if it does not expire. */
  readonly ttlMs: number | undefined;
  /** The date at which the key expires, in milliseconds since 1970. Missing unless the key was given a date. */
  declare readonly expiresAtMs?: number;

  constructor(row: {
    readonly key: string;
    readonly value: Uint8Array;
    readonly revision: number;
    readonly createRevision?: number | undefined;
    readonly contentType?: string | undefined;
    readonly ttlMs?: number | undefined;
    readonly expiresAtMs?: number | undefined;
  }) {
    this.key = row.key;
    this.value = row.value;
    this.revision = row.revision;
    this.createRevision = row.createRevision;
    this.contentType = row.contentType;
    this.ttlMs = row.ttlMs;
    if (row.expiresAtMs !== undefined) this.expiresAtMs = row.expiresAtMs;
  }

  /** The value as text. Bytes that are not UTF-8 become U+FFFD. */
  text(): string {
    return textOf(this.value);
  }

  /** The value as JSON. Throws `undecodable` if it is not JSON. For typed values, see `Client.typed`. */
  json(): unknown {
    return decoded(this.key, () => parseJson(strictTextOf(this.value)));
  }

  /** The entry as the nodes send it: a value that is not UTF-8 is in `valueBase64`. */
  toJSON(): JsonEntry {
    const { key, value, revision, createRevision, contentType, ttlMs, expiresAtMs } = this;
    return {
      key,
      ...valueFields(value),
      revision,
      ...(createRevision === undefined ? {} : { createRevision }),
      ...(contentType === undefined ? {} : { contentType }),
      ...(ttlMs === undefined ? {} : { ttlMs }),
      ...(expiresAtMs === undefined ? {} : { expiresAtMs }),
    };
  }

  [inspectMethod](_depth: unknown, options: unknown, inspect: unknown): string {
    return printed("Entry", this.toJSON(), inspect, options);
  }
}

/** An entry in the JSON of a node. A value that is not UTF-8 is in `valueBase64`. */
export interface JsonEntry {
  readonly key: string;
  readonly value?: string;
  readonly valueBase64?: string;
  readonly revision: number;
  readonly createRevision?: number;
  readonly contentType?: string;
  readonly ttlMs?: number;
  readonly expiresAtMs?: number;
  /** The lease with which the key ends. */
  readonly lease?: number;
}

export function bytesOfJson(json: Partial<JsonEntry>): Uint8Array {
  const { value = "", valueBase64 } = json;
  return valueBase64 === undefined ? bytesOf(value) : bytesOfBase64(valueBase64);
}

export function entryOfJson(row: JsonEntry): Entry {
  return new Entry({ ...row, value: bytesOfJson(row) });
}

export const isJsonRow = (row: unknown): row is JsonEntry => {
  const { key, revision } = (row ?? {}) as { key?: unknown; revision?: unknown };
  return typeof key === "string" && typeof revision === "number";
};
