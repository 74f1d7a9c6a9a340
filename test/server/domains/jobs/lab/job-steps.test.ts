/** Steps, sleeps, signals and children through the client library and the prompt, on simulated nodes. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import {
  json,
  type Client,
  type KvError,
  type ResumableJob,
} from "../../../../../client/client.ts";
import { RemoteStore } from "../../../../../cmd/remote/remote-store.ts";
import { simulate, type Lab } from "../../../../../lab/simulate.ts";
import { LineExecutor } from "../../../../../repl/line-executor.ts";
import { hasState, startWorker, story, taken, until } from "./job-scene.ts";
import { refusal, rejection, relayedClient } from "../../../../lab/relayed-client.ts";
import { addressesBelow } from "./left-of-queue.ts";

const kept = { id: "j", keepResult: "400d" };
const never = () => new Promise<never>(() => {});
const lookUp = () => new Promise((resolve) => void setTimeout(resolve, 10));
const count = (key: string) => ({ op: "incr", key }) as const;
const textOf = async (lab: Lab, key: string) => (await lab.kv.get(key))?.text();
const pagesIn = async (lab: Lab) =>
  (await addressesBelow(lab.kv, "")).filter((key) => key.includes(".steps"));
const waits = (lab: Lab, name: string, id = "j") =>
  until(lab, async () => (await lab.kv.jobs("q").get(id))?.waitsFor?.includes(name));

/** Runs one job to its end. */
async function runJob(lab: Lab, handler: (job: ResumableJob) => unknown, options = {}) {
  const { kv, warnings } = relayedClient(lab);
  const jobs = kv.jobs("q");
  await jobs.add("v", { ...kept, retry: [10, 10], ...options });
  const worker = startWorker(jobs, handler);
  const result = await jobs.result("j").catch((error: unknown) => error);
  await worker.stop();
  return { result, warnings, errors: worker.errors, lost: worker.lost, info: await jobs.get("j") };
}

story("a stored step returns its result as JSON, and its writes count once", async (lab) => {
  const runs: string[] = [];
  const seen: unknown[] = [];
  const { result } = await runJob(lab, async (job) => {
    seen.push(
      await job.step("a", (txn) => {
        runs.push("a");
        txn.do(count("n"));
        return { at: new Date(0), none: undefined };
      }),
    );
    seen.push(await job.step("b", (txn) => txn.do(count("n"))));
    if (job.attempt === 1) throw new Error("after the steps");
    return "done";
  });
  const first = [{ at: "1970-01-01T00:00:00.000Z" }, undefined];
  assert.equal([result, runs, seen], ["done", ["a"], [...first, ...first]]);
  assert.equal([await textOf(lab, "n"), await pagesIn(lab)], ["2", []]);
});

story("only a later attempt reads the steps, and a wait finds an early signal", async (lab) => {
  let reads = 0;
  const { kv } = relayedClient(lab, ({ path }, send) => {
    if (path.includes("/steps")) reads++;
    return send();
  });
  const jobs = kv.jobs("q");
  const seen: unknown[] = [];
  await jobs.add("steps", { ...kept, retry: [10] });
  await jobs.add("wait", { ...kept, id: "w", delay: 1_000 });
  await jobs.signal("w", "go", 7);
  const worker = startWorker(jobs, async (job) => {
    await job.step("a", () => {});
    seen.push(reads);
    if (job.id === "w") seen.push(await job.waitFor("go", { timeout: "1h" }));
    else if (job.attempt === 1) throw new Error("after the step");
  });
  await jobs.result("w");
  await worker.stop();
  assert.equal(seen, [0, 1, 1, { value: 7 }]);
});

story("each step has all attempts, and a step that always fails uses them up", async (lab) => {
  const failed = new Set<string>();
  const { info, errors } = await runJob(lab, async (job) => {
    for (const name of ["a", "b", "c", "d", "e"]) {
      await job.step(name, () => {
        if (name !== "e" && failed.has(name)) return;
        failed.add(name);
        throw new Error(name);
      });
    }
  });
  assert.equal([info?.state, info?.error, errors.length], ["failed", "Error: e", 7]);
  assert.match(info?.errorDetail ?? "", /^in the step "e"\n/);
});

