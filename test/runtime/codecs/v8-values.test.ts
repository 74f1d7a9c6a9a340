/** Values in the format of V8: what this client writes, Node.js reads, and the other way round. */

import { hash } from "node:crypto";
import { inspect, isDeepStrictEqual } from "node:util";
import { deserialize, serialize } from "node:v8";
import { runInNewContext } from "node:vm";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { decodeV8 } from "../../../client/v8/reader.ts";
import { encodeV8 } from "../../../client/v8/writer.ts";
import { skipped } from "../../harness/skipped.ts";

/** Bun's `node:v8` has another format. */
const hasV8 = process.versions["bun"] === undefined;

const circular: { self?: unknown; list: unknown[] } = { list: [] };
circular.self = circular;
circular.list.push(circular.list, circular);

const sparse: unknown[] = [1, "two"];
sparse[5] = 3;
const holed = [1];
holed[2] = 3;
const named = Object.assign(["a", "b"], { name: "list" });

const shared = new ArrayBuffer(16);
const views = [new Uint8Array(shared, 2, 5), new Float64Array(shared, 8), new DataView(shared, 1)];

const values: Readonly<Record<string, unknown>> = {
  undefined: undefined,
  null: null,
  booleans: [true, false],
  integers: [0, 1, -1, 63, 64, -64, -65, 2 ** 30, 2 ** 31 - 1, -(2 ** 31), 2 ** 31, 2 ** 53],
  doubles: [-0, 0.5, -1e300, Infinity, -Infinity, NaN, 5e-324],
  bigints: [0n, 1n, -1n, 2n ** 63n, 2n ** 64n, -(2n ** 64n), 12345678901234567890123n],
  texts: ["", "abc", "é\u0080\u009f\xff", "\0", "żółć", "€", "😀", "\ud800", "x".repeat(20_000)],
  "texts at odd places": ["a", "€", "ab", "€", { "€": "€€" }],
  objects: { a: { b: { c: [] } }, "": 1, 7: "seven", "-1": 2, "01": 3, 4294967295: 4 },
  "a prototype": JSON.parse('{"__proto__": {"polluted": true}}') as object,
  arrays: [[], [undefined], [null, [1, [2]]]],
  "arrays with holes": [sparse, new Array(3)],
  "a named array": named,
  dates: [new Date(0), new Date(-1.5), new Date(Number.NaN)],
  maps: new Map<unknown, unknown>([
    ["a", 1],
    [{ b: 2 }, new Map()],
  ]),
  sets: new Set<unknown>([1, "a", new Set([null])]),
  "regular expressions": [/a+/, /[é€]/giu, /x/dmsy],
  boxed: [Object(true), Object(false), Object(7), Object("text"), Object(5n)],
  buffers: [new ArrayBuffer(0), new Uint8Array([1, 2, 3]).buffer],
  views: [...views, new BigInt64Array([1n, -1n]), new Uint16Array(2)],
  circular,
};

const assertSame = (actual: unknown, expected: unknown): void =>
  assert.ok(isDeepStrictEqual(actual, expected), `${inspect(actual)}\n${inspect(expected)}`);

for (const [name, value] of Object.entries(values)) {
  test(`${name}: what is written can be read`, () => {
    assertSame(decodeV8(encodeV8(value)), value);
  });
  test(`${name}: as V8 itself writes and reads them`, () => {
    if (!hasV8) return skipped("this runtime has no V8");
    assertSame(deserialize(encodeV8(value)), value);
    assertSame(decodeV8(serialize(value)), value);
  });
}

test("errors keep their class, text, cause and stack", () => {
  const error = new RangeError("too far", { cause: { distance: 7 } });
  const copies = [decodeV8(encodeV8(error))];
  if (hasV8) copies.push(deserialize(encodeV8(error)), decodeV8(serialize(error)));
  for (const copy of copies as RangeError[]) {
    assert.ok(copy instanceof RangeError);
    assert.equal([copy.message, copy.cause, copy.stack], ["too far", { distance: 7 }, error.stack]);
  }
});

test("a key named __proto__ changes no prototype", () => {
  const copy = decodeV8(encodeV8(values["a prototype"])) as { polluted?: true };
  assert.is(copy.polluted, undefined);
  assert.ok(Object.hasOwn(copy, "__proto__"));
});

test("plain data is written byte for byte as V8 writes it", () => {
  // Each hash is from the output of `v8.serialize` in Node.js 24.20. Node.js 26 writes these arrays as sparse arrays.
  const hashes = {
    booleans: "4339f2ba5a1779ec",
    bigints: "64d5bc51589e0cdf",
    texts: "67a4ac10f9e2d22f",
    arrays: "359561b7ad209f63",
    dates: "7ca0911b97137bb8",
    maps: "9a4c4af8e309554d",
    sets: "16ba89a2a1d88e17",
  };
  for (const [name, expected] of Object.entries(hashes))
    assert.is(hash("sha256", encodeV8(values[name])).slice(0, 16), expected, name);
});

/** Written by `Deno.openKv` of Deno 2.9.5. */
const storedByDeno: readonly (readonly [hex: string, value: unknown])[] = [
  ["ff1061034900490249044906400203", holed],
  [
    "ff106f22016142020102564200020022016242100000000000000000000000000000000056460010007b02",
    { a: new Uint8Array([1, 2]), b: new Float64Array(2) },
  ],
  ["ff10440000000000001440", new Date(5)],
  ["ff105a100500000000000000", 5n],
  ["ff106f22016e420400000000563f0103007b01", { n: new DataView(new ArrayBuffer(4), 1) }],
];

