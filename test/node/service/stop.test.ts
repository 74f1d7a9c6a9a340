/** A node that stops finishes or rejects the calls of its program, and finishes or returns its jobs. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { KvError, type Job } from "../../../client/client.ts";
import { object, serve, type EmbeddedNodeOptions } from "../../../node/service/service.ts";
import { begunCallsMs, handlersMs } from "../../../node/running/last-jobs.ts";
import { freePorts } from "../../e2e/ports.ts";
import { scenario, type Scope } from "../../e2e/scope.ts";
import { until } from "../../e2e/wait.ts";

let onRing = (): void => {};
const counter = object(
  "counter",
  { value: 0 },
  {
    add: ({ state }) => ++state.value,
    later: ({ alarms }) => alarms.set("ring", { delay: 0 }, "ring"),
    ring({ state }) {
      state.value++;
      onRing();
    },
  },
);

/** Each call of the result starts the only node of one cluster. */
async function starter(scope: Scope) {
  const [raft = 0, http = 0] = await freePorts(2);
  const cluster = `1=127.0.0.1:${raft}/127.0.0.1:${http}`;
  const dataDir = scope.temporaryDirectory();
  return async (more: Partial<EmbeddedNodeOptions> = {}, kinds = [counter]) => {
    const service = await serve(kinds, { id: 1, cluster, dataDir, log: () => {}, ...more });
    scope.onEnd(() => service.stop());
    return service;
  };
}

const outcomeOf = (call: Promise<unknown>): Promise<unknown> =>
  call.then(
    () => "applied",
    (error: unknown) => (KvError.is(error, "aborted") ? error.outcome : error),
  );

scenario("a call that `stop` interrupts has an outcome, which is true", async (scope) => {
  const start = await starter(scope);
  const service = await start();
  const call = (id: string) => [
    outcomeOf(service.get(counter, `${id}-node`).add()),
    outcomeOf(service.kv.object(counter, `${id}-client`).add()),
  ];
  const before = call("before");
  await service.stop();
  assert.equal(await Promise.all(call("after")), ["not_applied", "not_applied"]);
  const { kv } = await start();
  for (const [at, id] of ["before-node", "before-client"].entries()) {
    const stored = (await kv.get(`counter/${id}`)) === undefined ? "not_applied" : "applied";
    const outcome = await before[at];
    assert.ok(outcome === stored || outcome === "unknown", `${id}: ${String(outcome)}`);
  }
});

scenario("an alarm that has run when `stop` begins is stored", async (scope) => {
  const start = await starter(scope);
  // The time for alarms does not pass.
  const service = await start({
    clock: (own) => ({
      ...own,
      after: (ms, run) => (ms === begunCallsMs ? { cancel() {} } : own.after(ms, run)),
    }),
  });
  const stopped = Promise.withResolvers<void>();
  onRing = () => queueMicrotask(() => stopped.resolve(service.stop()));
  await outcomeOf(service.get(counter, "a").later());
  await stopped.promise;
  const { kv } = await start({}, []);
  assert.equal((await kv.get("counter/a"))?.json(), { value: 1 });
});

scenario(
  "an alarm that stops its node and throws is logged, and waits for its next try",
  async (scope) => {
    const lines: string[] = [];
    const service = await (
      await starter(scope)
    )({
      log: (line) => void lines.push(line),
      clock: (own) => ({
        ...own,
        after: (ms, run) => (ms === begunCallsMs ? { cancel() {} } : own.after(ms, run)),
      }),
    });
    const stopped = Promise.withResolvers<void>();
    onRing = () => {
      queueMicrotask(() => stopped.resolve(service.stop()));
      throw new Error("fatal");
    };
    await outcomeOf(service.get(counter, "a").later());
    await stopped.promise;
    assert.match(
      lines.join("\n"),
      /try 1 of the alarm "ring".* next try is in 60000 ms: Error: fatal/,
    );
  },
);

/** A service in which the time for handlers passes only with `timeOut`. */
async function startWithJobs(scope: Scope) {
  const start = await starter(scope);
  const timers: (() => void)[] = [];
  const lines: string[] = [];
  let isStopping = false;
  const service = await start({
    log: (line) => void lines.push(line),
    clock: (own) => ({
      ...own,
      after(ms, run) {
        if (!isStopping) return own.after(ms, run);
        if (ms === handlersMs) timers.push(run);
        return own.after(60_000, run);
      },
    }),
  });
  const stop = (): Promise<void> => {
    isStopping = true;
    const stopped = service.stop();
    isStopping = false;
    return stopped;
  };
  return { start, service, lines, stop, timeOut: () => timers.forEach((run) => run()) };
}

scenario("`stop` waits for a running handler, and its worker takes no other job", async (scope) => {
  const { start, service, stop } = await startWithJobs(scope);
  const creation = {
    method: "POST",
    body: '{"name":"shop","replicas":1}',
    headers: { "Content-Type": "application/json" },
  };
  assert.ok((await service.fetch(new Request("http://localhost/v1/keyspaces", creation))).ok);
  const mails = service.kv.keyspace("shop").jobs("{mail}");
  for (const text of ["first", "second"]) await mails.add(text, { retry: [] });
  const [begun, mayEnd] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const working = mails.work(async () => {
    begun.resolve();
    await mayEnd.promise;
    await service.get(counter, "mails").add();
  });
  await begun.promise;
  const stopped = stop();
  assert.is(await service.get(counter, "mails").add(), 1);
  mayEnd.resolve();
  await Promise.all([service.stop(), working]);
  const again = await start();
  await stopped;
  assert.is(await again.get(counter, "mails").add(), 3);
  assert.equal(await again.kv.keyspace("shop").jobs("{mail}").count(), { due: 1, later: 0 });
});

scenario("`stop` gives back the jobs of slow handlers, which uses no try", async (scope) => {
  const { start, service, lines, stop, timeOut } = await startWithJobs(scope);
  const mails = service.kv.jobs("mail");
  for (const text of ["deaf", "listening"]) await mails.add(text, { retry: [] });
  const jobs: Job[] = [];
  const handler = (job: Job): Promise<void> =>
    new Promise((_, reject) => {
      jobs.push(job);
      if (job.text() === "listening") job.signal.addEventListener("abort", reject);
    });
  void mails.work(handler, { concurrency: 2, onError: () => {} });
  await until("both handlers run", 20_000, () => jobs.length === 2);
  const stopped = stop();
  timeOut();
  await stopped;
  assert.ok(jobs.every(({ signal }) => signal.aborted));
  assert.match(lines.join("\n"), "handlers still ran after 5 s, and their jobs");
  assert.is(await outcomeOf(Promise.resolve(jobs[0]?.finish())), "not_applied");
  const later = (await start()).kv.jobs("mail");
  assert.equal([(await later.take())?.attempt, (await later.take())?.attempt], [1, 1]);
});

test.run();
