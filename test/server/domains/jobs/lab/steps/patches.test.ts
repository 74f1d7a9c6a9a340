/** `job.patched` in jobs that older code has begun, in new jobs, and beside workers with other code. The nodes are simulated. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { ResumableJob } from "../../../../../../client/client.ts";
import type { Lab } from "../../../../../../lab/simulate.ts";
import { hasState, startWorker, story, taken, until } from "../job-scene.ts";
import { refusal, relayedClient } from "../../../../../lab/relayed-client.ts";
import { deployment, long } from "./deployment.ts";

type Code = "old" | "patched" | "retired" | "cleaned";

/** An order whose charge is replaced. `ran` gets the names of the charges. */
const orderOf = (code: Code, ran: string[]) => async (job: ResumableJob) => {
  await job.waitFor("before", long);
  if (code === "retired") await job.retirePatch("new charge");
  const isNew = code === "patched" ? await job.patched("new charge") : code !== "old";
  const name = isNew ? "new charge" : "old charge";
  await job.step(name, () => void ran.push(name));
  await job.waitFor("after", long);
  await job.sleep("replay", "1s");
  return isNew;
};

/** The first code takes the job to a wait, and the second code continues it. */
async function order(lab: Lab, [first, second]: readonly [Code, Code], wait: string) {
  const scene = await deployment(lab);
  const ran: string[] = [];
  await scene.deploy(orderOf(first, ran));
  if (wait === "after") await scene.jobs.signal("j", "before");
  await scene.waits(wait);
  await scene.deploy(orderOf(second, ran));
  for (const name of ["before", "after"]) await scene.jobs.signal("j", name);
  return { ...scene, ran };
}

for (const [codes, wait, isNew] of [
  [["old", "patched"], "after", false],
  [["old", "patched"], "before", true],
  [["patched", "patched"], "after", true],
  [["patched", "retired"], "after", true],
  [["retired", "patched"], "after", true],
  [["retired", "cleaned"], "after", true],
  [["cleaned", "cleaned"], "after", true],
] as const)
  story(`a job that waits ${wait} the point goes from ${codes.join(" to ")} code`, async (lab) => {
    const { end, ran, errors } = await order(lab, codes, wait);
    assert.equal([await end(), ran, errors], [isNew, [isNew ? "new charge" : "old charge"], []]);
  });

type Scene = Awaited<ReturnType<typeof deployment>>;

/** The job stays in its queue for a minute, and workers pause between its runs. */
async function assertPostponed(lab: Lab, { jobs, errors }: Scene, reason: RegExp): Promise<void> {
  await lab.sleep("1m");
  assert.is(await jobs.retryFailed(), 0);
  assert.match(String((await jobs.get("j"))?.error), reason);
  assert.match(String(errors.at(-1)), reason);
  assert.ok(errors.length > 2 && errors.length < 35, `${errors.length} runs`);
}

const lacksPatch = /code with `job.patched\("new charge"\)`/;

for (const [first, second, third, reason, charge] of [
  ["patched", "old", "patched", lacksPatch, "new charge"],
  ["patched", "cleaned", "retired", /retirePatch/, "new charge"],
  ["old", "retired", "patched", /old path/, "old charge"],
] as const)
  story(
    `a job of ${first} code outlasts ${second} code, until ${third} code comes`,
    async (lab) => {
      const scene = await order(lab, [first, second], "after");
      await assertPostponed(lab, scene, reason);
      await scene.deploy(orderOf(third, scene.ran));
      assert.equal([await scene.end(), scene.ran], [charge === "new charge", [charge]]);
    },
  );

story("one new worker beside seven old workers charges each job once", async (lab) => {
  const jobs = lab.kv.jobs("q");
  const ran: string[] = [];
  const ids = [..."abcd"];
  startWorker(jobs, orderOf("patched", ran));
  for (const id of ids) {
    await jobs.add("", { id, keepResult: "1h", retry: [] });
    await jobs.signal(id, "before");
  }
  await until(lab, () => ran.length === ids.length);
  for (let at = 0; at < 7; at++) startWorker(relayedClient(lab).kv.jobs("q"), orderOf("old", ran));
  await lab.sleep("1s");
  for (const id of ids) await jobs.signal(id, "after");
  for (const id of ids) assert.is(await jobs.result(id, { wait: "30m" }), true);
  assert.equal(ran, Array(ids.length).fill("new charge"));
});

