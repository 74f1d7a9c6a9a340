/** `job.output` and `job.progress`. The nodes are simulated. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { json, type JobOutput, type ResumableJob } from "../../../../../client/client.ts";
import type { Lab } from "../../../../../lab/simulate.ts";
import { hasState, startWorker, story, until } from "./job-scene.ts";
import { elsewhere, refusal, rejection, relayedClient } from "../../../../lab/relayed-client.ts";
import { follower, stored } from "../../streams/lab/stream-scene.ts";
import { addressesBelow } from "./left-of-queue.ts";

/** Adds the job `j` with its empty output, and follows that. */
async function begin({ kv }: Lab, retry: string[] = ["1s"]) {
  const [jobs, reply] = [kv.jobs("q"), kv.stream("reply")];
  await reply
    .creating()
    .and(jobs.adding("", { id: "j", retry, keepResult: "1h" }))
    .commit();
  return { jobs, reply, reader: follower(reply) };
}

const isAppend = ({ body }: { body?: unknown }): boolean =>
  /"appendStream"(?!.*"close").*"after"/.test(String(body));

story("a step that awaits no write and forgets `closing` loses nothing", async (lab) => {
  const { reader } = await begin(lab);
  let appends = 0;
  const { kv } = relayedClient(lab, (request, send) => ((appends += +isAppend(request)), send()));
  const messages = Array.from({ length: 2_000 }, (_, at) => `${at}`.padEnd(1_000));
  const worker = startWorker(kv.jobs("q"), (job) =>
    job.step("ü".repeat(100), async () => {
      const output = await job.output(kv.stream("reply"));
      for (const message of messages) output.write(message);
    }),
  );
  assert.is(await reader.ended, "closed");
  await worker.stop();
  assert.equal([reader.shown, reader.restarts, worker.errors], [messages, 0, []]);
  assert.is(appends, 8);
});

story("an error and a conflict each restart the output, and the rest commits once", async (lab) => {
  const { jobs, reply, reader } = await begin(lab);
  const [chat, count] = [lab.kv.stream("chat"), lab.kv.typed(json<number>())];
  let runs = 0;
  const worker = startWorker(jobs, (job) =>
    job.step("s", async (tx) => {
      const [output, run] = [await job.output(reply), ++runs];
      await tx.get(count, "n");
      output.write(run);
      if (run === 2)
        await Promise.all([elsewhere(() => count.put("n", 1)), job.output(lab.kv.stream("other"))]);
      await lab.sleep("1s");
      if (run === 1) throw new Error("the model has failed");
      tx.and(await output.closing()).append(chat, run);
    }),
  );
  assert.is(await reader.ended, "closed");
  await worker.stop();
  assert.equal([reader.shown, reader.restarts, await stored(chat)], [[3], 2, [3]]);
  assert.is(await lab.kv.stream("other").info(), undefined);
});

const endings: Record<string, (job: ResumableJob, output: JobOutput<unknown>) => unknown> = {
  "an error": () => Promise.reject(new Error("no")),
  "a write that is not awaited, and is no JSON": (_, output) => void output.write(NaN),
  "a write that is not awaited, and is too large": (_, output) =>
    void output.write("x".repeat(2e6)),
  "a write after `closing`": async (_, output) => void (await output.closing(), output.write(2)),
  "a result that is no JSON": () => new Map(),
  "`fail`": (job) => job.fail(),
};

for (const [name, end] of Object.entries(endings)) {
  story(`after ${name} in the last attempt, readers get an error`, async (lab) => {
    const { jobs, reply, reader } = await begin(lab, []);
    const worker = startWorker(jobs, async (job) => {
      await job.step("s", async () => {
        const output = await job.output(reply);
        await output.write(1);
        return (await end(job, output)) as string;
      });
    });
    assert.is(await reader.ended, "not_found");
    await until(lab, () => hasState(jobs, "j", "failed"));
    await worker.stop();
  });
}

for (const [act, ending, writesAgain] of [
  ["close", "closed", true],
  ["delete", "not_found", true],
  ["delete", "not_found", false],
] as const) {
  story(`no retry undoes another program's ${act}, later write: ${writesAgain}`, async (lab) => {
    const { jobs, reply, reader } = await begin(lab);
    let runs = 0;
    const worker = startWorker(jobs, (job) =>
      job.step("s", async () => {
        const output = await job.output(reply);
        await output.write(++runs);
        await reply[act]();
        if (writesAgain) output.write("late");
      }),
    );
    await until(lab, () => hasState(jobs, "j", "failed"));
    await worker.stop();
    assert.equal([await reader.ended, runs], [ending, 1]);
    assert.equal((await reply.info()) && (await stored(reply)), act === "close" ? [1] : undefined);
  });
}

story("a later job with the same id restarts the output that its step has closed", async (lab) => {
  const { jobs, reply, reader } = await begin(lab);
  let runs = 0;
  const worker = startWorker(jobs, (job) =>
    job.step("s", async () => void (await job.output(reply)).write(++runs)),
  );
  await reader.ended;
  await jobs.result("j");
  await jobs.delete();
  await jobs.add("again", { id: "j", keepResult: "1h" });
  await jobs.result("j");
  await worker.stop();
  assert.equal(await stored(reply), [2]);
});

