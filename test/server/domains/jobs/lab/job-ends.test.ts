/** When the id of a job is free again, and how a running job is cancelled. The nodes are simulated. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Job } from "../../../../../client/client.ts";
import { RemoteStore } from "../../../../../cmd/remote/remote-store.ts";
import { LineExecutor } from "../../../../../repl/line-executor.ts";
import { story, taken } from "./job-scene.ts";
import { rejection, relayedClient } from "../../../../lab/relayed-client.ts";
import { leftOfQueue } from "./left-of-queue.ts";

const untilEnded = { id: "sync:7", idUntil: "ended" } as const;
const untilTaken = { id: "sync", idUntil: "taken" } as const;

story("an id that ends with its job keeps each failed job", async ({ kv }) => {
  const jobs = kv.jobs("q");
  for (const value of ["a", "b"]) {
    assert.ok((await jobs.add(value, untilEnded)).added);
    const job = await taken(jobs);
    assert.equal([job.id, (await jobs.add("dropped", untilEnded)).added], ["sync:7", false]);
    await job.fail(value);
    assert.is((await jobs.get("sync:7"))?.error, value);
  }
  await jobs.add("c", untilEnded);
  assert.is((await jobs.get("sync:7"))?.state, "due");
  assert.ok(await jobs.cancel("sync:7"));
  assert.is((await jobs.status()).failed, 2);
  assert.is(await jobs.retryFailed({ id: "sync:7" }), 1);
  const retried = await taken(jobs);
  assert.is(retried.text(), "b");
  await retried.finish();
  assert.equal([await jobs.cancel("sync:7"), await leftOfQueue(kv, "q")], [true, 0]);
});

story("adds during the run add one more job, which has its own result", async ({ kv }) => {
  const jobs = kv.jobs("q");
  const add = () => jobs.add("", { ...untilTaken, keepResult: "1m" });
  const [first, twin] = [await add(), await add()];
  const running = await taken(jobs);
  const [second, third] = [await add(), await add()];
  assert.equal([first.added, twin.added, second.added, third.added], [true, false, true, false]);
  await running.finish({ result: 1 });
  assert.equal([await first.result(), (await add()).added], [1, false]);
  const awaited = third.result();
  await (await taken(jobs)).finish({ result: 2 });
  assert.equal([await awaited, await jobs.result("sync"), await first.result()], [2, 2, 1]);
});

story("an add that is kept out gets the result of the job that had the id", async ({ kv }) => {
  const jobs = kv.jobs("q");
  const add = () => jobs.add("", { ...untilTaken, keepResult: "1m" });
  const early = [...(await Promise.all([add(), add(), add()])), await add()];
  const running = await taken(jobs);
  await add();
  await running.finish({ result: 1 });
  await (await taken(jobs)).finish({ result: 2 });
  assert.equal(await Promise.all(early.map((each) => each.result())), [1, 1, 1, 1]);
});

story("cancelling a finished id uncovers no older result", async ({ kv }) => {
  const jobs = kv.jobs("q");
  for (const result of [1, 2, 3]) {
    await jobs.add("", { ...untilEnded, keepResult: "1m" });
    await (await taken(jobs)).finish({ result });
  }
  assert.ok(await jobs.cancel("sync:7", { finished: true }));
  assert.is(await leftOfQueue(kv, "q"), 0);
});

story("`overlap` among the options of a schedule is told its place", async ({ kv }) => {
  const options = { catchUp: true, overlap: false };
  const { message } = await rejection(kv.jobs("q").schedule("s", { every: "1s" }, "", options));
  assert.match(message, "belongs in the second argument");
});

story("a later job never gets the `uniqueId` of a job that is gone", async ({ kv }) => {
  const jobs = kv.jobs("q");
  await jobs.add("old", untilEnded);
  const gone = await jobs.get("sync:7");
  assert.ok(gone?.uniqueId);
  await (await taken(jobs)).finish();
  await jobs.add("new", untilEnded);
  assert.not(await jobs.cancel(gone.uniqueId));
});

story("a cancelled job does not get the result of a later job with its id", async ({ kv }) => {
  const jobs = kv.jobs("q");
  const add = () => jobs.add("", { ...untilEnded, keepResult: "1h" });
  const cancelled = await add();
  await jobs.cancel("sync:7");
  await add();
  await (await taken(jobs)).finish({ result: 2 });
  assert.is((await rejection(cancelled.result())).code, "not_found");
});

story("failed jobs are retried in the order in which they have failed", async (lab) => {
  const jobs = lab.kv.jobs("q");
  for (const value of "abc") {
    await jobs.add(value, untilEnded);
    await (await taken(jobs)).fail();
    await lab.sleep(10);
  }
  await jobs.retryFailed();
  for (const value of "abc") assert.is((await taken(jobs)).text(), value);
});

story("`uniqueId` names one of the jobs of an id", async ({ kv }) => {
  const jobs = kv.jobs("q");
  await jobs.add("old", untilEnded);
  await (await taken(jobs)).fail();
  await jobs.add("new", untilEnded);
  for await (const { id, uniqueId } of jobs.list("failed")) await jobs.cancel(uniqueId ?? id);
  const { due, failed } = await jobs.status();
  assert.equal([due, failed], [1, 0]);
});

for (const place of ["queue", "failed", "done"]) {
  story(`a job whose id is a \`uniqueId\` is no job of that id: ${place}`, async ({ kv }) => {
    const [jobs, { id }] = [kv.jobs("q"), untilEnded];
    await jobs.add("first", untilEnded);
    const uniqueId = (await jobs.get(id))?.uniqueId ?? "";
    await (await taken(jobs)).finish();
    await jobs.add("other", { id: uniqueId, keep: "1h" });
    if (place === "failed") await (await taken(jobs)).fail();
    if (place === "done") await (await taken(jobs)).finish();
    assert.is((await jobs.cancelling(id).commit()).results[0].cancelled, false);
    assert.is((await rejection(jobs.signalling(id, "go").commit())).code, "not_found");
    assert.is((await rejection(jobs.signal(id, "go"))).code, "not_found");
    assert.equal([await jobs.get(id), await jobs.retryFailed({ id })], [undefined, 0]);
    assert.not(await jobs.cancel(id, { finished: true }));
    const add = async () => (await jobs.add("second", { ...untilEnded, keep: "1h" })).added;
    assert.equal([await add(), await add(), await jobs.signal(id, "go")], [true, false, true]);
    assert.equal([await jobs.cancel(id), (await jobs.get(uniqueId))?.id], [true, uniqueId]);
  });
}

story("one transaction adds one job of an id", async ({ kv }) => {
  const addition = { op: "addJob", queue: "q", value: "", ...untilTaken } as const;
  let running: Job | undefined;
  for (let cycle = 0; cycle < 3; cycle++) {
    const { results } = await kv.txn().do(addition, addition).commit();
    assert.equal([results[0].id, results[0].added, results[1].added], ["sync", true, false]);
    await running?.finish();
    running = await taken(kv.jobs("q"));
  }
});

story("invalid options of ids are rejected by name", async ({ kv }) => {
  const jobs = kv.jobs("q");
  const invalid = [
    { idUntil: "taken" },
    { id: 1, idUntil: "done" },
    { ...untilEnded, keepId: "1s" },
  ];
  for (const options of invalid)
    assert.is((await rejection(jobs.add("", options as never))).field, "idUntil");
  assert.is((await rejection(jobs.cancel("a", { running: "yes" as never }))).field, "running");
});

for (const options of [{ id: "poll", keepId: 0 }, untilEnded]) {
  story(`the job ${options.id} passes its id to its successor`, async ({ kv }) => {
    const jobs = kv.jobs("q");
    await jobs.add("0", options);
    for (let cycle = 0; cycle < 3; cycle++) {
      const job = await taken(jobs);
      const next = { op: "addJob", queue: "q", value: `${cycle + 1}`, ...options } as const;
      const { results } = await job.commit(kv.txn().do(next));
      assert.equal([job.text(), results[0].added], [`${cycle}`, true]);
      assert.is((await jobs.get(options.id))?.state, "due");
    }
  });
}

story("the id of a finished job is freed only with `finished`", async ({ kv }) => {
  const jobs = kv.jobs("q");
  await jobs.add("", { id: "a", keepResult: "1h" });
  await (await taken(jobs)).finish({ result: 1 });
  assert.equal([await jobs.cancel("a"), await jobs.cancel("a", { running: true })], [false, false]);
  assert.ok(await jobs.cancel("a", { finished: true }));
  assert.is(await leftOfQueue(kv, "q"), 0);
});

story("a running job that is cancelled cannot commit, and its result ends", async (lab) => {
  const { kv } = lab;
  const jobs = kv.jobs("q");
  const added = await jobs.add("", { ...untilTaken, keepResult: "1h" });
  const result = rejection(added.result());
  const job = await taken(jobs, "3s");
  assert.not(await jobs.cancel("sync"));
  await jobs.add("", untilTaken);
  assert.ok(await jobs.cancel("sync", { running: true }));
  const commit = job.commit(kv.txn().do({ op: "incr", key: "q/n" }));
  assert.is((await rejection(commit)).code, "conflict");
  assert.match((await result).message, 'the job "sync" was cancelled');
  await lab.sleep("1200ms");
  assert.equal([job.signal.aborted, await leftOfQueue(kv, "q")], [true, 0]);
});

story(
  "the commands name each job of an id, and a retry of a cancel names no other job",
  async ({ kv }) => {
    const jobs = kv.jobs("q");
    const executor = new LineExecutor(new RemoteStore([], { client: kv }));
    const textOf = async (line: string) =>
      (await executor.execute(`job ${line}`, { columns: null })).text ?? "";
    const add = async () =>
      jobs.add("", untilTaken).then(async () => (await jobs.get("sync"))?.uniqueId);
    const failed = await add();
    await (await taken(jobs)).fail("no");
    const due = await add();
    assert.match(await textOf("list q --state failed"), `has the unique id ${failed}\n(1 job)`);
    assert.match(await textOf("cancel q sync"), `the due job with the unique id ${due}`);
    await add();
    for (const isNamed of [true, false]) {
      const { bytes } = await kv.request(
        { method: "DELETE", path: "/v1/jobs/q/job?id=sync" },
        { idempotencyKey: "once" },
      );
      assert.is(new TextDecoder().decode(bytes).includes("uniqueId"), isNamed);
    }
    await add();
    assert.match(await textOf(`cancel q ${failed}`), `the failed job with the unique id ${failed}`);
    assert.is((await jobs.get("sync"))?.state, "due");
  },
);

story(
  "a dead worker's job runs after the waiting jobs, and a retry before a newer job of its id",
  async (lab) => {
    const jobs = lab.kv.jobs("q");
    await jobs.add("stale", untilTaken);
    await (await taken(jobs)).giveBack({ delay: "1m" });
    for (const value of ["lost", "waiting"]) await jobs.add(value);
    const dying = relayedClient(lab, (request, send) =>
      isDead ? Promise.reject(new TypeError(request.path)) : send(),
    );
    let isDead = false;
    await dying.kv.jobs("q").take({ ttl: "5s" });
    isDead = true;
    await jobs.add("fresh", untilTaken);
    await lab.sleep("2m");
    dying.kv.close();
    for (const value of ["waiting", "lost", "stale", "fresh"]) {
      const job = await taken(jobs);
      assert.is(job.text(), value);
      await job.finish();
    }
  },
);

test.run();
