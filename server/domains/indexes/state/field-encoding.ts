/**
 * Encodes the fields of a JSON value as text that sorts in the order of an index. The encoding is stored, so it never changes.
 *
 * | value | text |
 * |---|---|
 * | null, a missing field, an array, an object | `a` |
 * | false, true | `b0`, `b1` |
 * | number | `c`, and 16 hex digits: the double with its sign bit inverted, or with all bits inverted if it is negative |
 * | text | `d`, its first 257 code points, and U+0001. U+0000 to U+0002 become U+0002 and a digit |
 *
 * A strict index compares whole texts. If a text is too long for a query, or is not valid Unicode, it has U+0002, `h` and the
 * SHA-256 of its UTF-16 before the U+0001.
 *
 * No encoded value is the beginning of another one, and none contains NUL. So encoded fields can be joined.
 */

import { createHash } from "node:crypto";
import { parseJsonText } from "../../../../client/wire/json-names.ts";
import {
  fieldPathBytesMax,
  fieldTextLengthMax,
  indexElementsMax,
  type FieldValue,
} from "./field-index.ts";

export type JsonObject = Readonly<Record<string, unknown>>;

/** Runtimes differ in the nesting that they can parse. No path leads deeper than its names, one array and `kv:version`. */
const parsedDepthMax = fieldPathBytesMax / 2 + 2;

const double = new DataView(new ArrayBuffer(8));
/** It ignores a byte order mark, which some editors write. */
const utf8 = new TextDecoder("utf-8", { fatal: true });

export function encodeField(value: FieldValue): string {
  if (value === null) return "a";
  if (typeof value === "boolean") return value ? "b1" : "b0";
  return typeof value === "number" ? `c${encodeNumber(value)}` : `d${encodeText(value)}\u0001`;
}

/** The common beginning of all encoded values with the type of `value`. */
export const typePrefixOf = (value: FieldValue): string => encodeField(value).charAt(0);

function encodeNumber(value: number): string {
  // Adding 0 turns -0 into 0.
  double.setFloat64(0, value + 0);
  const [high, low] = [double.getUint32(0), double.getUint32(4)];
  return value < 0 ? hex(~high) + hex(~low) : hex(high ^ 0x8000_0000) + hex(low);
}

const hex = (word: number): string => (word >>> 0).toString(16).padStart(8, "0");

/** The first `count` code points. */
export const textStart = (text: string, count: number): string =>
  text.length <= count
    ? text
    : Array.from(text.slice(0, 2 * count))
        .slice(0, count)
        .join("");

function encodeText(text: string): string {
  const kept = textStart(text, fieldTextLengthMax + 1);
  // SQLite cannot store half of a surrogate pair, so a flush would change the key.
  return kept.toWellFormed().replace(/[^\u0003-\uffff]/g, (low) => `\u0002${low.charCodeAt(0)}`);
}

/** `paths` has the names that lead to each field. */
export function encodeFields(object: JsonObject, paths: readonly (readonly string[])[]): string {
  let encoded = "";
  for (const path of paths) encoded += encodeField(fieldAt(object, path));
  return encoded;
}

function partAt(root: unknown, path: readonly string[]): unknown {
  let value = root;
  for (const name of path)
    value = isObject(value) && Object.hasOwn(value, name) ? value[name] : null;
  return value;
}

function fieldAt(root: unknown, path: readonly string[]): FieldValue {
  const value = partAt(root, path);
  return typeof value === "object" ? null : (value as FieldValue);
}

function encodeWhole(value: FieldValue): string {
  const encoded = encodeField(value);
  if (typeof value !== "string") return encoded;
  if (value.isWellFormed() && textStart(value, fieldTextLengthMax) === value) return encoded;
  const hash = createHash("sha256").update(value, "utf16le").digest("base64url");
  return `${encoded.slice(0, -1)}\u0002h${hash}\u0001`;
}

/** The fields of one entry in a strict index. */
export interface IndexedTuple {
  readonly values: readonly FieldValue[];
  readonly encoded: string;
}

const isArrayName = (name: string): boolean => name.endsWith("[]");

