/** No job that was acknowledged is lost, whatever happens to the nodes, the takers and the answers. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { KvError, type Job } from "../../../../../client/client.ts";
import { simulate, type Lab } from "../../../../../lab/simulate.ts";

/** The leader loses its power every now and then, until `isOver`. */
async function killLeaders(lab: Lab, isOver: () => boolean): Promise<void> {
  while (!isOver()) {
    await lab.sleep(50 + 800 * lab.random());
    const { leader } = lab;
    leader.kill();
    await lab.sleep(100 + 2_000 * lab.random());
    leader.start();
  }
}

/** Takes a job and does not renew its lease. */
async function takeAndDie(lab: Lab): Promise<void> {
  const headers = { "Content-Type": "application/json" };
  const call = {
    method: "POST",
    path: "/v1/jobs/mail/take",
    headers,
    body: '{"ttl":"3s"}',
  } as const;
  await lab.kv.request(call, { idempotencyKey: false }).catch(() => {});
}

test("every acknowledged job is done, while leaders lose their power and takers die", () =>
  simulate({ seeds: 3 }, async (lab) => {
    const added = new Set<string>();
    const done = new Set<string>();
    const over = new AbortController();
    const kills = killLeaders(lab, () => over.signal.aborted);
    const adding = lab.times(3, async (worker) => {
      for (let at = 0; at < 10; at++) {
        const value = `${worker}-${at}`;
        const jobs = lab.kv.jobs("mail");
        await jobs.add(value, { delay: at % 3 === 0 ? "1s" : 0 }).then(
          () => added.add(value),
          () => {},
        );
        await lab.sleep(100 * lab.random());
      }
    });
    const isDone = (): boolean => [...added].every((value) => done.has(value));
    const taking = lab.times(4, async () => {
      while (!over.signal.aborted) {
        if (lab.random() < 0.25) {
          await takeAndDie(lab);
          continue;
        }
        const job = await lab.kv
          .jobs("mail")
          .take({ wait: "2s", ttl: "3s" })
          .catch(() => undefined);
        if (job === undefined) continue;
        await job.finish().then(
          () => done.add(job.text()),
          () => {},
        );
      }
    });
    await adding;
    for (let seconds = 0; !isDone(); seconds++) {
      if (seconds === 300) throw new Error(`${done.size} of ${added.size} jobs are done`);
      await lab.sleep("1s");
    }
    over.abort();
    await Promise.all([kills, taking]);
    if (added.size < 20) throw new Error(`only ${added.size} jobs were added`);
  }));

test("a worker keeps a long job, does a failed one again, and leaves a canceled one out", () =>
  simulate({ seeds: 2 }, async (lab) => {
    const jobs = lab.kv.jobs("resize");
    const stop = new AbortController();
    const done: string[] = [];
    const errors: unknown[] = [];
    const work = async (job: Job): Promise<void> => {
      const name = `${job.text()} ${job.attempt}`;
      if (job.text() === "long") await lab.sleep("10s");
      if (name === "wrong 1") throw new Error("on purpose");
      done.push(name);
    };
    const { cancel } = await jobs.add("canceled", { delay: "1s" });
    await jobs.add("long");
    await jobs.add("wrong", { retry: ["2s"] });
    await cancel();
    const onError = (error: unknown): void => void errors.push(error);
    const options = { ttl: "3s", concurrency: 2, signal: stop.signal, onError, onLost: onError };
    const working = jobs.work(work, options);
    await lab.sleep("15s");
    stop.abort();
    await working;
    assert.equal([done, errors.length], [["wrong 2", "long 1"], 1]);
    assert.equal(await jobs.count(), { due: 0, later: 0 });
  }));

