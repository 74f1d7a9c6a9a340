/** The scanners of request bodies agree with `JSON.parse`, whatever the strings and the white space of a body are. */

import * as assert from "uvu/assert";
import { valueJsonIn } from "../../server/domains/jobs/routes/signal-value.ts";
import { excessIn, parseRequestJson } from "../../server/store/format/request-json.ts";
import type { Tape } from "./tape.ts";

const pieces = ['"', "\\", "[", "]", "{", "}", ",", ":", " ", "\n", "é", "value", "1e999"];

function valueOf(tape: Tape, depth: number): unknown {
  const some = <T>(make: () => T): T[] => Array.from({ length: tape.below(4) }, make);
  const text = (): string => some(() => tape.pick(pieces)).join("");
  const kind = tape.below(depth === 0 ? 2 : 5);
  if (kind < 2) return kind === 0 ? tape.pick([0, -1.5e300, true, false, null]) : text();
  if (kind < 4) return some(() => valueOf(tape, depth - 1));
  return Object.fromEntries(some(() => [text(), valueOf(tape, depth - 1)]));
}

function measured(value: unknown): { readonly depth: number; readonly values: number } {
  if (typeof value !== "object" || value === null) return { depth: 0, values: 1 };
  const parts = Object.values(value).map(measured);
  return {
    depth: 1 + Math.max(0, ...parts.map(({ depth }) => depth)),
    values: parts.reduce((sum, { values }) => sum + values, 1),
  };
}

export function checkRequestJson(tape: Tape): void {
  const value = tape.below(8) === 7 ? undefined : valueOf(tape, 4);
  const body = { before: valueOf(tape, 2), value, after: valueOf(tape, 2) };
  let text = JSON.stringify(body, null, tape.pick(["", " ", "\t\r"]));
  if (tape.below(2) === 1) text = text.replaceAll("é", "\\u00e9").replaceAll("va", "v\\u0061");
  assert.is(valueJsonIn(text), JSON.stringify(value));

  const bytes = new TextEncoder().encode(text);
  const { depth, values } = measured(JSON.parse(text));
  assert.is(excessIn(bytes, depth, values), null);
  assert.is(excessIn(bytes, depth - 1, values), "depth");
  assert.is(excessIn(bytes, depth, values - 1), "values");

  const cut = bytes.subarray(0, tape.below(bytes.length));
  assert.is(excessIn(cut, depth, values), null);
  assert.not.ok(parseRequestJson(cut).ok);
}
