/** kill -9 of the leader under load, again and again: nothing acknowledged is missing. */

import { test } from "uvu";
import { isLongForm, promised } from "../faults/form.ts";
import { Cluster, electionMs } from "./cluster.ts";
import { CheckedLoad } from "./load.ts";
import { scenario } from "./scope.ts";

const cycles = isLongForm ? 20 : 5;

scenario(`the leader is killed ${cycles} times under load`, async (scope) => {
  const cluster = await Cluster.start(scope);
  const load = CheckedLoad.start(cluster);
  scope.onEnd(() => load.stop());
  await load.progresses(50, 10_000);
  for (let cycle = 0; cycle < cycles; cycle++) {
    const victim = await cluster.leader();
    await victim.kill();
    const next = await cluster.leader(promised(electionMs));
    await next.mustPut("cycle", String(cycle));
    victim.start();
    await cluster.whole();
    await load.progresses(20, electionMs);
  }
  await load.stop();
  await load.verify();
  await cluster.assertSameState();
  console.log(load.summary());
});

test.run();