story(
  "a condition that stays unmet gets two runs in each attempt, and writes nothing",
  async (lab) => {
    let runs = 0;
    const { info } = await runJob(lab, (job) =>
      job.step("a", (txn) => (runs++, txn.when({ key: "x", exists: true }).do(count("n")))),
    );
    assert.match(info?.error ?? "", 'a condition of the step "a" is not met');
    assert.equal([runs, await textOf(lab, "n")], [6, undefined]);
  },
);

story("a running step is stored before an error ends the attempt", async (lab) => {
  let slowRuns = 0;
  const { result } = await runJob(lab, async (job) => {
    const slow = job.step("slow", () => lab.sleep("2m").then(() => ++slowRuns));
    await lab.sleep("1s");
    if (slowRuns === 0) throw new Error("no");
    return slow;
  });
  assert.is(result, 1);
});

const wrongUses: Record<string, [(job: ResumableJob) => unknown, RegExp, attempts: number]> = {
  "a name that is used twice": [
    (job) => job.step("a", () => 1).then(() => job.sleep("a", 1)),
    /"a" is used twice/,
    1,
  ],
  "a result that is no JSON": [(job) => job.step("a", (): unknown => new Map()), /has a Map/, 1],
  "a large result": [(job) => job.step("a", () => "x".repeat(256 << 10)), /maximum is 262144/, 1],
  "too many results": [
    (job) => Promise.all([1, 2, 3, 4, 5].map((at) => job.step(`${at}`, () => "x".repeat(250e3)))),
    /more than 1048576 bytes/,
    1,
  ],
  "a bad name": [(job) => job.step("a\n", () => 1), /`name` is a text/, 3],
  "a time without a unit": [(job) => job.sleep("a", "5"), /without a unit/, 3],
  "a time of day as a number": [(job) => job.sleep("a", Date.now()), /for a date a Date/, 3],
  "a wait without a timeout": [(job) => job.waitFor("a", {} as never), /`timeout`/, 3],
  "a commit in a step": [
    (job) => job.step("a", (txn) => (txn as never as { commit(): void }).commit()),
    /leave out `commit`/,
    1,
  ],
  "a wait inside a step": [
    (job) => job.step("outer", () => lookUp().then(() => job.sleep("inner", "30d"))),
    /the wait "inner" is inside the step "outer"/,
    1,
  ],
  "a name that is used twice inside a step": [
    (job) => job.step("outer", () => job.step("a", () => 1).then(() => job.step("a", () => 2))),
    /"a" is used twice/,
    1,
  ],
  "a name that is stored for another kind of call": [
    async (job) => {
      await (job.attempt === 1 ? job.sleep("a", 0) : job.waitFor("a", { timeout: "1h" }));
      throw new Error("again");
    },
    /"a" is stored for a sleep/,
    2,
  ],
  "a step that nothing has listened to": [
    (job) => void job.step("a", () => Promise.reject(new Error("lost work"))),
    /lost work/,
    1,
  ],
  "a `retry` that is no array": [
    (job) => job.step("a", () => 1, { retry: 3 as never }),
    /`retry` is an array/,
    3,
  ],
  "an `expect` that has no class": [
    (job) => job.step("a", () => 1, { expect: ["Declined" as never] }),
    /`expect` is an array/,
    3,
  ],
  "a write after its step": [
    async (job) => {
      let write = () => {};
      await job.step(`${job.attempt}`, (txn) => void (write = () => void txn.do(count("n"))));
      try {
        write();
      } catch (error) {
        await job.fail(error);
      }
    },
    /the transaction has ended/,
    1,
  ],
};

for (const [name, [handler, message, attempts]] of Object.entries(wrongUses)) {
  story(`${name} fails the job`, async (lab) => {
    const { info } = await runJob(lab, handler);
    assert.equal([info?.state, info?.attempts], ["failed", attempts]);
    assert.match(info?.error ?? "", message);
  });
}