story("a job that has run with a retired patch no longer needs it", async (lab) => {
  const { jobs, deploy, waits, end, errors } = await deployment(lab, []);
  const handlerOf = (ask: (job: ResumableJob) => unknown) => async (job: ResumableJob) => {
    await ask(job);
    for (const name of "ab") await job.waitFor(name, long);
    return "done";
  };
  await deploy(handlerOf((job) => job.patched("p")));
  await waits("a");
  await deploy(handlerOf((job) => job.retirePatch("p")));
  await jobs.signal("j", "a");
  await waits("b");
  await deploy(handlerOf(() => {}));
  await jobs.signal("j", "b");
  assert.equal([await end(), errors], ["done", []]);
});

story("a retried job needs no patch that it has asked for after a failed step", async (lab) => {
  const { jobs, deploy, end } = await deployment(lab, []);
  let isUp = false;
  await deploy((job) =>
    job
      .step("call", () => isUp || Promise.reject(new Error("down")))
      .catch((error: unknown) => job.patched("p").then(() => Promise.reject(error as Error))),
  );
  assert.is(await end(), "failed Error: down");
  isUp = true;
  await jobs.retryFailed();
  assert.is(await end(), true);
});

story("a branch may take long until it asks again", async (lab) => {
  const { deploy, end, errors } = await deployment(lab, []);
  await deploy(async (job) => {
    const slow = lab.sleep("20s").then(() => job.patched("p"));
    await job.sleep("nap", "1s");
    await job.step("beside", () => slow);
    await job.sleep("replay", "1s");
    return job.step("last", () => slow);
  });
  assert.equal([await end(), errors], [true, []]);
});

for (const ending of ["return", "commit"])
  story(`old code does not ${ending} after a job has taken the new path`, async (lab) => {
    const scene = await deployment(lab);
    const { jobs, deploy, waits } = scene;
    await deploy(orderOf("patched", []));
    await jobs.signal("j", "before");
    await waits("after");
    await deploy(async (job) => {
      for (const name of ["before", "after"]) await job.waitFor(name, long);
      if (ending === "commit") await job.commit((tx) => void tx.do({ op: "incr", key: "old" }));
    });
    await jobs.signal("j", "after");
    await assertPostponed(lab, scene, lacksPatch);
    assert.is(await lab.kv.get("old"), undefined);
  });

const approval = async (job: ResumableJob) =>
  (await job.patched("new charge")) && (await job.waitFor("approval", long))?.value;

const withoutSteps: Record<string, (job: ResumableJob) => unknown> = {
  return: () => "paid",
  finish: (job) => job.finish(),
  commit: (job) => job.commit((tx) => void tx.do({ op: "incr", key: "old" })),
  fail: (job) => job.fail("old"),
};

story("old code without a new step neither ends nor fails a patched job", async (lab) => {
  const { jobs, deploy, waits, end, errors } = await deployment(lab, []);
  const first = (job: ResumableJob) => job.step("first", () => 1);
  await deploy((job) => first(job).then(() => approval(job)));
  await waits("approval");
  for (const handler of [
    ...Object.values(withoutSteps),
    (job: ResumableJob) => void job.fail("not awaited"),
    (job: ResumableJob) => first(job).then(() => job.fail("after a step")),
    (job: ResumableJob) => (void first(job), job.finish()),
  ]) {
    await deploy(handler);
    errors.length = 0;
    await jobs.signal("j", "approval", "denied");
    const hasEnded = async () => /finished|failed/.test(String((await jobs.get("j"))?.state));
    await until(lab, async () => errors.length > 0 || (await hasEnded()));
    assert.match(String(errors[0]), lacksPatch, String(handler));
  }
  await deploy((job) => first(job).then(() => approval(job)));
  assert.equal([await end(), await lab.kv.get("old")], ["denied", undefined]);
});

