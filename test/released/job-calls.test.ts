/** Today's client library with the simulated nodes of 1.0.0: each newer call about jobs says that it needs newer nodes. */

import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { json, type Client } from "../../client/client.ts";
import { RemoteStore } from "../../cmd/remote/remote-store.ts";
import type { Lab, simulate } from "../../lab/simulate.ts";
import { LineExecutor } from "../../repl/line-executor.ts";
import { shared } from "../e2e/scope.ts";
import { skipped } from "../harness/skipped.ts";
import { startWorker, taken, until } from "../lab/job-scene.ts";
import { rejection, relayedClient } from "../lab/relayed-client.ts";
import { checkOutReleased, whyNoHistory } from "./history.ts";

const reason = whyNoHistory("4ab1c1f5");

const releasedLab = shared(async (scope) => {
  if (reason !== null) return null;
  const file = join(checkOutReleased(scope, "4ab1c1f5"), "lab/simulate.ts");
  return (await import(file)) as { simulate: typeof simulate };
});

const story = (name: string, run: (kv: Client, lab: Lab) => Promise<void>): void =>
  test(name, async () => {
    if (reason !== null) return skipped(reason);
    await releasedLab()?.simulate({ nodes: 1, seeds: 1 }, (lab) =>
      run(relayedClient(lab, undefined, { sharesRequests: true }).kv, lab),
    );
  });

story("each newer call is rejected with `not_implemented`, and changes nothing", async (kv) => {
  const jobs = kv.jobs("mail");
  const { id } = await jobs.add("a");
  const job = await taken(jobs);
  assert.equal([job.id, job.attemptsLeft], [id, undefined]);
  const options = [
    { id },
    { priority: 1 },
    { at: Date.now() },
    { keepId: 0 },
    { keepResult: "1m" },
  ];
  const calls: Promise<unknown>[] = [
    ...options.map((each) => jobs.add("b", each)),
    ...options.map((each) =>
      kv
        .txn()
        .do({ op: "addJob", queue: "mail", value: "b", ...each })
        .commit(),
    ),
    ...[jobs.get(id), jobs.result(id), jobs.cancel(id), jobs.list("due").next(), jobs.status()],
    ...[jobs.retryFailed(), jobs.pause(), jobs.resume()],
    ...[jobs.limit({ max: 1, per: "1s" }), jobs.limit(null)],
    ...[jobs.schedule("s", { every: "1s" }, "b"), jobs.unschedule("s"), jobs.schedules().next()],
    ...[job.fail("no"), job.commit(kv.txn().do({ op: "incr", key: "mail/n" }))],
  ];
  for (const { code, message, outcome } of await Promise.all(calls.map(rejection))) {
    assert.equal([code, outcome ?? "not_applied"], ["not_implemented", "not_applied"], message);
    assert.match(message, "needs nodes of version 1.1.0 or later");
  }
  await job.finish({ result: "ignored" });
  assert.is(await kv.count({ prefix: "mail/" }), 0);
});

story("each newer command says that it needs newer nodes", async (client) => {
  const executor = new LineExecutor(new RemoteStore([], { client }));
  const held = "q 00000000000001-a";
  const lines = [
    ...["add q x --id a", "add q x --priority -1", "get q a", "list q", "status q", "cancel q a"],
    ...["retry q", "pause q", "resume q", "limit q 1 1s", "unlimit q", "schedules q"],
    ...["schedule q s x --every 1s", "unschedule q s"],
    ...[`fail ${held}`, `back ${held} --error x`, `finish ${held} --result x`],
  ];
  for (const line of lines) {
    const { text } = await executor.execute(`job ${line}`, { columns: null });
    assert.match(text ?? "", "needs nodes of version 1.1.0 or later", `${line}: ${text}`);
  }
});

story("a typed worker with a timeout gives jobs back without a reason", async (kv, lab) => {
  const jobs = kv.jobs("mail", json<string>());
  await kv.jobs("mail").add("no JSON", { retry: [0] });
  for (const value of ["throws", "hangs", "works"]) await jobs.add(value, { retry: [0] });
  const worker = startWorker(
    jobs,
    ({ value }) => (value === "hangs" ? new Promise(() => {}) : assert.is(value, "works")),
    { timeout: "1s" },
  );
  await until(lab, async () => (await kv.jobs("mail/failed").count()).due === 3);
  await worker.stop();
  assert.equal([worker.errors.length, worker.lost], [6, []]);
  assert.equal(await jobs.count(), { due: 0, later: 0 });
});

test.run();