story("a joined part commits with its step, unless it has `otherwise`", async (lab) => {
  const jobs = lab.kv.jobs("q");
  await jobs.add("v", { ...kept, retry: [] });
  const worker = startWorker(jobs, async (job) => {
    await job.step("a", (txn) => txn.and(lab.kv.jobs("mail").adding("to Ada")));
    await job.step("b", (txn) => txn.and(lab.kv.txn().do(count("n")).otherwise(count("n"))));
  });
  assert.match((await rejection(jobs.result("j"))).message, "has no `otherwise`");
  assert.equal([(await lab.kv.jobs("mail").count()).due, await textOf(lab, "n")], [1, undefined]);
  await worker.stop();
});

story("a job from take has no steps", async (lab) => {
  await lab.kv.jobs("q").add("v");
  const job = (await taken(lab.kv.jobs("q"))) as ResumableJob;
  assert.match((await rejection(job.step("a", () => 1))).message, "use `work`");
});

test("a sleep of 30 days holds no worker, uses no attempt, and runs no catch or finally", () =>
  simulate({ seeds: 1 }, async (lab) => {
    const jobs = lab.kv.jobs("q");
    const events: string[] = [];
    const startMs = Date.now();
    await jobs.add("30d", { ...kept, retry: [] });
    await jobs.add("0s", { retry: [] });
    const worker = startWorker(jobs, async (job) => {
      try {
        await job.sleep("rest", job.text());
      } catch {
        events.push("catch");
      } finally {
        events.push(`${job.text()} ${job.attempt} ${Math.floor((Date.now() - startMs) / 864e5)}`);
      }
    });
    await waits(lab, "rest");
    await lab.skip("29d");
    const info = await jobs.get("j");
    assert.equal([info?.state, info?.attempts, events], ["delayed", 0, ["0s 1 0"]]);
    assert.ok(Number(info?.waitingSince) - startMs < 5_000);
    await lab.skip("25h");
    assert.equal([events, worker.errors, worker.lost], [["0s 1 0", "30d 1 30"], [], []]);
    await worker.stop();
  }));

story("the first signal or timeout counts, however early it comes", async (lab) => {
  const jobs = lab.kv.jobs("q");
  assert.is((await rejection(jobs.signal("j", "early"))).code, "not_found");
  await jobs.add("v", kept);
  assert.equal(
    [await jobs.signal("j", "early", null), await jobs.signal("j", "early", 2)],
    [true, false],
  );
  const worker = startWorker(jobs, async (job) => [
    await job.waitFor("early", { timeout: "1h" }),
    await job.waitFor("late", { timeout: new Date(Date.now() + 1_000) }),
    await job.waitFor("in time", { timeout: "1h" }),
  ]);
  await waits(lab, "in time");
  assert.is(await jobs.signal("j", "late", 1), false);
  await jobs.signal("j", "other");
  assert.is((await rejection(jobs.signal("j", "a", "x".repeat(256 << 10)))).code, "too_large");
  await jobs.signal("j", "in time", { by: "sales" });
  assert.equal(await jobs.result("j"), [{ value: null }, null, { value: { by: "sales" } }]);
  assert.is((await rejection(jobs.signal("j", "early"))).code, "not_found");
  assert.equal([await pagesIn(lab), worker.errors], [[], []]);
  await worker.stop();
});

story("a signal after the deadline does not count, even if no worker has run", async (lab) => {
  const jobs = lab.kv.jobs("q");
  await jobs.add("", kept);
  const worker = startWorker(jobs, async (job) => [await job.waitFor("go", { timeout: "5s" })]);
  await waits(lab, "go");
  await jobs.pause();
  await lab.sleep("6s");
  assert.is(await jobs.signal("j", "go", "late"), false);
  await jobs.resume();
  assert.equal(await jobs.result("j"), [null]);
  await worker.stop();
});

