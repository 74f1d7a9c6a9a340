/** An idle worker whose process is frozen. The checks use order and counts, because times depend on the machine. */

import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../../../../client/client.ts";
import { loadTimeoutMs } from "../../../../faults/form.ts";
import { Cluster, formationMs } from "../../../../e2e/cluster.ts";
import { root } from "../../../../e2e/executable.ts";
import { KvProcess } from "../../../../e2e/process.ts";
import { scenario } from "../../../../e2e/scope.ts";
import { until } from "../../../../e2e/wait.ts";

scenario("the job that is offered to a frozen worker returns with its attempt", async (scope) => {
  const cluster = await Cluster.start(scope, { size: 1 });
  const endpoint = `127.0.0.1:${cluster.node(1).httpPort}`;
  const program = join(root, "test/server/domains/jobs/e2e/killed-worker-program.ts");
  const command = [join(root, "node_modules/.bin/bun"), program, endpoint];
  const worker = new KvProcess(scope, { name: "worker", command, input: "pipe" });
  await until("the worker waits", formationMs, async () => {
    const metrics = await (await fetch(`http://${endpoint}/metrics`)).text();
    return /^kv_watchers\S* 1$/m.test(metrics);
  });
  worker.signal("SIGSTOP");

  const kv = connect(endpoint, { timeout: loadTimeoutMs });
  scope.onEnd(() => kv.close());
  const jobs = kv.jobs("resize");
  const { revision } = await jobs.add("first");
  await jobs.add("second");
  await until("both jobs are due", formationMs, async () => (await jobs.count()).due === 2);
  // Since the first add: one take, the second add, and the return of the job.
  assert.is((await kv.put("mark", "")).revision, revision + 4);

  worker.signal("SIGCONT");
  assert.is(await worker.says(/.*\n/, { within: formationMs }), "first, attempt 1\n");
  await worker.kill();
});

test.run();
