/** Tells whether a value would be stored as the text from which it was read, faster than `JSON.stringify`. */

import type { Fields } from "./parts.ts";

/** Deeper values count as different, so that no stack overflows. */
const depthMax = 32;

/**
 * `input` is the parsed `text`, after the schema has seen it. The length shows another spelling, and that a schema has changed
 * its input in place. False also if the text has an escape.
 */
export const isSameJson = (output: unknown, input: unknown, text: string): boolean =>
  lengthOf(output, input, depthMax) === text.length;

/** The length of the JSON of `output`, without escapes. `NaN` if `output` differs from `input`. */
function lengthOf(output: unknown, input: unknown, depth: number): number {
  if (typeof output === "string") return output === input ? output.length + 2 : NaN;
  if (typeof output !== "object" || output === null)
    return output === input && output !== undefined ? `${output as number}`.length : NaN;
  if (typeof input === "string") {
    const isIso = input.length === 24 && input[10] === "T" && input[23] === "Z";
    return isIso && output instanceof Date && Date.parse(input) === +output ? 26 : NaN;
  }
  if (depth === 0 || typeof input !== "object" || input === null) return NaN;
  // Each part has a bracket or a comma before it.
  let length = 0;
  if (Array.isArray(output)) {
    if (!Array.isArray(input)) return NaN;
    for (let at = 0; at < output.length; at++)
      length += 1 + lengthOf(output[at], input[at], depth - 1);
  } else {
    if (Object.getPrototypeOf(output) !== Object.prototype || Array.isArray(input)) return NaN;
    // A lookup by a varying name takes longer than these lists.
    const names = Object.keys(input);
    const parts: unknown[] = Object.values(input);
    let at = 0;
    for (const name in output) {
      if (names[at] !== name) return NaN;
      length += name.length + 4 + lengthOf((output as Fields)[name], parts[at++], depth - 1);
    }
  }
  return length === 0 ? 2 : length + 1;
}