story("a signal before or after each request of the worker wakes the job", async (lab) => {
  const jobs = lab.kv.jobs("q");
  let [id, left] = ["", 0];
  const paths = new Set<string>();
  const point = async (path: string) => {
    if (/\/(?:due|offer|next|lost)\b/.test(path) || left-- !== 0) return;
    paths.add(/\w+(?=\?|$)/.exec(path)?.[0] ?? "");
    await jobs.signal(id, "go", id);
  };
  const { kv } = relayedClient(lab, async ({ path }, send) => {
    await point(path);
    const response = await send();
    await point(path);
    return response;
  });
  const handler = async (job: ResumableJob) => {
    await job.step("slow", () => lab.sleep("1500ms"));
    return (await job.waitFor("go", { timeout: "30d" }))?.value;
  };
  const worker = startWorker(kv.jobs("q"), handler, { ttl: "3s" });
  for (let at = 0; at < 10; at++) {
    [id, left] = [`job-${at}`, at];
    await jobs.add("v", { ...kept, id });
    assert.is(await jobs.result(id, { wait: "1m" }), id);
  }
  assert.equal([...paths].sort(), ["renew", "steps", "suspend", "txn"]);
  await worker.stop();
});

story("waits beside a step are served while the job keeps its worker", async (lab) => {
  let runs = 0;
  const { result } = await runJob(lab, async (job) => {
    runs++;
    const wait = job.sleep("nap", "2s").then(() => job.waitFor("go", { timeout: "1h" }));
    return job.step("beside", async () => {
      await lab.sleep("5s").then(() => lab.kv.jobs("q").signal("j", "go", 7));
      return [await wait, await job.step("inner", () => 8)];
    });
  });
  assert.equal([result, runs], [[{ value: 7 }, 8], 1]);
});

story(
  "a stopping worker gives the job back at its next new step, also from within a step",
  async (lab) => {
    const jobs = lab.kv.jobs("q");
    for (const isNested of [false, true]) {
      const id = String(isNested);
      await jobs.add("v", { ...kept, id, retry: [] });
      const ran: string[] = [];
      const second = (job: ResumableJob) => job.step("b", () => void ran.push("b"));
      const handler = async (job: ResumableJob) => {
        await job.step("a", async () => {
          ran.push("a");
          await lab.sleep("5s");
          if (isNested) await second(job);
        });
        if (!isNested) await second(job);
      };
      const first = startWorker(jobs, handler);
      await until(lab, () => ran.length > 0);
      await first.stop();
      assert.equal([ran, (await jobs.get(id))?.attempts, first.errors], [["a"], 0, []]);
      const next = startWorker(jobs, handler);
      await jobs.result(id);
      assert.equal(ran, isNested ? ["a", "a", "b"] : ["a", "b"]);
      await next.stop();
    }
  },
);

story(
  "a step whose response is lost runs once, although its own write breaks its condition",
  async (lab) => {
    let [runs, isCut] = [0, false];
    const { kv } = relayedClient(lab, async ({ body }, send) => {
      if (isCut) throw new TypeError("no route");
      const response = await send();
      if (runs > 1 || !String(body).includes("putStep")) return response;
      [runs, isCut] = [2, true];
      void lab.sleep("20s").then(() => (isCut = false));
      throw new TypeError("no route");
    });
    await kv.jobs("q").add("v", { ...kept, retry: [] });
    const once = (job: ResumableJob) =>
      job.step("a", (txn) => (txn.when({ key: "n", exists: false }).do(count("n")), ++runs));
    const worker = startWorker(kv.jobs("q"), once, { ttl: "2m" });
    assert.equal([await lab.kv.jobs("q").result("j"), runs, await textOf(lab, "n")], [1, 2, "1"]);
    await worker.stop();
  },
);

story("a cancelled job stores no step, and its `finally` runs", async (lab) => {
  const events: string[] = [];
  const { lost, errors } = await runJob(lab, async (job) => {
    await job.step("a", () => 1);
    const cancelling = job.step("b", async (txn) => {
      txn.do(count("n"));
      await lab.kv.jobs("q").cancel("j", { running: true });
    });
    await cancelling.finally(() => events.push("finally"));
  });
  assert.equal(
    [events, errors, await textOf(lab, "n"), await pagesIn(lab)],
    [["finally"], [], undefined, []],
  );
  assert.match(String(lost), "was cancelled");
});

