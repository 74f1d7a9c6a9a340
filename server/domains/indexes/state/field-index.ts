/**
 * The definition of an index of values, and the commands for such indexes (`server/domains/indexes/state/indexed-values.ts`).
 *
 * A command is JSON: `{"v": 1, "op": "create", "prefix": "user/", "fields": ["team"], "flat": false}`, the same with
 * `"drop"`, or a slice such as `{"v": 1, "op": "build"}`. An idempotency key wraps it as in `command-codec.ts`.
 *
 * The command for a strict index has `"v": 2`, because version 1.4.0 would ignore `"unique": true` and build another index.
 */

import { Buffer } from "node:buffer";
import { isOnce, readOnce } from "../../../state/commands/command-codec.ts";
import { keyBytesMax } from "../../../state/commands/row.ts";

/** These properties identify an index. It has no name, so two releases of a program cannot dispute a definition. */
export interface FieldIndexDefinition {
  readonly prefix: string;
  /** Paths such as `address.city`. One name may end with `[]`, as in `tags[]` or `orders[].sku`. */
  readonly fields: readonly string[];
  /** Leave out the keys with a slash after the prefix. */
  readonly flat: boolean;
  /** No two keys have equal values. */
  readonly unique?: boolean | undefined;
}

/** Has no other properties, and `unique` only if it is true. */
export const definitionOf = ({
  prefix,
  fields,
  flat,
  unique,
}: FieldIndexDefinition): FieldIndexDefinition =>
  unique === true ? { prefix, fields, flat, unique } : { prefix, fields, flat };

/** The position of the field with `[]`, or -1. */
export const arrayFieldOf = ({ fields }: Pick<FieldIndexDefinition, "fields">): number =>
  fields.findIndex((field) => field.includes("[]"));

/** A *strict* index can reject a write (`server/domains/indexes/state/strict-indexes.ts`). */
export const isStrict = (definition: FieldIndexDefinition): boolean =>
  definition.unique === true || arrayFieldOf(definition) >= 0;

export type FieldValue = null | boolean | number | string;

/** An index has numbers as doubles, so other integers have the same entry as this value. */
export const isInexact = (value: FieldValue): boolean =>
  typeof value === "number" && Math.abs(value) > Number.MAX_SAFE_INTEGER;

export const indexFieldsMax = 4;
export const fieldPathBytesMax = 256;
/** Maximum code points of a text in a query. An entry stores one more, so a longer text never matches by its beginning. */
export const fieldTextLengthMax = 256;
/** Maximum different elements that one index takes from an array. */
export const indexElementsMax = 64;
/**
 * Maximum entries in indexes of arrays for the values that one log entry writes, because a replica sends no heartbeat while it
 * applies an entry. It allows a batch of 128 full arrays under one index.
 */
export const writtenElementsMax = 8_192;
export const fieldIndexesMax = 256;
/** Maximum bytes of all definitions as JSON, with the dropped ones. Each change of an index rewrites their row. */
export const definitionsBytesMax = 256 * 1_024;
/** Maximum indexes whose prefix one key can have. */
export const overlappingIndexesMax = 8;

/** The leader proposes them (`server/domains/indexes/state/slices.ts`). `resume` needs the feature `release-3`, and `widen` needs `queue-parts`. */
export const indexSlices = ["sweep", "clear", "build", "resume", "widen"] as const;
export type IndexSlice = (typeof indexSlices)[number];

export type FieldIndexCommand =
  | (FieldIndexDefinition & { readonly op: "create" | "drop" })
  | { readonly op: IndexSlice };

export const indexMachineNumber = 4;

const [plainVersion, strictVersion] = [1, 2];

const isText = (text: unknown, bytesMax: number): text is string =>
  typeof text === "string" &&
  Buffer.byteLength(text) <= bytesMax &&
  text.isWellFormed() &&
  !text.includes("\0");

export const isIndexPrefix = (prefix: unknown): prefix is string => isText(prefix, keyBytesMax);

/** Names with dots between them. A name has no comma, because commas separate the fields of an index. */
export const isFieldPath = (path: unknown): path is string =>
  isText(path, fieldPathBytesMax) && !path.includes(",") && !path.split(".").includes("");

/** The `[]` at the end of a name. */
export const arrayMark = /(?<=[^.])\[\](?=\.|$)/;

/** Whether the fields have no `[]`, or one at the end of a name. */
export const hasAtMostOneArray = (fields: readonly string[]): boolean =>
  !fields.join(".").replace(arrayMark, ".").includes("[]");

export function encodeIndexCommand(command: FieldIndexCommand): Uint8Array {
  const v = "fields" in command && isStrict(command) ? strictVersion : plainVersion;
  return new TextEncoder().encode(JSON.stringify({ v, ...command }));
}

/** Reads the command that begins at `start`, without its idempotency key. "newer": only a later version knows it. */
export function decodeIndexCommand(
  data: Uint8Array,
  start: number,
): FieldIndexCommand | "newer" | "invalid" {
  try {
    const jsonStart = isOnce(data, start) ? readOnce(data, start).commandStart : start;
    const text = new TextDecoder("utf-8", { fatal: true }).decode(data.subarray(jsonStart));
    const { v, op, prefix, fields, flat, unique } = JSON.parse(text) as Record<string, unknown>;
    if (v !== plainVersion && v !== strictVersion)
      return typeof v === "number" && v > strictVersion ? "newer" : "invalid";
    const slice = indexSlices.find((each) => each === op);
    if (slice !== undefined) return { op: slice };
    if (op !== "create" && op !== "drop") return "invalid";
    if (!isIndexPrefix(prefix) || typeof flat !== "boolean" || !Array.isArray(fields))
      return "invalid";
    const fits = fields.length > 0 && fields.length <= indexFieldsMax;
    if (!fits || !fields.every(isFieldPath)) return "invalid";
    if (v === plainVersion) return { op, prefix, fields, flat };
    if (!hasAtMostOneArray(fields)) return "invalid";
    return { op, ...definitionOf({ prefix, fields, flat, unique: unique === true }) };
  } catch {
    return "invalid";
  }
}
