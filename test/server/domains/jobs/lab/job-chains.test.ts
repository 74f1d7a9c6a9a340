/** Concurrent calls of `add` share a log entry. The nodes are simulated. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Client } from "../../../../../client/client.ts";
import { simulate, type Lab, type Story } from "../../../../../lab/simulate.ts";
import { MapRequests } from "../../../../../lab/state/map-requests.ts";
import { Quota } from "../../../../../server/replica/loop/space/quota.ts";
import { startWorker, until } from "./job-scene.ts";
import {
  refusal,
  rejection,
  relayedClient,
  type ClientRelay,
} from "../../../../lab/relayed-client.ts";
import { leftOfQueue } from "./left-of-queue.ts";

const story = (name: string, run: Story): void =>
  test(name, () => simulate({ nodes: 1, seeds: 1 }, run));

const numbers = (length: number): string[] => Array.from({ length }, (_, at) => String(at));
const clientOf = (lab: Lab, relay?: ClientRelay): Client =>
  relayedClient(lab, relay, { sharesRequests: true }).kv;
const addAll = (kv: Client, count: number) =>
  Promise.all(numbers(count).map((value) => kv.jobs("q").add(value)));

/** Checks that the queue has exactly these jobs of `addAll`, in their order. */
async function assertAdded(lab: Lab, added: Awaited<ReturnType<typeof addAll>>): Promise<void> {
  assert.ok(added.every(({ revision }, at) => revision >= (added[at - 1]?.revision ?? 0)));
  const seen: string[] = [];
  const worker = startWorker(lab.kv.jobs("q"), (job) => void seen.push(`${job.text()} ${job.id}`));
  await until(lab, async () => (await leftOfQueue(lab.kv, "q")) === 0);
  await worker.stop();
  assert.equal(
    seen,
    added.map(({ id }, at) => `${at} ${id}`),
  );
}

/** The number of records that the node adds to its stored results during `run`. */
async function storedResults(run: () => Promise<void>): Promise<number> {
  const add = Reflect.get(MapRequests.prototype, "add");
  // A record that grows keeps its number.
  const records = new Set<number>();
  MapRequests.prototype.add = function (record) {
    records.add(record.number);
    add.call(this, record);
  };
  await run().finally(() => (MapRequests.prototype.add = add));
  return records.size;
}

for (const queues of [["q"], ["q", "r"]]) {
  story(
    `64 jobs in flight store at most 0.2 results each, in ${queues.join(" and ")}`,
    async (lab) => {
      const kv = clientOf(lab);
      const count = await storedResults(async () => {
        await lab.times(64, async (at) => {
          for (const value of numbers(10))
            await kv.jobs(queues[at % queues.length] ?? "").add(value);
        });
        let done = 0;
        const workers = queues.map((name) =>
          startWorker(kv.jobs(name), () => void done++, { concurrency: 64 }),
        );
        await until(lab, () => done === 640);
        for (const worker of workers) await worker.stop();
      });
      const share = count / 640;
      assert.ok(share > 0 && share <= 0.2, `${share} results for each job`);
    },
  );
}

test("shared adds count once and keep their order, if the leader dies and a response is lost", () =>
  simulate({ seeds: 2 }, async (lab) => {
    let count = 0;
    const kv = clientOf(lab, async (_request, send) => {
      if (++count !== 2) return send();
      await Promise.all([send(), lab.sleep(4 * lab.random()).then(() => lab.leader.kill())]);
      throw new Error("the response is lost");
    });
    await assertAdded(lab, await addAll(kv, 70));
  }));

story("each job of a request has its own result", async (lab) => {
  const jobs = clientOf(lab).jobs("q");
  const options = { idUntil: "taken", keepResult: "1m" } as const;
  const added = await Promise.all(
    numbers(12).map((value, at) => jobs.add(value, { ...options, id: at % 10 })),
  );
  assert.equal(
    added.map((job) => job.added),
    numbers(12).map((_, at) => at < 10),
  );
  const worker = startWorker(jobs, (job) => job.text());
  assert.equal(await added[11]?.result(), await added[1]?.result());
  await worker.stop();
});

story("an invalid job fails alone", async (lab) => {
  const kv = clientOf(lab);
  const wrong = rejection(kv.jobs("q").add("", { keysIfFailed: ["bill/7"] }));
  const added = await addAll(kv, 12);
  const { field, outcome } = await wrong;
  assert.equal([field, outcome], ["keysIfFailed", "not_applied"]);
  await assertAdded(lab, added);
});

story("above the quota, each job is rejected as not applied", async (lab) => {
  const jobs = clientOf(lab).jobs("q");
  const bytes = Object.getOwnPropertyDescriptor(Quota.prototype, "bytes") ?? {};
  // The cluster of a story has no option for a quota.
  Object.defineProperty(Quota.prototype, "bytes", { get: () => -1 });
  try {
    const errors = await Promise.all(numbers(12).map((value) => rejection(jobs.add(value))));
    for (const { code, outcome } of errors) assert.is(`${code} ${outcome}`, "no_space not_applied");
  } finally {
    Object.defineProperty(Quota.prototype, "bytes", bytes);
  }
});

story(
  "the jobs of a request that may have been executed are not sent in another form",
  async (lab) => {
    let count = 0;
    const kv = clientOf(lab, async (_request, send) => {
      if (++count === 2) return refusal(404, "not_found");
      const response = await send();
      if (count === 1) throw new Error("the response is lost");
      return response;
    });
    assert.is((await rejection(addAll(kv, 12))).outcome, "unknown");
    assert.equal(await lab.kv.jobs("q").count(), { due: 12, later: 0 });
  },
);

test.run();