story("a program with `take` neither ends nor fails a patched job", async (lab) => {
  const { jobs, deploy, waits, end } = await deployment(lab, []);
  const worker = startWorker(jobs, approval);
  await waits("approval");
  await worker.stop();
  await jobs.signal("j", "approval", "denied");
  const { return: _, ...endings } = withoutSteps;
  for (const [name, ending] of Object.entries(endings)) {
    const job = (await jobs.take({ wait: "1m" })) as ResumableJob;
    const ended = (ending(job) as Promise<unknown>).then(() => "ended", String);
    assert.match(await ended, /patched\("new charge"\).*`work`/, name);
  }
  await deploy(approval);
  assert.equal([await end(), await lab.kv.get("old")], ["denied", undefined]);
});

story("a program with `take` ends a job with a retired patch, and a failed job", async (lab) => {
  const jobs = lab.kv.jobs("q");
  for (const id of ["retired", "failed"]) await jobs.add("", { id, retry: [] });
  const worker = startWorker(jobs, async (job) => {
    if (job.id === "failed" && (await job.patched("p"))) return job.fail("no");
    await job.retirePatch("p");
    await job.waitFor("go", long);
  });
  await until(lab, async () => (await jobs.get("retired"))?.waitsFor?.includes("go"));
  await until(lab, async () => (await jobs.get("failed"))?.state === "failed");
  await worker.stop();
  await jobs.signal("retired", "go");
  for (const name of ["q", "q/failed"]) await (await taken(lab.kv.jobs(name))).finish();
  for (const id of ["retired", "failed"])
    assert.is((await jobs.get(id))?.state ?? "finished", "finished", id);
});

story("code without steps ends other jobs at once, and reads only stored steps", async (lab) => {
  let reads = 0;
  const { kv } = relayedClient(lab, (request, send) => {
    if (request.path.includes("/steps")) reads++;
    return send();
  });
  for (const [name, ending] of Object.entries(withoutSteps)) {
    const jobs = lab.kv.jobs(name);
    const stateOf = async (id: string) => (await jobs.get(id))?.state;
    const terms = { keepResult: "1h", retry: [10, 10] };
    await jobs.add("", { id: "stepped", ...terms });
    const before = startWorker(jobs, async (job) => {
      await job.retirePatch("p");
      await Promise.all([job.step("a", () => 1), job.step("b", () => 1), job.waitFor("go", long)]);
    });
    await until(lab, async () => (await jobs.get("stepped"))?.waitsFor?.includes("go"));
    await before.stop();
    await jobs.add("plain", { id: "plain", ...terms });
    await jobs.signal("stepped", "go");
    const beganMs = Date.now();
    reads = 0;
    const worker = startWorker(kv.jobs(name), (job) =>
      job.text() === "plain" && job.attempt === 1 ? job.giveBack() : ending(job),
    );
    for (const id of ["plain", "stepped"])
      await until(
        lab,
        async () => (await stateOf(id)) === (name === "fail" ? "failed" : "finished"),
      );
    assert.equal([reads, Date.now() - beganMs < 3_000], [1, true], name);
    await worker.stop();
  }
});

story("old code does not pass a patch whose new path has not begun", async (lab) => {
  const scene = await deployment(lab);
  const { jobs, deploy, waits, end } = scene;
  const ran: string[] = [];
  const patchedAtTop = async (job: ResumableJob) => {
    await job.patched("new charge");
    return orderOf("patched", ran)(job);
  };
  await deploy(patchedAtTop);
  await waits("before");
  await deploy(orderOf("old", ran));
  await jobs.signal("j", "before");
  await assertPostponed(lab, scene, lacksPatch);
  await deploy(patchedAtTop);
  await jobs.signal("j", "after");
  assert.equal([await end(), ran], [true, ["new charge"]]);
});

