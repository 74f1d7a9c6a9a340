/** Work that has succeeded does not run again, and a repeat loses nothing. The nodes are simulated. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { z } from "zod";
import { json, KvError, type ResumableJob, type Tx } from "../../../../../../client/client.ts";
import type { Lab } from "../../../../../../lab/simulate.ts";
import { hasState, startWorker, story, until } from "../job-scene.ts";
import { refusal, rejection, relayedClient } from "../../../../../lab/relayed-client.ts";
import { stored } from "../../../streams/lab/stream-scene.ts";

const kept = { id: "j", keepResult: "1h", retry: [10, 10] } as const;

/** Runs one job of a new queue. Resolves to its result, or to the error of `result`. */
async function outcomeOf(lab: Lab, queue: string, handler: (job: ResumableJob) => unknown) {
  const added = await lab.kv.jobs(queue).add("", kept);
  const worker = startWorker(lab.kv.jobs(queue), handler);
  const outcome = await added.result({ wait: "10s" }).catch((error: unknown) => error);
  await worker.stop();
  return outcome;
}

const codeOf = (error: unknown): string => (KvError.is(error) ? error.code : String(error));

story("a child whose result cannot be stored runs once, and is not rejected", async (lab) => {
  const hooks = lab.kv.jobs("hooks");
  let sent = 0;
  const worker = startWorker(hooks, () => (sent++, new Response("ok")));
  const post = (job: ResumableJob) => job.children("post", hooks, ["a"]);
  const status = await outcomeOf(lab, "a", async (job) => (await post(job))[0]?.status);
  assert.equal([status, sent], ["fulfilled", 1]);
  const reading = async (job: ResumableJob) => {
    const ends = await post(job);
    return job.step("read", () => JSON.stringify(ends)).catch(() => "caught");
  };
  assert.match(String(await outcomeOf(lab, "b", reading)), "has not stored its result");
  await worker.stop();
  assert.equal([sent, worker.errors.length, worker.lost], [2, 2, []]);
});

class Receipt {
  readonly number = 7;
}

story("steps and signals store an instance as its public fields", async (lab) => {
  const outcome = await outcomeOf(lab, "a", async (job) => {
    await lab.kv.jobs("a").signal("j", "paid", new Receipt());
    const signal = await job.waitFor("paid", { timeout: "1s" });
    return [signal?.value, await job.step("pay", () => ({ receipt: new Receipt() }))];
  });
  assert.equal(outcome, [{ number: 7 }, { receipt: { number: 7 } }]);
  class Opaque {
    readonly #number = 7;

    get number(): number {
      return this.#number;
    }
  }
  const lost = await outcomeOf(lab, "b", (job) => job.step("pay", () => new Opaque()));
  assert.match(String(lost), "has an Opaque");
});

story("a step is not retried if kv has rejected its write", async (lab) => {
  const users = lab.kv.typed(json(z.object({ email: z.string() })), "user/");
  await users.index(["email"], { unique: true }).create();
  await users.put("ada", { email: "a" });
  const cases: readonly (readonly [code: string, runs: number, act: (tx: Tx) => unknown])[] = [
    ["duplicate", 1, (tx) => tx.put(users, "bob", { email: "a" })],
    ["duplicate", 1, () => users.put("bob", { email: "a" })],
    ["bad_request", 1, (tx) => tx.put(users, "bob", { email: 1 as never })],
    ["conflict", 1, (tx) => tx.do({ op: "incr", key: "seats", by: -1, min: 0 })],
    ["timeout", 3, () => Promise.reject(new KvError("timeout", "no response"))],
    ["conflict", 3, () => Promise.reject(new KvError("conflict", "the lock is taken"))],
    [
      "Error: no",
      3,
      () => users.put("bob", { email: "a" }).catch(() => Promise.reject(Error("no"))),
    ],
  ];
  for (const [at, [code, expected, act]] of cases.entries()) {
    let runs = 0;
    const handler = (job: ResumableJob) => job.step("s", (tx) => (runs++, act(tx))).catch(codeOf);
    assert.equal([at, await outcomeOf(lab, `q${at}`, handler), runs], [at, code, expected]);
  }
});