story("a step that fails before `output` deletes the output of an earlier run", async (lab) => {
  const { jobs, reply, reader } = await begin(lab, ["10m"]);
  let runs = 0;
  const worker = startWorker(jobs, (job) =>
    job.step("s", async () => {
      if (++runs === 1) await (await job.output(reply)).write("half");
      throw new Error("no");
    }),
  );
  await lab.sleep("11m");
  await worker.stop();
  assert.equal([runs, await reply.info()], [2, undefined]);
  assert.is(await reader.ended, "not_found");
});

for (const place of ["waits", "runs"]) {
  for (const act of ["cancel", "delete"] as const) {
    story(`readers get an error after the ${act} of a job that ${place}`, async (lab) => {
      const [jobs, reply] = [lab.kv.jobs("q"), lab.kv.stream("reply")];
      await (place === "runs" ? begin(lab) : jobs.add("", { id: "j", output: reply }));
      const reader = follower(reply);
      const handler = (job: ResumableJob) =>
        job.step("s", async () => {
          await (await job.output(lab.kv.stream("reply"))).write("half");
          await until(lab, () => job.signal.aborted);
        });
      const worker = place === "runs" ? startWorker(jobs, handler) : null;
      await (worker ? until(lab, () => reader.shown.length > 0) : lab.sleep("1s"));
      assert.ok(await reply.info());
      await (act === "cancel" ? jobs.cancel("j", { running: true }) : jobs.delete());
      assert.is(await reply.info(), undefined);
      assert.is(await reader.ended, "not_found");
      await worker?.stop();
    });
  }
}

for (const cause of ["death", "timeout"]) {
  story(`after a ${cause} in the last attempt, only the open output is deleted`, async (lab) => {
    const { jobs, reader } = await begin(lab, []);
    let isDead = false;
    const { kv } = relayedClient(lab, (_, send) => (isDead ? refusal(503, "no_leader") : send()));
    const handler = async (job: ResumableJob) => {
      await job.step("a", async () => void (await job.output(kv.stream("whole"))).write(1));
      await job.step("b", async () => {
        await (await job.output(kv.stream("reply"))).write("half");
        isDead = cause === "death";
        await lab.sleep("20s");
      });
    };
    const limits = cause === "death" ? { ttl: "2s" } : { timeout: "5s" };
    const first = startWorker(kv.jobs("q"), handler, limits);
    await until(lab, () => reader.shown.length > 0);
    const next = startWorker(jobs, () => assert.unreachable());
    assert.is(await reader.ended, "not_found");
    await until(lab, () => hasState(jobs, "j", "failed"));
    isDead = false;
    await Promise.all([first.stop(), next.stop()]);
    assert.equal(await stored(lab.kv.stream("whole")), [1]);
  });
}

story(
  "the option `output` creates a stream only with its job, and loses no append",
  async (lab) => {
    const [jobs, reply] = [lab.kv.jobs("q", json(), json()), lab.kv.stream("reply")];
    const options = { id: "a job/ü".repeat(30), output: reply, keepResult: "1h" };
    assert.match((await rejection(jobs.add("", { output: reply }))).message, "needs `id`");
    assert.match(
      (await rejection(jobs.add("", { id: 1, output: "r" as never }))).message,
      "takes a stream",
    );
    const shared = await rejection(jobs.add("", { ...options, idUntil: "taken" }));
    assert.match(shared.message, "could give two jobs one output");
    await lab.kv.transact((tx) => tx.add(jobs, "", options));
    const reader = follower(reply);
    await reply.append("log");
    const again = await jobs.add("", options);
    assert.is(again.added, false);
    const worker = startWorker(jobs, () => "done");
    assert.equal([await reader.ended, reader.shown], ["closed", ["log"]]);
    assert.is(await again.result(), "done");
    await worker.stop();
    assert.match(
      (await rejection(jobs.add("", { id: 2, output: reply }))).message,
      "another writer",
    );
    assert.is(await jobs.get(2), undefined);
    await reply.delete();
    await jobs.add("", options);
    assert.is(await reply.info(), undefined);
  },
);

story(
  "an append to the open output of a step is rejected, because a retry would erase it",
  async (lab) => {
    const { jobs, reply, reader } = await begin(lab);
    const worker = startWorker(jobs, (job) =>
      job.step("s", async () => {
        const output = await job.output(reply);
        output.write((await rejection(reply.append("lost"))).code);
      }),
    );
    assert.equal([await reader.ended, reader.shown, reader.restarts], ["closed", ["conflict"], 0]);
    await worker.stop();
  },
);

