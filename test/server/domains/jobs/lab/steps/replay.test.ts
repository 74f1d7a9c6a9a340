/** Ordinary JavaScript in a handler: errors, conflicts, work outside steps, changed code and the end of a run. The nodes are simulated. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import {
  KvError,
  StepFailed,
  type ResumableJob,
  type WorkOptions,
} from "../../../../../../client/client.ts";
import type { Lab } from "../../../../../../lab/simulate.ts";
import { post, startWorker, story, until } from "../job-scene.ts";
import { relayedClient } from "../../../../../lab/relayed-client.ts";

class Declined extends Error {
  readonly code = 402;
}

const long = { timeout: "3d" };
const count = (key: string) => ({ op: "incr", key }) as const;
const textOf = async (lab: Lab, key: string) => (await lab.kv.get(key))?.text();
const throwing = (error: unknown) => (): never => {
  throw error;
};

/** Adds the job `j`. `end` resolves to its result, or to `failed` with its error. */
async function add(lab: Lab, retry = [10, 10]) {
  const jobs = lab.kv.jobs("q");
  await jobs.add("", { id: "j", keepResult: "1h", retry });
  const end = () =>
    jobs.result("j", { wait: "3m" }).catch(async () => `failed ${(await jobs.get("j"))?.error}`);
  const waits = (name: string) =>
    until(lab, async () => (await jobs.get("j"))?.waitsFor?.includes(name));
  return { jobs, end, waits };
}

/** Adds the job `j`, and starts its worker. */
async function start(
  lab: Lab,
  handler: (job: ResumableJob) => unknown,
  { retry, ...options }: WorkOptions & { readonly retry?: number[] } = {},
  kv = lab.kv,
) {
  return { ...(await add(lab, retry)), ...startWorker(kv.jobs("q"), handler, options) };
}

// ------------------------------------------------------------------ order

story("a race of two signals keeps its winner, which is the earlier signal", async (lab) => {
  const { jobs, end, waits } = await start(lab, async (job) => {
    await job.waitFor("start", long);
    const names = ["a", "b", "c"];
    const winner = await Promise.race(
      names.map((name) => job.waitFor(name, long).then(() => name)),
    );
    await job.step(`on ${winner}`, (txn) => txn.do(count("n")));
    await job.waitFor("go", long);
    return winner;
  });
  for (const name of ["c", "b", "start"]) await jobs.signal("j", name);
  await waits("go");
  for (const name of ["a", "go"]) await jobs.signal("j", name);
  assert.equal([await end(), await textOf(lab, "n")], ["c", "1"]);
});

story("a plain sequence of steps has one request and one record for each step", async (lab) => {
  const paths: string[] = [];
  const { kv } = relayedClient(lab, ({ path }, send) => (paths.push(path), send()));
  const handler = async (job: ResumableJob) => {
    await lab.sleep("1s");
    for (const name of ["a", "b", "c"]) await job.step(name, () => 1);
    return paths.filter((path) => !/\/(?:due|next|lost)\b/.test(path));
  };
  assert.equal(await (await start(lab, handler, {}, kv)).end(), Array(3).fill("/v1/txn"));
});

// ------------------------------------------------------------------ errors

story("a catch compensates once, and retryFailed repeats no compensated step", async (lab) => {
  const left: unknown[] = [];
  const { jobs, end, errors } = await start(lab, async (job) => {
    const charge = (): never => (left.push(job.attemptsLeft), throwing(new Error("no"))());
    try {
      await job.step("charge", charge, { retry: ["1s", "1m", "1s"] });
    } catch (error) {
      await job.step("release", (txn) => txn.do(count("n")));
      throw error;
    }
  });
  const beganMs = Date.now();
  assert.equal([await end(), errors.length], ["failed Error: no", 4]);
  assert.ok(Date.now() - beganMs > 62_000);
  await jobs.retryFailed();
  assert.equal(
    [await end(), left, await textOf(lab, "n")],
    ["failed Error: no", [3, 2, 1, 0], "1"],
  );
});