for (const [request, pattern] of [
  ["write", /"appendStream"/],
  ["restart", /"restartStream"/],
] as const) {
  story(
    `without space for the ${request} of an output, the step keeps its attempt`,
    async (lab) => {
      let [isFull, runs] = [true, 0];
      const { kv } = relayedClient(lab, ({ body }, send) =>
        isFull && pattern.test(String(body)) ? refusal(507, "no_space") : send(),
      );
      const [jobs, reply] = [kv.jobs("q"), kv.stream("reply")];
      const added = await jobs.add("", { ...kept, retry: [] });
      const write = async (job: ResumableJob) => (await job.output(reply)).write(++runs && "all");
      const handler = (job: ResumableJob) =>
        job.step("s", () =>
          write(job).catch((cause) => Promise.reject(Error("wrapped", { cause }))),
        );
      const worker = startWorker(jobs, handler, { ttl: "3s" });
      await until(lab, async () => worker.lost.length > 1 || hasState(jobs, "j", "failed"));
      isFull = false;
      await added.result({ wait: "10s" });
      await worker.stop();
      assert.equal([await stored(reply), worker.errors], [["all"], []]);
    },
  );
}

for (const awaits of [true, false]) {
  story(`an inner step cannot write to an outer output, awaited: ${awaits}`, async (lab) => {
    const [jobs, reply] = [lab.kv.jobs("q"), lab.kv.stream("reply")];
    let [isCorrected, runs] = [false, 0];
    const handler = (job: ResumableJob) =>
      job.step("outer", async () => {
        const output = await job.output(reply);
        const text = await job.step("inner", async () => {
          const writing = isCorrected ? null : output.write("old");
          if (awaits) await writing;
          return isCorrected ? "new" : "old";
        });
        if (isCorrected) output.write(text);
        if (++runs === 1 || (isCorrected && runs === 2)) throw new Error("once");
      });
    const added = await jobs.add("", kept);
    const worker = startWorker(jobs, handler);
    assert.match((await rejection(added.result())).message, 'the output of the step "outer"');
    isCorrected = true;
    await jobs.retryFailed();
    await added.result();
    await worker.stop();
    assert.equal(await stored(reply), ["new"]);
  });
}

story("a callback from an earlier step or another job may write to an output", async (lab) => {
  const reply = lab.kv.stream("reply");
  let listener: ((text: string) => unknown) | null = null;
  const emit = async (text: string) => {
    await until(lab, () => listener !== null);
    await listener?.(text);
  };
  const other = outcomeOf(lab, "other", (job) => job.step("s", () => emit("a")));
  await outcomeOf(lab, "q", async (job) => {
    let emitted: Promise<void> | undefined;
    await job.step("connect", () => void (emitted = other.then(() => emit("b"))));
    await job.step("s", async () => {
      const output = await job.output(reply);
      listener = (text) => output.write(text);
      await emitted;
    });
  });
  assert.equal(await stored(reply), ["a", "b"]);
});

story("an inner step cannot write through the `tx` of an outer step", async (lab) => {
  const count = { op: "incr", key: "n" } as const;
  let runs = 0;
  const wrong = await outcomeOf(lab, "a", (job) =>
    job.step("outer", async (tx) => {
      await job.step("inner", () => void tx.do(count));
      if (++runs === 1) throw new Error("once");
    }),
  );
  assert.match(String(wrong), 'the `tx` of the step "outer"');
  await outcomeOf(lab, "b", (job) =>
    job.step("outer", async (tx) => {
      const inner = job.step("inner", (own) => lab.sleep("1s").then(() => own.do(count)));
      await lab.sleep("500ms");
      tx.do(count);
      await inner;
    }),
  );
  assert.is((await lab.kv.get("n"))?.text(), "2");
});

story("a step cannot write through the `tx` of a transaction around it", async (lab) => {
  const count = { op: "incr", key: "n" } as const;
  type Around = (job: ResumableJob, act: (tx: Tx) => Promise<void>) => Promise<unknown>;
  const arounds: Record<string, Around> = {
    commit: (job, act) => job.commit(act),
    transact: (_, act) => lab.kv.transact(act),
    stepped: (job, act) => job.step("around", () => lab.kv.transact(act)),
  };
  for (const [name, around] of Object.entries(arounds)) {
    for (const isNested of [false, true]) {
      const wrong = await outcomeOf(lab, `${name}-${isNested}`, (job) =>
        around(job, async (tx) => {
          const write = () => job.step("inner", () => void tx.do(count));
          await (isNested ? job.step("middle", write) : write());
        }),
      );
      assert.match(String(wrong), 'the step "inner" writes to the `tx` of a transaction', name);
    }
    const right = await outcomeOf(lab, name, (job) =>
      around(job, async (tx) => {
        await job.step("own", (own) => void own.do(count));
        await job.step("nested", () => lab.kv.transact((own) => void own.do(count)));
        tx.do(count);
      }),
    );
    assert.is(right, undefined, name);
  }
  assert.is((await lab.kv.get("n"))?.text(), "9");
});

test.run();
