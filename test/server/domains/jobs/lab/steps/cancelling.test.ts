/** A cancellation reaches running handlers and children. The nodes are simulated. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { ResumableJob } from "../../../../../../client/client.ts";
import type { Lab } from "../../../../../../lab/simulate.ts";
import { hasState, startWorker, story, until } from "../job-scene.ts";
import { refusal, rejection, relayedClient } from "../../../../../lab/relayed-client.ts";

const waits = (lab: Lab, name = "all") =>
  until(lab, async () => (await lab.kv.jobs("q").get("j"))?.waitsFor?.includes(name));

const sizeOf = async (lab: Lab, queue: string): Promise<number> => {
  const { due, later } = await lab.kv.jobs(queue).count();
  return due + later;
};

const texts = (length: number): string[] => Array.from({ length }, (_, at) => String(at));

const handlers: Record<string, (lab: Lab, job: ResumableJob) => Promise<unknown>> = {
  "without steps": (_, job) =>
    new Promise((_resolve, reject) =>
      job.signal.addEventListener("abort", () => reject(job.signal.reason)),
    ),
  "in a step that ignores the signal": (lab, job) => job.step("slow", () => lab.sleep("8s")),
  "between two steps": async (lab, job) => {
    await job.step("first", () => 1);
    await until(lab, () => job.signal.aborted);
  },
};

for (const [name, handler] of Object.entries(handlers))
  for (const afterMs of [0, 2_000])
    story(
      `a job ${name} learns within a second of a cancellation after ${afterMs} ms`,
      async (lab) => {
        const jobs = lab.kv.jobs("q");
        const events: string[] = [];
        const { errors, lost, stop } = startWorker(jobs, async (job) => {
          events.push("begun");
          try {
            await handler(lab, job);
            await job.step("mail", () => void events.push("mail"));
          } finally {
            events.push(`aborted ${job.signal.aborted}`);
          }
        });
        await jobs.add("", { id: "j" });
        await until(lab, () => events.length > 0);
        if (afterMs > 0) await lab.sleep(afterMs);
        assert.ok(await jobs.cancel("j", { running: true }));
        await lab.sleep("1s");
        assert.equal(events, ["begun", "aborted true"]);
        await stop();
        assert.equal([events.length, errors, lost.length], [2, [], 1]);
        assert.match(String(lost), "was cancelled");
      },
      3,
    );

story("short jobs cause no request, and long jobs share one", async (lab) => {
  let asked = 0;
  const { kv } = relayedClient(lab, ({ path }, send) => {
    if (path.includes("/lost?")) asked++;
    return send();
  });
  const jobs = lab.kv.jobs("q");
  const ended: string[] = [];
  const handler = async (job: ResumableJob) => {
    await lab.sleep(Number(job.text()));
    ended.push(job.signal.aborted ? `aborted ${job.id}` : "done");
  };
  const worker = startWorker(kv.jobs("q"), handler, { concurrency: 20 });
  await Promise.all(texts(200).map(() => jobs.add("100")));
  await until(lab, () => ended.length === 200);
  assert.is(asked, 0);
  await Promise.all(texts(20).map((id) => jobs.add("8000", { id })));
  await lab.sleep("5s");
  assert.ok(asked === 1 || asked === 2, `${asked} requests`);
  await jobs.cancel("7", { running: true });
  await worker.stop();
  assert.equal([ended.length, ended.filter((each) => each !== "done")], [220, ["aborted 7"]]);
});

story("if the nodes reject the waiting request, a renewal finds the cancellation", async (lab) => {
  const { kv, warnings } = relayedClient(lab, ({ path }, send) =>
    path.includes("/lost?") ? refusal(404, "not_found") : send(),
  );
  let isAborted = false;
  const worker = startWorker(kv.jobs("q"), (job) =>
    until(lab, () => (isAborted = job.signal.aborted)),
  );
  await lab.kv.jobs("q").add("", { id: "j" });
  await lab.sleep("3s");
  await lab.kv.jobs("q").cancel("j", { running: true });
  await until(lab, () => isAborted);
  assert.equal(warnings, []);
  await worker.stop();
});

for (const options of [{}, { group: "g" }, { group: "g", groupMax: 3 }])
  story(
    `cancel takes children and grandchildren with ${JSON.stringify(options)}, and no parent continues`,
    async (lab) => {
      const [parents, parts, leaves] = [
        lab.kv.jobs("q"),
        lab.kv.jobs("parts"),
        lab.kv.jobs("leaves"),
      ];
      const events: string[] = [];
      const parentOf = (queue: typeof parts, length: number) => async (job: ResumableJob) => {
        await job.children("all", queue, texts(length), options);
        events.push("continued");
      };
      const workers = [
        startWorker(parents, parentOf(parts, 70)),
        startWorker(parts, parentOf(leaves, 2)),
        startWorker(leaves, (job) => (events.push("leaf"), until(lab, () => job.signal.aborted))),
      ];
      await parents.add("", { id: "j", ...options });
      await waits(lab);
      await until(lab, () => events.length > 0);
      await leaves.pause();
      await parts.add("stranger", { delay: "1h" });
      assert.ok(await parents.cancel("j"));
      const sizes = await Promise.all(["q", "parts", "leaves"].map((name) => sizeOf(lab, name)));
      assert.equal(sizes, [0, 1, 0]);
      await leaves.resume();
      await lab.sleep("2s");
      assert.equal(events, ["leaf"]);
      // The groups have room again.
      await parents.add("", { id: "j", ...options });
      await until(lab, () => events.length === 2);
      await parents.cancel("j", { running: true });
      await Promise.all(workers.map(({ stop }) => stop()));
    },
    3,
  );

story("a running or failed parent takes its children along, unless they are kept", async (lab) => {
  const [parents, parts] = [lab.kv.jobs("q"), lab.kv.jobs("parts")];
  const worker = startWorker(parents, async (job) => {
    void job.children("all", parts, texts(3));
    await job.step("busy", () => until(lab, async () => (await sizeOf(lab, "parts")) === 3));
    if (job.text() === "failed") return job.fail();
    await job.step("slow", () => until(lab, () => job.signal.aborted));
  });
  for (const [state, children, left] of [
    ["taken", true, 0],
    ["failed", true, 0],
    ["taken", false, 3],
  ] as const) {
    await parents.add(state, { id: "j" });
    await lab.sleep("2s");
    assert.ok(await hasState(parents, "j", state));
    if (state === "taken") assert.not(await parents.cancel("j"));
    assert.is(await sizeOf(lab, "parts"), 3);
    assert.ok(await parents.cancel("j", { running: true, children }));
    assert.equal([await parents.get("j"), await sizeOf(lab, "parts")], [undefined, left]);
  }
  assert.is((await rejection(parents.cancel("j", { children: 0 as never }))).field, "children");
  await worker.stop();
});

story("the retry of a cancellation leaves a later job with the id alone", async (lab) => {
  const [parents, parts] = [lab.kv.jobs("q"), lab.kv.jobs("parts")];
  const worker = startWorker(parents, (job) => job.children("all", parts, texts(3)));
  const request = { method: "DELETE", path: "/v1/jobs/q/job?id=j" } as const;
  for (const left of [0, 3]) {
    await parents.add("", { id: "j" });
    await waits(lab);
    const { bytes } = await lab.kv.request(request, { idempotencyKey: "the same key" });
    assert.match(new TextDecoder().decode(bytes), '"cancelled":true');
    assert.is(await sizeOf(lab, "parts"), left);
  }
  assert.equal((await parents.get("j"))?.waitsFor, ["all"]);
  await worker.stop();
});

test.run();