const uncompensated: Record<string, (job: ResumableJob, call: () => string) => Promise<unknown>> = {
  "nothing catches": (job, call) => job.step("call", call),
  "the handler wraps": (job, call) =>
    job.step("call", call).catch((cause: unknown) => throwing(new Error("down", { cause }))()),
  "the handler passes to `fail`": (job, call) =>
    job.step("call", call).catch((error: unknown) => job.fail(error)),
  "an outer step passes on": (job, call) => job.step("outer", () => job.step("call", call)),
  "a parallel step has too": (job, call) =>
    Promise.all([job.step("a", call), job.step("b", call)]).then(([first]) => first),
};

for (const [name, handler] of Object.entries(uncompensated)) {
  story(`retryFailed repeats a step whose error ${name}`, async (lab) => {
    let isUp = false;
    const call = () => (isUp ? "ok" : throwing(new Error("down"))());
    const { jobs, end } = await start(lab, (job) => handler(job, call));
    assert.is(await end(), "failed Error: down");
    isUp = true;
    await jobs.retryFailed();
    assert.is(await end(), "ok");
  });
}

story(
  "each run gets the same copy of an error, with its class if that can be known",
  async (lab) => {
    const thrown = [
      new Declined("expected"),
      new Declined("unknown", { cause: new RangeError("inner") }),
      new TypeError("built in"),
      new KvError("refused", "of kv", { field: "f" }),
      new DOMException("late", "TimeoutError"),
      "text",
    ];
    const runs: unknown[][] = [];
    let calls = 0;
    const { end } = await start(lab, async (job) => {
      const caught: unknown[] = [];
      for (const [at, error] of thrown.entries()) {
        const options = at === 0 ? { expect: [Declined] } : { retry: [] };
        const run = () => (calls++, throwing(error)());
        caught.push(await job.step(`${at}`, run, options).catch((copy: unknown) => copy));
      }
      runs.push(caught);
      await job.sleep("replay", "5s");
    });
    await end();
    assert.equal([runs.length, calls], [2, thrown.length]);
    for (const [expected, unknown, builtIn, ofKv, late, text] of runs) {
      assert.ok(expected instanceof Declined && expected.code === 402);
      assert.ok(unknown instanceof StepFailed && unknown.step === "1");
      const { cause } = unknown;
      assert.equal([cause.message, { ...cause }], ["unknown", { code: 402 }]);
      assert.ok(cause.cause instanceof RangeError && builtIn instanceof TypeError);
      assert.ok(KvError.is(ofKv, "refused") && ofKv.field === "f");
      assert.ok(late instanceof DOMException && late.name === "TimeoutError");
      assert.is(text, "text");
    }
  },
);

story("new names of steps cannot prevent a failure", async (lab) => {
  let calls = 0;
  const failing = () => (calls++, throwing(new Error("no"))());
  const { end } = await start(lab, (job) => job.step(`at ${Date.now()}`, failing), {
    retry: [500],
  });
  assert.equal([await end(), calls], ["failed Error: no", 21]);
});

story(
  "steps restore 50 attempts after errors outside steps, and again after retryFailed",
  async (lab) => {
    let runs = 0;
    const handler = (job: ResumableJob) => job.step(`${++runs}`, () => 1).then(throwing("no"));
    const { jobs, end } = await start(lab, handler, { retry: [10] });
    assert.equal([await end(), runs], ["failed no", 52]);
    await jobs.retryFailed();
    assert.equal([await end(), runs], ["failed no", 104]);
  },
);

story("thirty jobs that guard one key all finish, without an error", async (lab) => {
  const jobs = lab.kv.jobs("q");
  const options = { keepResult: "1h", retry: [] };
  const added = await Promise.all(Array.from({ length: 30 }, () => jobs.add("", options)));
  let runs = 0;
  const handler = (job: ResumableJob) =>
    job.step("reserve", async (txn) => {
      runs++;
      const sold = await lab.kv.get("sold");
      await lab.sleep("200ms");
      txn.when({ key: "sold", revision: sold?.revision ?? 0 });
      txn.do({ op: "put", key: "sold", value: String(Number(sold?.text() ?? 0) + 1) });
    });
  const { errors } = startWorker(jobs, handler, { concurrency: 30 });
  await Promise.all(added.map((each) => each.result()));
  assert.equal([await textOf(lab, "sold"), errors], ["30", []]);
  assert.ok(runs < 70, `${runs} runs`);
});

