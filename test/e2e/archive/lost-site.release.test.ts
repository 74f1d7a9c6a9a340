/** Transfers and recorded writes go on while leaders and the archiver are killed. Then all nodes are deleted. */

import { rmSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { account } from "../../../examples/transfers.ts";
import { lacksProgram } from "../../harness/skipped.ts";
import { programOf, startBank, surplusOf, underLoad, type Payment } from "../bank-copies.ts";
import { scopedTest } from "../scope.ts";
import { hasS3Server, startS3, whyNoS3Server } from "./s3-server.ts";
import { ArchiveScene, clientOfCluster, contentOf, patienceMs } from "./scene.ts";

scopedTest(
  "restores at ten times equal the record of writes, and keep the total",
  async (scope) => {
    if (!hasS3Server) return lacksProgram(whyNoS3Server);
    const [s3, { cluster, kv: bank }] = await Promise.all([
      startS3(scope),
      startBank(scope, "bank-program.ts", 3),
    ]);
    const scene = new ArchiveScene(scope, cluster, s3);
    let archiver = scene.start("archive run @ --base-every 8s");
    const afterNow = (nowMs = Date.now()) => scene.head(({ startMs }) => startMs > nowMs, 2);
    await afterNow();

    const kv = clientOfCluster(scope, cluster);
    const record: { name: string; sentMs: number; doneMs: number; revision: number }[] = [];
    let count = 0;
    async function pay({ from, to, cents }: Payment): Promise<void> {
      await bank.remote<typeof account>("account", from).transfer(to, cents);
      const [name, sentMs] = [`${count++}`, Date.now()];
      const { revision } = await kv
        .txn()
        .do(
          { op: "put", key: `a/${name}`, value: name },
          { op: "put", key: `b/${name}`, value: name },
        )
        .commit();
      record.push({ name, sentMs, doneMs: Date.now(), revision });
    }
    let passed = 0;
    await underLoad(bank, pay, async () => {
      for (const killsArchiver of [false, true, true]) {
        await afterNow();
        if (killsArchiver) await archiver.kill();
        const leader = await cluster.leader(patienceMs);
        await leader.kill();
        await cluster.leader(patienceMs);
        leader.start();
        await cluster.whole(patienceMs);
        if (killsArchiver) archiver = scene.start("archive run @ --base-every 8s");
      }
      await afterNow();
      passed = record.length;
      await afterNow();
    });
    await Promise.all([archiver.kill(), cluster.killAll()]);
    rmSync(cluster.dataDirectory, { recursive: true });

    for (let tenth = 1; tenth <= 10; tenth++) {
      const atMs = Number(record[Math.ceil((passed * tenth) / 10) - 1]?.doneMs);
      const restored = await scene.restored(`--at ${atMs}`, programOf("bank-program.ts"));
      const [, time = "", revision] =
        /default reached (\S+), revision (\d+)/.exec(restored.said) ?? [];
      const kept = record.filter((write) => write.revision <= Number(revision));
      const expected = kept.flatMap(({ name }) => [
        [`a/${name}`, name],
        [`b/${name}`, name],
      ]);
      assert.equal(await contentOf(restored.kv), Object.fromEntries(expected));
      assert.equal(
        kept.filter(({ sentMs }) => sentMs > atMs),
        [],
        "no write after the time",
      );
      assert.equal(
        record.filter((write) => write.doneMs < Date.parse(time) && !kept.includes(write)),
        [],
      );
      assert.equal(await surplusOf(clientOfCluster(scope, restored.cluster, "bank")), {
        cents: 0,
        keys: [],
      });
      await restored.cluster.killAll();
    }
    assert.match(await scene.run("archive verify @"), /^0 /);
  },
);

test.run();
