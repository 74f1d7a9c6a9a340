/** Texts that a program with few rights gets. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { notValid } from "../../../../server/api/access/refusals.ts";
import { KnownToken } from "../../../../server/api/access/token-table.ts";
import { hashOf } from "../../../../server/api/access/token-text.ts";
import { noStateHash, withoutKey } from "../../../../server/replica/requests/status.ts";
import { shownValue } from "../../../../server/store/failure.ts";
import type { Rights } from "../../../../server/store/tokens.ts";
import { SimulatedNodes } from "../../nodes-scene.ts";
import { storeOf } from "../../simulated-store.ts";

test("the status names no key of a damaged row", () => {
  const damage = (row: string): string => `state.sqlite: the row ${row}does not match its checksum`;
  assert.is(withoutKey(damage('of key "billing/7 \\"a\\"" ')), damage("of a key "));
  assert.is(withoutKey("state.sqlite is not a database"), "state.sqlite is not a database");
  assert.is(withoutKey(null), null);
});

test("only a token that may read all keys sees the hash of the data, which tells short values", async () => {
  const nodes = new SimulatedNodes({ count: 1 });
  const leader = nodes.awaitLeader();
  const store = storeOf(nodes, leader);
  const put = nodes.put(leader, "pin/ada", "4711");
  nodes.time.until(() => put.answer?.ok === true, 1_000);
  const hashFor = async (rights: Rights): Promise<string> => {
    const stored = { name: "a", hash: hashOf("a"), rights, madeMs: 0, expiresMs: 1 };
    const answer = await store.ownedBy(new KnownToken("a", 1, stored), notValid).status();
    assert.ok(answer.ok);
    return answer.status.stateHash;
  };
  const few: Rights[] = [{ watch: [""] }, { monitor: true }, { write: ["app/"], read: ["b"] }];
  for (const rights of few) {
    assert.is(await hashFor(rights), noStateHash, JSON.stringify(rights));
  }
  const { stateHash } = nodes.host(leader).machine.digest();
  assert.is.not(stateHash, noStateHash);
  const all: Rights[] = [{ read: [""] }, { write: [""] }, { admin: true }];
  for (const rights of all) {
    assert.is(await hashFor(rights), stateHash, JSON.stringify(rights));
  }
});

test("a message reads only the part of a value that it shows", () => {
  let read = 0;
  const endless = (): object => ({
    get a() {
      read++;
      return endless();
    },
  });
  assert.is(shownValue(endless()), `${'{"a":'.repeat(12)}…`);
  assert.ok(read < 100, `${read} values`);
  assert.is(shownValue({ a: [1, "b", null] }), '{"a":[1,"b",null]}');
});

test.run();
