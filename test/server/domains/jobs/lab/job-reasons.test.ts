/** The reasons and warnings that a program gets if a job does not end as planned. The nodes are simulated. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Job } from "../../../../../client/client.ts";
import { reasonOf } from "../../../../../client/jobs/failure-reason.ts";
import { simulate } from "../../../../../lab/simulate.ts";
import { hasState, startWorker, story, taken, until } from "./job-scene.ts";
import { refusal, rejection, relayedClient } from "../../../../lab/relayed-client.ts";
import { leftOfQueue } from "./left-of-queue.ts";

story("a failure keeps its codes, its causes and its place", async (lab) => {
  const jobs = lab.kv.jobs("q");
  await jobs.add("", { id: "a", retry: [] });
  const worker = startWorker(jobs, () => {
    const refused = Object.assign(new Error("port 1"), { code: "ECONNREFUSED" });
    throw new TypeError("fetch failed", { cause: new AggregateError([refused]) });
  });
  await until(lab, () => hasState(jobs, "a", "failed"));
  await worker.stop();
  for (const job of [await jobs.get("a"), await taken(lab.kv.jobs("q/failed"))]) {
    assert.is(job?.error, "TypeError: fetch failed");
    assert.match(job?.errorDetail ?? "", "caused by Error: port 1 (ECONNREFUSED)");
    assert.match(job?.errorDetail ?? "", /^at .*job-reasons/m);
  }
});

test("an error with a cycle or a throwing getter has a reason", () => {
  const cyclic = new Error("a");
  cyclic.cause = cyclic;
  const throwing = Object.defineProperty(new Error("a"), "cause", { get: assert.unreachable });
  for (const error of [cyclic, throwing]) assert.is(reasonOf(error).error, "Error: a");
});

story("a result without space is the stored reason", async (lab) => {
  const { kv } = relayedClient(lab, ({ path }, send) =>
    path === "/v1/txn" ? refusal(507, "no_space") : send(),
  );
  const jobs = kv.jobs("q");
  const added = await jobs.add("", { retry: [], keepResult: "1h" });
  const worker = startWorker(jobs, () => "large", { ttl: "3s" });
  assert.match((await rejection(added.result())).message, /result was rejected: .*no_space/);
  await worker.stop();
  assert.is(worker.lost.length, 1);
});

story("an attempt fails if its last commit has written nothing", async (lab) => {
  const { kv, warnings } = relayedClient(lab);
  const unmet = () => kv.txn().when({ key: "a", exists: true });
  const handlers: readonly (readonly [string, (job: Job) => Promise<unknown>])[] = [
    ["failed", (job) => job.commit(unmet())],
    ["failed", async (job) => (await job.commit(unmet())).succeeded || job.isOver],
    ["failed", (job) => job.commit(kv.txn().do({ op: "incr", key: "" })).catch(() => {})],
    ["failed", (job) => job.commit(unmet().otherwise({ op: "get", key: "n" }))],
    ["failed", (job) => job.commit(unmet().otherwise({ op: "range", prefix: "n" }))],
    ["finished", (job) => job.commit(kv.txn().do({ op: "get", key: "n" }))],
    ["finished", (job) => job.commit(unmet().otherwise({ op: "incr", key: "n" }))],
    ["finished", (job) => job.commit(unmet()).then(() => job.finish())],
    ["finished", (job) => job.commit(unmet()).then(() => job.commit(kv.txn()))],
  ];
  for (const [at, [state, handler]] of handlers.entries()) {
    const jobs = kv.jobs(`q${at}`);
    await jobs.add("", { id: "a", retry: [] });
    const worker = startWorker(jobs, handler);
    await until(lab, () => hasState(jobs, "a", state));
    await worker.stop();
    assert.match(worker.errors.join(), state === "failed" ? /has written nothing/ : /^$/);
  }
  assert.equal(warnings, []);
});

story("all members of an added job are enumerable", async (lab) => {
  const { kv } = relayedClient(lab);
  assert.is(Object.keys(await kv.jobs("q").add("")).join(), "revision,cancel,id,added,result");
});

for (const workMs of [500, 10_000]) {
  story(`a job of ${workMs} ms that is cancelled is reported as cancelled`, async (lab) => {
    const jobs = lab.kv.jobs("q");
    await jobs.add("", { id: "a" });
    const handler = async (job: Job): Promise<void> => {
      await jobs.cancel("a", { running: true });
      await lab.sleep(workMs);
      job.signal.throwIfAborted();
    };
    const worker = startWorker(jobs, handler, { ttl: "3s" });
    await until(lab, () => worker.lost.length > 0);
    await worker.stop();
    assert.is(String(worker.lost), "KvError: the job was cancelled or deleted while it ran");
    assert.equal([worker.errors, await leftOfQueue(lab.kv, "q")], [[], 0]);
  });
}

test("a commit in another keyspace names both keyspaces", () =>
  simulate({ seeds: 1, keyspace: { shards: 1 } }, async ({ kv }) => {
    await kv.jobs("{a}q").add("");
    const job = await taken(kv.jobs("{a}q"));
    const { message } = await rejection(job.commit(kv.keyspace("default").txn()));
    assert.match(message, /job is in the keyspace \S+, but the transaction .* keyspace default/);
    assert.ok((await job.commit(kv.txn())).succeeded);
  }));

story("a long message leaves room for the cause", async ({ kv }) => {
  const jobs = kv.jobs("q");
  await jobs.add("", { id: "a" });
  await (await taken(jobs)).fail(new Error("x".repeat(2_000), { cause: "no route" }));
  assert.match((await jobs.get("a"))?.errorDetail ?? "", "no route");
});

test.run();
