/** Deno KV over all nodes, with `kv/client/deno-kv`: nothing is lost or done twice, whatever happens to a node. */

import { spawnSync } from "node:child_process";
import { join } from "node:path";
import * as library from "@deno/kv";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { openKv } from "../../client/adapters/deno-kv.ts";
import { connect, type Client } from "../../client/client.ts";
import { loadTimeoutMs } from "../faults/form.ts";
import { Cluster, electionMs } from "./cluster.ts";
import { cleanEnvironment, executable, root } from "./executable.ts";
import { scenario, shared, type Scope } from "./scope.ts";
import { until } from "./wait.ts";

const cluster = shared((scope) => Cluster.start(scope));

function connected(scope: Scope): Client {
  const kv = connect(
    cluster().nodes.map(({ httpPort }) => `127.0.0.1:${httpPort}`),
    { timeout: loadTimeoutMs },
  );
  scope.onEnd(() => kv.close());
  return kv;
}

scenario("a sum is exact and a watch goes on, although leaders are killed", async (scope) => {
  const db = await openKv(library, connected(scope));
  let seen: bigint | undefined;
  void (async () => {
    for await (const [entry] of db.watch<library.KvU64[]>([["visits"]])) seen = entry?.value?.value;
  })();
  let acknowledged = 0n;
  const over = new AbortController();
  const writers = Array.from({ length: 8 }, async () => {
    while (!over.signal.aborted) {
      await db.atomic().sum(["visits"], 1n).commit();
      acknowledged++;
    }
  });
  for (let cycle = 0; cycle < 2; cycle++) {
    const before = acknowledged;
    await until("writes go on", 10_000, () => acknowledged > before + 50n);
    const victim = await cluster().leader();
    await victim.kill();
    await cluster().leader(electionMs);
    victim.start();
  }
  over.abort();
  await Promise.all(writers);
  const { value } = await db.get<library.KvU64>(["visits"]);
  assert.is(value?.value, acknowledged);
  await until("the watch tells the sum", 20_000, () => seen === acknowledged);
  db.close();
});

scenario("queued values are delivered, also after errors, or stored in the end", async (scope) => {
  const db = await openKv(library, connected(scope));
  const got: unknown[] = [];
  const listening = db.listenQueue((value) => {
    got.push(value);
    if (value === "bad" || got.length === 1) throw new Error("this handler fails on purpose");
  });
  const keysIfUndelivered = [["lost", 7]];
  assert.ok((await db.atomic().set(["order"], 1).enqueue({ to: "Ada" }).commit()).ok);
  await until("the value is delivered twice", 10_000, () => got.length === 2);
  await db.enqueue("bad", { backoffSchedule: [10, 10], keysIfUndelivered });
  await db.enqueue("late", { delay: 1_000 });
  await until("every value has come", 10_000, () => got.length === 6);
  assert.equal(got.slice(0, 2), [{ to: "Ada" }, { to: "Ada" }]);
  assert.equal(got.slice(2).map(String).sort(), ["bad", "bad", "bad", "late"]);
  const isStored = async (): Promise<boolean> => (await db.get(["lost", 7])).value === "bad";
  await until("the value is stored", 10_000, isStored);
  db.close();
  await listening;
});

scenario(
  "a handler that does not return holds its value no longer than the database is open",
  async (scope) => {
    const database = "stuck";
    const first = await openKv(library, connected(scope), { database });
    await first.enqueue("x");
    let isTaken = false;
    const listening = first.listenQueue(() => {
      isTaken = true;
      return new Promise(() => {});
    });
    await until("the value is taken", 10_000, () => isTaken);
    first.close();
    await listening;
    const second = await openKv(library, connected(scope), { database });
    assert.is(await new Promise((resolve) => void second.listenQueue(resolve)), "x");
    second.close();
  },
);

const makeDatabase = `
const db = await Deno.openKv("source.sqlite");
for (let at = 0; at < 1_000; at++) await db.set(["user", at], { at });
await db.set(["soon"], "gone", { expireIn: 3_600_000 });
await db.set(["late"], "gone", { expireIn: 1 });
await db.enqueue("hello");
db.close();`;

scenario("a database of Deno is imported, and what exists already is kept", async (scope) => {
  const cwd = scope.temporaryDirectory();
  const deno = join(root, "node_modules/.bin/deno");
  const made = spawnSync(deno, ["eval", "--unstable-kv", makeDatabase], { cwd, encoding: "utf8" });
  assert.is(made.status, 0, made.stderr);
  const db = await openKv(library, connected(scope), { database: "blog" });
  await db.set(["user", 7], "newer");
  const endpoints = cluster().nodes.map(({ httpPort }) => `127.0.0.1:${httpPort}`);
  const env = cleanEnvironment({ KV_ENDPOINTS: endpoints.join(",") });
  const words = ["import", "source.sqlite", "--database", "blog"];
  for (const count of [1_000, 0]) {
    const { stdout, stderr } = spawnSync(executable, words, { cwd, env, encoding: "utf8" });
    assert.is(stdout, `imported ${count} keys and 1 queued value\n`, stderr);
  }
  // Another database has no results for the idempotency keys, as if they had expired.
  const kv = connected(scope);
  for await (const { key } of kv.list({ prefix: "deno/blog/imported/" }))
    await kv.put(key.replace("blog", "later"), "");
  const later = spawnSync(executable, [...words.slice(0, -1), "later"], { cwd, env });
  assert.equal([later.status, await kv.jobs("deno/later").count()], [0, { due: 0, later: 0 }]);
  assert.is((await db.get(["user", 7])).value, "newer");
  assert.equal((await db.get(["user", 999])).value, { at: 999 });
  assert.is((await db.get(["late"])).value, null);
  const got = await new Promise((resolve) => void db.listenQueue(resolve));
  assert.is(got, "hello");
  db.close();
});

test.run();
