/** The limit on taken jobs and `overlap: false`, with clients of 2.0.0. */

import { join } from "node:path";
import * as assert from "uvu/assert";
import { test } from "uvu";
import type { Client } from "../../client/client.ts";
import { simulate, type Lab } from "../../lab/simulate.ts";
import { lastRelease } from "../e2e/executable.ts";
import { scopedTest } from "../e2e/scope.ts";
import { skipped } from "../harness/skipped.ts";
import { startWorker, until } from "../server/domains/jobs/lab/job-scene.ts";
import { relayedClient } from "../lab/relayed-client.ts";
import { checkOutReleased, whyNoHistory } from "./history.ts";

/** The most jobs that run at a time, until two workers have done eight jobs. Each job outlasts its first lease. */
async function mostAtOnce(lab: Lab, queue: string, connect: () => Client): Promise<number> {
  let [running, most, done] = [0, 0, 0];
  const handler = async (): Promise<void> => {
    most = Math.max(most, ++running);
    await lab.sleep("3s");
    running--;
    done++;
  };
  const options = { concurrency: 4, ttl: "2s" };
  const workers = [1, 2].map(() => startWorker(connect().jobs(queue), handler, options));
  await until(lab, () => done >= 8);
  await Promise.all(workers.map(({ stop }) => stop()));
  return most;
}

scopedTest(
  "workers of 2.0.0 obey the concurrency and a schedule without overlap",
  async (scope) => {
    const reason = whyNoHistory(lastRelease);
    if (reason !== null) return skipped(reason);
    const file = join(checkOutReleased(scope, lastRelease), "client/client.ts");
    const released = (await import(file)) as { Client: typeof Client };
    await simulate({ nodes: 3, seeds: 1 }, async (lab) => {
      const options = { sharesRequests: true, ClientClass: released.Client };
      const connect = (): Client => relayedClient(lab, undefined, options).kv;
      const jobs = lab.kv.jobs("limited");
      for (let at = 0; at < 9; at++) await jobs.add("job");
      const early = await connect().jobs("limited").take({ ttl: "1h" });
      await jobs.concurrency(3);
      assert.is((await jobs.status()).concurrency, 3);
      assert.is(await mostAtOnce(lab, "limited", connect), 2);
      await early?.finish();
      await lab.kv.jobs("ticks").schedule("s", { every: "1s", overlap: false }, "tick");
      assert.is(await mostAtOnce(lab, "ticks", connect), 1);
    });
  },
);

test.run();
