/** The stored row of a token, damaged: it is read whole, or not at all. */

import * as assert from "uvu/assert";
import { allows } from "../../server/api/access/rights.ts";
import { storedTokenIn, tokenBytes, tokenNameForm } from "../../server/api/access/token-table.ts";
import { hashOf } from "../../server/api/access/token-text.ts";
import { mutate } from "./mutation.ts";
import type { Tape } from "./tape.ts";

export function checkTokenRow(tape: Tape): void {
  const rights = tape.once(2) ? { write: ["app/"], monitor: true as const } : { read: ["", "b"] };
  const token = { name: "shop", hash: hashOf("text"), rights, madeMs: 1, expiresMs: 2 };
  assert.equal(storedTokenIn(tokenBytes(token)), token);
  const found = storedTokenIn(mutate(tokenBytes(token), tape));
  if (found === null) return;
  assert.match(found.name, tokenNameForm);
  assert.is(found.hash.byteLength, 32);
  assert.ok(found.madeMs >= 0 && found.expiresMs >= 0);
  assert.type(allows(found.rights, { kind: "key", action: "read", key: "a" }), "boolean");
}
