/** Entries of an index sort like their values, and no value or command makes the state machine throw. */

import * as assert from "uvu/assert";
import {
  decodeIndexCommand,
  encodeIndexCommand,
  type FieldValue,
} from "../../server/domains/indexes/state/field-index.ts";
import { encodeFields, objectIn } from "../../server/domains/indexes/state/field-encoding.ts";
import { entryKey, keyOfEntry } from "../../server/domains/indexes/state/index-rows.ts";
import type { Tape } from "./tape.ts";

const characters = [...'\0\u0001\u0002\u000301ad"\\{]é\uffff🐟', "\ud83d", "\udc1f"];
const paths = [["a"], ["b", "c"]];

function valueOn(tape: Tape): FieldValue {
  if (tape.once(5)) return tape.pick([null, false, true]);
  if (tape.once(3)) {
    const number = tape.once(2) ? new DataView(tape.bytes(8).buffer).getFloat64(0) : tape.edge();
    return Number.isFinite(number) ? tape.pick([1, -1]) * number : 0;
  }
  const text = Array.from({ length: tape.below(4) }, () => tape.pick(characters)).join("");
  return tape.once(4) ? "🐟".repeat(255) + text : text;
}

const compareBytes = (a: string, b: string): number =>
  Buffer.compare(Buffer.from(a), Buffer.from(b));
const rankOf = (value: FieldValue): number =>
  ["object", "boolean", "number", "string"].indexOf(typeof value);
const kept = (text: string): string => Array.from(text).slice(0, 257).join("");

function compareValues(a: FieldValue, b: FieldValue): number {
  if (typeof a === "string" && typeof b === "string") return compareBytes(kept(a), kept(b));
  return rankOf(a) - rankOf(b) || Number(a) - Number(b);
}

function entryOf(a: FieldValue, c: FieldValue, key: string): string {
  // Levels that are too deep to parse must not change the other fields.
  const levels = key === "k" ? 140 : 0;
  const deep = `${"[".repeat(levels)}${JSON.stringify([a, { c }])}${"]".repeat(levels)}`;
  const object = objectIn(
    Buffer.from(`{"deep":${deep},${JSON.stringify({ a, b: { c } }).slice(1)}`),
  );
  assert.ok(object);
  const entry = entryKey(1, encodeFields(object, paths), key);
  assert.ok(entry.isWellFormed());
  assert.is(keyOfEntry(entry), key);
  return entry;
}

const damaged = (tape: Tape, bytes: Uint8Array): Uint8Array =>
  bytes.with(tape.below(bytes.length), tape.byte());

export function checkFieldIndex(tape: Tape): void {
  const [a, b, c, d] = [valueOn(tape), valueOn(tape), valueOn(tape), valueOn(tape)];
  const expected = Math.sign(compareValues(a, b) || compareValues(c, d) || -1);
  assert.is(
    compareBytes(entryOf(a, c, "k"), entryOf(b, d, "l")),
    expected,
    JSON.stringify([a, b, c, d]),
  );

  const object = objectIn(
    damaged(tape, new TextEncoder().encode(JSON.stringify(["kv:version", 2, { a, b }]))),
  );
  if (object !== null) assert.not(encodeFields(object, paths).includes("\0"));

  const bytes = encodeIndexCommand({
    op: "create",
    prefix: String(a),
    fields: [String(b)],
    flat: false,
  });
  const command = decodeIndexCommand(tape.once(2) ? damaged(tape, bytes) : bytes, 0);
  if (typeof command !== "string")
    assert.equal(decodeIndexCommand(encodeIndexCommand(command), 0), command);
}
