/** The client and the command delete and allow everything also through nodes of 1.4.0, which do not know `all`. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect, text } from "../../client/client.ts";
import { Cluster } from "../e2e/cluster.ts";
import { lastRelease } from "../e2e/executable.ts";
import { scenario } from "../e2e/scope.ts";
import { scripts } from "../e2e/shell-scripts.ts";
import { skipped } from "../harness/skipped.ts";
import { prepareReleased, startReleased } from "./upgrade.ts";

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
  const made = await run("$kv token create shop --write-all --read a/ --ttl 1h --out shop");
  assert.match(made.err, "write all keys, read a/");
});

scenario("a typed store of the released client deletes a range", async (scope) => {
  const released = await prepareReleased(scope, lastRelease);
  if (released === null) return skipped("the history here does not have the last release");
  const { httpPort } = (await Cluster.start(scope, { size: 1 })).node(1);
  const client = released.modules[0] as { readonly connect: typeof connect };
  const kv = client.connect(`127.0.0.1:${httpPort}`);
  scope.onEnd(() => kv.close());
  const range = { start: "a", end: "c" };
  for (const clear of [
    () => kv.deleteRange({ end: "c" }),
    () => kv.typed(text).deleteRange(range),
    () =>
      kv
        .typed(text)
        .txn()
        .do({ op: "deleteRange", ...range })
        .commit(),
  ]) {
    for (const key of ["b", "c"]) await kv.put(key, "1");
    await clear();
    assert.is(await kv.count(), 1);
  }
});

test.run();
