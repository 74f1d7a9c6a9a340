/** Alarms on real processes: failover, a restart of all nodes, a burst, and leaders without the code of the service. */

import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect, type Client } from "../../../../../client/client.ts";
import { callsPrefix } from "../../../../../client/objects/call-rows.ts";
import { serve } from "../../../../../node/service/service.ts";
import { must } from "../../../../../server/base/assert.ts";
import type { Clock } from "../../../../../server/ports.ts";
import { startMembers } from "../../../../node/embedded-nodes.ts";
import { bell } from "../../../../node/service/bell.ts";
import { recordKeyspace, startedServer } from "../../../../node/shards/keyspace-nodes.ts";
import { Cluster, formationMs } from "../../../../e2e/cluster.ts";
import { root } from "../../../../e2e/executable.ts";
import { watchMachine } from "../../../../e2e/machine-stalls.ts";
import { scenario, type Scope, scopedTest } from "../../../../e2e/scope.ts";
import { until } from "../../../../e2e/wait.ts";

const ids = Array.from({ length: 100 }, (_, id) => `${id}`);
const bellOf = (kv: Client, id: string) => kv.remote<typeof bell>("bell", id);
const allHaveRun = (kv: Client, withinMs: number): Promise<unknown> =>
  until("all alarms have run", withinMs, () => hasNoCalls(kv));

/** If a kill has hit a running method, the verdict on that try stays for ten minutes (`guard/trials.ts`). It is no call. */
async function hasNoCalls(kv: Client): Promise<boolean> {
  const prefix = callsPrefix("bell");
  for await (const key of kv.keys({ prefix })) if (!key.startsWith(`${prefix}trial.`)) return false;
  return true;
}

async function start(scope: Scope): Promise<{ cluster: Cluster; kv: Client }> {
  const cluster = await Cluster.prepare(scope);
  for (const node of cluster.nodes) {
    node.program = [join(root, "node_modules/.bin/bun"), join(root, "test/node/service/bell.ts")];
  }
  cluster.startAll();
  await cluster.leader(formationMs);
  // With 100 calls in flight, the time of a call depends on the speed of the machine.
  const endpoints = cluster.nodes.map(({ httpPort }) => `127.0.0.1:${httpPort}`);
  const kv = connect(endpoints, { timeout: "3m" });
  scope.onEnd(() => kv.close());
  return { cluster, kv };
}

scenario(
  "alarms survive the death of the leader and of all nodes, and count once",
  async (scope) => {
    const { cluster, kv } = await start(scope);
    const times = await Promise.all(ids.map((id) => bellOf(kv, id).set("x", 50 * Number(id))));
    const hasRun = (id: string) =>
      until(`alarm ${id} has run`, formationMs, () => bellOf(kv, id).rung("x"));
    await hasRun("5");
    await (await cluster.leader()).kill();
    await hasRun("40");
    await cluster.killAll();
    cluster.startAll();
    await allHaveRun(kv, 2 * formationMs);
    for (const [number, at] of times.entries()) {
      const rung = await bellOf(kv, `${number}`).rung("x");
      assert.ok(rung?.count === 1 && rung.at >= at, `${JSON.stringify(rung)} for ${at}`);
    }
  },
);

scopedTest("10,000 alarms at once cause no election, and other calls go on", async (scope) => {
  const { cluster, kv } = await start(scope);
  const unlessStalled = await watchMachine(scope);
  const termNow = async () => (await (await cluster.leader()).status()).term;
  // On a slow machine, the first alarms run while the last ones are still being set.
  const dueMs = Date.now() + 4_000;
  let isSet = false;
  const setting = ids.map(async (id) => {
    for (let call = 0; call < 5; call++)
      await bellOf(kv, id).setMany(20, Math.max(0, dueMs - Date.now()));
  });
  // If calls had to wait for all due alarms, no call would return between two alarms.
  let [pending, callsAmidAlarms] = [0, 0];
  const calling = until("the last alarm has run", 120_000, async () => {
    const wasSet = isSet;
    await bellOf(kv, "other").setMany(0, 0);
    // A count is expensive, so the counting ends when it has shown enough.
    if (callsAmidAlarms < 3) {
      const before = pending;
      pending = await kv.count({ prefix: callsPrefix("bell") });
      if (pending > 0 && pending < before) callsAmidAlarms += 1;
    }
    return wasSet && hasNoCalls(kv);
  });
  const termWhenSet = Promise.all(setting).then(() => {
    isSet = true;
    return termNow();
  });
  const [term] = await Promise.all([termWhenSet, calling]);
  const later = await termNow();
  await unlessStalled(() => assert.is(later, term));
  assert.is(callsAmidAlarms, 3, "calls of another object return while the alarms run");
  const rings = await Promise.all(ids.map((id) => bellOf(kv, id).rings()));
  assert.equal(new Set(rings), new Set([100]));
});

scenario("a service runs its alarms although a plain node leads", async (scope) => {
  const cluster = await Cluster.prepare(scope);
  for (const id of [1, 2]) cluster.node(id).start();
  const { dataDirectory: dataDir, spec } = cluster;
  let stoppedMs = Infinity;
  const clock = (own: Clock): Clock => ({
    ...own,
    monotonicMs: () => Math.min(stoppedMs, own.monotonicMs()),
  });
  const service = await serve([bell], { id: 3, cluster: spec, dataDir, clock, log() {} });
  scope.onEnd(() => service.stop());
  await until("a plain node leads", formationMs, async () => {
    await service.kv.cluster.transferLeadership(1);
    return (await service.kv.status()).leaderId === 1;
  });
  const own = service.get(bell, "a");
  await own.set("first", 0);
  await allHaveRun(service.kv, formationMs);
  // Only the first alarm waits for the leader. From now on, such a wait would never end.
  stoppedMs = performance.now();
  await own.set("second", 0);
  await until("the second alarm has run", formationMs, () => own.rung("second"));
});

scenario("a service without a replica runs the alarms of plain nodes", async (scope) => {
  const { nodes } = await startMembers(scope, async (own) =>
    own.id === 1
      ? { ...(await serve([bell], { ...own, keyspace: "shop" })), server: null }
      : startedServer(own),
  );
  const [service] = nodes;
  assert.ok(service.server === null);
  await recordKeyspace(must(nodes[2].server, "node 3 is plain"), { name: "shop", on: [[2], [3]] });
  const bells = ids.slice(0, 30).map((id) => service.get(bell, id));
  await until("the keyspace serves", formationMs, async () => (await bells[0]?.rings()) === 0);
  await Promise.all(bells.map((each) => each.set("x", 100)));
  await allHaveRun(service.kv.keyspace("shop"), 25_000);
  for (const each of bells) assert.is(await each.rings(), 1);
  await bells[0]?.set("y", 100);
  await allHaveRun(service.kv.keyspace("shop"), 4_000);
});

test.run();
