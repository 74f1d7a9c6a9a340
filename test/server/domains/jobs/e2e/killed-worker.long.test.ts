/** The job of a killed worker, beside another queue. The checks use order and counts, because times depend on the machine. */

import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect, type Job } from "../../../../../client/client.ts";
import { loadTimeoutMs } from "../../../../faults/form.ts";
import { Cluster, formationMs } from "../../../../e2e/cluster.ts";
import { root } from "../../../../e2e/executable.ts";
import { KvProcess } from "../../../../e2e/process.ts";
import { scenario, type Scope, shared } from "../../../../e2e/scope.ts";
import { until } from "../../../../e2e/wait.ts";

const endpoint = shared(async (scope) => {
  const cluster = await Cluster.start(scope, { size: 1 });
  return `127.0.0.1:${cluster.node(1).httpPort}`;
});

async function killWorkerIn(scope: Scope, attempt: number): Promise<void> {
  const program = join(root, "test/server/domains/jobs/e2e/killed-worker-program.ts");
  const command = [join(root, "node_modules/.bin/bun"), program, endpoint()];
  const worker = new KvProcess(scope, { name: "worker", command, input: "pipe" });
  assert.is(await worker.says(/.*\n/, { within: formationMs }), `picture, attempt ${attempt}\n`);
  await worker.kill();
}

scenario("a killed worker's job runs again, and holds up no other queue", async (scope) => {
  const routes: string[] = [];
  const kv = connect(endpoint(), {
    timeout: loadTimeoutMs,
    onRequest: ({ route }) => routes.push(route),
  });
  scope.onEnd(() => kv.close());
  const [resize, mail] = [kv.jobs("resize"), kv.jobs("mail")];
  const begun: string[] = [];
  const released = Promise.withResolvers<void>();
  const handler = async (job: Job): Promise<void> => {
    begun.push(`${job.text()} ${job.attempt}`);
    if (job.text() !== "letter") await released.promise;
  };
  const untilBegun = (count: number) =>
    until(`${count} jobs have begun`, 5_000, () => begun.length >= count);
  const send = (value: string) =>
    Promise.all([untilBegun(begun.length + 1), mail.add(value, { retry: [] })]);
  const stop = new AbortController();
  const options = { concurrency: 2, ttl: "10m", signal: stop.signal } as const;
  const mailing = mail.work(handler, options);
  await send("parcel");

  await resize.add("picture", { retry: [0, 0] });
  for (const attempt of [1, 2]) {
    await killWorkerIn(scope, attempt);
    await send("letter");
  }
  // The last attempt is isolated. It begins while the parcel is in work, and two letters pass before it ends.
  const resizing = resize.work(handler, options);
  await untilBegun(4);
  await send("letter");
  await send("letter");
  assert.equal(begun, ["parcel 1", "letter 1", "letter 1", "picture 3", "letter 1", "letter 1"]);
  // A pause that ends by itself would keep this order. But a client gives a job back before it makes the job wait.
  assert.not.match(routes.join(" "), /\/back\b/, "the client has given a job back");

  released.resolve();
  stop.abort();
  await Promise.all([mailing, resizing]);
  for (const name of ["resize", "mail"]) {
    assert.equal(await kv.jobs(name).count(), { due: 0, later: 0 });
    assert.equal(await kv.jobs(`${name}/failed`).count(), { due: 0, later: 0 });
  }
});

test.run();