story("old code runs no call in the place of a step before the question", async (lab) => {
  const scene = await deployment(lab);
  const { jobs, deploy, waits, end } = scene;
  const ran: string[] = [];
  const run = (job: ResumableJob, name: string) => job.step(name, () => void ran.push(name));
  const newCode = async (job: ResumableJob) => {
    await run(job, "inserted");
    await run(job, (await job.patched("new charge")) ? "new charge" : "old charge");
    await job.waitFor("go", long);
    return "done";
  };
  await deploy(newCode);
  await waits("go");
  await deploy((job) => run(job, "old charge"));
  await jobs.signal("j", "go");
  await assertPostponed(lab, scene, lacksPatch);
  await deploy(async (job) => {
    if (await job.patched("later")) await run(job, "inserted later");
    return newCode(job);
  });
  assert.equal([await end(), ran], ["done", ["inserted", "new charge"]]);
});

story("a step that has no record runs again beside a branch with a patch", async (lab) => {
  const { deploy, end, errors } = await deployment(lab, []);
  let runs = 0;
  await deploy(async (job) => {
    const asking = async () => {
      for (const name of "abc") await job.step(name, () => 1);
      const isNew = await job.patched("p");
      await job.sleep("replay", "1s");
      return isNew;
    };
    const late = ++runs > 1 && job.step("late", () => "ran");
    return Promise.all([late, asking()]);
  });
  assert.equal([await end(), errors], [["ran", true], []]);
});

story("other changes of the same deployment change no answer", async (lab) => {
  const { jobs, deploy, waits, end } = await deployment(lab);
  await deploy(async (job) => {
    for (const name of ["first", "removed"]) await job.step(name, () => 1);
    await job.waitFor("go", long);
  });
  await waits("go");
  const handlerOf = (steps: readonly string[]) => async (job: ResumableJob) => {
    for (const name of steps) await job.step(name, () => 1);
    const passed = [await job.patched("a"), await job.patched("b")];
    await job.waitFor("go", long);
    const ahead = [await job.patched("c"), await job.patched("a")];
    await job.waitFor("last", long);
    return [passed, ahead].join();
  };
  await deploy(handlerOf(["first", "inserted"]));
  await jobs.signal("j", "go");
  await waits("last");
  await jobs.signal("j", "last");
  assert.is(await end(), "false,false,true,false");
});

story("each parallel branch gets its own answer, without a delay", async (lab) => {
  const { jobs, deploy, waits, end, errors } = await deployment(lab);
  const handlerOf = (isPatched: boolean) => (job: ResumableJob) =>
    Promise.all(
      ["a", "b", "c"].map(async (name) => {
        await job.waitFor(name, long);
        const isNew = isPatched && (await job.patched(name));
        await job.step(`${name} ${isNew}`, () => 1);
        await job.sleep(`${name} replay`, "1s");
        return isNew;
      }),
    );
  await deploy(handlerOf(false));
  await jobs.signal("j", "b");
  await waits("b replay");
  await deploy(handlerOf(true));
  const beganMs = Date.now();
  for (const name of ["a", "c"]) await jobs.signal("j", name);
  assert.equal([await end(), errors], [[true, false, true], []]);
  assert.ok(Date.now() - beganMs < 3_000);
});

story("a patch in one branch changes no winner of a race", async (lab) => {
  const { jobs, deploy, waits, end } = await deployment(lab);
  const handlerOf = (isPatched: boolean) => async (job: ResumableJob) => {
    const fast = async () => (isPatched && (await job.patched("p"))) || job.step("a", () => "a");
    const winner = await Promise.race([fast(), job.step("b", () => lab.sleep("1s"))]);
    await job.sleep("both", "3s");
    await job.waitFor("go", long);
    return winner;
  };
  await deploy(handlerOf(false));
  await waits("go");
  await deploy(handlerOf(true));
  await jobs.signal("j", "go");
  assert.is(await end(), "a");
});

story("a new job gets true although another branch is slower in a replay", async (lab) => {
  const { jobs, deploy, end, errors } = await deployment(lab);
  let runs = 0;
  await deploy(async (job) => {
    const [first, second] = ++runs === 1 ? ["1s", "2s"] : ["2s", "1s"];
    const [, isNew] = await Promise.all([
      lab.sleep(first).then(() => job.waitFor("go", long)),
      lab.sleep(second).then(() => job.patched("p")),
    ]);
    return isNew;
  });
  await lab.sleep("20s");
  await jobs.signal("j", "go");
  assert.equal([await end(), errors], [true, []]);
});

