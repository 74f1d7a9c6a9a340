/** Watching real nodes with `kv watch`, and while they stop and restart. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect as kvConnect, KvError } from "../../client/client.ts";
import { Cluster, electionMs, type ClusterNode } from "./cluster.ts";
import { commandLineOf } from "./executable.ts";
import { createKeyspaceAt } from "./keyspaces.ts";
import { KvProcess } from "./process.ts";
import { scenario } from "./scope.ts";
import { until } from "./wait.ts";
import { watchersOf } from "./watchers.ts";

scenario("kv watch prints a line for each change, and ends with 0", async (scope) => {
  const cluster = await Cluster.start(scope, { size: 1 });
  const node = await cluster.leader();
  const endpoint = `127.0.0.1:${node.httpPort}`;
  const watch = new KvProcess(scope, {
    name: "kv watch",
    command: [...commandLineOf("executable"), "watch", "a/", "--endpoints", endpoint],
  });
  const revisions: number[] = [];
  await until("a change is seen", 10_000, async () => {
    revisions.push(await node.mustPut("a/1", "one"));
    return revisions.some((revision) => watch.stdout.includes(`${revision} put a/1 = one\n`));
  });
  await node.put("b", "no");
  const { revision } = (await node.ask("DELETE", "/v1/kv/a%2F1")).json();
  await until("the delete is seen", 5_000, () =>
    watch.stdout.includes(`${String(revision)} delete a/1\n`),
  );
  assert.not.match(watch.stdout, "no");
  watch.signal("SIGINT");
  assert.equal(await watch.endsWithin(2_000), { code: 0, signal: null });
});

scenario("a node that stops sends its watchers elsewhere", async (scope) => {
  const cluster = await Cluster.start(scope);
  const [follower] = await cluster.followers();
  assert.ok(follower);
  const since = await follower.mustPut("begin", "");
  const first = cluster.nodes.indexOf(follower);
  const watcher = watchersOf(cluster, 3, since)[first];
  assert.ok(watcher);
  scope.onEnd(() => watcher.stop());
  const early = await follower.mustPut("w/1", "1");
  await until("it watches", electionMs, () => watcher.revision >= early);
  await follower.stop();
  const late = await (await cluster.leader()).mustPut("w/2", "2");
  await until("it watches elsewhere", electionMs, () => watcher.revision >= late);
  assert.equal(watcher.lines, [`${early} put w/1=1`, `${late} put w/2=2`]);
});

/** As an `EventSource` that comes back: what it is given behind the last id it has seen. */
async function eventsAfter(node: ClusterNode, id: number, count: number): Promise<string[]> {
  const address = `http://127.0.0.1:${node.httpPort}/v1/watch?prefix=w/`;
  const headers = { "Last-Event-ID": String(id) };
  const response = await fetch(address, { headers });
  assert.is(response.status, 200);
  const decoder = new TextDecoder();
  let text = "";
  for await (const chunk of response.body ?? []) {
    text += decoder.decode(chunk, { stream: true });
    const seen = [...text.matchAll(/^id: (\d+)\nevent: put\ndata: .*"key":"(.*?)"/gm)];
    if (seen.length >= count) return seen.map(([, revision, key]) => `${revision} ${key}`);
  }
  throw new Error("the stream has ended");
}

scenario(
  "without a history on disk, a watcher misses nothing after an orderly restart",
  async (scope) => {
    const cluster = await Cluster.start(scope, { size: 1, flags: ["--history", "off"] });
    const node = await cluster.leader();
    const since = await node.mustPut("begin", "");
    const kv = kvConnect(`127.0.0.1:${node.httpPort}`);
    scope.onEnd(() => kv.close());
    const written: string[] = [];
    const seen: string[] = [];
    const watching = (async () => {
      for await (const { revision, key } of kv.watch({ prefix: "w/", since })) {
        seen.push(`${revision} ${key}`);
      }
    })().catch((error: unknown) => error);
    const write = async (key: string): Promise<number> => {
      const revision = await node.mustPut(key, "");
      written.push(`${revision} ${key}`);
      return revision;
    };
    await write("w/1");
    const between = await write("w/2");
    await write("w/3");
    assert.equal(await node.stop(), { code: 0, signal: null });
    node.start();
    await cluster.leader();
    await write("w/4");
    await until("the client has seen all", electionMs, () => seen.length >= written.length);
    assert.equal(seen, written);
    assert.equal(await eventsAfter(node, between, 2), written.slice(2));
    // What it has not written down itself, it does not make up.
    await node.kill();
    node.start();
    await cluster.leader();
    const gone = await node.ask("GET", `/v1/watch?since=${since}`);
    assert.is(gone.status, 410);
    kv.close();
    assert.ok(KvError.is(await watching, "aborted"));
  },
);

/** The response to an `EventSource`: its status, and the id of its first event. */
async function firstEvent(node: ClusterNode, path: string, lastId?: string) {
  const headers = { accept: "text/event-stream", ...(lastId && { "last-event-id": lastId }) };
  const response = await fetch(`http://127.0.0.1:${node.httpPort}${path}`, { headers });
  let text = "";
  for await (const chunk of response.body?.pipeThrough(new TextDecoderStream()) ?? []) {
    text += chunk;
    if (/^id: .*\n/m.test(text)) break;
  }
  return { status: response.status, id: /^id: (.*)/m.exec(text)?.[1] ?? "" };
}

scenario("an EventSource resumes after a restart, and not in a new cluster", async (scope) => {
  const cluster = await Cluster.start(scope, { size: 1 });
  const node = cluster.node(1);
  const paths = ["/v1/watch?", "/keyspaces/one/v1/watch?", "/keyspaces/two/v1/watch?"];
  const createKeyspaces = async (): Promise<void> => {
    await createKeyspaceAt(node, { name: "one", replicas: 1 });
    await createKeyspaceAt(node, { name: "two", replicas: 1, shards: 2 });
  };
  const eventAt = (path: string, lastId?: string) =>
    until("the node serves the watch", electionMs, async () => {
      const event = await firstEvent(node, path, lastId);
      return event.status !== 503 && (event.status !== 200 || event.id !== "") && event;
    });
  await createKeyspaces();
  const ids = await Promise.all(paths.map(async (path) => (await eventAt(path)).id));
  const assertResumes = async (status: number): Promise<void> => {
    for (const [at, path] of paths.entries()) {
      assert.is((await eventAt(path, ids[at])).status, status, path);
      assert.is((await eventAt(`${path}since=${ids[at]}`)).status, status, path);
    }
  };
  await node.stop();
  node.start();
  await cluster.leader();
  await assertResumes(200);

  await node.stop();
  node.wipe();
  node.start();
  await cluster.leader();
  await createKeyspaces();
  // The new cluster passes the revision of the id.
  while ((await node.mustPut("k", "v")) <= Number.parseInt(ids[0] ?? ""));
  await assertResumes(421);
});

test.run();
