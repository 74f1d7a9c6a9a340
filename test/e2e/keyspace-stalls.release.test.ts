/** The routes of keyspaces with callers that stall, leave or repeat, and with a frozen node. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { patience, promised } from "../faults/form.ts";
import { Cluster, type ClusterNode } from "./cluster.ts";
import { keyspacesAt } from "./keyspaces.ts";
import { joinMs, kvOutput } from "./members-scene.ts";
import { scenario, type Scope } from "./scope.ts";
import { inTime, until } from "./wait.ts";

/** The keyspace `solo` is larger than the buffers of a connection. Only `holder` has it, so `asked` relays. */
async function withSolo(scope: Scope) {
  const cluster = await Cluster.start(scope);
  await kvOutput(scope, cluster.nodes, "keyspace", "create", "solo", "--replicas", "1");
  const id = (await keyspacesAt(cluster.node(1)))[0]?.nodes[0] ?? 0;
  const [holder, asked] = [cluster.node(id), cluster.node((id % 3) + 1)];
  const body = new Uint8Array(1 << 20);
  for (let at = 0; at < 24; at++)
    assert.is((await holder.ask("PUT", `/keyspaces/solo/v1/kv/${at}`, { body })).status, 201);
  const leaving = new AbortController();
  scope.onEnd(() => leaving.abort());
  /** Reads only the head of the answer. */
  const open = async (path: string): Promise<Response> => {
    const answer = await fetch(`http://127.0.0.1:${asked.httpPort}${path}`, leaving);
    assert.is(answer.status, 200);
    return answer;
  };
  return { asked, cluster, holder, leaving, open };
}

const post = (node: ClusterNode, path: string, json: object) =>
  node.ask("POST", path, {
    headers: { "Content-Type": "application/json" },
    body: JSON.stringify(json),
  });

scenario("stalled readers delay no request, and free the backup when they leave", async (scope) => {
  const { asked, cluster, leaving, open } = await withSolo(scope);
  await Promise.all(["/v1/backup", "/keyspaces/solo/v1/watch?since=0"].map(open));
  assert.is((await asked.ask("PUT", "/keyspaces/solo/v1/kv/k", { body: "v" })).status, 201);
  const repeats = Array.from({ length: 30 }, (_, at) => cluster.node((at % 3) + 1));
  const created = await Promise.all(repeats.map((at) => post(at, "/v1/keyspaces", { name: "a" })));
  assert.is(created.filter(({ status }) => status !== 409).length, 1);
  const planned = await Promise.all(repeats.map((at) => post(at, "/v1/rebalance", {})));
  assert.equal(new Set(planned.map(({ status }) => status)), new Set([200]));
  leaving.abort();
  const again = await asked.ask("GET", "/v1/backup?keyspace=solo", {
    timeoutMs: patience * joinMs,
  });
  assert.ok(again.body.length > 24 << 20, `status ${again.status}`);
});

scenario("every request that needs a frozen node ends, and says so", async (scope) => {
  const { asked, holder, open } = await withSolo(scope);
  const [download, watch] = [await open("/v1/backup"), await open("/keyspaces/solo/v1/watch")];
  holder.process.signal("SIGSTOP");
  const ended = Promise.allSettled([download.arrayBuffer(), watch.text()]);
  const [put, restore] = await Promise.all([
    asked.ask("PUT", "/keyspaces/solo/v1/kv/k", { body: "v" }),
    post(asked, "/v1/keyspaces/solo/restore", { fromNode: holder.id, force: true }),
  ]);
  for (const { status, text } of [put, restore])
    assert.match(`${status} ${text}`, /^[45]\d\d .*"outcome":"(?:unknown|not_applied)"/);
  const [downloaded] = await inTime("the streams end", promised(joinMs), ended);
  assert.is(downloaded.status, "rejected", "a part of an archive must not look whole");
  await until("the backup names the keyspace", joinMs, async () =>
    /shard 0 of keyspace solo failed/.test((await asked.ask("GET", "/v1/backup")).text),
  );
  // A silent node only reports late until the other nodes have closed their connections to it.
  await until("the shard has no majority", joinMs, async () =>
    (await asked.ask("GET", "/v1/keyspaces/solo")).text.includes('"hasMajority":false'),
  );
  assert.is((await asked.ask("PUT", `/v1/members/${holder.id}/drain`)).status, 200);
  assert.match((await asked.ask("GET", "/v1/moves")).text, "it has no majority");

  holder.process.signal("SIGCONT");
  await until(
    "the move ends",
    joinMs,
    async () => (await keyspacesAt(asked))[0]?.state === "ready",
  );
  assert.is((await asked.ask("GET", "/keyspaces/solo/v1/kv/23")).body.length, 1 << 20);
});

test.run();
