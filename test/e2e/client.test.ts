/** The client library against real nodes: it finds the leader, loses no write, and can be ended. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { kvErrorOf } from "../client/errors.ts";
import { promised } from "../faults/form.ts";
import { nodeOrigin, nodeOrigins, observedClient } from "./client-scene.ts";
import { Cluster, electionMs } from "./cluster.ts";
import { freePorts } from "./ports.ts";
import { scenario } from "./scope.ts";
import { pauseFor, until } from "./wait.ts";

/** Between two writes of a test. Without it, one program would keep all nodes busy. */
const pauseMs = 5;

scenario("no write is lost or left in doubt while leaders are killed", async (scope) => {
  const cluster = await Cluster.start(scope);
  const { kv } = observedClient(scope, nodeOrigins(cluster.nodes));
  const acknowledged = new Map<string, number>();
  let counted = 0;
  const over = new AbortController();
  const writer = async (): Promise<void> => {
    for (let nth = 0; !over.signal.aborted; nth++) {
      const { revision } = await kv.put(`key-${nth}`, String(nth));
      acknowledged.set(`key-${nth}`, revision);
      // A write that is done twice counts twice.
      await kv.incr("writes");
      counted++;
      await pauseFor(pauseMs);
    }
  };
  const writing = writer();
  for (let kills = 0; kills < 2; kills++) {
    const goal = acknowledged.size + 20;
    await until("more writes", electionMs, () => acknowledged.size >= goal);
    const leader = await cluster.leader();
    await leader.kill();
    const after = acknowledged.size + 20;
    await until(
      "writes without the old leader",
      promised(2 * electionMs),
      () => acknowledged.size >= after,
    );
    leader.start();
    await cluster.whole();
  }
  over.abort();
  await writing;
  assert.is((await kv.get("writes"))?.text(), String(counted));
  for (const [key, revision] of acknowledged) assert.is((await kv.get(key))?.revision, revision);
});

scenario("one endpoint is enough to find the others and the leader", async (scope) => {
  const cluster = await Cluster.start(scope);
  const [follower] = await cluster.followers();
  assert.ok(follower);
  const { kv, asked } = observedClient(scope, [nodeOrigin(follower)]);
  await kv.put("k", "v");
  const leader = await cluster.leader();
  await until("the leader is asked itself", electionMs, async () => {
    await kv.put("k", "v");
    return asked.at(-1) === nodeOrigin(leader);
  });
  await follower.kill();
  await kv.put("k", "w");
  assert.is((await kv.get("k"))?.text(), "w");
});

scenario("where nobody listens it says so, and that nothing was applied", async (scope) => {
  const [port = 0] = await freePorts(1);
  const { kv } = observedClient(scope, [`127.0.0.1:${port}`], 2_000);
  const error = await kvErrorOf(kv.put("k", "v"));
  assert.equal([error.code, error.status], ["unreachable", null]);
  assert.is(error.outcome, "not_applied");
});

scenario("a signal ends a call, and close() ends them all", async (scope) => {
  const cluster = await Cluster.start(scope, { size: 1 });
  const { kv } = observedClient(scope, nodeOrigins(cluster.nodes));
  await kv.put("k", "v");
  cluster.node(1).process.signal("SIGSTOP");
  scope.onEnd(() => cluster.node(1).process.signal("SIGCONT"));
  const controller = new AbortController();
  const stopped = kvErrorOf(kv.put("k", "w", { signal: controller.signal }));
  controller.abort();
  const error = await stopped;
  assert.is(error.code, "aborted");
  assert.ok(error.cause instanceof Error);
  const left = kvErrorOf(kv.get("k"));
  kv.close();
  assert.is((await left).code, "aborted");
  assert.is((await kvErrorOf(kv.put("k", "x"))).code, "aborted");
});

test.run();
