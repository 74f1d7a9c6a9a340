/** A node that is left behind in `default` still learns of tokens and keyspaces, so it can be emptied. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { scenario, type Scope } from "../../e2e/scope.ts";
import { until } from "../../e2e/wait.ts";
import { fillDisks } from "./full-disk.ts";
import { settleMs } from "./keyspace-nodes.ts";
import { managedNodes } from "./managed-nodes.ts";

const bearer = (token: string) => ({ headers: { authorization: `Bearer ${token}` } });

/** Node 3 has the only replica of `cache`, which is group 1. `mail` is group 2. */
async function scene(scope: Scope) {
  const nodes = await managedNodes(scope);
  const { ask, create, nodeOf, serverOf } = nodes;
  await create({ name: "cache", on: [3] }, { name: "mail", on: [1, 2, 3] });
  for (const key of "ab") await nodeOf(1).kv.keyspace("cache").put(key, "v");
  return {
    ...nodes,
    leaveBehind: async () => {
      fillDisks(scope, (path) => path.includes("node-3"));
      let count = 0;
      await until("node 3 gets no entries", settleMs, async () => {
        const { revision } = await nodeOf(1).kv.put(`${count++}`, new Uint8Array(100_000));
        const own = await serverOf(3).store.status();
        const lags = own.ok && own.status.lastLogIndex < revision - 10;
        return lags && (await ask(3, "GET /readyz")).text.includes("its disk had no room");
      });
    },
    newToken: async (name: string) => {
      const made = await serverOf(1).store.tokens.create({ name, rights: { admin: true } });
      assert.ok(made.ok && made.text);
      return { id: made.token.id, ...bearer(made.text) };
    },
  };
}

scenario("a full node serves a new token, and never a revoked one", async (scope) => {
  const { ask, leaveBehind, newToken, nodeOf, portOf, serverOf, startAgain } = await scene(scope);
  const [old] = [await newToken("old"), await newToken("kept")];
  await leaveBehind();
  const prefixes = ["/keyspaces/cache", "/keyspaces/mail", ""];
  const ways = [1, 3].flatMap((id) => prefixes.map((prefix) => ({ id, prefix })));
  let endedCount = 0;
  const ended = () => endedCount++;
  for (const { id, prefix } of ways) {
    const watch = await fetch(`http://127.0.0.1:${portOf(id)}${prefix}/v1/watch?prefix=a`, old);
    assert.is(watch.status, 200);
    watch.text().then(ended, ended);
  }
  const [valid] = await Promise.all([newToken("new"), serverOf(1).store.tokens.revoke(old.id)]);
  await until("all watches have ended", settleMs, () => endedCount === ways.length);
  const check = async () => {
    for (const { id, prefix } of ways) {
      const { status } = await ask(id, `DELETE ${prefix}/v1/kv/a`, old);
      assert.ok([401, 429, 503].includes(status), `${status} from node ${id} for ${prefix}`);
    }
    for (const id of [1, 3])
      await until(`node ${id} serves the new token`, settleMs, async () => {
        return (await ask(id, "GET /keyspaces/cache/v1/kv/a", valid)).text === "v";
      });
  };
  await check();
  assert.is((await ask(3, "GET /v1/status", old)).status, 401);
  // The disk of the node still has the revoked token.
  await nodeOf(3).stop();
  await startAgain(3);
  await check();
  assert.is((await ask(1, "DELETE /keyspaces/cache/v1/kv/b", valid)).json()["deleted"], 1);
});

scenario("a full node deletes only the deleted keyspace, and lets another move", async (scope) => {
  const { ask, leaveBehind, nodeOf, serverOf, type } = await scene(scope);
  await leaveBehind();
  const { replicas } = serverOf(3).shards;
  await until("a backup gives advice that works", settleMs, async () => {
    const { text } = await ask(1, "GET /v1/backup?keyspace=cache");
    return /node 3 has no room.*kv export/.test(text);
  });
  assert.ok((await ask(3, "DELETE /v1/keyspaces/mail?confirm=mail")).status < 300);
  await until("the replica is deleted", settleMs, () => replicas.count === 1);
  assert.not.match(await type("keyspace create mail --replicas 1"), /^error/);
  await nodeOf(3).kv.keyspace("mail").put("a", "newer");
  assert.equal([...replicas.running.keys()], [1]);
  assert.ok((await ask(1, "PUT /v1/members/3/drain")).status < 300);
  await until("the last replica has moved", settleMs, () => replicas.count === 0);
  fillDisks(scope, () => false);
  await until("node 3 is back", settleMs, async () => (await ask(3, "GET /readyz")).status === 200);
  assert.is((await nodeOf(3).kv.keyspace("mail").get("a"))?.text(), "newer");
  assert.is((await nodeOf(3).kv.keyspace("cache").get("a"))?.text(), "v");
});

scenario("self-repair replaces a node that stays behind", async (scope) => {
  const { ask, join, leaveBehind, nodeOf, serverOf, type } = await scene(scope);
  await leaveBehind();
  await type("repair --after 5s");
  const { text } = await ask(3, "GET /v1/repair");
  assert.match(text, '"afterMs":5000');
  await join("add", 4);
  await until("node 4 has the vote", 2 * settleMs, async () =>
    (await type("repair")).includes("node 3 was left behind for 5s, so node 4 takes over its vote"),
  );
  await until("node 3 is empty", 2 * settleMs, () => serverOf(3).shards.replicas.count === 0);
  const { revision } = await nodeOf(1).kv.put("later", new Uint8Array(500_000));
  assert.is((await ask(3, "GET /v1/kv/later")).status, 200);
  const own = await serverOf(3).store.status();
  assert.ok(own.ok && own.status.lastLogIndex < revision, "the learner stores no more entries");
  fillDisks(scope, () => false);
  await until("node 3 is back", settleMs, async () => (await ask(3, "GET /readyz")).status === 200);
});

scenario(
  "a node whose disk is not low, but too small for a snapshot, can be emptied",
  async (scope) => {
    const { ask, newToken, nodeOf, serverOf, startAgain } = await scene(scope);
    await nodeOf(3).stop();
    const { revision } = await nodeOf(1).kv.put("first", "v");
    for (const key of "abcdefgh") await nodeOf(1).kv.put(key, new Uint8Array(900_000));
    for (const id of [1, 2])
      await until(`node ${id} has compacted its log`, settleMs, async () => {
        await ask(id, "POST /v1/compact");
        const own = await serverOf(id).store.status();
        return own.ok && own.status.firstLogIndex > revision + 1;
      });
    const token = await newToken("new");
    fillDisks(scope, (path) => path.includes("node-3"), { totalBytes: 1 << 20 });
    await startAgain(3);
    await until("a key is deleted", settleMs, async () => {
      return (await ask(1, "DELETE /keyspaces/cache/v1/kv/a", token)).status === 200;
    });
    assert.match((await ask(3, "GET /v1/status", token)).text, '"state":"ok"');
    await ask(1, "DELETE /v1/keyspaces/mail?confirm=mail", token);
    await until("the replica is deleted", settleMs, () => serverOf(3).shards.replicas.count === 1);
  },
);

test.run();
