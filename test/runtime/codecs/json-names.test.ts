/** Names with escapes are read alike on every runtime, whatever the process has parsed before. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { exactJson } from "../../../client/values/exact-json.ts";
import { parseJsonText } from "../../../client/wire/json-names.ts";
import { jsonText } from "../../../client/values/read-back.ts";
import { decodeJson } from "../../../server/base/json.ts";
import { objectIn } from "../../../server/state/indexes/field-encoding.ts";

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
  assert.equal(
    texts.map(exactJson).map((each) => jsonText(each)),
    texts,
  );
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
