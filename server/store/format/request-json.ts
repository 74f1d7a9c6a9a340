/**
 * Parses the JSON of a request. Every route uses this function.
 *
 * The time and the memory of `JSON.parse` depend on the number of values more than on the bytes: 8 MB of `[` take ten times as much
 * as 8 MB of text. So one pass over the bytes checks the depth and the number of values first. It allocates nothing.
 */

import { badRequest, type Failure, type Result } from "../failure.ts";
import { parseJson } from "./json-fields.ts";
import { parseWithUniqueNames } from "./unique-names.ts";

/** Maximum levels of objects and arrays in the JSON of a request. */
export const jsonDepthMax = 1_000;
/** Maximum values in the JSON of a request. Each object, array, string, number, boolean and null counts as one. */
export const jsonValuesMax = 50_000;

export interface JsonReading {
  /** The default rejects a repeated name. A body with JSON of users needs a `parse` of `client/wire/users-json.ts`. */
  readonly parse?: (text: string) => unknown;
  /** Replaces `jsonValuesMax` if the route takes any JSON of users up to a size. */
  readonly valuesMax?: number;
}

export function parseRequestJson(
  body: Uint8Array,
  { parse = parseWithUniqueNames, valuesMax = jsonValuesMax }: JsonReading = {},
): Result<{ readonly value: unknown }> {
  // Each level and each value takes a byte, so a short body needs no check.
  const excess = body.length > jsonDepthMax ? excessIn(body, jsonDepthMax, valuesMax) : null;
  if (excess === null) return parseJson(body, parse);
  return excess === "depth" ? tooDeep : tooManyValues(valuesMax);
}

const tooDeep = badRequest(
  `the body is nested too deeply; use at most ${jsonDepthMax} levels of objects and arrays`,
  "body",
);

const tooManyValues = (valuesMax: number): Failure => ({
  ok: false,
  code: "too_large",
  detail: `the body has too many JSON values; send at most ${valuesMax}`,
  field: "body",
});

const [space, quote, comma, backslash] = [0x20, 0x22, 0x2c, 0x5c];
const [openBracket, closeBracket, openBrace, closeBrace] = [0x5b, 0x5d, 0x7b, 0x7d];

/** The first limit that the JSON exceeds, or null. In invalid JSON, the counts are exact up to the mistake, where a parser stops. */
export function excessIn(
  json: Uint8Array,
  depthMax: number,
  valuesMax: number,
): "depth" | "values" | null {
  const { length } = json;
  let depth = 0;
  let values = 1;
  let isAfterOpening = false;
  for (let at = 0; at < length; at++) {
    const byte = json[at] as number;
    if (byte <= space) continue;
    if (byte === closeBracket || byte === closeBrace) depth--;
    else if ((isAfterOpening || byte === comma) && ++values > valuesMax) return "values";
    isAfterOpening = byte === openBracket || byte === openBrace;
    if (isAfterOpening && ++depth > depthMax) return "depth";
    if (byte !== quote) continue;
    for (at++; at < length && json[at] !== quote; at++) if (json[at] === backslash) at++;
  }
  return null;
}
