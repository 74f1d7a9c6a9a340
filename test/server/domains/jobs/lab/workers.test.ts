/** Workers that stop, lose a job or get errors. The nodes are simulated. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { KvError, type Job } from "../../../../../client/client.ts";
import { simulate, type Lab, type Story } from "../../../../../lab/simulate.ts";
import { startWorker, until } from "./job-scene.ts";
import {
  refusal,
  rejection,
  relayedClient,
  type ClientRelay,
} from "../../../../lab/relayed-client.ts";

const story = (name: string, run: Story): void =>
  test(name, () => simulate({ nodes: 1, seeds: 1 }, run));

/** Calls `meanwhile` while an answer with a job is on its way. */
const handingOver =
  (meanwhile: () => unknown): ClientRelay =>
  async ({ path }, send) => {
    const response = await send();
    const hasJob = /\/(take|next)$/.test(path) && (await response.clone().text()).includes("token");
    if (hasJob) await meanwhile();
    return response;
  };

/** Takes and finishes all jobs that are due. */
async function drained(lab: Lab, queue = "mail"): Promise<string[]> {
  const job = await lab.kv.jobs(queue).take();
  await job?.finish();
  return job ? [`${job.text()} ${job.attempt}`, ...(await drained(lab, queue))] : [];
}

test("a worker that stops at any moment has handled each job, or left it untouched", () =>
  simulate({ seeds: 1 }, async (lab) => {
    for (let stopMs = 1; stopMs < 30; stopMs += 4) {
      const queue = `mail-${stopMs}`;
      const values = Array.from({ length: 12 }, (_, at) => String(at));
      await Promise.all(values.map((value) => lab.kv.jobs(queue).add(value, { retry: [] })));
      const seen: string[] = [];
      const handler = (job: Job): void => void seen.push(`${job.text()} ${job.attempt}`);
      const { kv } = relayedClient(
        lab,
        handingOver(() => lab.sleep(2)),
      );
      await kv.jobs(queue).work(handler, { concurrency: 8, signal: AbortSignal.timeout(stopMs) });
      const all = [...seen, ...(await drained(lab, queue))];
      assert.equal(all.sort(), values.map((value) => `${value} 1`).sort(), `after ${stopMs} ms`);
    }
  }));

for (const how of ["aborted", "closed"]) {
  story(
    `a job that arrives after its taker was ${how} keeps its place and its try`,
    async (lab) => {
      const stop = new AbortController();
      const { kv } = relayedClient(
        lab,
        handingOver(async () => {
          await lab.kv.jobs("mail").add("two");
          if (how === "closed") kv[Symbol.dispose]();
          else stop.abort();
          await lab.sleep("2s");
        }),
      );
      const taking = rejection(kv.jobs("mail").take({ wait: "1m", signal: stop.signal }));
      await lab.kv.jobs("mail").add("one", { retry: [], delay: "1s" });
      const { code, outcome } = await taking;
      assert.equal([code, outcome], ["aborted", "not_applied"]);
      assert.equal(await drained(lab), ["one 1", "two 1"]);
    },
  );
}

story("a worker stops at once while it waits, and while no node runs", async (lab) => {
  for (const isDown of [false, true]) {
    if (isDown) lab.leader.kill();
    const endMs = lab.now + 500;
    await lab.kv.jobs("mail").work(() => {}, { signal: AbortSignal.timeout(500) });
    assert.ok(lab.now < endMs + 10, `${lab.now - endMs} ms late`);
  }
});

story("`retry: null` of a program without types means the default pauses", async (lab) => {
  await lab.kv.jobs("mail").add("one", { retry: null as never });
  await (await lab.kv.jobs("mail").take())?.giveBack();
  assert.is((await lab.kv.jobs("mail").take({ wait: "1s" }))?.attempt, 2);
});

story("a worker that loses a job before it begins goes on with the next one", async (lab) => {
  let others: string[] | undefined;
  const { kv, warnings } = relayedClient(
    lab,
    handingOver(async () => {
      if (others !== undefined) return;
      await lab.sleep("1500ms");
      others = await drained(lab);
      await lab.kv.jobs("mail").add("two");
    }),
  );
  await lab.kv.jobs("mail").add("one");
  const seen: string[] = [];
  const options = { ttl: "1s", signal: AbortSignal.timeout(5_000) };
  await kv.jobs("mail").work((job) => seen.push(job.text()), options);
  assert.equal([others, seen], [["one 2"], ["two"]]);
  assert.match(warnings.join(), "was lost before this program could begin it");
});