story("a worker of failed jobs gets the results of the stored steps", async (lab) => {
  const { end } = await start(lab, async (job) => {
    await job.step("reserve", () => "seat 7");
    await job.step("charge", throwing(new Error("no")));
  });
  await end();
  const seen: unknown[] = [];
  startWorker(lab.kv.jobs("q/failed"), async (job) => {
    seen.push(await job.step("reserve", () => "anew"), await job.step("release", () => "done"));
  });
  await until(lab, () => seen.length > 0);
  assert.equal(seen, ["seat 7", "done"]);
});

story("a schema gives the value of a signal", async (lab) => {
  const options = { ...long, schema: v.object({ by: v.pipe(v.string(), v.trim()) }) };
  const { jobs, end } = await start(
    lab,
    async (job) => (await job.waitFor("go", options))?.value.by,
  );
  await jobs.signal("j", "go", { by: " sales " });
  assert.is(await end(), "sales");
});

// ------------------------------------------------------------------ work outside steps

story("a step behind a lookup runs beside a wait of three days", async (lab) => {
  const { jobs, end, errors } = await start(
    lab,
    (job) => {
      const asking = lab.sleep("20s").then(() => job.step("ask", (txn) => txn.do(count("n"))));
      return Promise.all([job.waitFor("approval", long), asking]);
    },
    { retry: [] },
  );
  await until(lab, () => textOf(lab, "n"));
  await jobs.signal("j", "approval", 1);
  assert.equal([await end(), errors], [[{ value: 1 }, null], []]);
});

story("a plain timer wins against a wait, and keeps its win against a step", async (lab) => {
  const timer = () => lab.sleep("2s").then(() => "timer");
  const { end } = await start(lab, async (job) => {
    const slow = job.step("slow", () => lab.sleep("4s").then(() => "step"));
    const winner = await Promise.race([slow, timer()]);
    await job.step(`on ${winner}`, (txn) => lab.sleep("4s").then(() => txn.do(count("n"))));
    return [winner, await Promise.race([job.waitFor("never", long), timer()])];
  });
  assert.equal([await end(), await textOf(lab, "n")], [["timer", "timer"], "1"]);
});

story("a lookup that is slow in a replay costs an attempt, and keeps its winner", async (lab) => {
  let runs = 0;
  const { end, errors } = await start(lab, async (job) => {
    const winner = await Promise.race([
      lab.sleep(++runs === 2 ? "1m" : "10ms").then(() => job.step("a", () => "a")),
      job.step("b", () => lab.sleep("3s").then(() => "b")),
    ]);
    await job.step(`on ${winner}`, (txn) => txn.do(count("n")));
    await job.sleep("replay", "5s");
    return winner;
  });
  assert.equal([await end(), await textOf(lab, "n"), errors.length], ["a", "1", 1]);
});

story("a handler that moves because of its suspension does not wake for ever", async (lab) => {
  let runs = 0;
  const { waits } = await start(lab, (job) => {
    runs++;
    return Promise.race([
      job.waitFor("go", long),
      new Promise((close) => job.defer(() => close(0))),
    ]);
  });
  await lab.sleep("3m");
  await waits("go");
  assert.is(runs, 4);
});

// ------------------------------------------------------------------ changed code

type Change = (step: (name: string) => Promise<unknown>, isNew: boolean) => Promise<unknown>;

/** Each change has the whole seconds by which it delays the job. */
const changes: Record<string, readonly [number, Change]> = {
  "removing steps from a sequence": [
    0,
    async (step, isNew) => {
      for (const name of isNew ? ["renamed", "c"] : ["a", "b", "c"]) await step(name);
    },
  ],
  "inserting steps before parallel steps": [
    0,
    async (step, isNew) => {
      for (const name of isNew ? ["x", "y"] : []) await step(name);
      await Promise.all([step("a"), step("b")]);
    },
  ],
  "removing a parallel step": [5, (step, isNew) => Promise.all([isNew || step("a"), step("b")])],
};

for (const [name, [seconds, change]] of Object.entries(changes)) {
  story(`${name} delays a waiting job by ${seconds} s, once`, async (lab) => {
    let isNew = false;
    const { jobs, end, waits, errors } = await start(lab, async (job) => {
      await change((step) => job.step(step, () => 1), isNew);
      await job.waitFor("go", long);
      await job.sleep("replay", "1s");
      return "ok";
    });
    await waits("go");
    isNew = true;
    const beganMs = Date.now();
    await jobs.signal("j", "go");
    assert.equal([await end(), errors], ["ok", []]);
    assert.is(Math.floor((Date.now() - beganMs) / 1_000), seconds + 1);
  });
}

