/** Keys and messages of Deno KV, as its own clients write them. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { denoWriteBytes, failedChecksIn } from "../../../../../../client/deno/atomic-write.ts";
import { enqueuedIn } from "../../../../../../client/deno/enqueued.ts";
import {
  denoKeyOf,
  partsOfDenoKey,
  type DenoKey,
} from "../../../../../../client/deno/key-parts.ts";
import { fieldsIn, messageOf, packedOf } from "../../../../../../client/deno/message.ts";

const bytesOf = (hex: string): Uint8Array => Uint8Array.from(Buffer.from(hex, "hex"));

/** Written by `Deno.openKv` of Deno 2.9.5. */
const keys: readonly (readonly [hex: string, parts: DenoKey])[] = [
  ["026100ff6200", ["a\0b"]],
  ["0100ff01ff00", [new Uint8Array([0, 1, 255])]],
  ["21bff8000000000000214007ffffffffffff218000000000000000", [1.5, -1.5, 0]],
  ["14150113fe15ff16010012feff", [0n, 1n, -1n, 255n, 256n, -256n]],
  [
    "1d090100000000000000000bf6feffffffffffffffff1c8000000000000000",
    [2n ** 64n, -(2n ** 64n), 2n ** 63n],
  ],
  ["272602c3bc00", [true, false, "ü"]],
  ["21fff000000000000021000fffffffffffff", [Infinity, -Infinity]],
];

test("each part of a key is written as Deno writes it, and read as it was", () => {
  for (const [hex, parts] of keys) {
    assert.equal(denoKeyOf(parts), bytesOf(hex), hex);
    assert.equal(partsOfDenoKey(bytesOf(hex)), parts, hex);
  }
  assert.ok(Object.is(partsOfDenoKey(bytesOf("217fffffffffffffff"))[0], -0));
});

test("what is no key is rejected", () => {
  for (const hex of ["07", "0261", "2100", "1d", "1d05ff"]) {
    assert.throws(() => partsOfDenoKey(bytesOf(hex)), /a key of Deno KV/, hex);
  }
});

test("a queued value has its pauses in their field, or before the payload", () => {
  const payload = bytesOf("ff0f30");
  const message = (value: Uint8Array): Uint8Array =>
    messageOf([
      { number: 1, value },
      { number: 2, value: 1_766_567_890_123 },
      { number: 3, value: bytesOf("026100") },
      { number: 4, value: packedOf([100, 200, 400]) },
    ]);
  const keysIfUndelivered = [bytesOf("026100")];
  const plain = { payload, keysIfUndelivered, pausesMs: [100, 200, 400] };
  assert.equal(enqueuedIn(message(payload)), plain);
  assert.equal(enqueuedIn(message(bytesOf("0100ff0f30"))), { ...plain, pausesMs: [] });
  const pausesMs = [0, 3_600_000];
  assert.equal(enqueuedIn(message(bytesOf("0102000000000036ee80ff0f30"))), { ...plain, pausesMs });
});

test("a write and its answer have the numbers of the specification", () => {
  const [key, value] = [bytesOf("026100"), bytesOf("01")];
  const sets = [{ key, value, encoding: 3, expireAtMs: 300 }];
  const [check, mutation] = [...fieldsIn(denoWriteBytes({ absent: [key], sets, enqueues: [] }))];
  assert.equal([check?.number, mutation?.number], [1, 2]);
  assert.is(Buffer.from(check?.value as Uint8Array).toString("hex"), "0a03026100");
  const written = Buffer.from(mutation?.value as Uint8Array).toString("hex");
  assert.is(written, "0a0302610012050a01011003180120ac02");
  assert.is(failedChecksIn(bytesOf("0801")), null);
  assert.equal(failedChecksIn(bytesOf("080222020002")), [0, 2]);
  assert.throws(() => failedChecksIn(bytesOf("0805")), /disk is full/);
});

test.run();
