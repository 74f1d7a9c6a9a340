/** An orderly stop of the leader hands over: with exit code 0, and without loss. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { promised } from "../faults/form.ts";
import { Cluster, electionMs } from "./cluster.ts";
import { CheckedLoad } from "./load.ts";
import { scenario } from "./scope.ts";
import { sharedCluster } from "./shared-cluster.ts";
import { until } from "./wait.ts";

const wholeCluster = sharedCluster();

scenario("the leader is stopped by signal again and again under load", async (scope) => {
  const cluster = await wholeCluster();
  const load = CheckedLoad.start(cluster);
  scope.onEnd(() => load.stop());
  await load.progresses(50, 10_000);
  for (const signal of ["SIGTERM", "SIGINT", "SIGTERM"] as const) {
    const leader = await cluster.leader();
    const { term } = await leader.status();
    const others = cluster.nodes.filter((node) => node !== leader);
    const stopped = leader.stop(signal);
    const next = await until("a successor", promised(electionMs), async () => {
      const states = await Promise.all(others.map((node) => node.status()));
      const state = states.find(({ role, term: now }) => role === "leader" && now > term);
      return state && cluster.node(state.nodeId);
    });
    await next.mustPut("successor", signal, electionMs);
    await stopped;
    await load.progresses(20, electionMs);
    leader.start();
    await cluster.whole();
  }
  await load.stop();
  await load.verify();
  await cluster.assertSameState();
  console.log(load.summary());

  // The last node cannot win a pre-vote, so only a transfer of the leadership raises its term.
  const [killed] = await cluster.followers();
  await killed?.kill();
  const leader = await cluster.leader();
  await leader.mustPut("successor", "last");
  const [last] = await cluster.followers();
  assert.ok(last);
  const { term } = await last.status();
  await leader.stop();
  await until(
    "the leader has handed over",
    electionMs,
    async () => (await last.status()).term > term,
  );
});

scenario("writes that the stopping leader has taken are answered", async () => {
  const cluster = await wholeCluster();
  const leader = await cluster.leader();
  const writes = Array.from({ length: 50 }, (_, count) => leader.put(`last/${count}`, "x"));
  // The first answer shows that the node has taken the others up too.
  await Promise.race(writes);
  const [answers] = await Promise.all([Promise.allSettled(writes), leader.stop()]);
  const acknowledged: number[] = [];
  answers.forEach((answer, count) => {
    if (answer.status === "fulfilled" && answer.value.status === 201) acknowledged.push(count);
  });
  assert.ok(acknowledged.length > 0);
  const reader = await cluster.leader();
  for (const count of acknowledged) {
    assert.is((await reader.get(`last/${count}`)).text, "x");
  }
});

scenario("all three stopped at once end with 0 and come back with everything", async () => {
  const cluster = await wholeCluster();
  await cluster.node(1).mustPut("kept", "value");
  await Promise.all(cluster.nodes.map((node) => node.stop()));
  cluster.startAll();
  await cluster.whole();
  for (const node of cluster.nodes) assert.is((await node.get("kept")).text, "value");
});

scenario("a node that waits for its first cluster stops in order too", async (scope) => {
  const cluster = await Cluster.prepare(scope);
  const node = cluster.node(2);
  node.start();
  await until("it is live", 5_000, async () => (await node.ask("GET", "/livez")).status === 200);
  await node.stop();
});

test.run();
