/** The client and the command delete everything also through nodes of 1.4.0, which do not know `all`. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../client/client.ts";
import { lastRelease } from "../e2e/executable.ts";
import { scenario } from "../e2e/scope.ts";
import { scripts } from "../e2e/shell-scripts.ts";
import { skipped } from "../harness/skipped.ts";
import { startReleased } from "./upgrade.ts";

scenario("all keys and all series are deleted through released nodes", async (scope) => {
  const released = await startReleased(scope, lastRelease);
  if (released === null) return skipped("the history here does not have the last release");
  const address = `127.0.0.1:${released.cluster.node(1).httpPort}`;
  const [kv, run] = [connect(address), scripts(scope, address)];
  scope.onEnd(() => kv.close());
  for (const clear of [
    () => kv.deleteRange({ all: true }),
    () => kv.txn().do({ op: "deleteRange", all: true }).commit(),
    () => run("$kv delrange --all"),
    () => run(`$kv txn '{"then": [{"op": "deleteRange", "all": true}]}'`),
  ]) {
    for (const key of ["\u0001", "\u{10ffff}"]) await kv.put(key, "1");
    await clear();
    assert.is(await kv.count(), 0);
  }
  await run("$kv series add a 1");
  assert.is((await kv.series.delete({ all: true })).deleted, 1);
});

test.run();
