/** Backups of transfers between shards have all the money and nothing else. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { copiesUnderLoad, exact, loneBank, surplusOf } from "./bank-copies.ts";
import { scopedTest } from "./scope.ts";

scopedTest("every restored backup has the exact total", async (scope) => {
  const files = await copiesUnderLoad(scope, (file) => `$kv backup ${file}`);
  const surpluses: unknown[] = [];
  // A node spends most of its start waiting, so several start together.
  for (let at = 0; at < files.length; at += 5) {
    const restored = files.slice(at, at + 5).map(async (file) => {
      const { service, kv } = await loneBank(scope, file);
      const surplus = await surplusOf(kv);
      await service.stop();
      return surplus;
    });
    surpluses.push(...(await Promise.all(restored)));
  }
  assert.equal(surpluses, exact);
});

test.run();