test("an async `onError` that rejects ends the worker, and not the process", () =>
  simulate({ nodes: 1, seeds: 1 }, async (lab) => {
    const jobs = lab.kv.jobs("mail");
    await jobs.add("one");
    const fail = () => Promise.reject(new Error("no mail server"));
    const options = { onError: fail as () => void, signal: AbortSignal.timeout(60_000) };
    assert.match(String(await jobs.work(fail, options).catch(String)), "no mail server");
  }));

test("a job returns if `onError` throws", () =>
  simulate({ nodes: 1, seeds: 1 }, async (lab) => {
    const fail = (): never => {
      throw new Error("no mail server");
    };
    // With many takers, none of them waits for the job to end.
    for (const concurrency of [1, 8]) {
      const jobs = lab.kv.jobs(`mail-${concurrency}`);
      await jobs.add("to Ada", { retry: ["1s"] });
      const error: unknown = await jobs
        .work(fail, { onError: fail, concurrency })
        .catch((reason: unknown) => reason);
      assert.match(String(error), "no mail server");
      assert.is((await jobs.take({ wait: "5s" }))?.attempt, 2);
    }
  }));

test("a value that is neither text nor bytes is rejected", () =>
  simulate({ nodes: 1, seeds: 1 }, async (lab) => {
    const { kv } = lab;
    for (const value of [{ to: "Ada" }, [65], null, 7] as unknown as string[]) {
      // A queue stores an object or an array as JSON.
      const adds = Object(value) === value ? [] : [kv.jobs("mail").add(value)];
      for (const store of [...adds, kv.campaign("postman", value)]) {
        const error: unknown = await store.catch((reason: unknown) => reason);
        assert.ok(KvError.is(error, "bad_request"), String(error));
      }
    }
    const views = [new Uint16Array([65, 66]), new DataView(new ArrayBuffer(3))];
    for (const view of views as unknown as Uint8Array[]) {
      await kv.jobs("mail").add(view);
      const job = await kv.jobs("mail").take();
      assert.is(job?.value.length, view.byteLength);
      await job?.finish();
    }
  }));

test("as many takers as there are jobs get one each", () =>
  simulate({ nodes: 1, seeds: 1 }, async (lab) => {
    const jobs = lab.kv.jobs("mail");
    const values = Array.from({ length: 100 }, (_, at) => String(at));
    await Promise.all(values.map((value) => jobs.add(value)));
    // All requests are there before the first job is taken.
    lab.leader.slowDisk("100ms");
    const taken = await Promise.all(values.map(() => jobs.take()));
    assert.equal(new Set(taken.map((job) => job?.text())), new Set(values));
  }));

/** Adds a job through `kv`, and checks that it waits for its whole delay. */
async function assertNotEarly(lab: Lab, kv: Lab["kv"]): Promise<void> {
  const addedMs = lab.now;
  await kv.jobs("{mail}").add("late", { delay: "5s" });
  assert.ok(await lab.kv.jobs("{mail}").take({ wait: "30s" }));
  // The time of the log reaches a follower with the latency of the network.
  assert.ok(lab.now - addedMs > 4_900, `the job was due after ${lab.now - addedMs} ms`);
}

test("a job keeps its delay if an idle cluster has just elected a leader", () =>
  simulate({ seeds: 2 }, async (lab) => {
    await lab.kv.put("before", "");
    await lab.sleep("20s");
    const { leader } = lab;
    leader.kill();
    await lab.kv.get("before");
    const follower = lab.nodes.find(({ id }) => id !== leader.id && id !== lab.leader.id);
    assert.ok(follower);
    await assertNotEarly(lab, follower.kv);
  }));

test("a job keeps its delay if its node has just caught up with an idle cluster", () =>
  simulate({ seeds: 2 }, async (lab) => {
    const follower = lab.nodes.find(({ id }) => id !== lab.leader.id);
    assert.ok(follower);
    follower.kill();
    await lab.kv.put("before", "");
    await lab.sleep("20s");
    follower.start();
    await follower.kv.get("before");
    await assertNotEarly(lab, follower.kv);
  }));

test.run();
