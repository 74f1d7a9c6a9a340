/** A service whose objects are in a keyspace, on nodes with and without a replica. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { KvError } from "../../../client/client.ts";
import { setupOf } from "../../../node/flags.ts";
import { prepareNode } from "../../../node/prepare-node.ts";
import { object, serve } from "../../../node/service/service.ts";
import { must } from "../../../server/raft/assert.ts";
import { scenario } from "../../e2e/scope.ts";
import { startMembers } from "../embedded-nodes.ts";
import { recordKeyspace } from "./keyspace-nodes.ts";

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

test("an invalid name of a keyspace starts no node", async () => {
  const error = await serve([counter], { id: 1, keyspace: "Shop" }).catch(
    (given: unknown) => given,
  );
  assert.ok(KvError.is(error, "bad_request"), String(error));
});

test.run();
