/** Calls and commands that wait, while a node is frozen and while another cluster takes over the addresses. */

import * as library from "@deno/kv";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { openKv } from "../../client/adapters/deno-kv.ts";
import { connect, type ConnectOptions } from "../../client/client.ts";
import { kvErrorOf } from "../client/errors.ts";
import { promised } from "../faults/form.ts";
import { Cluster, formationMs, type ClusterNode } from "./cluster.ts";
import { commandLineOf } from "./executable.ts";
import { KvProcess } from "./process.ts";
import { scenario, type Scope } from "./scope.ts";
import { until } from "./wait.ts";

const addressOf = ({ httpPort }: ClusterNode): string => `127.0.0.1:${httpPort}`;

function clientOf(scope: Scope, nodes: readonly ClusterNode[], options: ConnectOptions = {}) {
  const kv = connect(nodes.map(addressOf), options);
  scope.onEnd(() => kv.close());
  return kv;
}

scenario("waits leave a frozen leader", async (scope) => {
  const cluster = await Cluster.start(scope);
  const [leader, followers] = [await cluster.leader(), await cluster.followers()];
  const other = clientOf(scope, followers, { discover: false, timeout: "30s" });
  // Without probes, no request would end before the test does.
  const options = { timeout: "10m", signal: AbortSignal.timeout(60_000) };
  const statuses = new Set<number | null>();
  const kv = clientOf(scope, [leader, ...followers], {
    ...options,
    onRequest: ({ status }) => void statuses.add(status),
  });
  const held = await other.lock("l", { ttl: "1m" });
  const mirror = await kv.mirror({ prefix: "k" });
  const changed = kv.get("k", { wait: "1h" });
  const taken = kv.jobs("q").take({ wait: "1h" });
  const locked = kv.lock("l", { ttl: "1m" });
  const lock = async (name = "l") => (await leader.ask("GET", `/v1/locks/${name}`)).json();
  await until("the lock has a waiter", formationMs, async () => (await lock())["waiting"] === 1);
  await until("the read has its revision", formationMs, () => statuses.has(304));

  const heldForCommand = await other.lock("c", { ttl: "1m" });
  const endpoints = [leader, ...followers].map(addressOf).join();
  const words = ["lock", "acquire", "c", "--wait", "1h", "--endpoints", endpoints];
  const command = new KvProcess(scope, {
    name: "kv lock",
    command: [...commandLineOf("executable"), ...words],
  });
  await until("the command waits", formationMs, async () => (await lock("c"))["waiting"] === 1);

  leader.process.signal("SIGSTOP");
  const { revision } = await other.put("k", "new");
  await other.jobs("q").add("job");
  await held.release();
  await mirror.reached(revision);
  assert.equal([(await changed)?.text(), (await taken)?.text()], ["new", "job"]);
  const { token } = await locked;
  await heldForCommand.release();
  assert.is((await command.endsWithin(promised(60_000))).code, 0);

  leader.process.signal("SIGCONT");
  await cluster.whole();
  assert.equal(
    (await lock())["holder"],
    { token, lease: token },
    "the thawed node leaves the lock alone",
  );
});

scenario("a mirror, a watch, a lock and Deno KV notice another cluster", async (scope) => {
  const cluster = await Cluster.start(scope, { size: 1 });
  const node = cluster.node(1);
  await node.mustPut("f/old", "1");
  const after = await node.mustPut("f/mode", "old");
  const db = await openKv(
    library,
    clientOf(scope, [node], { signal: AbortSignal.timeout(60_000) }),
  );
  const stored = await db.set(["mode"], "old");
  const events = db.watch([["mode"]]).getReader();
  await events.read();
  const users = await Promise.all(
    [true, false].map(async (discover) => {
      const kv = clientOf(scope, [node], { discover, signal: AbortSignal.timeout(60_000) });
      const mirror = await kv.mirror({ prefix: "f/" });
      const told: string[] = [];
      mirror.subscribe((changes) => told.push(...changes.map(({ type, key }) => `${type} ${key}`)));
      const watch = kv.watch({ prefix: "f/", since: after - 1 });
      await watch.next();
      const lock = await kv.lock(`lock of ${discover}`, { ttl: "1h" });
      return { mirror, told, lock, ended: kvErrorOf(watch.next()) };
    }),
  );

  // The new cluster gets its revisions before any client can reach it.
  const twin = await Cluster.start(scope, { size: 1 });
  await twin.node(1).mustPut("other", "1");
  assert.is(await twin.node(1).mustPut("f/mode", "new"), after);
  const twinKv = clientOf(scope, twin.nodes);
  assert.equal(await (await openKv(library, twinKv)).set(["mode"], "new"), stored);
  const locks = await Promise.all(
    [true, false].map((discover) => twinKv.lock(`lock of ${discover}`, { ttl: "1h" })),
  );
  for (let n = 0; n < 30; n++) await twinKv.put(`g/${n}`, "1");
  await Promise.all([cluster.killAll(), twin.stopAll()]);
  cluster.dataDirectory = twin.dataDirectory;
  node.start();

  assert.is((await events.read()).value?.[0].value, "new");
  assert.is((await db.get(["mode"])).value, "new");
  for (const { mirror, told, lock, ended } of users) {
    assert.is((await ended).code, "compacted");
    await until("the mirror is new", formationMs, () => mirror.get("f/mode")?.text() === "new");
    assert.equal([mirror.keys(), told], [["f/mode"], ["delete f/old", "put f/mode"]]);
    await lock.release();
  }
  const listed = (await node.ask("GET", "/v1/locks")).json()["locks"] as unknown[];
  assert.is(listed.length, locks.length, "no lock of the new cluster is released");
});

test.run();
