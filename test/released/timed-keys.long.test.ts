/** Writes with a token are retried through every node, before and after an upgrade from 1.1.0 enables `timed-keys`. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../client/client.ts";
import { written } from "../client/fake-server.ts";
import { Cluster, formationMs } from "../e2e/cluster.ts";
import { commandLineOf } from "../e2e/executable.ts";
import { createKeyspaceAt } from "../e2e/keyspaces.ts";
import { scenario } from "../e2e/scope.ts";
import { until } from "../e2e/wait.ts";
import { skipped } from "../harness/skipped.ts";
import { buildReleased, whyNoHistory } from "./history.ts";

const release = "6755b4cf";
const write = [""];

async function createToken(cluster: Cluster, name: string, rights: object): Promise<string> {
  const headers = { "content-type": "application/json" };
  const body = JSON.stringify({ name, rights });
  return until(`the token ${name}`, formationMs, async () => {
    const answer = await cluster.node(1).ask("POST", "/v1/tokens", { headers, body });
    assert.is(answer.status, 201, answer.text);
    return String(answer.json()["token"]);
  });
}

/** A key that the library makes after it has read the status of node 1. No node gets its put, so the key is unused. */
async function keyOfLibrary(cluster: Cluster, token: string): Promise<string> {
  let key: string | null = null;
  let knowsStatus = false;
  const kv = connect(`127.0.0.1:${cluster.node(1).httpPort}`, {
    token,
    fetch: (url, init) => {
      const headers = new Headers(init.headers);
      key = headers.get("idempotency-key") ?? key;
      knowsStatus ||= headers.has("x-kv-cluster");
      return init.method === "PUT" ? Promise.resolve(written(1)) : fetch(url, init);
    },
  });
  try {
    return await until("the client has read the status", formationMs, async () => {
      const knewStatus = knowsStatus;
      await kv.put("k", "v");
      return knewStatus && key;
    });
  } finally {
    kv.close();
  }
}

/** Sends two increments as a chain through every node, and expects the counter at `count`. Two nodes must relay for `shop`. */
async function assertCounted(
  cluster: Cluster,
  { token, key, count }: { token: string; key: string; count: number },
): Promise<void> {
  const headers = { authorization: `Bearer ${token}`, "idempotency-key": key };
  const body = '[["incr","count"],["incr","count"]]\n';
  for (const prefix of ["", "/keyspaces/shop"]) {
    for (const node of cluster.nodes) {
      const text = await until(`a response of node ${node.id}`, formationMs, async () => {
        const answer = await node.ask("POST", `${prefix}/v1/batch/calls`, { headers, body });
        assert.is(answer.status, 200, answer.text);
        return answer.text;
      });
      const counts = (JSON.parse(text) as number[][]).map(([, value]) => value);
      assert.equal(counts, [count - 1, count], `${key} at node ${node.id}${prefix}`);
    }
  }
}

/** A client behind a proxy that sends each write to every node, as if responses were lost. The nodes take turns to respond. */
function behindProxy(cluster: Cluster, token: string) {
  let [count, turn, isTimed] = [0, 0, false];
  const kv = connect("proxy:1", {
    token,
    discover: false,
    timeout: formationMs,
    fetch: async (url, init) => {
      const key = new Headers(init.headers).get("idempotency-key");
      const send = (id: number) =>
        fetch(url.replace("proxy:1", `127.0.0.1:${cluster.node(id).httpPort}`), init);
      if (key === null) return send(1);
      isTimed = key.endsWith("~kvt");
      for (const { id } of cluster.nodes) await (await send(id)).arrayBuffer();
      return send(1 + (turn++ % 3));
    },
  });
  /** Expects that increments count once. Resolves to whether the last one had a timed key. */
  const increment = async (): Promise<boolean> => {
    count++;
    for (const each of [kv, kv.keyspace("shop")])
      assert.is((await each.incr("proxied")).value, count);
    return isTimed;
  };
  return { kv, increment };
}

scenario("a retry with a token counts once across the upgrade to timed keys", async (scope) => {
  const obstacle = whyNoHistory(release);
  if (obstacle !== null) return skipped(obstacle);
  buildReleased(scope, release);
  const cluster = await Cluster.prepare(scope);
  const old = cluster.node(2);
  old.program = commandLineOf(release);
  cluster.startAll();
  await createKeyspaceAt(await cluster.whole(), { name: "shop", replicas: 1, shards: 2 });
  cluster.token = await createToken(cluster, "ops", { admin: true });
  const token = await createToken(cluster, "app", { write, keyspaces: { shop: { write } } });
  const early = await keyOfLibrary(cluster, token);
  await assertCounted(cluster, { token, key: early, count: 2 });
  const proxied = behindProxy(cluster, token);
  scope.onEnd(() => proxied.kv.close());
  for (let round = 0; round < 3; round++) assert.is(await proxied.increment(), false);

  await old.stop();
  old.program = null;
  old.start();
  await until("the feature is in force", formationMs, async () =>
    (await cluster.node(1).status()).features?.includes("timed-keys"),
  );
  const timed = await keyOfLibrary(cluster, token);
  assert.match(timed, /~kvt$/);
  await assertCounted(cluster, { token, key: early, count: 2 });
  await assertCounted(cluster, { token, key: timed, count: 4 });
  await assertCounted(cluster, { token: cluster.token, key: timed, count: 6 });
  await until("the client behind the proxy makes timed keys", formationMs, proxied.increment);
});

test.run();