story("an old job gets false after work outside steps, and after retryFailed", async (lab) => {
  const { jobs, deploy, end } = await deployment(lab, []);
  let isUp = false;
  const handlerOf = (isPatched: boolean) => async (job: ResumableJob) => {
    await lab.sleep("1s");
    const isNew = isPatched && (await job.patched("p"));
    return job.step("call", () => (isUp ? isNew : Promise.reject(new Error("down"))));
  };
  for (const isPatched of [false, true]) {
    await deploy(handlerOf(isPatched));
    await jobs.retryFailed();
    assert.is(await end(), "failed Error: down");
  }
  isUp = true;
  await jobs.retryFailed();
  assert.is(await end(), false);
});

story("a worker of failed jobs gets the answer that the job has got", async (lab) => {
  const { jobs, deploy, waits, end } = await deployment(lab, []);
  await deploy((job) => job.waitFor("go", long));
  await waits("go");
  await deploy(async (job) => job.fail(await job.patched("p")));
  await jobs.signal("j", "go");
  await end();
  const answers: boolean[] = [];
  startWorker(lab.kv.jobs("q/failed"), async (job) => void answers.push(await job.patched("p")));
  await until(lab, () => answers.length > 0);
  assert.equal(answers, [false]);
});

const misuses: Record<string, (job: ResumableJob, run: () => void) => unknown> = {
  "write `await`": (job, run) => Boolean(job.patched("p")) && job.step("new", run),
  "call it from the handler": (job, run) => job.step("outer", () => job.patched("p").then(run)),
};

for (const [remedy, handler] of Object.entries(misuses))
  story(`a wrong call fails the job before any step, and says: ${remedy}`, async (lab) => {
    const { deploy, end } = await deployment(lab);
    let runs = 0;
    await deploy((job) => handler(job, () => void runs++));
    assert.match(String(await end()), remedy);
    assert.is(runs, 0);
  });

story("a worker of 2.0.0 gets no job with a patch, and the job keeps its attempt", async (lab) => {
  const { kv } = relayedClient(lab, (request, send) => {
    Object.assign(request.headers ?? {}, { "KV-Steps": "2" });
    return send();
  });
  const { jobs, deploy, waits, end } = await deployment(lab, []);
  const ran: string[] = [];
  await deploy(orderOf("patched", ran));
  await jobs.signal("j", "before");
  await waits("after");
  await deploy(() => "without steps", kv);
  await jobs.signal("j", "after");
  await until(lab, async () => (await jobs.get("j"))?.error?.includes("worker of 3.0"));
  await deploy(orderOf("patched", ran));
  assert.equal([await end(), ran], [true, ["new charge"]]);
});

story("during a hold, each question uses up an attempt and waits for its pause", async (lab) => {
  const { kv } = relayedClient(lab, (request, send) =>
    request.path === "/v1/txn" ? refusal(400, "bad_request") : send(),
  );
  const jobs = lab.kv.jobs("q");
  await jobs.add("", { id: "j", retry: ["2s", "2s"] });
  const { errors } = startWorker(kv.jobs("q"), async (job) => void (await job.patched("new")));
  await lab.sleep("3s");
  assert.is(errors.length, 2);
  await until(lab, () => hasState(jobs, "j", "failed"));
  assert.is(errors.length, 3);
  assert.match((await jobs.get("j"))?.error ?? "", "end the hold");
});

for (const kind of ["patch", "begin"])
  story(`a question waits for a slower branch that has stored a ${kind}`, async (lab) => {
    const { deploy, end } = await deployment(lab);
    let runs = 0;
    await deploy(async (job) => {
      // A call gets a `begin` only if another call is open.
      void job.step("rival", () => lab.sleep("2s"));
      const slow = lab
        .sleep("1s")
        .then((): Promise<unknown> =>
          kind === "patch" ? job.patched("slow") : job.step("slow", () => {}),
        );
      await job.step("first", () => {});
      // The first run ends before it has stored its answer.
      if (++runs === 1) return slow.then(() => job.giveBack({ tried: false }));
      return job.patched("last");
    });
    assert.is(await end(), true);
  });

test.run();
