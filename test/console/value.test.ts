/** Which form the console chooses for a value, and that showing or editing a value never changes it unasked. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import {
  dump,
  formatted,
  formsOf,
  lineEndOf,
  textIn,
  valueSize,
  valueStart,
} from "../../console/value.ts";

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
const textOf = (json: string): string =>
  formatted(json)
    .map(([, text]) => text)
    .join("");

test("objects and lists are shown as JSON, other text as text, and the rest as bytes", () => {
  assert.is(formsOf(textIn(bytes('{"a": 1}')))[0], "JSON");
  assert.is(formsOf(textIn(bytes(" [1]\n")))[0], "JSON");
  for (const text of ["{a: 1}", "12", "true", '"a"', "", "hello", "<b>hi</b>"]) {
    assert.is(formsOf(textIn(bytes(text)))[0], "Text", text);
  }
  assert.equal(formsOf(textIn(Uint8Array.of(0xff, 0xfe))), ["Bytes"]);
  assert.equal(formsOf(textIn(bytes("a\0b"))), ["Bytes"]);
});

test("text keeps a byte order mark, so that saving it changes nothing", () => {
  assert.is(textIn(bytes("\ufeffa")), "\ufeffa");
});

test("formatted JSON keeps long numbers, names that occur twice, and text", () => {
  const json =
    '{"id":12345678901234567890,"a":1.50,"a":{},"b":[],"t":"x, {\\"y\\": [1]}","n":[null,true]}';
  assert.is(
    textOf(json),
    `{
  "id": 12345678901234567890,
  "a": 1.50,
  "a": {},
  "b": [],
  "t": "x, {\\"y\\": [1]}",
  "n": [
    null,
    true
  ]
}`,
  );
});

test("formatting twice changes nothing more", () => {
  const once = textOf('[{"a":[[],[1,2]]},"\\\\"]');
  assert.is(textOf(once), once);
});

test("names, texts and other values can be told apart", () => {
  const kinds = formatted('{"a":"b","c":1}').filter(([kind]) => kind !== "");
  assert.equal(kinds, [
    ["name", '"a"'],
    ["text", '"b"'],
    ["name", '"c"'],
    ["value", "1"],
  ]);
});

test("a text field can hold text with equal line ends alone", () => {
  assert.is(lineEndOf("a"), "\n");
  assert.is(lineEndOf("a\nb\n"), "\n");
  assert.is(lineEndOf("a\r\nb\r\n"), "\r\n");
  assert.is(lineEndOf("a\r\nb\n"), null);
  assert.is(lineEndOf("a\rb"), null);
});

test("bytes are shown as hex digits and characters", () => {
  const lines = dump(Uint8Array.from({ length: 18 }, (_, at) => at + 60)).split("\n");
  assert.equal(lines, [
    "000000  3c 3d 3e 3f 40 41 42 43 44 45 46 47 48 49 4a 4b  <=>?@ABCDEFGHIJK",
    `000010  4c 4d${" ".repeat(44)}LM`,
  ]);
});

test("the start of a value is one short line, without invisible characters", () => {
  const start = (value: string): string => valueStart({ value }).text;
  assert.is(start('{\n  "a": 1\r\n}'), '{ "a": 1 }');
  assert.is(start("x".repeat(80)), "x".repeat(80));
  assert.is(start("\u{1f600}".repeat(1 << 18)), `${"\u{1f600}".repeat(80)}…`);
  assert.is(start(`a${" ".repeat(1_000)}b`), "a …");
  assert.is(start("a\u202eb"), "a\\u{202e}b");
  assert.equal(valueStart({ value: "" }), { text: "(empty)", isText: false });
});

test("bytes start with hex digits, and every value has its size in bytes", () => {
  assert.equal(valueStart({ valueBase64: "/wAB" }), { text: "ff 00 01", isText: false });
  assert.is(valueStart({ value: "\0".repeat(1 << 20) }).text, `${"00 ".repeat(12)}…`);
  for (const size of [1, 2, 3, 12, 13, 1 << 20]) {
    const valueBase64 = Buffer.alloc(size, 255).toString("base64");
    assert.is(valueSize({ valueBase64 }), size);
    assert.is(valueStart({ valueBase64 }).text.endsWith("…"), size > 12);
  }
  assert.is(valueSize({ value: "ä€" }), 5);
});

test.run();
