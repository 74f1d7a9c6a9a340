/** A method that never returns, or ends its process, concerns only its call. The nodes run on Node.js, Bun and Deno. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Client, PendingCall } from "../../../../../client/client.ts";
import { callWrites } from "../../../../../client/objects/call-rows.ts";
import { failureLine } from "../../../../node/service/scripted-objects.ts";
import { formationMs, type Cluster } from "../../../../e2e/cluster.ts";
import { startFaulty as start } from "../../../../e2e/faulty-cluster.ts";
import type { Faulty } from "../../../../e2e/faulty-service.ts";
import { scenario, shared, type Scope } from "../../../../e2e/scope.ts";
import { until } from "../../../../e2e/wait.ts";

const objectOf = (kv: Client, id: string, kind = "faulty") => kv.remote<Faulty>(kind, id);

async function failedCall(kv: Client, kind = "faulty"): Promise<PendingCall | undefined> {
  for await (const call of kv.objects(kind).failed()) return call;
  return undefined;
}

const wholeTime = (kind: string): RegExp =>
  new RegExp(`ERROR +${kind}\\.spin of "${kind}/a" did not return within 3000 ms, so it was ended`);

const common = shared((scope) => start(scope));

/** The nodes of the first tests, each of which has a kind of its own. */
async function sharedNodes(): ReturnType<typeof start> {
  common().cluster.startAll();
  await common().cluster.whole();
  return common();
}

scenario("calls in flight succeed once if their node is killed and stays down", async () => {
  const { cluster, kv, ofEachNode } = await sharedNodes();
  const one = objectOf(kv, "a");
  await one.add();
  const [first] = cluster.nodes;
  first?.process.signal("SIGSTOP");
  const calls = Array.from({ length: 20 }, () => one.add());
  await until("the other nodes serve", formationMs, () => objectOf(ofEachNode[1] ?? kv, "b").add());
  await first?.kill();
  assert.is(new Set(await Promise.all(calls)).size, 20);
  assert.is(await one.count(), 21);
});

scenario("an endless alarm blocks one node once, and is kept as failed", async () => {
  const { kv, countOf } = await sharedNodes();
  await objectOf(kv, "a", "ringing").later("spin");
  let count = 0;
  const failed = await until("the alarm has failed", 60_000, async () => {
    assert.is(await objectOf(kv, "other", "ringing").add(), ++count);
    return failedCall(kv, "ringing");
  });
  assert.equal([failed.name, failed.attempt], ["spin", 2]);
  assert.match(failed.error ?? "", /^ringing\.spin of "ringing\/a" did not return within/);
  assert.is(countOf(wholeTime("ringing")), 1);
  assert.is(await objectOf(kv, "a", "ringing").add(), 1);
});

scenario(
  "an endless call runs on one node, also if it is retried, and a slow one succeeds",
  async () => {
    const { kv, ofEachNode, countOf } = await sharedNodes();
    assert.is(await objectOf(kv, "slow", "retried").spin(900), 100);
    const request = { method: "POST", path: "/v1/objects/retried/a/spin" } as const;
    const retried: Promise<string>[] = [];
    for (const client of ofEachNode) {
      retried.push(failureLine(client.request(request, { idempotencyKey: "the same call" })));
      const named = /node 1 is blocked by retried\.spin of "retried\/a"/;
      await until("the other nodes name the call", formationMs, () => countOf(named) === 2);
    }
    for (const line of await Promise.all(retried))
      assert.match(line, /^internal: retried\.spin of "retried\/a" did not return within 3000 ms/);
    for (const client of ofEachNode) {
      const exit = await failureLine(objectOf(client, "b", "retried").exit());
      assert.match(exit, /^internal: a method has called `exit`/);
    }
    assert.is(countOf(wholeTime("retried")), 1);
    await until(
      "the log names the method",
      formationMs,
      () => countOf(/retried\.exit of "retried\/b": a method has called `exit`/) > 0,
    );
    assert.is(await objectOf(kv, "a", "retried").add(), 1);
  },
);

scenario("slow calls wait while their method loops for another object", async () => {
  const { kv, countOf } = await sharedNodes();
  await objectOf(kv, "a", "slow").later("spin");
  await until("the alarm was ended", 60_000, () => countOf(wholeTime("slow")) > 0);
  await objectOf(kv, "alarm", "slow").later("spin", 900);
  const direct = failureLine(objectOf(kv, "direct", "slow").spin(900));
  await until("the slow alarm has run", 60_000, async () => {
    return (await objectOf(kv, "alarm", "slow").count()) === 100;
  });
  assert.is(countOf(/try \d+ of the alarm "spin" of "slow\/alarm"/), 0);
  assert.is(await direct, "no failure");
});

