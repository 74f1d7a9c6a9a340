/** Streams with tokens, quotas and relays. Each shard has one replica, so two of three nodes relay its requests. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { EventReader } from "../event-reader.ts";
import { Cluster, type ClusterNode } from "../../../../e2e/cluster.ts";
import { commandLineOf } from "../../../../e2e/executable.ts";
import { createKeyspaceAt } from "../../../../e2e/keyspaces.ts";
import { KvProcess } from "../../../../e2e/process.ts";
import { scenario, shared } from "../../../../e2e/scope.ts";
import { throughout, until } from "../../../../e2e/wait.ts";
import { asText, metricAt, sendJson, urlAt, waitMs } from "./scene.ts";

const cluster = shared(async (scope) => {
  const started = await Cluster.start(scope, { flags: ["--audit", "all", "--history", "off"] });
  const admin = { name: "admin", rights: { admin: true } };
  started.token = String((await sendJson(started.node(1), "POST /v1/tokens", admin))["token"]);
  await createKeyspaceAt(started.node(1), { name: "shop", shards: 2, replicas: 1 });
  return started;
});

const inShop = (name: string): string => `/keyspaces/shop/v1/stream/${name}`;
const bearer = (token: unknown) => ({ authorization: `Bearer ${String(token)}` });

const follow = async (node: ClusterNode, path: string, token: unknown = cluster().token) =>
  new EventReader(
    await fetch(urlAt(node, `${path}?offset=-1&live=sse`), { headers: bearer(token) }),
  );

async function watchersBecome(count: number): Promise<void> {
  await until(`${count} watchers`, waitMs, async () => {
    const counts = await Promise.all(cluster().nodes.map((node) => metricAt(node, "kv_watchers")));
    return counts.reduce((sum, each) => sum + each) === count;
  });
}

scenario("every node creates, appends, polls, follows and deletes", async () => {
  for (const node of cluster().nodes) {
    const path = inShop("chats/%C3%A4");
    const created = await node.ask("PUT", path, asText("a"));
    assert.equal([created.status, created.headers.location], [201, urlAt(node, path)]);
    const events = await follow(node, path);
    const offset = String(created.headers["stream-next-offset"]);
    const polling = node.ask("GET", `${path}?offset=${offset}&live=long-poll`);
    await watchersBecome(2);
    const producer = { "producer-id": "p", "producer-epoch": "0", "producer-seq": "0" };
    for (const status of [200, 204])
      assert.is((await node.ask("POST", path, asText("b", producer))).status, status);
    const gap = await node.ask("POST", path, asText("c", { ...producer, "producer-seq": "2" }));
    assert.equal([gap.status, gap.headers["producer-expected-seq"]], [409, "1"]);
    assert.is((await polling).text, "b");
    assert.is((await node.ask("DELETE", path)).status, 204);
    assert.is(await events.rest(), "ab");
    assert.is((await node.ask("GET", path)).status, 404);
  }
});

scenario("the largest body passes a relay, an export and an import", async (scope) => {
  const path = inShop("large");
  const body = `${"\u0001".repeat(1 << 20)}${"ä".repeat(1 << 20)}`;
  await cluster().node(1).ask("PUT", path, asText(""));
  for (const node of cluster().nodes)
    assert.is((await node.ask("POST", path, asText(body))).status, 204);
  const copying = new KvProcess(scope, {
    name: "export and import",
    command: [
      "sh",
      "-c",
      '"$@" export large --keyspace shop | "$@" import',
      "sh",
      ...commandLineOf("executable"),
    ],
    environment: { KV_TOKEN: String(cluster().token), KV_ENDPOINTS: urlAt(cluster().node(1), "") },
  });
  assert.is((await copying.endsWithin(waitMs)).code, 0, copying.stderr);
  const copy = "/v1/stream/large";
  await cluster()
    .node(1)
    .ask("POST", copy, asText("", { "stream-closed": "true" }));
  assert.ok((await (await follow(cluster().node(2), copy)).rest()) === body.repeat(3));
  await cluster().node(1).ask("DELETE", copy);
});

scenario("a reader that disconnects frees its place", async () => {
  await cluster().node(1).ask("PUT", inShop("left"), asText("a"));
  const readers = await Promise.all(cluster().nodes.map((node) => follow(node, inShop("left"))));
  await watchersBecome(3);
  await Promise.all(readers.map((reader) => reader.cancel()));
  await watchersBecome(0);
});

for (const path of ["/v1/stream/own/a", inShop("own/a")]) {
  scenario(`a read token renews ${path}, cannot write, and its revocation ends SSE`, async () => {
    const node = cluster().node(2);
    const rights = { read: ["own/"], keyspaces: { shop: { read: ["own/"] } } };
    const { id, token } = await sendJson(node, "POST /v1/tokens", { name: "reader", rights });
    const headers = bearer(token);
    await node.ask("PUT", path, asText("a", { "stream-ttl": "3" }));
    const readers = await Promise.all(cluster().nodes.map((each) => follow(each, path, token)));
    for (const method of ["PUT", "POST"])
      assert.is((await node.ask(method, path, asText("b", headers))).status, 403);
    assert.is((await node.ask("DELETE", path, { headers })).status, 403);
    assert.is((await node.ask("GET", path.replace("own", "other"), { headers })).status, 403);
    await throughout(5_000, async () => assert.is((await node.ask("HEAD", path)).status, 200));
    await node.ask("DELETE", `/v1/tokens/${String(id)}`);
    for (const reader of readers) assert.is(await reader.rest(), "a");
    await until("it expires", waitMs, async () => (await node.ask("HEAD", path)).status === 404);
  });
}

scenario("the audit log names the stream, and the metrics its route", async () => {
  const node = cluster().node(1);
  await node.ask("PUT", "/v1/stream/audited", asText("a"));
  await node.ask("GET", "/v1/stream/audited");
  await until("both lines", waitMs, () =>
    ["transact", "list"].every((action) =>
      new RegExp(`AUDIT ${action} ok by=admin\\S+ key=audited `).test(node.process.stderr),
    ),
  );
  assert.match((await node.ask("GET", "/metrics")).text, 'route="/v1/stream/{name}",status="201"');
  assert.is(await metricAt(node, "kv_keys"), 0);
});

scenario("above a quota, appends get 507, and reading, closing and deleting work", async () => {
  const node = cluster().node(1);
  await createKeyspaceAt(node, { name: "small", replicas: 1, maxBytes: 2_000_000 });
  const path = "/keyspaces/small/v1/stream/s";
  const large = asText("x".repeat(500_000));
  await node.ask("PUT", path, asText("", { "stream-ttl": "600" }));
  await until(
    "the quota",
    waitMs,
    async () => (await node.ask("POST", path, large)).status === 507,
  );
  assert.is((await node.ask("POST", path, asText("a"))).status, 507);
  assert.is((await node.ask("PUT", `${path}2`, asText(""))).status, 507);
  assert.is((await node.ask("GET", path)).status, 200);
  assert.is((await node.ask("POST", path, asText("", { "stream-closed": "true" }))).status, 204);
  assert.is((await node.ask("DELETE", path)).status, 204);
  await until("room", waitMs, async () => (await node.ask("PUT", path, large)).status === 201);
});

test.run();