story("without space, the job returns with the reason", async (lab) => {
  const jobs = lab.kv.jobs("q");
  const { kv } = relayedClient(lab, ({ body }, send) =>
    String(body).includes("putStep") ? refusal(507, "no_space") : send(),
  );
  await jobs.add("v", { id: "full", retry: ["1h"] });
  let ran = 0;
  const worker = startWorker(kv.jobs("q"), (job) => job.step("a", () => ++ran).catch(() => ran--));
  await until(lab, () => hasState(jobs, "full", "delayed"));
  await worker.stop();
  assert.match((await jobs.get("full"))?.error ?? "", "a step was rejected");
  assert.is(ran, 1);
});

story(
  "a failed job resumes after retryFailed, and a successor with its id starts anew",
  async (lab) => {
    const jobs = lab.kv.jobs("q");
    let [isBroken, runs] = [true, 0];
    await jobs.add("first", { id: "j", keepId: 0, retry: [] });
    const worker = startWorker(jobs, async (job) => {
      await job.step("a", () => ++runs);
      if (isBroken) throw new Error("broken");
      if (job.text() === "first") await job.commit(jobs.adding("second", kept));
    });
    await until(lab, () => hasState(jobs, "j", "failed"));
    assert.ok(await jobs.signal("j", "while failed"));
    isBroken = false;
    await jobs.retryFailed();
    await until(lab, () => hasState(jobs, "j", "finished"));
    assert.equal([runs, await pagesIn(lab)], [2, []]);
    await worker.stop();
  },
);

story(
  "a suspended job has begun, so it frees an id with idUntil, and keeps its place in a group",
  async (lab) => {
    const { kv } = relayedClient(lab);
    const jobs = kv.jobs("q");
    const options = { id: "j", idUntil: "taken", group: "g", groupMax: 1 } as const;
    await jobs.add("first", options);
    const started: string[] = [];
    const worker = startWorker(jobs, async (job) => {
      await job.step("start", () => void started.push(job.text()));
      await job.sleep("rest", "10s");
    });
    await waits(lab, "rest");
    assert.ok((await jobs.add("second", options)).added);
    await lab.sleep("5s");
    assert.equal(started, ["first"]);
    await until(lab, () => started.length === 2);
    await worker.stop();
  },
);

story("children end in every way, and their parent runs twice", async (lab) => {
  const parts = lab.kv.jobs("parts", json<number>(), json<string>());
  const parents = lab.kv.jobs("q");
  let runs = 0;
  await parents.add("v", { ...kept, retry: [] });
  const values = Array.from({ length: 130 }, (_, at) => at);
  const parent = startWorker(parents, async (job) => {
    runs++;
    const ends = await job.children("pack", parts, values, { retry: [] });
    return ends.map((end) =>
      end.status === "fulfilled" ? end.value : `${(end.reason as KvError).code}: ${end.reason}`,
    );
  });
  await waits(lab, "pack");
  const [cancelled] = await Array.fromAsync(parts.list("due", { limit: 1 }));
  await parts.cancel(cancelled?.id ?? "");
  const dying = relayedClient(lab);
  await taken(dying.kv.jobs("parts"), "1s");
  dying.kv[Symbol.dispose]();
  const worker = startWorker(parts, (job) => {
    if (job.value === 2) throw new Error("torn");
    return `#${job.value}`;
  });
  const ends = (await parents.result("j")) as string[];
  [/^not_found.* 0 of "pack" was cancelled/, /^refused.*died/, /^refused.*torn/].forEach(
    (form, at) => assert.match(ends[at] ?? "", form),
  );
  assert.equal(
    ends.slice(3),
    values.slice(3).map((value) => `#${value}`),
  );
  assert.equal([runs, await pagesIn(lab)], [2, []]);
  await Promise.all([parent.stop(), worker.stop()]);
});