scenario("other calls are served while hundreds of alarms loop", async (scope) => {
  const { cluster, kv, countOf } = await sharedNodes();
  // These alarms would go on, so no later test uses the shared nodes.
  scope.onEnd(() => cluster.killAll());
  const after = { at: Date.now(), method: "spin", args: [] };
  const writes = Array.from({ length: 300 }, (_, at) =>
    callWrites(
      { kind: "crowd", id: `o${at}`, type: "alarm", name: "spin" },
      { before: null, after },
    ),
  );
  const commits = Array.from({ length: 6 }, (_, at) => writes.slice(50 * at, 50 * at + 50).flat());
  await Promise.all(
    commits.map((part) =>
      kv
        .txn()
        .do(...part)
        .commit(),
    ),
  );
  await until(
    "an alarm was ended",
    60_000,
    () => countOf(/crowd\.spin .*look for an endless loop/) > 0,
  );
  for (let count = 1; count <= 20; count++)
    assert.is(await objectOf(kv, "other", "crowd").add(), count);
});

scenario("with the variables, an end or a call of `exit` ends the process", async (scope) => {
  const variables = ["KV_AFTER_METHOD_TIMEOUT=exit", "KV_EXIT_IN_METHOD=allow"];
  const { cluster, ofEachNode } = await start(scope, "default", () => variables);
  const line = await failureLine(objectOf(ofEachNode[0] as Client, "a").spin());
  assert.match(line, /^internal: faulty\.spin of "faulty\/a" did not return/);
  assert.is((await cluster.node(1).process.endsWithin(formationMs)).code, 1);
  void failureLine(objectOf(ofEachNode[1] as Client, "b").exit());
  assert.is((await cluster.node(2).process.endsWithin(formationMs)).code, 7);
});

/** Restarts each node that has died. Returns a function that counts the deaths. */
function supervise(scope: Scope, cluster: Cluster): () => number {
  let deaths = 0;
  const supervisor = setInterval(() => {
    for (const node of cluster.nodes.filter(({ isRunning }) => !isRunning)) {
      deaths++;
      node.start();
    }
  }, 50);
  scope.onEnd(() => clearInterval(supervisor));
  return () => deaths;
}

scenario("a direct call that kills its process fails after two deaths", async (scope) => {
  const { cluster, kv } = await start(scope);
  const deaths = supervise(scope, cluster);
  // The next call gets a connection that was used before, so its end looks like that of a stale one.
  await objectOf(kv, "a").count();
  const line = await failureLine(objectOf(kv, "a").die());
  assert.is(line, 'internal: the process has ended while faulty.die of "faulty/a" ran');
  await cluster.whole();
  assert.is(await objectOf(kv, "a").add(), 1);
  assert.ok(deaths() <= 2, `${deaths()} deaths`);
});

scenario("a relayed call that kills its process is not carried to every node", async (scope) => {
  const { cluster, ofEachNode } = await start(scope, "bank");
  const deaths = supervise(scope, cluster);
  // At most one of the three nodes runs the call itself.
  for (const [at, kv] of ofEachNode.slice(0, 2).entries()) {
    await until("the keyspace serves", formationMs, () => objectOf(kv, "a").add());
    const before = deaths();
    const line = await failureLine(objectOf(kv, `${at}`).die());
    assert.match(line, /^internal: the process has ended while faulty\.die/);
    await cluster.whole();
    assert.ok(deaths() - before <= 2, `${deaths() - before} deaths`);
  }
});

scenario("an alarm that kills its process uses up its tries", async (scope) => {
  const { cluster, kv, countOf } = await start(scope);
  const deaths = supervise(scope, cluster);
  await objectOf(kv, "a").later("die");
  const failed = await until("the alarm has failed", 4 * formationMs, () => failedCall(kv));
  const error = 'the process has ended while faulty.die of "faulty/a" ran';
  assert.equal([failed.attempt, failed.error], [2, error]);
  assert.ok(countOf(/ERROR +the last process has ended while faulty\.die of "faulty\/a" ran/) > 0);
  await cluster.whole();
  assert.is(await objectOf(kv, "a").add(), 1);
  assert.ok(deaths() >= 2 && deaths() <= 3, `${deaths()} deaths`);
});

test.run();