story("a lost occurrence without overlap returns when the next one has ended", async (lab) => {
  const jobs = lab.kv.jobs("mail");
  let later: Job | undefined;
  const { kv } = relayedClient(
    lab,
    handingOver(async () => {
      if (later !== undefined) return;
      await lab.sleep("1500ms");
      later = await jobs.take({ wait: "1s" });
    }),
  );
  await jobs.schedule("s", { every: "1s", overlap: false }, "", { retry: [] });
  const seen: string[] = [];
  const worker = startWorker(kv.jobs("mail"), (job) => seen.push(job.id), { ttl: "1s" });
  await lab.sleep("10s");
  assert.equal([seen, (await jobs.status()).failed], [[], 1]);
  await later?.finish();
  await until(lab, () => seen.some((id) => id < String(later?.id)));
  await worker.stop();
});

story("`onLost` hears of a job that cannot be finished or given back", async (lab) => {
  const { kv } = relayedClient(lab, ({ path }, send) =>
    path.endsWith("/renew") ? refusal(503, "no_leader") : send(),
  );
  const heard: string[] = [];
  const onError = (error: unknown, job: Job): void =>
    void heard.push(`${job.text()}, onError, ${String(error)}`);
  const onLost = (error: unknown, job: Job): void =>
    void heard.push(`${job.text()}, ${KvError.is(error) ? error.code : ""}, ${String(error)}`);
  const handler = async (job: Job): Promise<void> => {
    await lab.sleep("1500ms");
    await (await lab.kv.jobs(job.text()).take())?.finish();
    if (job.text() === "fails") throw new Error("on purpose");
  };
  for (const name of ["returns", "fails"]) {
    await kv.jobs(name).add(name);
    await kv
      .jobs(name)
      .work(handler, { ttl: "1s", onError, onLost, signal: AbortSignal.timeout(1_000) });
  }
  const why = "the lease of the job is lost: no node has renewed it in time";
  assert.equal(heard, [
    `returns, conflict, KvError: the job could not be finished, and may be done again: ${why}`,
    "fails, onError, Error: on purpose",
    `fails, conflict, KvError: the job could not be given back: ${why}`,
  ]);
});

story(
  "a lost job gets a warning and goes to `onError`, whose error does not end the worker",
  async (lab) => {
    const { kv, warnings } = relayedClient(lab, ({ path }, send) =>
      path.endsWith("/renew") ? refusal(503, "no_leader") : send(),
    );
    const stop = new AbortController();
    const handler = async (job: Job): Promise<void> => {
      if (job.text() === "next") return stop.abort();
      await lab.sleep("1500ms");
      await (await lab.kv.jobs("mail").take())?.finish();
      await lab.kv.jobs("mail").add("next");
    };
    const heard: unknown[] = [];
    const onError = (error: unknown, job: Job): never => {
      heard.push(KvError.is(error) && error.code, job.text());
      throw error;
    };
    await kv.jobs("mail").add("lost");
    await kv.jobs("mail").work(handler, { ttl: "1s", onError, signal: stop.signal });
    assert.ok(stop.signal.aborted);
    assert.equal(heard, ["conflict", "lost"]);
    assert.is(warnings.length, 1);
    assert.match(warnings.join(), "kv: in the worker of mail, the job could not be finished");
  },
);

story("a worker outlasts a full disk and a proxy without nodes", async (lab) => {
  const answers = [() => refusal(507, "no_space"), async () => new Response("", { status: 502 })];
  const { kv, warnings } = relayedClient(lab, (_request, send) =>
    lab.now < 30_000 ? (answers[lab.now < 5_000 ? 0 : 1] ?? send)() : send(),
  );
  await lab.kv.jobs("mail").add("one");
  const stop = new AbortController();
  await kv.jobs("mail").work(() => stop.abort(), { signal: stop.signal });
  assert.equal(warnings, [
    "kv: the worker of mail cannot take jobs, and tries again: refused with no_space",
  ]);
});

story("a worker rejects with an error that will not go away", async (lab) => {
  const { kv } = relayedClient(lab, () => refusal(414, "key_too_long"));
  const signal = AbortSignal.timeout(5_000);
  assert.is((await rejection(kv.jobs("mail").work(() => {}, { signal }))).code, "key_too_long");
});

story("a delay or a pause of zero or less means at once", async (lab) => {
  const jobs = lab.kv.jobs("mail");
  for (const zero of [0, "0s", -5, "-1m"]) {
    await jobs.add("one", { delay: zero, retry: [zero, "1h"] });
    await (await jobs.take({ wait: zero }))?.giveBack();
    await (await jobs.take())?.giveBack({ delay: zero });
    assert.equal(await drained(lab), ["one 3"], String(zero));
  }
  for (const delay of [1e16, Infinity, "4000d", "99999999999999999d"]) {
    assert.match((await rejection(jobs.add("one", { delay }))).message, "at most 3650d");
  }
  assert.is((await rejection(jobs.add("one", { delay: NaN }))).field, "delay");
  assert.is((await rejection(jobs.add("one", { retry: 3 as never }))).field, "retry");
});

test.run();
