/** JSON with large numbers is written again with the same digits, whatever its strings contain. */

import * as assert from "uvu/assert";
import { parseExactJson, parseJson, stringifyJson } from "../../client/wire/users-json.ts";
import type { Tape } from "./tape.ts";

const large = "1234567890123456789";
const scalars = [large, `-${large}`, `0.${large}`, "1.0", "-0", "1E+400", "7", "true", "null"];
const pieces = [...scalars, '"', "\\", "\n", "\u0001", "\u2028", "$1", ":", "é"];

function jsonOf(tape: Tape, depth: number): string {
  const some = (make: (at: number) => string): string[] =>
    Array.from({ length: tape.below(4) }, (_, at) => make(at));
  const text = (start = ""): string =>
    JSON.stringify(start + some(() => tape.pick(pieces)).join(""));
  const kind = tape.below(depth === 0 ? 2 : 4);
  if (kind < 2) return kind === 0 ? tape.pick(scalars) : text();
  if (kind === 2) return `[${some(() => jsonOf(tape, depth - 1)).join()}]`;
  return `{${some((at) => `${text(`f${at}`)}:${jsonOf(tape, depth - 1)}`).join()}}`;
}

export function checkExactJson(tape: Tape): void {
  const text = `[${jsonOf(tape, 3)},${large}]`;
  assert.is(stringifyJson(parseExactJson(text)), text);
  assert.is((parseJson(text) as unknown[])[1], BigInt(large));
}
