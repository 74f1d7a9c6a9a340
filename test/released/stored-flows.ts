/** The handlers of the jobs with steps in `be4df904.tgz`. Their stored steps must return their results without running again. */

import * as assert from "uvu/assert";
import { type Client, json, type KvError, type ResumableJob } from "../../client/client.ts";
import { loadTimeoutMs } from "../faults/form.ts";
import { startWorker } from "../server/domains/jobs/lab/job-scene.ts";
import sample from "./be4df904.json" with { type: "json" };

interface Age {
  /** The jobs were stored by 1.4.0, so those of `newResults` are missing. */
  readonly isOld: boolean;
}

type Flow = ResumableJob<{ id: string }, { by: string; got: unknown }>;

const long = { timeout: "1h" };
const havePausesEnded = Date.now() > Date.parse(sample.pausesEnd);

/** The counters that the steps have written, each exactly once. */
export function countersOf(
  prefix: string,
  { isOld, hasEnded }: Age & { readonly hasEnded: boolean },
): Record<string, string> {
  const ids = Object.keys({ ...sample.flows, ...(!isOld && sample.newResults) });
  const steps = ids
    .filter((id) => hasEnded || !sample.neverRun.includes(id))
    .flatMap((id) => [`${id}/first`, `${id}/void`]);
  const all = [...steps, ...(isOld ? [] : sample.newSteps)];
  return Object.fromEntries(all.map((step) => [`${prefix}count/${step}`, sample.stepCount]));
}

class CardDeclined extends Error {
  cents = 0;
}

const neverRuns = (): never => assert.unreachable("a stored step runs again") as never;

async function race(job: Flow): Promise<unknown> {
  const named = (name: string, call: Promise<unknown>) => call.then(() => name);
  const wait = (name: string) => named(name, job.waitFor(name, long));
  const winners = [
    await Promise.race([wait("yes"), wait("no")]),
    await Promise.race([wait("late"), named("timer", job.sleep("timer", 1))]),
    await Promise.race([named("slow", job.sleep("slow", "20s")), job.step("quick", neverRuns)]),
  ];
  await job.step(`won-${winners.join("-")}`, neverRuns);
  await job.waitFor("approval", long);
  return winners;
}

async function saga(job: Flow): Promise<unknown> {
  const errorOf = (call: Promise<never>) => call.catch((error: unknown) => error);
  const declined = await errorOf(job.step("charge", neverRuns, { expect: [CardDeclined] }));
  await job.step("release", neverRuns);
  const failed = (await errorOf(job.step("notify", neverRuns, { retry: [1] }))) as Error;
  await job.step("note", neverRuns);
  await job.waitFor("approval", long);
  const { message, cents } = declined as CardDeclined;
  const cause = (failed.cause as Error).message;
  return [declined instanceof CardDeclined, message, cents, failed.name, cause];
}

/** Only its third attempt is left to this version. */
async function retrying(job: Flow): Promise<unknown> {
  const flaky: unknown = await job.step("flaky", neverRuns);
  return [flaky, await job.step("call", () => 2, { retry: [1, "25s", 1, 1] })];
}

function handlerOf(kv: Client, prefix: string) {
  const parts = kv.jobs(`${prefix}parts`, json<string>(), json<string>());
  const rest = (job: Flow) => job.sleep("rest", "1s");
  const approval = async (job: Flow) => (await job.waitFor("approval", long))?.value;
  const parent = async (job: Flow) =>
    (await job.children("pack", parts, ["a", "b", "c", "d"])).map((end) => {
      if (end.status === "fulfilled") return end.value;
      const { code, message } = end.reason as KvError;
      return `${code}: ${message.split(": ").at(-1)}`;
    });
  const failed = (job: Flow) => job.step("last", () => {});
  const endings: Record<string, (job: Flow) => Promise<unknown>> = {
    ...{ sleeping: rest, napped: rest, waiting: approval, grouped: approval, early: approval },
    ...{ parent, failed, race, saga, retrying },
  };
  return async (job: Flow) => {
    const { id } = job.value;
    const count = (step: string) => ({ op: "incr", key: `${prefix}count/${id}/${step}` }) as const;
    const values = { text: `größer 😀\n${id}`, list: [1.5, null] };
    const { by, ...stored } = await job.step("first", (tx) => {
      tx.do(count("first"));
      return { by: "check", ...values };
    });
    assert.equal(stored, values);
    assert.is(await job.step("void", (tx) => void tx.do(count("void"))), undefined);
    return { by, got: (await endings[id]?.(job)) ?? null };
  };
}

export async function assertFlowsEnd(kv: Client, prefix: string, { isOld }: Age): Promise<void> {
  const flows = kv.jobs(
    `${prefix}flows`,
    json<Flow["value"]>(),
    json<{ by: string; got: unknown }>(),
  );
  const parts = kv.jobs(`${prefix}parts`, json<string>(), json<string>());
  const workers = [
    startWorker(flows, handlerOf(kv, prefix)),
    startWorker(parts, ({ value }) => `new box of ${value}`),
  ];
  try {
    assert.is(await flows.retryFailed(), 1);
    for (const id of ["waiting", "grouped", ...(isOld ? [] : ["race", "saga"])])
      await flows.signal(id, "approval", { by: "check" });
    for (const [id, got] of Object.entries({
      ...sample.results,
      ...(!isOld && sample.newResults),
    })) {
      if (sample.paused.includes(id) && !havePausesEnded) continue;
      const by = sample.neverRun.includes(id) ? "check" : isOld ? "1.4.0" : "2.0.0";
      assert.equal(await flows.result(id, { wait: loadTimeoutMs }), { by, got }, id);
    }
  } finally {
    await Promise.all(workers.map(({ stop }) => stop()));
  }
  assert.equal(
    workers.flatMap(({ errors }) => errors),
    [],
  );
  assert.equal((await flows.get("sleeping"))?.waitsFor, sample.flows.sleeping.waitsFor);
  const counters = await Array.fromAsync(kv.list({ prefix: `${prefix}count/` }));
  const ofFlows = counters.filter(({ key }) => !/count\/(?:t|begun)\//.test(key));
  assert.equal(
    Object.fromEntries(ofFlows.map((entry) => [entry.key, entry.text()])),
    countersOf(prefix, { isOld, hasEnded: true }),
  );
}

/** The job, its step and its signal are only in the logs of the nodes. */
export async function assertTailEnds(kv: Client, prefix: string): Promise<void> {
  const tail = kv.jobs(`${prefix}tail`, json<unknown>(), json<unknown[]>());
  const worker = startWorker(tail, async (job) => [
    await job.step("first", neverRuns),
    (await job.waitFor("approval", long))?.value,
  ]);
  try {
    assert.equal(await tail.result("t", { wait: loadTimeoutMs }), sample.tailResult);
  } finally {
    await worker.stop();
  }
}
