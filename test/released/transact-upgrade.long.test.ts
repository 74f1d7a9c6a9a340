/** Transfers with `transact` go through a rolling upgrade from 2.0.0, and through killed leaders afterwards. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect, json, type Tx } from "../../client/client.ts";
import { lastRelease } from "../e2e/executable.ts";
import { scopedTest } from "../e2e/scope.ts";
import { urlOfNode } from "../e2e/standby-scene.ts";
import { until } from "../e2e/wait.ts";
import { skipped } from "../harness/skipped.ts";
import { assertSameDigest } from "./digest.ts";
import { whyNoHistory } from "./history.ts";
import { replaceNode, startReleased } from "./upgrade.ts";

const patienceMs = 120_000;
const keys = [..."abcdef"];

scopedTest("transfers with gets and with lists keep their sum", async (scope) => {
  const released = await startReleased(scope, lastRelease);
  if (released === null) return skipped(whyNoHistory(lastRelease) ?? "");
  const { cluster } = released;
  using kv = connect(cluster.nodes.map(urlOfNode), { timeout: patienceMs });
  const accounts = kv.typed(json<number>(), "account/");
  for (const key of keys) await accounts.put(key, 100);

  const byGets = (tx: Tx) =>
    Promise.all(keys.map(async (key) => (await tx.get(accounts, key)) ?? NaN));
  const byList = async (tx: Tx) => (await tx.list(accounts)).map(({ value }) => value);
  const transfer = (read: typeof byGets, from: number) =>
    kv.transact(async (tx) => {
      const all = await read(tx);
      assert.is(
        all.reduce((a, b) => a + b),
        600,
      );
      for (const [at, by] of [
        [from, -1],
        [from + 3, 1],
      ] as const)
        tx.put(accounts, keys[at] ?? "", (all[at] ?? NaN) + by);
      tx.do({ op: "incr", key: "transfers" });
    });
  let acknowledged = 0;
  async function transferDuring(read: typeof byGets, change: () => Promise<unknown>) {
    const phase = { isOver: false };
    const caller = async (from: number): Promise<void> => {
      do await transfer(read, from).then(() => acknowledged++);
      while (!phase.isOver);
    };
    await Promise.all([...[0, 1, 2].map(caller), change().finally(() => (phase.isOver = true))]);
  }

  for (const id of [1, 2, 3]) {
    await transferDuring(id === 2 ? byGets : byList, () => replaceNode(cluster, id, "executable"));
  }
  await until("the new rules are enabled", patienceMs, async () =>
    (await kv.status()).features?.includes("release-3"),
  );
  for (let round = 0; round < 2; round++)
    await transferDuring(byList, async () => {
      const leader = await cluster.whole();
      await leader.kill();
      leader.start();
      await cluster.whole();
    });
  assert.is((await kv.get("transfers"))?.text(), String(acknowledged));
  await assertSameDigest(scope, cluster);
});

test.run();
