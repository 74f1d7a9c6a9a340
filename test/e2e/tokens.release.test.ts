/** Access tokens on a cluster of real processes: made, used, revoked, and presented by every program of kv. */

import { existsSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { Agent } from "node:http";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { test } from "uvu";
import { connect, KvError } from "../../client/client.ts";
import { promised } from "../faults/form.ts";
import { Cluster, type ClusterNode } from "./cluster.ts";
import { commandLineOf } from "./executable.ts";
import { KvProcess } from "./process.ts";
import { type Scope, scenario } from "./scope.ts";
import { inTime, until } from "./wait.ts";

/** Tokens that are made on one node and used on both others. */
const madeCount = 500;
const atOnce = 20;
/** After twenty wrong tokens in a minute, a node would answer 429. */
const revokedCount = 15;

const bearer = (token: string) => ({ authorization: `Bearer ${token}` });
const asJson = (value: object, token?: string) => ({
  headers: { "content-type": "application/json", ...(token === undefined ? {} : bearer(token)) },
  body: JSON.stringify(value),
});

interface Made {
  readonly id: string;
  readonly token: string;
  readonly waitingFor: readonly number[];
}

async function make(node: ClusterNode, name: string, rights: object, by?: string): Promise<Made> {
  const answer = await until(`token ${name}`, 10_000, async () => {
    const tried = await node.ask("POST", "/v1/tokens", asJson({ name, rights }, by));
    // The cluster has just formed, and its members do not know yet that all of them check tokens.
    if (tried.status === 409) return null;
    assert.is(tried.status, 201, tried.text);
    return tried;
  });
  return answer.json() as unknown as Made;
}

scenario("a token works on every node at once, and ends on every node at once", async (scope) => {
  const cluster = await Cluster.start(scope);
  const [one, ...others] = cluster.nodes;
  assert.ok(one);
  const ops = await make(one, "ops", { admin: true });
  assert.equal(ops.waitingFor, []);
  for (const node of cluster.nodes) assert.is((await node.get("k")).status, 401);
  const agent = new Agent({ keepAlive: true });
  scope.onEnd(() => agent.destroy());
  let tries = 0;
  const tokens: Made[] = [];
  const work = async (): Promise<void> => {
    while (tokens.length < madeCount) {
      const slot = tokens.push({ id: "", token: "", waitingFor: [] }) - 1;
      const made = await make(one, "shop", { read: ["app/"] }, ops.token);
      tokens[slot] = made;
      for (const node of others) {
        const headers = bearer(made.token);
        const { status } = await node.ask("GET", "/v1/kv/app/k", { headers, agent });
        assert.is(status, 404, `try ${tries} on node ${node.id}`);
        tries++;
      }
    }
  };
  await Promise.all(Array.from({ length: atOnce }, work));
  assert.ok(tries >= 2 * madeCount, `${tries} tries`);
  for (const { id, token } of tokens.slice(0, revokedCount)) {
    const revoked = await one.ask("DELETE", `/v1/tokens/${id}`, { headers: bearer(ops.token) });
    assert.equal([revoked.status, revoked.json()["waitingFor"]], [200, []]);
    for (const node of cluster.nodes) {
      const { status } = await node.ask("GET", "/v1/kv/app/k", { headers: bearer(token) });
      assert.is(status, 401, `node ${node.id}`);
    }
  }
  cluster.token = ops.token;
  await cluster.assertSameState();
});

scenario("watches end with their token on every node, and the client says why", async (scope) => {
  const cluster = await Cluster.start(scope);
  const [one] = cluster.nodes;
  assert.ok(one);
  const ops = await make(one, "ops", { admin: true });
  const page = await make(one, "page", { watch: ["news/"] }, ops.token);
  const watches = cluster.nodes.map(async ({ httpPort }) => {
    const kv = connect(`127.0.0.1:${httpPort}`, { token: page.token, discover: false });
    scope.onEnd(() => kv.close());
    const changes = kv.watch({ prefix: "news/", since: 0 });
    assert.is((await changes.next()).done, false);
    return changes.next().then(
      () => assert.unreachable("the watch has ended"),
      (error: unknown) => {
        assert.ok(KvError.is(error, "unauthorized"), String(error));
      },
    );
  });
  const written = await one.ask("PUT", "/v1/kv/news/1", { body: "v", headers: bearer(ops.token) });
  assert.is(written.status, 201);
  const ended = Promise.all(watches);
  // Each watch has its first change before the token is revoked.
  await until("three watchers", 10_000, async () => {
    const metrics = await Promise.all(
      cluster.nodes.map((node) => node.ask("GET", "/metrics", { headers: bearer(ops.token) })),
    );
    return metrics.every(({ text }) => /^kv_watchers 1$/m.test(text)) || null;
  });
  await one.ask("DELETE", `/v1/tokens/${page.id}`, { headers: bearer(ops.token) });
  await inTime("the end of the watches", promised(5_000), ended);
});

async function run(scope: Scope, words: readonly string[], environment: Record<string, string>) {
  const command = [...commandLineOf("executable"), ...words];
  const process = new KvProcess(scope, { name: `kv ${words.join(" ")}`, command, environment });
  const { code } = await process.endsWithin(15_000);
  return { code, out: process.stdout, error: process.stderr };
}

scenario("commands make a token, use it from a file, and revoke it by name", async (scope) => {
  const cluster = await Cluster.start(scope);
  const endpoints = cluster.nodes.map(({ httpPort }) => `127.0.0.1:${httpPort}`).join(",");
  const file = join(scope.temporaryDirectory(), "ops");
  const open = { KV_ENDPOINTS: endpoints };
  const made = await until("the first token", 10_000, async () => {
    const tried = await run(scope, ["token", "create", "ops", "--admin", "--out", file], open);
    return tried.code === 0 ? tried : null;
  });
  assert.is(made.out, "");
  assert.match(made.error, /^made token [0-9a-f]{12} "ops": admin, until \d{4}-\d\d-\d\d\n$/);
  assert.is(statSync(file).mode & 0o777, 0o600);
  const ops = { ...open, KV_TOKEN_FILE: file };
  const written = join(scope.temporaryDirectory(), "app.ndjson");
  writeFileSync(written, '{"key":"app/1","value":"v"}');
  for (const words of [["put", "app/1", "v"], ["export"], ["import", written], ["backup", "-"]]) {
    const { code, error } = await run(scope, words, open);
    assert.match(error, /asks for a token; use --token-file/);
    assert.is(code, 1, `${words.join(" ")} got an answer, which is no`);
  }
  assert.is((await run(scope, ["put", "app/1", "v"], ops)).code, 0);
  const lock = ["lock", "acquire", "app/l", "--ttl", "10s", "--", "echo", "held"];
  assert.is((await run(scope, lock, ops)).out, "held\n");
  const rights = ["--read", "app/", "--read", "public"];
  const shop = await run(scope, ["token", "create", "shop", ...rights, "--ttl", "90d"], ops);
  assert.match(shop.out, /^kv_[0-9a-f]{12}_[\w-]{43}\n$/);
  assert.match(shop.error, /"shop": read app\/, read public, until/);
  assert.match(shop.error, /^public also allows public2/m);
  const own = { ...open, KV_TOKEN: shop.out.trim() };
  assert.is((await run(scope, ["get", "app/1"], own)).out, "v");
  const refused = await run(scope, ["put", "app/1", "w"], own);
  assert.is(refused.code, 1);
  assert.match(refused.error, /token "shop" may not write "app\/1".*not_applied/);
  assert.match((await run(scope, ["token", "whoami"], own)).out, /"shop": read app\//);
  assert.match((await run(scope, ["token", "list"], ops)).out, /"ops": admin.*\n.*"shop"/);
  assert.match(
    (await run(scope, ["token", "revoke", "shop"], ops)).out,
    /^revoked token \w+ "shop"\n$/,
  );
  assert.match((await run(scope, ["get", "app/1"], own)).error, /this token is not valid/);
  assert.is(existsSync(file) && readFileSync(file, "utf8").endsWith("\n"), true);
  const twice = await run(scope, ["token", "create", "b", "--admin", "--out", file], ops);
  assert.match(twice.error, /exists already/);
});

scenario(
  "a restored cluster has the tokens of its backup, unless they are left out",
  async (scope) => {
    const cluster = await Cluster.start(scope);
    const [one] = cluster.nodes;
    assert.ok(one);
    const ops = await make(one, "ops", { admin: true });
    cluster.token = ops.token;
    await one.mustPut("k", "v");
    const directory = scope.temporaryDirectory();
    const file = join(directory, "backup.sqlite");
    const environment = {
      KV_ENDPOINTS: `127.0.0.1:${one.httpPort}`,
      KV_TOKEN: ops.token,
      KV_CLUSTER: cluster.spec,
    };
    assert.is((await run(scope, ["backup", file], environment)).code, 0);
    assert.is(statSync(file).mode & 0o077, 0, "the backup has hashes of tokens");
    await cluster.stopAll();
    cluster.token = null;
    for (const [words, status, says] of [
      [["--keep-tokens"], 401, /with 1 token .*also if revoked since/],
      [["--no-tokens"], 401, /without the 1 token of the backup\na new admin token is in /],
    ] as const) {
      cluster.dataDirectory = join(directory, `restored${words[0]}`);
      const restore = ["restore", file, "--data-dir", cluster.dataDirectory, ...words];
      const { code, out, error } = await run(scope, restore, environment);
      assert.is(code, 0, error);
      assert.match(out + error, says);
      cluster.startAll();
      await until("all nodes are ready", 15_000, async () => {
        const all = await Promise.all(cluster.nodes.map((node) => node.isReady()));
        return all.every(Boolean) || null;
      });
      for (const node of cluster.nodes) assert.is((await node.get("k")).status, status);
      await cluster.stopAll();
    }
  },
);

test.run();
