/** One real node of three has no room. Its clients go on, in `default` and in a shard, and it can be drained. */

import * as library from "@deno/kv";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../../client/client.ts";
import { openKv } from "../../../client/adapters/deno-kv.ts";
import { runKv } from "../../e2e/https-scene.ts";
import { scenario } from "../../e2e/scope.ts";
import { until } from "../../e2e/wait.ts";
import { fillDisks } from "./full-disk.ts";
import { settleMs } from "./keyspace-nodes.ts";
import { managedNodes } from "./managed-nodes.ts";

scenario("a leader without room is left behind, serves its clients, and returns", async (scope) => {
  const { ask, create, join, portOf, serverOf, type } = await managedNodes(scope);
  await create({ name: "mail", on: [3, 1, 2] });
  await type("transfer 3");
  const endpoint = `http://127.0.0.1:${portOf(3)}`;
  const client = connect([endpoint], { discover: false });
  scope.onEnd(() => client.close());
  const feed = await fetch(`${endpoint}/v1/log?after=0&term=0&name=standby`);
  assert.is(feed.status, 200);
  let hasFeedEnded = false;
  feed.arrayBuffer().catch(() => (hasFeedEnded = true));
  fillDisks(scope, (path) => path.includes("node-3"));
  await until("health names the node", settleMs, async () =>
    /default, mail: the disk of node 3 is almost full, so writes/.test(
      (await ask(1, "GET /v1/health")).text,
    ),
  );
  assert.is((await ask(1, "GET /safez")).status, 503);

  const { replicas } = serverOf(3).shards;
  const groups = [
    [client.keyspace("mail"), async () => replicas.at(1)?.replica?.info.isLeftBehind],
    [client, async () => (await ask(3, "GET /readyz")).text.includes("its disk had no room")],
  ] as const;
  for (const [kv, isLeftBehind] of groups) {
    const lock = await kv.lock("deploy");
    await kv.jobs("out").add("a");
    const job = await kv.jobs("out").take();
    const { revision } = await kv.put("watched", "before");
    const changes = kv.watch({ key: "watched", since: revision })[Symbol.asyncIterator]();
    let hasChanged = false;
    const change = changes.next().finally(() => (hasChanged = true));
    for (const key of "abcd") await kv.put(key, new Uint8Array(500_000));
    await until("the replica is left behind", settleMs, isLeftBehind);
    await kv.put("watched", "after");
    assert.is((await kv.get("watched"))?.text(), "after");
    await until("the watch has moved", settleMs, () => hasChanged);
    assert.is((await change).done, false);
    await changes.return?.();
    assert.ok(job);
    await job.finish();
    assert.not(lock.signal.aborted);
    await lock.release();
  }
  await until("a standby is sent away", settleMs, () => hasFeedEnded);
  const deno = await openKv(library, client);
  await deno.set(["a"], 1);
  assert.is((await deno.get(["a"])).value, 1);
  deno.close();

  const endpoints = [1, 2, 3].map((id) => `127.0.0.1:${portOf(id)}`).join();
  await until("kv health names the disk once", settleMs, async () => {
    const printed = await runKv(scope, ["health", "--endpoints", endpoints], { code: 1 });
    const findings = printed.match(/^(?:problem|warning): .*/gm)?.join("\n") ?? "";
    if (/^problem: keyspaces default, mail: the disk of node 3 .*$/.test(findings)) return true;
    throw new Error(printed);
  });

  const newcomer = await join("add", 4);
  const seen = await until("a later member gets the report of node 3", settleMs, async () => {
    const health = JSON.stringify(await newcomer.server.shards.keyspaces.health());
    return health.includes("default, mail: the disk of node 3 is almost full") && health;
  });
  assert.match(seen, "node 3 has not caught up, because its disk had no room");
  assert.not.match(seen, "is down");
  await until("the node is drained", settleMs, async () =>
    (await type("member drain 3")).includes("node 3 has no replicas"),
  );
  const { text } = await ask(3, "GET /v1/health");
  assert.match(text, "default: the disk of node 3");
  assert.not.match(text, "mail", "the node does not know where that keyspace is now");
  fillDisks(scope, () => false);
  await until("the node has caught up", settleMs, async () => {
    return replicas.count === 0 && (await ask(3, "GET /safez")).status === 200;
  });
});

test.run();
