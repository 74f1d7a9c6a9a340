/** kill -9 of all three nodes at once, under load: they come back by themselves with everything. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { isLongForm } from "../faults/form.ts";
import { electionMs } from "./cluster.ts";
import { CheckedLoad } from "./load.ts";
import { scenario } from "./scope.ts";
import { sharedCluster } from "./shared-cluster.ts";
import { until } from "./wait.ts";

const cycles = isLongForm ? 5 : 2;

const wholeCluster = sharedCluster();

scenario(`all nodes are killed ${cycles} times under load`, async (scope) => {
  const cluster = await wholeCluster();
  const load = CheckedLoad.start(cluster, { prefix: "all" });
  scope.onEnd(() => load.stop());
  for (let cycle = 0; cycle < cycles; cycle++) {
    await load.progresses(100, 15_000);
    await cluster.killAll();
    cluster.startAll();
    const leader = await cluster.whole();
    await leader.mustPut("cycle", String(cycle), electionMs);
  }
  await load.progresses(50, electionMs);
  await load.stop();
  await load.verify();
  await cluster.assertSameState();
  console.log(load.summary());
});

scenario("a follower killed again and again under load catches up each time", async (scope) => {
  const cluster = await wholeCluster();
  const load = CheckedLoad.start(cluster, { prefix: "follower" });
  scope.onEnd(() => load.stop());
  for (let cycle = 0; cycle < cycles; cycle++) {
    const [victim] = await cluster.followers();
    await victim?.kill();
    await load.progresses(50, electionMs);
    victim?.start();
    await cluster.whole();
  }
  await load.stop();
  await load.verify();
  await cluster.assertSameState();
});

scenario("a GET while a node replays its log waits or is refused, and is never old", async () => {
  const cluster = await wholeCluster();
  const leader = await cluster.leader();
  const [restarted] = await cluster.followers();
  assert.ok(restarted);
  for (let cycle = 0; cycle < cycles; cycle++) {
    const keys = Array.from({ length: 300 }, (_, i) => `key-${i}`);
    await Promise.all(keys.map((key) => leader.mustPut(key, `of ${cycle}`)));
    await restarted.kill();
    await leader.mustPut("clock", `at ${cycle}`);
    restarted.start();
    const answers: string[] = [];
    await until("a GET is answered", electionMs, async () => {
      const { status, text } = await restarted.get("clock");
      answers.push(status === 503 ? "refused" : `${status} ${text}`);
      return status === 200;
    });
    const given = answers.filter((answer) => answer !== "refused");
    assert.equal(given, [`200 at ${cycle}`]);
  }
});

test.run();