story("an orphan reaches no later job with the id of its parent", async (lab) => {
  const [parents, parts] = [lab.kv.jobs("q"), lab.kv.jobs("parts")];
  const worker = startWorker(parents, (job) => job.children("pack", parts, [job.text()]));
  for (const text of ["old", "new"]) {
    await parents.cancel("j", { children: false });
    await parents.add(text, kept);
    await waits(lab, "pack");
  }
  for (const text of ["old", "new"]) await (await taken(parts)).finish({ result: text });
  assert.equal(await parents.result("j"), [{ status: "fulfilled", value: "new" }]);
  await worker.stop();
});

story("wrong children are rejected, and none is added", async (lab) => {
  const { kv } = relayedClient(lab);
  const [jobs, parts] = [kv.jobs("q"), kv.jobs("parts")];
  const messages: string[] = [];
  await jobs.add("v", { ...kept, group: "g" });
  const worker = startWorker(jobs, async (job) => {
    for (const call of [
      () => job.children("a", parts, ["v"], { id: "x" } as never),
      () => job.children("b", jobs, ["v"], { group: "g" }),
      () => job.children("c", "parts" as never, []),
      () => job.children("d", parts, ["v", 7 as never]),
      () => job.children("e", parts, ["v"], { colour: 1 } as never),
      () => job.children("f", lab.kv.jobs("parts"), ["v"]),
    ])
      messages.push((await rejection(call())).field ?? "");
    assert.equal(await job.children("none", parts, []), []);
    await job.children("many", parts, Array<string>(1_001).fill("v"));
  });
  assert.match((await rejection(jobs.result("j"))).message, "at most 1000 children");
  assert.equal(messages, ["id", "group", "queue", "value", "colour", "queue"]);
  assert.is((await parts.count()).due, 0);
  await worker.stop();
});

test("with shards, every job of every queue is taken, fails, is found, runs its steps and is deleted", () =>
  simulate({ keyspace: { shards: 3, replicas: 1 }, seeds: 1 }, async (lab) => {
    const ids = ["a", "b", "c", "d", "e", "f"];
    for (const name of ["{mail}", "orders/eu", "{shop}parts", "reports/daily"]) {
      const jobs = lab.kv.jobs(name);
      for (const id of ids) await jobs.add(id, { ...kept, id, group: id, retry: [] });
      for (const id of ids) {
        const job = await taken(jobs);
        assert.is(job.id, id);
        await job.fail("no");
      }
      assert.is(await jobs.retryFailed(), ids.length);
      const worker = startWorker(jobs, async (job) => {
        await job.sleep("pause", 10);
        return job.step("id", () => job.id);
      });
      for (const id of ids) assert.is(await jobs.result(id), id);
      await worker.stop();
      assert.equal(worker.errors, []);
      await jobs.add("later", { id: "later", delay: "1h" });
      await jobs.delete();
      assert.is(await jobs.get("later"), undefined);
    }
  }));

test("with shards, a parent and its children need one shard key", () =>
  simulate({ keyspace: { shards: 2, replicas: 1 }, seeds: 1 }, async (lab) => {
    const jobs = lab.kv.jobs("{shop}orders");
    await jobs.add("v", { ...kept, retry: [] });
    const worker = startWorker(jobs, async (job) => {
      await job.children("near", lab.kv.jobs("{shop}parts"), ["v"]);
      await job.children("far", lab.kv.jobs("{other}parts"), ["v"]);
    });
    await (await taken(lab.kv.jobs("{shop}parts"))).finish();
    assert.match((await rejection(jobs.result("j"))).message, "different shard keys");
    await worker.stop();
  }));

// ------------------------------------------------------------------ workers that die