story(
  "a path that may be another winner's fails the job, and retryFailed accepts it",
  async (lab) => {
    let isNew = false;
    const { jobs, end, waits } = await start(lab, async (job) => {
      await Promise.all([isNew || job.step("a", () => 1), job.step("b", () => 1)]);
      await job.step(isNew ? "d" : "c", (txn) => txn.do(count("n")));
      await job.waitFor("go", long);
      return "ok";
    });
    await waits("go");
    isNew = true;
    await jobs.signal("j", "go");
    assert.match(String(await end()), /neither "a" nor the later "c"/);
    assert.is(await textOf(lab, "n"), "1");
    await jobs.retryFailed();
    assert.is(await end(), "ok");
  },
);

// ------------------------------------------------------------------ the end of a run

for (const ending of ["return", "finish", "commit"] as const) {
  story(`steps without await end before a ${ending}, with their retries`, async (lab) => {
    const failed = new Set<string>();
    const { end } = await start(lab, async (job) => {
      const invite = async (name: string) => {
        await job.step(name, () => failed.has(name) || throwing(failed.add(name).size)());
        await job.step(`count ${name}`, (txn) => txn.do(count("n")));
      };
      for (const name of ["a", "b", "c"]) void invite(name);
      void job.waitFor("dropped", long);
      if (ending !== "return")
        await (ending === "finish" ? job.finish() : job.commit(lab.kv.txn()));
    });
    assert.equal([await end(), await textOf(lab, "n")], [undefined, "3"]);
  });
}

story(
  "a wait that has lost a race does not disturb a commit and the result after it",
  async (lab) => {
    const { end, errors } = await start(lab, async (job) => {
      await Promise.race([job.waitFor("lost", long), job.step("won", () => 1)]);
      await job.commit(lab.kv.txn().do(count("n")));
      await lab.sleep("1s");
      return "late";
    });
    assert.equal([await end(), errors], ["late", []]);
  },
);

story("defer runs at each end of a run, the last function first", async (lab) => {
  const events: string[] = [];
  const { end, errors, stop } = await start(lab, async (job) => {
    job.defer(() => events.push("first"));
    job.defer(() => lab.sleep("1s").then(() => events.push("second")));
    job.defer(throwing("broken"));
    await job.sleep("rest", "5s");
  });
  await end();
  await stop();
  assert.equal([events.join(), errors], ["second,first,second,first", ["broken", "broken"]]);
});

story("after the timeout of a handler, its calls reject", async (lab) => {
  const codes: string[] = [];
  const handler = async (job: ResumableJob) => {
    const note = (error: KvError) => codes.push(error.code);
    await job.step("slow", () => lab.sleep("3s")).catch(note);
    await job.step("next", () => 1).catch(note);
  };
  await start(lab, handler, { timeout: "1s", retry: [] });
  await until(lab, () => codes.length === 2);
  assert.match(codes.join(), /^(?:timeout|conflict),(?:timeout|conflict)$/);
});

story("a throw does not wait for a step whose inner step pauses", async (lab) => {
  const { jobs } = await start(
    lab,
    async (job) => {
      void job.step("outer", () => job.step("inner", throwing(new Error("no")), { retry: ["1h"] }));
      await job.step("last", () => lab.sleep("1s").then(throwing(new Error("last"))));
    },
    { retry: [] },
  );
  await lab.sleep("5s");
  assert.is((await jobs.get("j"))?.state, "failed");
});

story("fail and giveBack inside a step are no error", async (lab) => {
  const { end, errors, stop } = await start(lab, (job) =>
    job.step("call", () => (job.attempt === 1 ? job.giveBack() : job.fail("400"))),
  );
  assert.is(await end(), "failed 400");
  await stop();
  assert.equal(errors, []);
});

