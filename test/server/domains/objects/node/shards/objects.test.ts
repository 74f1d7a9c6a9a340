/** A service whose objects are in a keyspace, on nodes with and without a replica. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { KvError } from "../../../../../../client/client.ts";
import { shardOfKey } from "../../../../../../client/wire/shard-key.ts";
import { setupOf } from "../../../../../../node/flags.ts";
import { prepareNode } from "../../../../../../node/prepare-node.ts";
import { object, serve } from "../../../../../../node/service/service.ts";
import { must } from "../../../../../../server/base/assert.ts";
import { askPort } from "../../../../../e2e/http.ts";
import { until } from "../../../../../e2e/wait.ts";
import { scenario } from "../../../../../e2e/scope.ts";
import { startMembers } from "../../../../../node/embedded-nodes.ts";
import {
  recordKeyspace,
  settleMs,
  startedServer,
  untilShardsSettle,
} from "../../../../../node/shards/keyspace-nodes.ts";

const counter = object(
  "counter",
  { value: 0 },
  {
    add: (self, by: number = 1) => (self.state.value += by),
    get: (self) => self.state.value,
  },
);

scenario("objects in a keyspace count every call once, on every node", async (scope) => {
  // Node 1 has the code, node 2 has the code and the replica, and node 3 has neither.
  const { nodes } = await startMembers(scope, async (options) => {
    if (options.id !== 3)
      return { ...(await serve([counter], { ...options, keyspace: "shop" })), server: null };
    const { node, server, start } = prepareNode(setupOf(options));
    await start();
    return { ...node, server };
  });
  const services = nodes.filter((node) => node.server === null);
  const first = must(services[0], "node 1 is a service");
  const early = await first
    .get(counter, "a")
    .add()
    .catch((error: unknown) => error);
  assert.ok(KvError.is(early, "no_keyspace"), String(early));
  await recordKeyspace(must(nodes[2].server, "node 3 is plain"), { name: "shop", on: [2] });
  const since = (await first.kv.keyspace("shop").put("start", "")).revision;
  await Promise.all(services.flatMap((node) => [1, 2, 3].map(() => node.get(counter, "a").add())));
  for (const node of services) assert.is(await node.get(counter, "a").get(), 6);
  assert.is(await first.kv.get("counter/a"), undefined);
  assert.is((await first.changes(counter, { since }).next()).value?.id, "a");

  const post = (node: Pick<typeof first, "fetch">, path: string, body: unknown, token = "") => {
    const bearer = token === "" ? {} : { authorization: `Bearer ${token}` };
    const headers = { "content-type": "application/json", ...bearer };
    return node.fetch(
      new Request(`http://localhost${path}`, {
        method: "POST",
        headers,
        body: JSON.stringify(body),
      }),
    );
  };
  assert.is((await post(first, "/v1/objects/counter/a/add", [])).status, 404);
  const rights = { keyspaces: { shop: { write: ["counter/a"] } } };
  const made = await post(first, "/v1/tokens", { name: "web", rights });
  const { token } = (await made.json()) as { token: string };
  for (const [at, node] of nodes.entries()) {
    const call = (id: string, given: string) =>
      post(node, `/keyspaces/shop/v1/objects/counter/${id}/add`, [], given);
    assert.is(await (await call("a", token)).text(), String(7 + at));
    assert.equal([(await call("b", token)).status, (await call("a", "")).status], [403, 401]);
  }
});

scenario("with shards, a call runs on the best node that has its method", async (scope) => {
  // Only node 1 has the method `newer`, and node 3 has no code.
  const kindOn = (id: number) =>
    object("place", {}, { node: () => id, ...(id === 1 && { newer: () => id }) });
  const { nodes, options, lines } = await startMembers(scope, async (own) =>
    own.id === 3
      ? startedServer(own)
      : { ...(await serve([kindOn(own.id)], { ...own, keyspace: "shop" })), server: null },
  );
  assert.match(lines.join("\n"), "make it with kv keyspace create shop, and add --shards N");
  const plain = must(nodes[2].server, "node 3 is plain");
  const on = [[2, 1, 3], [3, 2], [3]];
  await recordKeyspace(plain, { name: "shop", on });
  await untilShardsSettle(plain);
  const ids = Array.from({ length: 50 }, (_, at) => `id-${at}`);
  const idOn = (shard: number) =>
    ids.find((id) => shardOfKey(`place/${id}`, { shards: 3, depth: 2 }) === shard);
  const ports = options.map(({ id, cluster }) =>
    Number(String(cluster).split(",")[id - 1]?.split(":").at(-1)),
  );
  const headers: Record<string, string> = {};
  const onAll = (method: string, path: string) =>
    Promise.all(ports.map((port) => askPort(port, method, `/keyspaces/shop${path}`, { headers })));
  for (const [shard, [leader]] of on.entries()) {
    await until(`node ${leader} leads shard ${shard}`, settleMs, async () => {
      const answers = await onAll("GET", `/shards/${shard}/v1/status`);
      return answers.every((answer) => answer.json()["leaderId"] === leader);
    });
  }
  const results = async (path: string) =>
    (await onAll("POST", path)).map((each) =>
      each.status === 200 ? each.text : each.json()["code"],
    );
  const call = (shard: number, method: string) =>
    results(`/v1/objects/place/${idOn(shard)}/${method}`);

  assert.equal(await call(0, "node"), ["2", "2", "2"], "the leader");
  assert.equal(await call(0, "newer"), ["1", "1", "1"], "the leader has older code");
  assert.equal(await call(1, "node"), ["2", "2", "2"], "the leader has no code");
  assert.equal(await call(2, "node"), ["1", "2", "not_found"], "no replica has the code");
  assert.equal(await call(0, "none"), Array(3).fill("not_found"));
  assert.equal(await results(`/shards/0/v1/objects/place/${idOn(0)}/node`), ["2", "2", "2"]);
  assert.equal(
    await results(`/shards/2/v1/objects/place/${idOn(0)}/node`),
    Array(3).fill("cross_shard"),
  );
  assert.equal((await results("/v1/objects/place/a%7Bb%7D/node")).slice(0, 2), [
    "bad_request",
    "bad_request",
  ]);

  const body = JSON.stringify({
    name: "web",
    rights: { keyspaces: { shop: { write: [`place/${idOn(2)}`] } } },
  });
  const made = await askPort(must(ports[0], "node 1"), "POST", "/v1/tokens", {
    headers: { "content-type": "application/json" },
    body,
  });
  headers["authorization"] = `Bearer ${String(made.json()["token"])}`;
  assert.equal(await call(2, "node"), ["1", "2", "not_found"]);
  assert.equal(await call(0, "node"), Array(3).fill("forbidden"));
});

test("an invalid name of a keyspace starts no node", async () => {
  const error = await serve([counter], { id: 1, keyspace: "Shop" }).catch(
    (given: unknown) => given,
  );
  assert.ok(KvError.is(error, "bad_request"), String(error));
});

test.run();
