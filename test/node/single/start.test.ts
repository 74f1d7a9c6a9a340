/** `single: true`: its options, its directory, reloads, and the way to a cluster of three. */

import { existsSync, readdirSync, rmSync, symlinkSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../../client/client.ts";
import { object, serve } from "../../../node/service/service.ts";
import { startNode } from "../../../node/start-node.ts";
import { runKv } from "../../e2e/https-scene.ts";
import { freePorts } from "../../e2e/ports.ts";
import { scenario } from "../../e2e/scope.ts";
import { until } from "../../e2e/wait.ts";
import { freeCluster } from "../embedded-nodes.ts";
import { limitMs, rejectsWith, startSingle } from "./single-nodes.ts";

const log = (): void => {};

scenario("each node has a temporary directory of its own, until it stops", async (scope) => {
  const listeners = process.listenerCount("exit");
  const lines: string[] = [];
  const one = await startSingle(scope, { logLevel: "info", log: (line) => void lines.push(line) });
  const other = await startSingle(scope);
  await one.kv.put("a", "1");
  assert.is(await other.kv.get("a"), undefined);
  const directory = dirname(/stores its data in (.*)/.exec(lines.join("\n"))?.[1] ?? "");
  assert.equal(readdirSync(directory), ["node-1"]);
  await one.stop();
  assert.not.ok(existsSync(directory));
  await other.kv.put("a", "2");
  await other.stop();
  assert.is(process.listenerCount("exit"), listeners);
});

scenario("a node replaces the single node of its directory, and keeps the data", async (scope) => {
  const [port] = await freePorts(1);
  const options = { dataDir: scope.temporaryDirectory(), http: `127.0.0.1:${port}` };
  const first = await startSingle(scope, options);
  await first.kv.put("a", "1");
  const [, last] = await Promise.all([startSingle(scope, options), startSingle(scope, options)]);
  await rejectsWith(first.kv.get("a"), "aborted");
  await first.stop();
  const kv = connect(options.http);
  scope.onEnd(() => kv.close());
  assert.is((await kv.get("a"))?.text(), "1");
  await last.stop();
  assert.equal(readdirSync(options.dataDir), ["node-1"]);
});

scenario(
  "an undefined `dataDir` is rejected, because the data would be temporary",
  async (scope) => {
    await rejectsWith(
      startSingle(scope, { dataDir: undefined as never }),
      "`dataDir` is undefined",
    );
    await (await startSingle(scope)).kv.put("a", "1");
  },
);

scenario("a replaced node gets one warning", async (scope) => {
  const lines: string[] = [];
  const options = { log: (line: string) => void lines.push(line) };
  const count = () => lines.filter((line) => line.includes("replaces")).length;
  const stored = { ...options, dataDir: scope.temporaryDirectory() };
  await startSingle(scope, options);
  await (await startSingle(scope, stored)).stop();
  await startSingle(scope, stored);
  assert.is(count(), 0);
  await startSingle(scope, stored);
  await startSingle(scope, stored);
  assert.is(count(), 1);
});

scenario("a node starts over in the deleted directory of a running node", async (scope) => {
  const options = { dataDir: scope.temporaryDirectory(), log };
  await (await startNode({ single: true, ...options })).kv.put("old", "1");
  rmSync(options.dataDir, { recursive: true });
  const next = await startSingle(scope, options);
  assert.is(await next.kv.get("old"), undefined);
  await next.kv.put("new", "2");
  await next.stop();
  assert.is((await (await startSingle(scope, options)).kv.get("new"))?.text(), "2");
});

scenario("options that contradict `single` are rejected by name", async (scope) => {
  const names = "cluster raft bootstrap network follow followKeyspaces followRate discard";
  for (const name of names.split(" "))
    await rejectsWith(startSingle(scope, { [name]: "x" }), `\`${name}\` contradicts \`single\``);
  for (const name of ["plainHttp", "tlsCert", "tlsKey", "tlsClientCa"])
    await rejectsWith(startSingle(scope, { [name]: "x" }), `\`${name}\` needs a port`);
  await rejectsWith(startSingle(scope, { dataDir: ":memory:" }), "remove the option");
  await rejectsWith(startSingle(scope, { dataDir: "" }), "dataDir is empty");
  await rejectsWith(startSingle(scope, { id: 0 }), "id 0 is not a whole number");
  await rejectsWith(startNode({ single: "yes" } as never), "`single` is invalid");
  for (const options of [{ single: false }, undefined, null])
    await rejectsWith(startNode(options as never), "id is missing");
});

scenario("no cluster is made beside the directory of another node", async (scope) => {
  const dataDir = scope.temporaryDirectory();
  await (await startSingle(scope, { dataDir, id: 2 })).stop();
  await rejectsWith(startSingle(scope, { dataDir }), "another node in node-2");
  assert.equal(readdirSync(dataDir), ["node-2"]);
});

scenario("the directory of a standby is rejected", async (scope) => {
  const [follow = "", raft = "", http = ""] = (await freePorts(3)).map(
    (port) => `127.0.0.1:${port}`,
  );
  const source = await startSingle(scope, { http: follow });
  await source.kv.put("a", "1");
  const dataDir = scope.temporaryDirectory();
  const standby = await startNode({ id: 1, dataDir, follow, raft, http, log });
  scope.onEnd(() => standby.stop());
  await until("the copy", limitMs, () => standby.kv.get("a", { level: "local" }));
  await standby.stop();
  await rejectsWith(startSingle(scope, { dataDir }), "belongs to a standby");
});

scenario(
  "the steps of the manual make a cluster of three, which `single` rejects",
  async (scope) => {
    const [dataDir, cluster] = [scope.temporaryDirectory(), await freeCluster()];
    const addressesOf = (id: number) => {
      const [, raft = "", http = ""] = cluster.split(",")[id - 1]?.split(/[=/]/) ?? [];
      return { raft, http };
    };
    const start = async (id: number) => {
      const node = await startNode({ id, cluster, dataDir, log });
      scope.onEnd(() => node.stop());
      return node;
    };
    const single = await startSingle(scope, { dataDir });
    await single.kv.put("a", "1");
    await rejectsWith(single.kv.cluster.add({ id: 2, ...addressesOf(2) }), "instead of `single`");
    await single.stop();
    const local = await startSingle(scope, { dataDir, http: addressesOf(1).http });
    await local.ready();
    await runKv(scope, ["token", "create", "ops", "--admin", "--endpoints", addressesOf(1).http]);
    await local.stop();

    const first = await start(1);
    await rejectsWith(startSingle(scope, { dataDir }), "in use by another node of this process");
    await until("the new addresses of node 1", limitMs, async () => {
      const { members } = await first.kv.cluster.members();
      return members[0]?.raft === addressesOf(1).raft;
    });
    const add = async (id: number) => {
      await first.kv.cluster.add({ id, ...addressesOf(id) });
      const node = await start(id);
      await until(`the vote of node ${id}`, limitMs, async () => {
        await first.kv.cluster.promote(id).catch(() => {});
        const { members } = await first.kv.cluster.members();
        return members[id - 1]?.role === "voter";
      });
      return node;
    };
    const [second, third] = [await add(2), await add(3)];
    const put = await fetch(`http://${addressesOf(3).http}/v1/kv/a`, { method: "PUT", body: "2" });
    assert.is(put.status, 401);
    await first.stop();
    await until("a write without node 1", limitMs, () => second.kv.put("b", "2"));
    assert.is((await third.kv.get("a"))?.text(), "1");

    await rejectsWith(startSingle(scope, { dataDir }), "the members 1, 2, 3");
    rmSync(join(dataDir, "node-1/group-0/members"));
    await rejectsWith(startSingle(scope, { dataDir }), "the members 1, 2, 3");
    const again = await start(1);
    assert.is((await until("node 1 is back", limitMs, () => again.kv.get("b"))).text(), "2");
  },
);

scenario("a replacement ends watches without an error, unlike a stop", async (scope) => {
  const dataDir = scope.temporaryDirectory();
  const counter = object("counter", { n: 0 }, { add: ({ state }) => ++state.n });
  const first = await serve([counter], { single: true, dataDir });
  scope.onEnd(() => first.stop());
  const { revision: since } = await first.kv.put("a", "1");
  const ends = Promise.all([
    first.kv.watch({ key: "a" }).next(),
    first.changes(counter, { since }).next(),
  ]);
  const second = await startSingle(scope, { dataDir });
  assert.equal(
    (await ends).map(({ done }) => done),
    [true, true],
  );
  await rejectsWith(first.kv.watch({ key: "a" }).next(), "aborted");
  await Promise.all([rejectsWith(second.kv.watch({ key: "a" }).next(), "aborted"), second.stop()]);
});

scenario("the error for a locked directory says how processes share a node", async (scope) => {
  const dataDir = scope.temporaryDirectory();
  await startSingle(scope, { dataDir });
  // Under another path, the lock looks like the lock of another process.
  const link = join(scope.temporaryDirectory(), "link");
  symlinkSync(dataDir, link);
  await rejectsWith(startSingle(scope, { dataDir: link }), "use `connect`");
});

scenario("port 0 gives each node a free port, which `url` names", async (scope) => {
  const http = "127.0.0.1:0";
  const service = await serve([], { single: true, http });
  scope.onEnd(() => service.stop());
  for (const { kv, url = "" } of [service, await startSingle(scope, { http })]) {
    await kv.put("url", url);
    using remote = connect(url);
    assert.is((await remote.get("url"))?.text(), url);
  }
  await rejectsWith(startNode({ id: 1, http }), "a port from 1");
});

test.run();