test("values that Deno has stored can be read", () => {
  for (const [hex, value] of storedByDeno) assertSame(decodeV8(Buffer.from(hex, "hex")), value);
});

test("what cannot be stored is rejected", () => {
  // The smallest module: its mark and its version.
  const module = new WebAssembly.Module(new Uint8Array([0, 0x61, 0x73, 0x6d, 1, 0, 0, 0]));
  for (const value of [() => 1, Symbol("a"), Promise.resolve(), new WeakMap(), [() => 1], module]) {
    assert.throws(() => encodeV8(value), /cannot be stored/);
  }
});

const copyOf = <T>(value: T): T => decodeV8(encodeV8(value)) as T;

test("a view is written without the other bytes of its buffer", () => {
  const pool = Buffer.alloc(65_536, "password");
  pool.write("hi", 16);
  const { buffer } = pool;
  for (const view of [
    pool.subarray(16, 18),
    new Uint16Array(buffer, 16, 1),
    new DataView(buffer, 16, 2),
  ]) {
    const bytes = encodeV8({ view, again: view, after: circular });
    assert.not.ok(Buffer.from(bytes).includes("pass"));
    const copies = [decodeV8(bytes), ...(hasV8 ? [deserialize(bytes) as unknown] : [])];
    for (const copy of copies as Record<string, ArrayBufferView>[]) {
      assert.is(Buffer.from(copy["view"]?.buffer ?? buffer).toString(), "hi");
      assert.is(copy["again"], copy["view"]);
      assertSame(copy["after"], circular);
    }
  }
});

test("views share a buffer that is part of the value", () => {
  const [buffer, part] = copyOf([shared, new Uint8Array(shared, 2, 5)] as const);
  assert.ok(part.buffer === buffer && part.byteOffset === 2);
  const [bytes, words] = copyOf([new Uint8Array(shared), new Uint32Array(shared)] as const);
  assert.is(bytes.buffer, words.buffer);
});

test("objects of another realm, and of subclasses, are written by their inner type", () => {
  const source = `[new Date(5), new Map([[1, { a: 2 }]]), new Set([3]), /a/g, new ArrayBuffer(2),
    new Uint16Array([7]), new DataView(new ArrayBuffer(1)), Object(1n), Object("a")]`;
  const expected = [new Date(5), new Map([[1, { a: 2 }]]), new Set([3]), /a/g, new ArrayBuffer(2)];
  const more: unknown[] = [
    new Uint16Array([7]),
    new DataView(new ArrayBuffer(1)),
    Object(1n),
    Object("a"),
  ];
  assertSame(copyOf(runInNewContext(source)), [...expected, ...more]);
  assert.instance(copyOf(runInNewContext("new RangeError('far')")), RangeError);
  class Registry extends Map<number, number> {
    override readonly [Symbol.toStringTag] = "Registry";
  }
  assertSame(copyOf(new Registry([[1, 2]])), new Map([[1, 2]]));
  assert.is(copyOf(new DOMException("stopped", "AbortError")).message, "stopped");
});

test("an object whose content V8 cannot reach is rejected", () => {
  const { Temporal } = globalThis as { Temporal?: { Now: { instant(): object } } };
  const objects: unknown[] = [
    Temporal?.Now.instant() ?? { [Symbol.toStringTag]: "Temporal.Instant" },
    ...[new Intl.Collator(), [1].values(), new Map().keys(), "a".matchAll(/a/g)],
    ...[new FinalizationRegistry(() => {}), new Proxy(new Map(), {}), new Proxy(new Date(), {})],
    Object(Symbol("a")),
  ];
  for (const value of objects) assert.throws(() => encodeV8({ value }), /cannot be stored/);
});

test("an object that would be stored as {} is rejected, and a named object with properties is not", () => {
  const hidden = [new URL("http://a/"), new Headers({ a: "b" }), new URLSearchParams("a=b")];
  for (const value of hidden) assert.throws(() => encodeV8({ value }), /cannot be stored/);
  class Point {
    readonly x = 1;
    readonly [Symbol.toStringTag] = "Point";
  }
  assertSame(copyOf([new Point(), {}]), [{ x: 1 }, {}]);
});

test("resizable buffers and views of 16-bit floats can be read and written", () => {
  const read = (hex: string): unknown => decodeV8(Buffer.from(hex, "hex"));
  // The bytes are those of Deno 2.9.5, and the last ones those of Node.js 24.
  const [view] = read("ff1041017e0410000000005642000003240001") as [Uint8Array<ArrayBuffer>];
  view.buffer.resize(16);
  assert.is(view.length, 16);
  assert.is(copyOf(view.buffer).resizable, true);
  assertSame(copyOf(view), new Uint8Array(16));
  for (const hex of ["ff104202003e5668000200", "ff0f5c0d02003e"]) {
    if (!("Float16Array" in globalThis)) assert.throws(() => read(hex), /this runtime lacks/);
    else assertSame(copyOf(read(hex)), new Float16Array([1.5]));
  }
});

test.run();
