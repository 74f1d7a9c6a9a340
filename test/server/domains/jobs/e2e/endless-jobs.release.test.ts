/** A handler that never returns blocks only its node. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Client } from "../../../../../client/client.ts";
import { formationMs } from "../../../../e2e/cluster.ts";
import { runtimes, startFaulty } from "../../../../e2e/faulty-cluster.ts";
import { scenario } from "../../../../e2e/scope.ts";
import { until } from "../../../../e2e/wait.ts";

for (const [first, [runtime]] of runtimes.entries()) {
  scenario(`an endless job on ${runtime} blocks one node, and all logs name it`, async (scope) => {
    const { cluster, ofEachNode, countOf } = await startFaulty(scope, "default", (at) => [
      `FAULTY_WORKER=${at === first ? "first" : "later"}`,
      // With a secret, notices use TLS.
      "KV_SECRET=the-secret-of-this-cluster",
      "KV_OPEN=1",
    ]);
    const kv = ofEachNode[(first + 1) % 3] as Client;
    const runsOf = async (name: string) => Number((await kv.get(`begun/${name}`))?.text() ?? 0);
    await until("all are ready", formationMs, () => countOf(/the service is ready/) === 3);
    await kv.jobs("mail").add("beside");
    await until("the first job runs", formationMs, async () => (await runsOf("beside")) > 0);
    const { id } = await kv.jobs("mail").add("endless");
    const named = /is blocked (?:by|while it runs) the job \w+ of the queue "mail"/;
    await until("each log names the job", formationMs, () => countOf(named) >= 3);
    for (const [at, node] of cluster.nodes.entries())
      if (at !== first) node.process.signal("SIGUSR2");
    const tokens = new Set<string>();
    await until("the other workers have given the job back", 60_000, async () => {
      for await (const key of kv.keys({ prefix: "mail/due/" }))
        if (key.endsWith(`-${id}`)) tokens.add(key);
      return tokens.size > 2;
    });
    await kv.jobs("mail").add("later");
    // Bun cannot tell which handler has continued, so there the job beside the endless one waits for the restart.
    await until("the other jobs run", 60_000, async () => {
      return (await runsOf("later")) > 0 && (runtime === "bun" || (await runsOf("beside")) > 1);
    });
    assert.is(await runsOf("endless"), 1);
    await until("health names the node", formationMs, async () => {
      const { bytes } = await kv.request({ method: "GET", path: "/v1/health" });
      return new TextDecoder()
        .decode(bytes)
        .includes(`node ${first + 1} is blocked by its program`);
    });
    await cluster.node(first + 1).kill();
  });
}

test.run();
