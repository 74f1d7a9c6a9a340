/** Lookups of host names leave threads for other work. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { limitedLookUp } from "../../../server/socket/names.ts";

test("a name server that does not answer occupies a limited number of threads", async () => {
  const asked = new Map<string, (addresses: readonly string[]) => void>();
  const lookUp = limitedLookUp((host) => new Promise((resolve) => asked.set(host, resolve)), 2);
  const [first, , again, third] = ["a", "b", "a", "c", "d"].map(lookUp);
  assert.equal([...asked.keys()], ["a", "b"]);
  asked.get("a")?.(["10.0.0.1"]);
  assert.equal([await first, await again], [["10.0.0.1"], ["10.0.0.1"]]);
  assert.equal([...asked.keys()], ["a", "b", "c"]);
  asked.get("c")?.([]);
  assert.equal(await third, []);
  assert.equal([...asked.keys()], ["a", "b", "c", "d"]);
});

test.run();
