/** Exports of transfers between shards have all the money and nothing else. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { copiesUnderLoad, exact, keysOf, loneBank, surplusOf } from "./bank-copies.ts";
import { scopedTest } from "./scope.ts";
import { scripts } from "./shell-scripts.ts";

scopedTest("every export has the exact total after an import into a service", async (scope) => {
  const files = await copiesUnderLoad(
    scope,
    (file) => `$kv export account/ --keyspace bank > ${file}`,
  );
  const { kv, endpoint } = await loneBank(scope);
  const run = scripts(scope, endpoint);
  const created = await run("$kv keyspace create bank --shards 3 --replicas 1");
  assert.is(created.code, 0, created.err);
  const surpluses: unknown[] = [];
  for (const file of files) {
    const { code, err } = await run(`$kv import ${file} --keyspace bank`);
    assert.is(code, 0, err);
    surpluses.push(await surplusOf(kv));
    await Promise.all((await keysOf(kv, "account/")).map((key) => kv.delete(key)));
  }
  assert.equal(surpluses, exact);
});

test.run();