/** Starts a new worker whenever the last one has called `die`. A dead worker sends and receives nothing. */
function supervise(
  lab: Lab,
  handler: (job: ResumableJob, die: () => Promise<never>, kv: Client) => unknown,
  diesAt = (_path: string) => false,
) {
  const state = { deaths: 0, stop: () => {} };
  const start = (): void => {
    let isDead = false;
    const die = () => {
      if (!isDead) {
        isDead = true;
        state.deaths++;
        kv[Symbol.dispose]();
        start();
      }
      return never();
    };
    const { kv } = relayedClient(lab, async ({ path, headers }, send) => {
      // A held claim waits beside a handler, which would notice that its client is closed.
      const diesNow = () => isDead || (!new Headers(headers).has("kv-take") && diesAt(path));
      if (diesNow()) return die();
      const response = await send();
      return diesNow() ? die() : response;
    });
    state.stop = () => kv[Symbol.dispose]();
    startWorker(kv.jobs("q"), (job) => handler(job, die, kv), { ttl: "1s", concurrency: 4 });
  };
  start();
  return state;
}

story("a worker dies before and after each request, and each write counts once", async (lab) => {
  const [jobs, parts] = [lab.kv.jobs("q"), lab.kv.jobs("parts")];
  const child = startWorker(parts, (job) => job.commit(lab.kv.txn().do(count(job.text()))));
  let left = -1;
  const caught: unknown[] = [];
  const handler = async (job: ResumableJob, _die: unknown, kv: Client) => {
    const step = (name: string) => job.step(name, (txn) => txn.do(count(job.id)));
    try {
      await step("a");
      await job.sleep("rest", "200ms");
      await Promise.all([step("b"), job.children("pack", kv.jobs("parts"), [job.id, job.id])]);
      await job.waitFor("none", { timeout: "200ms" });
      await step("c");
    } catch (error) {
      caught.push(error);
    }
  };
  const workers = supervise(lab, handler, (path) => !/\/(?:due|next)\b/.test(path) && left-- === 0);
  for (let at = 0; at === workers.deaths; at++) {
    left = at;
    await (await jobs.add("v", { ...kept, id: `j${at}`, retry: [0] })).result();
    assert.is(await textOf(lab, `j${at}`), "5");
  }
  assert.ok(workers.deaths > 24, `${workers.deaths} deaths`);
  assert.equal([caught, await pagesIn(lab)], [[], []]);
  workers.stop();
  await child.stop();
});

story(
  "after a step, the running attempt is the first, so a job without retries fails at a crash",
  async (lab) => {
    const jobs = lab.kv.jobs("q");
    await jobs.add("v", { ...kept, retry: [] });
    const workers = supervise(lab, (job, die) => job.step("a", () => 1).then(die));
    assert.match((await rejection(jobs.result("j"))).message, "the lease has ended");
    assert.is(workers.deaths, 1);
    workers.stop();
  },
);

story("a job survives a death in each step, with one retry", async (lab) => {
  await lab.kv.jobs("q").add("v", { ...kept, retry: [0] });
  const killed = new Set<number>();
  const workers = supervise(lab, async (job, die) => {
    for (let at = 0; at < 8; at++)
      await job.step(`${at}`, () => (killed.has(at) ? at : killed.add(at) && die()));
    return job.attemptsLeft;
  });
  assert.equal([await lab.kv.jobs("q").result("j"), workers.deaths], [1, 8]);
  workers.stop();
});

for (const [kind, nameOf, deathsMax] of [
  ["a step that kills its process", () => "a", 11],
  ["a deadly job with new step names in each run", () => crypto.randomUUID(), 60],
] as const) {
  story(`${kind} fails only its own job`, async (lab) => {
    const jobs = lab.kv.jobs("q");
    for (const id of ["plain", "stepped", "deadly"]) await jobs.add(id, { ...kept, id });
    const workers = supervise(lab, async (job, die) => {
      if (job.id === "plain") return lab.sleep("700ms");
      if (job.id === "stepped") return job.step("slow", () => lab.sleep("700ms"));
      await job.step(nameOf(), () => 1);
      return job.step("kill", () => lab.sleep("100ms").then(die));
    });
    assert.is((await rejection(jobs.result("deadly"))).code, "refused");
    await Promise.all([jobs.result("plain"), jobs.result("stepped")]);
    const { deaths } = workers;
    assert.ok(deaths >= deathsMax - 6 && deaths <= deathsMax, `${deaths} deaths`);
    workers.stop();
  });
}

