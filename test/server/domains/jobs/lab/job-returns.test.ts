/** A handler returns after its own finish, or after its signal has aborted. The nodes are simulated. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Job, Jobs, KvError, ResumableJob } from "../../../../../client/client.ts";
import { hasState, startWorker, story, until } from "./job-scene.ts";
import { refusal, rejection, relayedClient } from "../../../../lab/relayed-client.ts";
import { leftOfQueue } from "./left-of-queue.ts";

const kept = { keepResult: "1h", retry: [] } as const;

for (const workMs of [0, 1_000, 20_000]) {
  story(`a value that is returned ${workMs} ms after the finish is the result`, async (lab) => {
    const { kv, warnings } = relayedClient(lab);
    const commit = (job: Job) => job.commit(kv.txn().do({ op: "incr", key: "n" }));
    const endings = [commit, (job: Job) => job.finish()];
    for (const [at, end] of endings.entries()) {
      const jobs = kv.jobs(`q${at}`);
      for (const value of [{ sum: 3 }, "text", undefined]) {
        const added = await jobs.add("", { ...kept, id: "a/b c", idUntil: "taken", priority: 5 });
        const handler = async (job: Job): Promise<unknown> => {
          await end(job);
          await lab.sleep(workMs);
          return value;
        };
        const worker = startWorker(jobs, handler, { ttl: "3s" });
        assert.equal(await added.result(), value);
        await worker.stop();
        assert.equal([worker.errors, worker.lost], [[], []]);
      }
    }
    assert.equal([(await kv.get("n"))?.text(), warnings], ["3", []]);
    for await (const { key, ttlMs } of kv.list({ prefix: "q" })) assert.ok(ttlMs, key);
  });
}

story("the response of a commit is no result, and neither is an error after it", async ({ kv }) => {
  const commit = (job: Job) => job.commit(kv.txn());
  const failing = (job: Job) => commit(job).then(() => Promise.reject(new Error("late")));
  for (const handler of [commit, failing]) {
    const added = await kv.jobs("q").add("", kept);
    const worker = startWorker(kv.jobs("q"), handler);
    assert.is(await added.result({ wait: "5s" }), undefined);
    await worker.stop();
  }
});

story("result rejects if a value after the commit is not stored", async (lab) => {
  for (const fate of ["invalid", "closed", "hangs"]) {
    const { kv } = relayedClient(lab);
    const added = await lab.kv.jobs(fate).add("", { ...kept, id: "a" });
    const handler = async (job: Job): Promise<unknown> => {
      await job.commit(kv.txn());
      if (fate === "closed") kv[Symbol.dispose]();
      if (fate === "hangs") await lab.sleep("1m");
      return fate === "invalid" ? Number.NaN : 1;
    };
    const worker = startWorker(kv.jobs(fate), handler, { ttl: "3s", timeout: "5s" });
    assert.is((await rejection(added.result({ wait: "20s" }))).code, "not_found");
    const { state, result } = (await lab.kv.jobs(fate).get("a")) ?? {};
    assert.equal([state, result], ["finished", undefined]);
    assert.is(worker.errors.length, 1, fate);
    await worker.stop();
  }
});

/** Returns the value of each child, or the code of its rejection. */
const parentOf =
  (children: Jobs, values: string[], options = {}) =>
  async (job: ResumableJob) =>
    (await job.children("all", children, values, options)).map((end) =>
      end.status === "fulfilled" ? (end.value ?? "nothing") : (end.reason as KvError).code,
    );

for (const options of [{}, { keepResult: "1m" }]) {
  story(
    `a parent gets what a child with ${JSON.stringify(options)} returns after its finish`,
    async (lab) => {
      const { kv } = lab;
      const [parents, children] = [kv.jobs("parents"), kv.jobs("children")];
      const added = await parents.add("", kept);
      const handler = parentOf(children, ["", "commit", "finish", "slow"], options);
      const first = startWorker(parents, handler);
      await until(lab, () => hasState(parents, added.id, "delayed"));
      await first.stop();
      const work = async (job: Job): Promise<unknown> => {
        await (job.text() === "finish" ? job.finish() : job.commit(kv.txn()));
        if (job.text() === "slow") await lab.sleep("20s");
        return job.text() || undefined;
      };
      const child = startWorker(children, work, { ttl: "3s" });
      await lab.sleep("2m");
      await child.stop();
      assert.is(await leftOfQueue(kv, "children"), 0);
      const second = startWorker(parents, handler);
      assert.equal(await added.result({ wait: "5s" }), ["nothing", "commit", "finish", "slow"]);
      await second.stop();
      assert.equal([child.errors, child.lost], [[], []]);
    },
  );
}

story("a parent fails if the value of its child after the commit is not stored", async (lab) => {
  for (const fate of ["invalid", "closed", "hangs"]) {
    const { kv } = relayedClient(lab);
    const parents = lab.kv.jobs("parents");
    const added = await parents.add("", kept);
    const parent = startWorker(parents, parentOf(lab.kv.jobs(fate), [""]));
    const handler = async (job: Job): Promise<unknown> => {
      await job.commit(kv.txn());
      if (fate === "closed") kv[Symbol.dispose]();
      if (fate === "hangs") await lab.sleep("1m");
      return fate === "invalid" ? Number.NaN : 1;
    };
    const child = startWorker(kv.jobs(fate), handler, { ttl: "3s", timeout: "5s" });
    const { message } = await rejection(added.result({ wait: "20s" }));
    assert.match(message, "has finished, but its worker has not stored its result", fate);
    assert.is(await leftOfQueue(lab.kv, fate), 0);
    await Promise.all([parent.stop(), child.stop()]);
  }
});

story("a return after the abort of a signal that was read fails the attempt", async (lab) => {
  const { kv } = relayedClient(lab, ({ path }, send) =>
    path.endsWith("/renew") ? refusal(403, "forbidden") : send(),
  );
  const untilAbort = (job: Job) => until(lab, () => job.signal.aborted);
  const handlers: readonly (readonly [string, (job: ResumableJob) => unknown])[] = [
    ["failed", untilAbort],
    ["failed", (job) => job.step("work", () => untilAbort(job))],
    ["finished", (job) => untilAbort(job).then(() => job.finish())],
    ["finished", (job) => untilAbort(job).then(() => job.commit(kv.txn()))],
    ["finished", (job) => job.signal.throwIfAborted()],
    ["finished", () => lab.sleep("5s")],
  ];
  for (const [at, [state, handler]] of handlers.entries()) {
    const jobs = kv.jobs(`q${at}`);
    await jobs.add("", { id: "a", retry: [] });
    const worker = startWorker(jobs, handler, { ttl: "3s" });
    await until(lab, () => hasState(jobs, "a", state));
    await worker.stop();
    assert.match(worker.errors.join(), state === "failed" ? /lease of the job is lost/ : /^$/);
  }
});

test.run();
