/** How many wrong tokens an address may present. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { WrongTokens } from "../../../../server/api/access/wrong-tokens.ts";

test("after twenty wrong tokens in a minute, an address has to wait for its end", () => {
  const wrong = new WrongTokens();
  for (let nth = 0; nth < 20; nth++) assert.is(wrong.add("10.0.0.1", 1_000), null);
  assert.is(wrong.add("10.0.0.1", 31_000), 30);
  assert.is(wrong.add("10.0.0.2", 31_000), null);
  assert.is(wrong.add("10.0.0.1", 61_000), null);
  assert.is(wrong.total, 23);
});

test("the addresses of one IPv6 network count together, and others do not", () => {
  const wrong = new WrongTokens();
  const hosts = ["2001:db8::1", "2001:db8:0:0:1::7", "2001:db8:0:0:a:b:c:d"];
  for (let nth = 0; nth < 20; nth++) wrong.add(hosts[nth % 3] ?? "", 0);
  for (const host of hosts) assert.is(wrong.add(host, 0), 60, host);
  assert.is(wrong.add("2001:db8:0:1::1", 0), null);
  assert.is(wrong.add("::1", 0), null);
});

test("the memory for addresses is limited, and the newest are kept", () => {
  const wrong = new WrongTokens();
  for (let nth = 0; nth < 21; nth++) wrong.add("first", 0);
  for (let host = 0; host < 4_095; host++) wrong.add(`h${host}`, 0);
  assert.is(wrong.add("first", 0), 60);
  wrong.add("one more", 0);
  assert.is(wrong.add("first", 0), null);
});

test.run();