story("a job lists only its open outputs, and ends no stream of another writer", async (lab) => {
  const { jobs, reply } = await begin(lab);
  const worker = startWorker(jobs, async (job) => {
    for (const name of ["a", "b", "c"])
      await job.step(name, async () => void (await job.output(lab.kv.stream(name))));
    await job.sleep("long", "1d");
  });
  await lab.sleep("5m");
  await worker.stop();
  const [state] = await lab.kv.list({ prefix: "q/due/" }).toArray();
  assert.ok(state);
  const fields = state.json() as { outputs: string[] };
  assert.equal(fields.outputs, ["c"]);
  await lab.kv.jobs("other").add("", { id: "j", output: reply });
  await lab.kv.put(state.key, { ...fields, outputs: ["reply"] });
  assert.ok(await jobs.cancel("j"));
  assert.is((await reply.info())?.isClosed, false);
});

story("an output needs a step, and leaves the messages of other writers alone", async (lab) => {
  const { jobs, reply } = await begin(lab, []);
  await reply.append("mine");
  const worker = startWorker(jobs, async (job) => {
    assert.match((await rejection(job.output(reply))).message, "needs a step");
    await job.step("s", async () => void (await job.output(reply)));
  });
  assert.match((await rejection(jobs.result("j"))).message, "another writer");
  await worker.stop();
  assert.equal(await stored(reply), ["mine"]);
});

story("a write outlasts renewals, and an outage that hides its response", async (lab) => {
  const { reader } = await begin(lab, []);
  let outageEndMs: number | undefined;
  const { kv } = relayedClient(lab, async (request, send) => {
    if (!isAppend(request) || lab.now >= (outageEndMs ?? Infinity)) return send();
    outageEndMs ??= lab.now + 12_000;
    await send();
    throw new Error("the connection has broken");
  });
  const worker = startWorker(kv.jobs("q"), (job) =>
    job.step("s", async () => {
      const output = await job.output(kv.stream("reply"));
      for (const n of [1, 2, 3, 4]) await Promise.all([output.write(n), lab.sleep("15s")]);
    }),
  );
  assert.is(await reader.ended, "closed");
  await worker.stop();
  assert.equal([reader.shown, reader.restarts, worker.errors], [[1, 2, 3, 4], 0, []]);
});

for (const act of ["restart", "write"]) {
  story(`a lost worker can neither ${act} nor report progress`, async (lab) => {
    const { jobs, reply, reader } = await begin(lab);
    // Its requests are in the network while the next worker takes the job.
    const { promise: released, resolve: release } = Promise.withResolvers<void>();
    let [isCut, late] = [false, 0];
    const { kv } = relayedClient(lab, async (request, send) => {
      if (!isCut) return send();
      if (request.path.endsWith("/renew")) return refusal(503, "no_leader");
      await released;
      const { method, path, headers = {}, body = "" } = request;
      if (path === "/v1/txn")
        await lab.kv.request({ method, path, headers, body }).finally(() => late++);
      return refusal(503, "no_leader");
    });
    const handler = (job: ResumableJob) =>
      job.step("s", async () => {
        const output = act === "write" ? await job.output(kv.stream("reply")) : null;
        isCut = true;
        if (output === null) void job.output(kv.stream("reply")).catch(() => {});
        else output.write("old");
        job.progress("old");
        await released;
      });
    const lost = startWorker(kv.jobs("q"), handler, { ttl: "2s" });
    await until(lab, () => isCut);
    void lost.stop();
    const next = startWorker(jobs, (job) =>
      job.step("s", async () => {
        const output = await job.output(reply);
        if (act === "restart") await output.write("new");
        job.progress("new");
        release();
        await until(lab, () => late >= 2);
        if (act === "write") await output.write("new");
      }),
    );
    assert.is(await reader.ended, "closed");
    await Promise.all([next.stop(), lost.stop()]);
    assert.equal([reader.shown, next.errors, await jobs.progress("j")], [["new"], [], "new"]);
  });
}

story(
  "progress has at most two writes a second, ends with the newest value, and expires",
  async (lab) => {
    const { jobs } = await begin(lab);
    const worker = startWorker(jobs, async (job) => {
      assert.throws(() => job.progress(NaN), /cannot be stored/);
      for (let done = 1; done <= 100; done++) {
        await lab.sleep("30ms");
        job.progress({ done });
      }
    });
    await jobs.result("j");
    await worker.stop();
    assert.equal([await jobs.progress("j"), await jobs.progress("k")], [{ done: 100 }, undefined]);
    const { length } = await lab.kv.history("q/progress/j").toArray();
    assert.ok(length >= 5 && length <= 8, `${length} writes`);
    await lab.skip("61m");
    assert.is(await jobs.progress("j"), undefined);
  },
);

story("the deletion of a queue removes its progress, and no other key", async (lab) => {
  const { jobs } = await begin(lab);
  await lab.kv.put("q/progress/mine", { done: 1 });
  const worker = startWorker(jobs, (job) => job.progress(1));
  await jobs.result("j");
  await worker.stop();
  assert.is(await jobs.progress("j"), 1);
  await jobs.delete();
  assert.equal(await addressesBelow(lab.kv, "q/"), ["q/progress/mine"]);
});

test.run();
