/** The console makes tokens that a node accepts. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { newToken, sha256Hex } from "../../console/token-text.ts";
import { hashOf, idIn } from "../../server/api/access/token-text.ts";

test("the hash is SHA-256, at every length around the ends of blocks", () => {
  for (let length = 0; length < 200; length++) {
    const text = "kv_ä".repeat(length).slice(0, length);
    assert.is(sha256Hex(new TextEncoder().encode(text)), hashOf(text).toString("hex"), text);
  }
});

test("a token has the form, the id and the hash that a node expects", () => {
  for (const { id, text, sha256 } of Array.from({ length: 50 }, newToken))
    assert.equal([idIn(text), hashOf(text).toString("hex")], [id, sha256]);
});

test.run();
