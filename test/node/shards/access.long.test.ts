/** Tokens and keyspaces on real nodes. `test/recorded/recorded-keyspace.ts` checks the rights of each route. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { must } from "../../../server/base/assert.ts";
import type { Rights } from "../../../server/store/tokens.ts";
import { scenario } from "../../e2e/scope.ts";
import { until } from "../../e2e/wait.ts";
import { keyspaceNodes, settleMs, type KeyspaceNodes } from "./keyspace-nodes.ts";

async function tokenOf({ serverOf }: KeyspaceNodes, name: string, rights: Rights) {
  const { tokens } = serverOf(1).store;
  const made = await tokens.create({ name, rights, ttlMs: 3_600_000 });
  if (!made.ok) throw new Error(made.detail);
  const revoke = async () => assert.ok((await tokens.revoke(made.token.id)).ok);
  return { text: made.text, headers: { authorization: `Bearer ${made.text}` }, revoke };
}

scenario("a token has rights by keyspace, and strangers learn no names", async (scope) => {
  const nodes = await keyspaceNodes(scope, { audit: "all" });
  const { ask, lines, portOf, serverOf } = nodes;
  const early = await serverOf(1).store.tokens.create({
    ...{ name: "early", rights: { keyspaces: { shop: { read: [""] } } } },
  });
  assert.is(early.ok || early.code, "no_keyspace");
  await nodes.create({ name: "shop", on: [3] }, { name: "mail", on: [3] });
  const watchUrl = `http://127.0.0.1:${portOf(1)}/keyspaces/shop/v1/watch?prefix=cart/`;
  const openWatch = await fetch(watchUrl);
  const web = await tokenOf(nodes, "web", { keyspaces: { shop: { write: ["cart/"] } } });
  await openWatch.text().catch(() => "the first token ends it");
  const plain = await tokenOf(nodes, "plain", { write: [""] });
  const admin = await tokenOf(nodes, "admin", { admin: true });
  const paths = ["/keyspaces/shop/v1/kv/cart/a", "/keyspaces/shop/v1/kv/other"];
  paths.push("/keyspaces/mail/v1/kv/cart/a", "/keyspaces/none/v1/kv/cart/a");
  paths.push("/keyspaces/default/v1/kv/cart/a", "/v1/kv/cart/a");
  const statuses = async (id: number, headers: Record<string, string>) => {
    const answers = await Promise.all(paths.map((path) => ask(id, `DELETE ${path}`, { headers })));
    return answers.map(({ status }) => status);
  };
  for (const id of [1, 3]) {
    assert.equal(await statuses(id, {}), [401, 401, 401, 401, 401, 401]);
    assert.equal(await statuses(id, web.headers), [200, 403, 403, 403, 403, 403]);
    assert.equal(await statuses(id, plain.headers), [403, 403, 403, 403, 200, 200]);
    assert.equal(await statuses(id, admin.headers), [200, 200, 200, 404, 200, 200]);
  }
  assert.is((await ask(1, "GET /v1/status", web)).status, 200);
  assert.match(lines.join("\n"), /\[3\].*AUDIT delete ok by=web\S+ keyspace=shop key=cart\/a/);
  assert.match(lines.join("\n"), /\[3\].*AUDIT token.use ok by=web\S+ from=127.0.0.1/);
  for (const name of ["shop", "none"]) {
    const stranger = await ask(1, `GET /keyspaces/${name}/readyz`);
    assert.equal([stranger.status, stranger.headers["x-kv-keyspace"]], [401, undefined]);
    const byId = await ask(1, `GET /keyspaces/${name}/readyz`, {
      headers: { "X-KV-Keyspace": "1" },
    });
    assert.equal([byId.status, byId.text], [200, ""]);
    const lead = await ask(1, `GET /keyspaces/${name}/readyz?leader=true`, {
      headers: { "X-KV-Keyspace": "1" },
    });
    assert.match(lead.text, /^\{"ready":true,"term":\d+,"leadsAs":3\}$/);
  }
  assert.is((await fetch(`${watchUrl}&token=${web.text}`)).status, 401);
  const watcher = await tokenOf(nodes, "page", { keyspaces: { shop: { watch: ["cart/"] } } });
  const watch = await fetch(`${watchUrl}&token=${watcher.text}`);
  assert.is(watch.status, 200);
  await watcher.revoke();
  await watch.text().catch(() => "the revocation ends it");
  assert.is(serverOf(3).shards.replicas.serving(1)?.running?.watches.count, 0);
});

scenario(
  "a revocation waits for replicas, which serve while group 0 has no majority",
  async (scope) => {
    const nodes = await keyspaceNodes(scope);
    const { ask, nodeOf, serverOf } = nodes;
    await nodes.create({ name: "shop", on: [1] }, { name: "pair", on: [2, 3] });
    const rights = { keyspaces: { shop: { write: [""] }, pair: { write: [""] } } };
    const [kept, revoked] = [
      await tokenOf(nodes, "kept", rights),
      await tokenOf(nodes, "gone", rights),
    ];
    await nodeOf(3).stop();
    const replica = must(serverOf(2).shards.replicas.serving(2)?.replica, "the replica runs");
    await until("only group 0 has a leader", settleMs, async () => {
      return replica.leadership.leaderId === null && (await serverOf(1).store.refresh()) === null;
    });
    const held = ask(1, "PUT /keyspaces/pair/v1/kv/k", revoked);
    await until("the relayed write waits", settleMs, () => replica.pendingWriteCount === 1);
    await revoked.revoke();
    assert.is(replica.pendingWriteCount, 0);
    // On a busy machine, the relay may stop waiting first. Then the outcome is unknown.
    const { status, text } = await held;
    assert.ok(status === 503 || (status === 504 && text.includes("did not answer")), text);

    await nodeOf(2).stop();
    await until("group 0 is lost", settleMs, () => serverOf(1).store.isBehind);
    const put = (given: typeof kept) => ask(1, "PUT /keyspaces/shop/v1/kv/k", given);
    assert.is((await put(kept)).status, 201);
    assert.ok((await put(revoked)).status >= 400);
    await nodeOf(1).stop();
    await nodes.startAgain(1);
    const restarted = await put(kept);
    assert.equal([restarted.status, restarted.json()["outcome"]], [503, "not_applied"]);
    await nodes.startAgain(2);
    await until("the node serves again", settleMs, async () => (await put(kept)).status === 200);
  },
);

test.run();
