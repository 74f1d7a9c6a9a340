/** Backups and exports of transfers between shards have all the money and nothing else. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import {
  accountOf,
  keysOf,
  loneBank,
  type Payment,
  settleMs,
  startBank,
  surplusOf,
  underLoad,
} from "./bank-copies.ts";
import { type Scope, scopedTest, shared } from "./scope.ts";
import { scripts } from "./shell-scripts.ts";
import { until } from "./wait.ts";

const cycles = Array.from({ length: 20 }, (_, at) => at);
const exact = cycles.map(() => ({ cents: 0, keys: [] }));

/** Makes a backup or an export after every few transfers. Returns the paths of the copies. */
async function copiesUnderLoad(scope: Scope) {
  // With one replica of each shard, a backup has parts from all nodes.
  const { cluster, kv, run } = await startBank(scope, "bank-program.ts", 1);
  let begun = 0;
  function pay({ from, to, cents }: Payment): Promise<number> {
    begun++;
    return accountOf(kv, from).transfer(to, cents);
  }
  async function copy(command: string): Promise<void> {
    const enough = begun + 16;
    await until("transfers go on", settleMs, () => begun >= enough);
    const { code, err } = await run(command);
    assert.is(code, 0, err);
    assert.not.match(err, "kv:");
  }
  const directory = scope.temporaryDirectory();
  const backups = cycles.map((at) => join(directory, `backup-${at}`));
  const exports = cycles.map((at) => join(directory, `export-${at}`));
  // One copy at a time: a backup pauses the deliveries, which would hide a bug of another copy.
  await underLoad(kv, pay, async () => {
    for (const file of backups) await copy(`$kv backup ${file}`);
    for (const file of exports) await copy(`$kv export account/ --keyspace bank > ${file}`);
  });
  await cluster.killAll();
  return { backups, exports };
}

const copies = shared(copiesUnderLoad);

scopedTest("every restored backup has the exact total", async (scope) => {
  const { backups } = copies();
  const surpluses: unknown[] = [];
  // A node spends most of its start waiting, so several start together.
  for (let at = 0; at < backups.length; at += 5) {
    const restored = backups.slice(at, at + 5).map(async (file) => {
      const { service, kv } = await loneBank(scope, file);
      const surplus = await surplusOf(kv);
      await service.stop();
      return surplus;
    });
    surpluses.push(...(await Promise.all(restored)));
  }
  assert.equal(surpluses, exact);
});

scopedTest("every export has the exact total after an import into a service", async (scope) => {
  const { kv, endpoint } = await loneBank(scope);
  const run = scripts(scope, endpoint);
  const created = await run("$kv keyspace create bank --shards 3 --replicas 1");
  assert.is(created.code, 0, created.err);
  const surpluses: unknown[] = [];
  for (const file of copies().exports) {
    const { code, err } = await run(`$kv import ${file} --keyspace bank`);
    assert.is(code, 0, err);
    surpluses.push(await surplusOf(kv));
    await Promise.all((await keysOf(kv, "account/")).map((key) => kv.delete(key)));
  }
  // The import of pending calls leaves a receipt.
  const receiptsOf = (file: string): string[] =>
    readFileSync(file, "utf8").includes('"account///due.') ? ["account///imported"] : [];
  assert.equal(
    surpluses,
    copies().exports.map((file) => ({ cents: 0, keys: receiptsOf(file) })),
  );
});

test.run();
