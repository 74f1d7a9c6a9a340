/** Names with escapes are read alike on every runtime, whatever the process has parsed before. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseJsonText } from "../../../client/wire/json-names.ts";
import { parseExactJson, parseJson, stringifyJson } from "../../../client/wire/users-json.ts";
import { decodeJson } from "../../../server/base/json.ts";
import { objectIn } from "../../../server/domains/indexes/state/field-encoding.ts";

const bytesOf = (text: string) => new TextEncoder().encode(text);

test("the state machine reads an escaped name after a name that equals its beginning", () => {
  for (const read of [objectIn, decodeJson]) {
    const earlier = read(bytesOf('{"own":1,"emai\\\\":"a"}'));
    assert.equal(read(bytesOf('{"own":1,"emai\\u006c":"b"}')), { own: 1, email: "b" });
    assert.equal(earlier, { own: 1, "emai\\": "a" });
  }
});

test("a value with a large number keeps its escaped names", () => {
  const texts = ["\\\\", '\\"', "\\n"].map((end) => `{"large":12345678901234567891,"f${end}":1}`);
  for (const parse of [parseJson, parseExactJson])
    assert.equal(
      texts.map((text) => stringifyJson(parse(text))),
      texts,
    );
});

test("only an integer whose digits would change becomes a bigint", () => {
  const numbers = [2 ** 53, 2 ** 60, 1e21, 0.1 + 0.2];
  assert.equal(parseJson(JSON.stringify(numbers)), numbers);
  assert.equal(parseJson('[-9007199254740993,"9007199254740993",1.0]'), [
    -9007199254740993n,
    "9007199254740993",
    1,
  ]);
  assert.is(parseJson("9007199254740993"), 9007199254740993n);
});

test("a large number does not make invalid JSON valid", () => {
  for (const text of ["{ 9007199254740993:1}", "[09007199254740993]", "[9007199254740993,1e]"])
    for (const parse of [parseJson, parseExactJson]) assert.throws(() => parse(text));
});

test("a text with a backslash in a name gives the usual result", () => {
  const text =
    '[{"\\\\" :"\\":","b":1,"7":[{"__proto__":{"":"\\\\"}}],"\\u0062"\n:2,"b":3},null,"x"]';
  const usual = '[{"7":[{"__proto__":{"":"\\\\"}}],"\\\\":"\\":","b":3},null,"x"]';
  assert.is(JSON.stringify(parseJsonText(text)), usual);
  assert.throws(
    () => parseJsonText('{"\\\\":"'),
    (error: unknown) => error instanceof SyntaxError,
  );
});

test("deep nesting needs no stack", () => {
  const depth = 30_000;
  let part = parseJsonText(`${'{"\\\\":'.repeat(depth)}1${"}".repeat(depth)}`);
  for (let level = 0; level < depth; level++) part = (part as Record<string, unknown>)["\\"];
  assert.is(part, 1);
});

test.run();
