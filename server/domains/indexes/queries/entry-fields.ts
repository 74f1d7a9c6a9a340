/** Reads the values of fields back from an entry of an index (`../state/field-encoding.ts`). */

import type { JsonObject, Scalar, WireQuery } from "../../../../client/wire/query.ts";
import type { Row } from "../../../state/commands/row.ts";
import type { FieldIndex } from "../state/index-list.ts";
import { entriesPrefix } from "../state/index-rows.ts";
import { fieldsIn, fitsEntry } from "./required-tests.ts";

const double = new DataView(new ArrayBuffer(8));

function decodeNumber(digits: string): number {
  const bits = BigInt(`0x${digits}`);
  double.setBigUint64(0, bits >> 63n === 1n ? bits ^ (1n << 63n) : ~bits);
  return double.getFloat64(0);
}

// oxlint-disable-next-line no-control-regex
const encodedField = /a|b([01])|c([\da-f]{16})|d([^\u0001]*)\u0001/y;

/** A long text lacks its end. Null if `encoded` is not a series of fields. */
export function decodeFields(encoded: string): Scalar[] | null {
  const values: Scalar[] = [];
  for (encodedField.lastIndex = 0; encodedField.lastIndex < encoded.length;) {
    const part = encodedField.exec(encoded);
    if (part === null) return null;
    values.push(valueOf(part));
  }
  return values;
}

function valueOf([, flag, digits, text]: RegExpExecArray): Scalar {
  if (text === undefined)
    return digits === undefined ? (flag === undefined ? null : flag === "1") : decodeNumber(digits);
  if (!text.includes("\u0002")) return text;
  // oxlint-disable-next-line no-control-regex
  return text.replace(/\u0002(?:h.*|(\d))/g, (_, low?: string) =>
    low ? String.fromCharCode(+low) : "",
  );
}

/** U+FFFD may stand for half of a surrogate pair. */
const isExact = (value: Scalar): boolean =>
  typeof value !== "string" || (fitsEntry(value) && !value.includes("\ufffd"));

/** For each entry, an object with the indexed fields. Null if an entry does not tell what a query sees in a field. */
export function objectsOfEntries(
  { id, fields, paths }: FieldIndex,
  entries: readonly Row[],
  { where, totals }: WireQuery,
): JsonObject[] | null {
  const start = entriesPrefix(id).length;
  const read = new Set([...fieldsIn(where).keys(), totals?.by, totals?.sum]);
  // Null may stand for a default, an array or an object.
  const tells = (value: Scalar, at: number): boolean =>
    value === null ? !read.has(fields[at]) : isExact(value);
  const objects: JsonObject[] = [];
  let [before, object] = ["", {} as Record<string, unknown>];
  for (const { key } of entries) {
    const encoded = key.slice(start, key.lastIndexOf("\0"));
    if (encoded !== before) {
      const values = decodeFields(encoded);
      if (!values?.every(tells)) return null;
      [before, object] = [encoded, Object.create(null) as typeof object];
      for (const [at, path] of paths.entries()) {
        let holder = object;
        for (const name of path.slice(0, -1))
          holder = (holder[name] ??= Object.create(null)) as typeof object;
        holder[path.at(-1) as string] = values[at];
      }
    }
    objects.push(object);
  }
  return objects;
}
