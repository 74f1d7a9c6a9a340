/**
 * The definition of an index of values, and the commands for such indexes (`server/state/indexes/indexed-values.ts`).
 *
 * A command is JSON: `{"v": 1, "op": "create", "prefix": "user/", "fields": ["team"], "flat": false}`, the same with
 * `"drop"`, or a slice such as `{"v": 1, "op": "build"}`. An idempotency key wraps it as in `command-codec.ts`.
 */

import { Buffer } from "node:buffer";
import { isOnce, readOnce } from "./command-codec.ts";
import { keyBytesMax } from "./row.ts";

/** These three identify an index. It has no name, so two releases of a program cannot dispute a definition. */
export interface FieldIndexDefinition {
  readonly prefix: string;
  /** Paths such as `address.city`. */
  readonly fields: readonly string[];
  /** Leave out the keys with a slash after the prefix. */
  readonly flat: boolean;
}

export type FieldValue = null | boolean | number | string;

export const indexFieldsMax = 4;
export const fieldPathBytesMax = 256;
/** Maximum code points of a text in a query. An entry stores one more, so a longer text never matches by its beginning. */
export const fieldTextLengthMax = 256;
export const fieldIndexesMax = 64;
/** Maximum indexes whose prefix one key can have. */
export const overlappingIndexesMax = 8;

/** The leader proposes them (`server/state/indexes/slices.ts`). */
export const indexSlices = ["sweep", "clear", "build"] as const;
export type IndexSlice = (typeof indexSlices)[number];

export type FieldIndexCommand =
  | (FieldIndexDefinition & { readonly op: "create" | "drop" })
  | { readonly op: IndexSlice };

const version = 1;

const isText = (text: unknown, bytesMax: number): text is string =>
  typeof text === "string" &&
  Buffer.byteLength(text) <= bytesMax &&
  text.isWellFormed() &&
  !text.includes("\0");

export const isIndexPrefix = (prefix: unknown): prefix is string => isText(prefix, keyBytesMax);

/** Names with dots between them. A name has no comma, because commas separate the fields of an index. */
export const isFieldPath = (path: unknown): path is string =>
  isText(path, fieldPathBytesMax) && !path.includes(",") && !path.split(".").includes("");

export const encodeIndexCommand = (command: FieldIndexCommand): Uint8Array =>
  new TextEncoder().encode(JSON.stringify({ v: version, ...command }));

/** Reads the command that begins at `start`, without its idempotency key. "newer": only a later version knows it. */
export function decodeIndexCommand(
  data: Uint8Array,
  start: number,
): FieldIndexCommand | "newer" | "invalid" {
  try {
    const jsonStart = isOnce(data, start) ? readOnce(data, start).commandStart : start;
    const text = new TextDecoder("utf-8", { fatal: true }).decode(data.subarray(jsonStart));
    const { v, op, prefix, fields, flat } = JSON.parse(text) as Record<string, unknown>;
    if (v !== version) return typeof v === "number" && v > version ? "newer" : "invalid";
    const slice = indexSlices.find((each) => each === op);
    if (slice !== undefined) return { op: slice };
    if (op !== "create" && op !== "drop") return "invalid";
    if (!isIndexPrefix(prefix) || typeof flat !== "boolean" || !Array.isArray(fields))
      return "invalid";
    const fits = fields.length > 0 && fields.length <= indexFieldsMax;
    return fits && fields.every(isFieldPath) ? { op, prefix, fields, flat } : "invalid";
  } catch {
    return "invalid";
  }
}