/** The different entries of a value in a strict index. */
export function tuplesOf(
  object: JsonObject,
  paths: readonly (readonly string[])[],
): IndexedTuple[] {
  const values = paths.map((path) => (path.some(isArrayName) ? null : fieldAt(object, path)));
  const parts = values.map(encodeWhole);
  const at = paths.findIndex((path) => path.some(isArrayName));
  if (at < 0) return [{ values, encoded: parts.join("") }];
  return Array.from(elementsOf(object, paths), (element) => ({
    values: values.with(at, element),
    encoded: parts.with(at, encodeWhole(element)).join(""),
  }));
}

/**
 * The different elements for an index with an array field. A value in the place of the array counts as its only element.
 * The result ends with the first element beyond `indexElementsMax`.
 */
export function elementsOf(
  object: JsonObject,
  paths: readonly (readonly string[])[],
): Set<FieldValue> {
  const path = paths.find((each) => each.some(isArrayName)) ?? [];
  const at = path.findIndex(isArrayName);
  const outer = path.slice(0, at + 1).map((name) => (isArrayName(name) ? name.slice(0, -2) : name));
  const [array, inner] = [partAt(object, outer), path.slice(at + 1)];
  const elements = new Set<FieldValue>();
  for (const element of Array.isArray(array) ? array : [array]) {
    const value = fieldAt(element, inner);
    if (value !== null && elements.add(value).size > indexElementsMax) break;
  }
  return elements;
}

/** The position of the first field that has null in the index only because of an array or an object, or -1. */
export const uncomparableFieldOf = (
  object: JsonObject,
  paths: readonly (readonly string[])[],
): number => paths.findIndex((path) => hasUncomparable(object, path));

/** `isInList`: the path has passed an array without `[]`, so the index misses every value there. */
function hasUncomparable(part: unknown, path: readonly string[], isInList = false): boolean {
  const [name, ...rest] = path;
  if (part === null) return false;
  if (name === undefined) return isInList || typeof part === "object";
  if (Array.isArray(part)) return part.some((each) => hasUncomparable(each, path, true));
  const inner = partAt(part, [isArrayName(name) ? name.slice(0, -2) : name]);
  const parts = isArrayName(name) && Array.isArray(inner) ? inner : [inner];
  return parts.some((each) => hasUncomparable(each, rest, isInList));
}

const isObject = (value: unknown): value is JsonObject =>
  typeof value === "object" && value !== null && !Array.isArray(value);

/** The JSON object in a value, or the state in `["kv:version", N, state]`. Null for all other values. */
export function objectIn(value: Uint8Array): JsonObject | null {
  // Each level of valid JSON takes two bytes.
  const isShort = value.length <= 2 * parsedDepthMax;
  const shallow = isShort ? value : withoutLevelsBelow(value, parsedDepthMax);
  if (shallow === null) return null;
  let json: unknown;
  try {
    json = parseJsonText(utf8.decode(shallow));
  } catch (error) {
    // Another error, such as a lack of memory, would not happen on every node.
    if (error instanceof SyntaxError || error instanceof TypeError) return null;
    throw error;
  }
  if (Array.isArray(json) && json.length === 3 && json[0] === "kv:version") json = json[2];
  return isObject(json) ? json : null;
}

const [space, quote, backslash, openBracket, closeBracket, openBrace, closeBrace] = [
  0x20, 0x22, 0x5c, 0x5b, 0x5d, 0x7b, 0x7d,
];

/**
 * Empties the objects and arrays below level `depthMax` of JSON. Returns `json` itself if it has no such level. Null if it has no
 * level at all, or if a deep level is not closed.
 */
export function withoutLevelsBelow(json: Uint8Array, depthMax: number): Uint8Array | null {
  let copy: Uint8Array | undefined;
  let [depth, deepStart] = [0, 0];
  let hasLevel = false;
  let isInText = false;
  for (let at = 0; at < json.length; at++) {
    const byte = json[at];
    if (byte === quote) isInText = !isInText;
    else if (isInText) {
      if (byte === backslash) at++;
    } else if (byte === closeBrace || byte === closeBracket) {
      if (--depth === depthMax) (copy ??= new Uint8Array(json)).fill(space, deepStart, at);
    } else if (byte === openBrace || byte === openBracket) {
      if (depth++ === depthMax) deepStart = at + 1;
      hasLevel = true;
    }
  }
  return hasLevel && depth <= depthMax ? (copy ?? json) : null;
}
