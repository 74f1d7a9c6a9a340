/** The stored form of an idempotency key under a token. All versions must agree on it. */

import { createHash } from "node:crypto";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { newIdempotencyKey } from "../../../../client/requests/idempotency-key.ts";
import { scopedTo } from "../../../../server/api/access/key-scope.ts";

const stored = (name: string, idempotencyKey: string): string =>
  scopedTo(name, { idempotencyKey }).idempotencyKey;
const hashOf = (name: string, key: string): string =>
  createHash("sha256").update(`${name}\n${key}`).digest("base64url");

test("a key that is not exactly a timed key is hashed as a whole, as in released versions", () => {
  const timed = newIdempotencyKey(0);
  const similar = [`a${timed}`, `${timed}a`, timed.replace("~", "0~"), "order~kvt"];
  for (const key of ["a", timed.slice(0, -4), newIdempotencyKey(Infinity).slice(0, -4), ...similar])
    assert.is(stored("shop", key), hashOf("shop", key));
});

test("a timed key keeps its time and its life, also in the key of a step", () => {
  for (const isShortLived of [true, false]) {
    const key = newIdempotencyKey(isShortLived ? 0 : Infinity);
    const start = key.slice(0, isShortLived ? 15 : 8);
    const step = scopedTo("round 1", { idempotencyKey: key });
    assert.equal(scopedTo("shop", step), {
      idempotencyKey: `${start}${hashOf("shop", step.idempotencyKey).slice(0, 24)}~kvt`,
      isShortLived,
    });
  }
});

test("a token cannot reach the timed key of another name, even by sending its stored form", () => {
  const key = newIdempotencyKey(0);
  const ofShop = stored("shop", key);
  assert.is(new Set([key, ofShop, stored("mail", key), stored("mail", ofShop)]).size, 4);
});

test.run();