for (const [name, ending, expected] of [
  ["fail", (job: ResumableJob) => job.fail("no"), "failed no"],
  ["giveBack", (job: ResumableJob) => job.giveBack({ error: "no" }), "failed no"],
  ["finish", (job: ResumableJob) => job.finish({ result: "yes" }), "yes"],
  ["commit", (job: ResumableJob, lab: Lab) => job.commit(lab.kv.txn(), { result: "yes" }), "yes"],
] as const) {
  story(`the steps of \`finally\` are stored after \`return job.${name}()\``, async (lab) => {
    let calls = 0;
    const handler = async (job: ResumableJob) => {
      try {
        // oxlint-disable-next-line typescript/return-await
        return ending(job, lab);
      } finally {
        await job.step("release", (txn) => txn.do(count("released")));
        const flaky = () => (calls++ === 0 ? Promise.reject(new Error("once")) : null);
        await job.step("flaky", flaky, { retry: [10] });
      }
    };
    const { end, errors, stop } = await start(lab, handler, { retry: [] });
    assert.is(await end(), expected);
    await stop();
    assert.equal(
      [await textOf(lab, "released"), calls, errors.map(String)],
      ["1", 2, ["Error: once"]],
    );
  });
}

story(
  "a step that begins after `fail` is reported, and `fail` waits for no earlier step",
  async (lab) => {
    const slow = Promise.withResolvers<void>();
    const { end, errors } = await start(lab, async (job) => {
      void job.step("slow", () => slow.promise);
      await job.step("first", () => {});
      await job.fail("no");
      await job.step("late", (txn) => txn.do(count("late")));
    });
    assert.is(await end(), "failed no");
    slow.resolve();
    await until(lab, () => errors.length > 0);
    assert.match(String(errors), /"late" is not stored/);
  },
);

// ------------------------------------------------------------------ older records

/** Takes the job, stores the records without their order, as 1.4.0 does, and gives the job back. */
async function storeUnordered(lab: Lab, records: readonly (readonly [string, string, number])[]) {
  const { token } = (await post(lab, "q/take", {})).job;
  for (const [kind, name, ms] of records) {
    const step = { op: "putStep", queue: "q", token, kind, name, untilMs: Date.now() + ms };
    const [headers, body] = [
      { "Content-Type": "application/json" },
      JSON.stringify({ then: [step] }),
    ];
    await lab.kv.request({ method: "POST", path: "/v1/txn", headers, body });
  }
  await post(lab, `q/${token}/back`, { tried: false });
}

for (const winner of ["signal", "sleep"]) {
  story(`a race that the ${winner} has won in 1.4.0 keeps its winner`, async (lab) => {
    const winners = new Set<string>();
    const handler = async (job: ResumableJob) => {
      const signal = job.waitFor("approval", long).then(() => "signal");
      winners.add(await Promise.race([signal, job.sleep("limit", "20s").then(() => "sleep")]));
      for (const gate of ["held", "first", "second"]) await job.waitFor(gate, long);
    };
    const held = await add(lab);
    const days = 3 * 86_400_000;
    await storeUnordered(lab, [
      ["wait", "approval", days],
      ["sleep", "limit", 20_000],
    ]);
    if (winner === "signal") await held.jobs.signal("j", "approval");
    else await lab.sleep("21s");
    await storeUnordered(lab, [["wait", "held", days]]);
    if (winner === "sleep") await held.jobs.signal("j", "approval");
    await lab.sleep("30s");
    startWorker(held.jobs, handler);
    for (const gate of ["held", "first", "second"]) {
      await held.waits(gate);
      await held.jobs.signal("j", gate);
    }
    await held.end();
    assert.equal([...winners], [winner]);
  });
}

story("a worker that does not follow the order of steps cannot read them", async (lab) => {
  const { jobs, waits, stop } = await start(lab, (job) => job.waitFor("go", long));
  await waits("go");
  await stop();
  await jobs.signal("j", "go");
  const { token } = (await post(lab, "q/take", {})).job;
  const read = (query: string) =>
    lab.kv.request({ method: "GET", path: `/v1/jobs/q/steps?token=${token}${query}` });
  assert.match(await read("").then(() => "", String), "an older worker would misread");
  assert.is((await read("&version=2")).status, 200);
});

story("such a worker cannot begin the steps of a new job either", async (lab) => {
  await lab.kv.jobs("q").add("");
  const { token } = (await post(lab, "q/take", {})).job;
  const read = lab.kv.request({ method: "GET", path: `/v1/jobs/q/steps?token=${token}` });
  assert.match(await read.then(() => "", String), "an older worker would misread");
});

test.run();
