/** A closed cluster stays closed, a node on a network is never open unasked, and its owner is never locked out. */

import { createHash } from "node:crypto";
import { existsSync, readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { Cluster } from "./cluster.ts";
import { scenario, type Scope } from "./scope.ts";
import { storeCertificate } from "./secure-cluster.ts";
import { scripts } from "./shell-scripts.ts";
import { until } from "./wait.ts";

async function lonely(scope: Scope, environment: Record<string, string> = {}) {
  const cluster = await Cluster.prepare(scope, { size: 1 });
  const node = cluster.node(1);
  node.environment = environment;
  const directory = join(cluster.dataDirectory, "node-1");
  const files = (): string[] =>
    (existsSync(directory) ? readdirSync(directory, { recursive: true, withFileTypes: true }) : [])
      .filter((entry) => entry.isFile())
      .map(({ parentPath, name }) => join(parentPath, name))
      .map((path) => `${path} ${createHash("sha256").update(readFileSync(path)).digest("hex")}`)
      .sort();
  return {
    ...{ node, directory, run: scripts(scope, `127.0.0.1:${node.httpPort}`) },
    onNetwork: ["--http", `0.0.0.0:${node.httpPort}`],
    /** Returns the status of a read without a token. */
    start: async (...flags: string[]): Promise<number> => {
      node.start({ flags });
      await until("the node is ready", 20_000, () => node.isReady());
      return (await node.get("k")).status;
    },
    /** Returns the message of a start that has changed no file. */
    refusal: async (...flags: string[]): Promise<string> => {
      const before = files();
      const process = node.start({ flags });
      assert.is((await process.endsWithin(20_000)).code, 2, process.stderr);
      assert.equal(files(), before);
      return process.stderr;
    },
  };
}

const withSecret = { KV_SECRET: "the secret of a single node" };

scenario("on loopback, a cluster stays closed, and its files make a token", async (scope) => {
  const { node, directory, run, start } = await lonely(scope);
  assert.is(await start(), 404);
  assert.is((await run("$kv token create short --admin --ttl 1s --out short")).code, 0);
  await until("the end of the token", 20_000, async () =>
    (await run("$kv get k --token-file short")).err.includes("not valid"),
  );
  const { status, text } = await node.get("k");
  assert.equal([status, text.includes("owner-secret")], [401, true]);
  const secret = join(directory, "owner-secret");
  assert.is(statSync(secret).mode & 0o777, 0o600);
  await run(`cp -p ${secret} copy`);
  await node.stop();
  assert.is(await start(), 401);
  assert.is((await run("$kv token create ops --admin --secret-file copy")).code, 1);
  assert.is((await run(`$kv token create ops --admin --secret-file ${secret} --out ops`)).code, 0);
  assert.is((await run("$kv put k v --token-file ops")).code, 0);
  await node.stop();
  assert.is(await start("--open"), 200);
});

scenario("an open directory needs --open on a network, until it has a token", async (scope) => {
  const { node, onNetwork, refusal, run, start } = await lonely(scope, withSecret);
  assert.is(await start(), 404);
  await node.stop();
  assert.match(await refusal(...onNetwork), /--open \(KV_OPEN=1\).*first token/);
  assert.is(await start(...onNetwork, "--open"), 404);
  assert.is((await run("$kv put k v")).code, 0);
  await node.kill();
  assert.match(await refusal(...onNetwork), "KV_OPEN=1");
  assert.is(await start(), 200);
  // After a crash, the token may be only in the log.
  assert.is((await run("$kv token create ops --admin --out ops")).code, 0);
  await node.kill();
  assert.is(await start(...onNetwork, "--no-tls"), 401);
  assert.is((await run("$kv get k --token-file ops")).out, "v");
});

scenario("a closed cluster keeps plain HTTP on a network with KV_NO_TLS", async (scope) => {
  const { node, onNetwork, refusal, run, start } = await lonely(scope, withSecret);
  await start();
  assert.is((await run("$kv token create ops --admin --out ops")).code, 0);
  await node.stop();
  assert.match(await refusal(...onNetwork), "--no-tls (KV_NO_TLS=1)");
  node.environment = { ...withSecret, KV_NO_TLS: "1" };
  assert.is(await start(...onNetwork), 401);
});

scenario("a new node on a network needs a certificate, or --no-tls", async (scope) => {
  const { directory, node, onNetwork, refusal, run } = await lonely(scope, withSecret);
  assert.match(await refusal(...onNetwork), /in the clear.*--tls-cert.*--no-tls/);
  assert.not(existsSync(directory));
  const tls = storeCertificate(scope);
  node.start({
    flags: [...onNetwork, "--tls-cert", `${tls}/cert.pem`, "--tls-key", `${tls}/key.pem`],
  });
  await until("the node asks for a token", 20_000, async () =>
    (await run(`$kv get k --ca-file ${tls}/ca.pem`)).err.includes("asks for a token"),
  );
});

scenario("token revoke keeps the last admin, and revokes its own token last", async (scope) => {
  const { node, run, start } = await lonely(scope);
  await start();
  const as = (file: string, words: string) => run(`$kv token ${words} --token-file ${file}`);
  await run("$kv token create ops --admin --out first");
  const byId = await as("first", 'revoke "$(cat first)"');
  assert.match(byId.err, /no token with `admin`.*--force; not_applied/);
  await as("first", "create ops --admin --out second");
  assert.is((await as("first", "revoke ops")).code, 1);
  await as("second", "create next --admin --out third");
  const both = await as("first", "revoke ops");
  assert.equal([both.code, both.out.match(/revoked/g)?.length], [0, 2]);
  assert.is((await as("third", "revoke next --force")).code, 0);
  assert.is((await node.get("k")).status, 401);
});

test.run();