// ------------------------------------------------------------------ commands

story("a signal of a command keeps its names and digits", async (lab) => {
  const executor = new LineExecutor(new RemoteStore([], { client: relayedClient(lab).kv }));
  const run = async (line: string) => (await executor.execute(line, { columns: null })).text ?? "";
  await lab.kv.jobs("q").add("v", kept);
  const values = [
    String.raw`{"a":1,"\\":7}`,
    String.raw`{"a":1,"\n":3}`,
    '{"payment":9007199254740993,"rate":0.12345678901234567890}',
  ];
  for (const [at, value] of values.entries())
    assert.match(await run(`job signal q j s${at} '${value}'`), /^signalled/);
  assert.match(await run("job signal q j far 1e999"), /above 1e308/);
  const { bytes } = await lab.kv.request({ method: "GET", path: "/v1/jobs/q/steps?id=j" });
  const { records } = JSON.parse(Buffer.from(bytes).toString()) as { records: { value: string }[] };
  assert.equal(
    records.map(({ value }) => value),
    values,
  );
  assert.match(await run("job steps q j"), "9007199254740993");
});

story(
  "the commands show where a job stands, keep names as text, and send a signal",
  async (lab) => {
    const executor = new LineExecutor(new RemoteStore([], { client: relayedClient(lab).kv }));
    const run = async (line: string) =>
      (await executor.execute(line, { columns: null })).text ?? "";
    const jobs = lab.kv.jobs("q");
    await jobs.add("v", kept);
    assert.match(await run("job signal q j early"), /^signalled/);
    const worker = startWorker(jobs, async (job) => {
      await job.step("charge\u202e", () => "\u001b[2J\u009b");
      await job.sleep("rest", 0);
      const [, answer] = await Promise.race([
        job.children("pack", lab.kv.jobs("parts"), ["a", "b"]).then(never),
        job.waitFor("approval", { timeout: "3d" }).then((found) => [0, found]),
      ]);
      return answer;
    });
    await waits(lab, "approval");
    const lines = (await run("job steps q j")).replaceAll(/\d{4}-[\d:.T-]+Z/g, "DATE").split("\n");
    assert.equal(lines.toSpliced(1, 1), [
      "DATE  signal  early  not awaited",
      "DATE  sleep  rest  done",
      "DATE  children  pack  0 of 2 ended, 0 rejected",
      "DATE  waitFor  approval  until DATE",
    ]);
    assert.match(lines[1] ?? "", /^DATE {2}step {2}[ -~]+$/);
    assert.match(await run("job get q j"), /^waits +for pack, approval since \d/m);
    assert.match(await run("job list q"), /^j +delayed for another .*waits for pack, approval/);
    assert.match(await run("job signal q j approval yes"), /is JSON/);
    await run(`job signal q j approval '{"by":"sales"}'`);
    assert.equal(await jobs.result("j"), { value: { by: "sales" } });
    assert.match(
      await run("job steps q j"),
      /waitFor {2}approval {2}signalled {2}\{"by":"sales"\}/,
    );
    assert.match(await run("job steps q other"), /no job with this id/);
    await worker.stop();
  },
);

story("a job that kills its process after each sleep spares a healthy job", async (lab) => {
  const jobs = lab.kv.jobs("q");
  await jobs.add("", { ...kept, id: "healthy" });
  await jobs.add("", { ...kept, id: "deadly" });
  const killed = new Set<number>();
  const workers = supervise(lab, async (job, die) => {
    if (job.id === "healthy") return lab.sleep("14s").then(() => "done");
    for (let at = 0; at < 6; at++) {
      await job.sleep(`rest ${at}`, "2s");
      await job.step(`item ${at}`, () => (killed.has(at) ? 1 : (killed.add(at), die())));
    }
    return "done";
  });
  for (const id of ["healthy", "deadly"]) assert.is(await jobs.result(id, { wait: "10m" }), "done");
  workers.stop();
});

test.run();
