/** A cluster on a network: closed from its formation, opened by the secret of its nodes, and silent about secrets. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { test } from "uvu";
import { masterTokenOf } from "../../server/api/access/token-text.ts";
import { Cluster } from "./cluster.ts";
import { commandLineOf } from "./executable.ts";
import { KvProcess } from "./process.ts";
import { type Scope, scenario } from "./scope.ts";
import { assertSilent } from "./silence.ts";
import { until } from "./wait.ts";

interface Said {
  readonly code: number | null;
  readonly out: string;
  readonly error: string;
}

class Shell {
  readonly #scope: Scope;
  readonly #environment: Record<string, string>;

  constructor(scope: Scope, environment: Record<string, string>) {
    this.#scope = scope;
    this.#environment = environment;
  }

  async run(words: readonly string[], more: Record<string, string> = {}): Promise<Said> {
    const environment = { ...this.#environment, ...more };
    const command = [...commandLineOf("executable"), ...words];
    const name = `kv ${words.join(" ")}`;
    const process = new KvProcess(this.#scope, { name, command, environment });
    const { code } = await process.endsWithin(15_000);
    return { code, out: process.stdout, error: process.stderr };
  }
}

scenario(
  "a cluster on a network asks for tokens, and its secret makes and replaces them",
  async (scope) => {
    const directory = scope.temporaryDirectory();
    const secretFile = join(directory, "secret");
    const plain = new Shell(scope, {});
    assert.is((await plain.run(["secret", "--out", secretFile])).code, 0);
    const cluster = await Cluster.prepare(scope, {
      flags: ["--secret-file", secretFile, "--audit", "all"],
    });
    const start = (flags: readonly string[] = []): void => {
      for (const node of cluster.nodes) {
        node.start({ flags: ["--http", `0.0.0.0:${node.httpPort}`, "--no-tls", ...flags] });
      }
    };
    start();
    const ready = async () => {
      const all = await Promise.all(cluster.nodes.map((node) => node.isReady()));
      return all.every(Boolean) || null;
    };
    await until("all nodes are ready", 15_000, ready);
    const [one, two, three] = cluster.nodes;
    assert.ok(one && two && three);
    for (const node of cluster.nodes) {
      const { status, text } = await node.get("k");
      assert.is(status, 401);
      assert.match(text, /has no valid token; make one.*--secret-file FILE/);
    }
    const endpoints = cluster.nodes.map(({ httpPort }) => `127.0.0.1:${httpPort}`).join(",");
    const shell = new Shell(scope, { KV_ENDPOINTS: endpoints });
    const create = ["token", "create", "ops", "--admin", "--secret-file", secretFile];
    const made = await until("the first token", 10_000, async () => {
      const tried = await shell.run(create);
      return tried.code === 0 ? tried : null;
    });
    const ops = made.out.trim();
    assert.is((await shell.run(["put", "k", "v"], { KV_TOKEN: ops })).code, 0);

    // All admins' tokens are lost: one command makes a new one, and the cluster never opens.
    assert.is((await shell.run(["token", "revoke", "ops", "--force"], { KV_TOKEN: ops })).code, 0);
    for (const node of cluster.nodes) assert.is((await node.get("k")).status, 401);
    const replaced = await shell.run(create);
    assert.is(replaced.code, 0, replaced.error);
    const again = replaced.out.trim();
    assert.is((await shell.run(["get", "k"], { KV_TOKEN: again })).out, "v");

    // Wrong tokens are slowed down, and right ones are not.
    const wrong = `kv_${"0".repeat(12)}_${"A".repeat(43)}`;
    const guess = async () =>
      (await one.ask("GET", "/v1/kv/k", { headers: { authorization: `Bearer ${wrong}` } })).status;
    const statuses: number[] = [];
    while (statuses.length < 200 && statuses.at(-1) !== 429) statuses.push(await guess());
    assert.is(statuses.at(-1), 429);
    cluster.token = again;
    assert.is((await one.get("k")).status, 200);
    const metrics = await one.ask("GET", "/metrics");
    assert.match(metrics.text, /^kv_wrong_tokens_total [1-9]/m);
    const refused = await shell.run(["get", "k"], { KV_TOKEN: wrong });
    assert.is.not(refused.code, 0);

    // A request without a token may do everything after a start with --open.
    const status = await one.ask("GET", "/v1/status");
    assert.is(status.json()["access"], "tokens");
    await cluster.stopAll();
    const before = cluster.nodes.map((node) => node.process.stderr);
    assert.match(
      before.join(""),
      / AUDIT tokens\.create ok by=master-key\(secret\) from=127\.0\.0\.1/,
    );
    assert.match(
      before.join(""),
      / AUDIT put ok by=ops\([0-9a-f]{12}\) key=k from=127\.0\.0\.1 revision=\d+\n/,
    );
    start(["--open"]);
    await until("all nodes are ready again", 15_000, ready);
    cluster.token = null;
    assert.is((await two.get("k")).status, 200);
    await until("node 3 warns", 5_000, () =>
      /every program that reaches 0\.0\.0\.0:\d+ may read/.test(three.process.stderr),
    );

    // The outputs of the processes are searched when the test ends.
    assertSilent(`${metrics.text}\n${status.text}`, [readFileSync(secretFile, "utf8").trim()]);
  },
);

scenario(
  "a cluster that was open stays closed on a network when its last token has expired",
  async (scope) => {
    const secret = "the secret of a single node";
    const headers = { authorization: `Bearer ${masterTokenOf(Buffer.from(secret))}` };
    const cluster = await Cluster.prepare(scope, { size: 1 });
    const node = cluster.node(1);
    node.environment = { KV_SECRET: secret, KV_NO_TLS: "1" };
    const onNetwork = ["--http", `0.0.0.0:${node.httpPort}`];
    const startWith = async (flags: readonly string[]): Promise<number> => {
      node.start({ flags });
      await until("the node is ready", 10_000, () => node.isReady());
      return (await node.get("k")).status;
    };
    assert.is(await startWith([]), 404);
    await node.stop();
    assert.is(await startWith([...onNetwork, "--open"]), 404);
    const short = { name: "short", rights: { read: true }, ttl: "1s" };
    await until("the first token", 10_000, async () => {
      const body = JSON.stringify(short);
      const json = { headers: { "content-type": "application/json" }, body };
      return (await node.ask("POST", "/v1/tokens", json)).status === 201;
    });
    await until("the end of the token", 10_000, async () => {
      const { status, text } = await node.ask("GET", "/v1/tokens", { headers });
      return status === 200 && !text.includes("short");
    });
    await node.stop();
    assert.is(await startWith(onNetwork), 401);

    // A cluster of a backup with tokens stays closed, also on one machine.
    const directory = scope.temporaryDirectory();
    const file = join(directory, "backup.sqlite");
    const shell = new Shell(scope, { KV_ENDPOINTS: `127.0.0.1:${node.httpPort}` });
    const token = headers.authorization.slice("Bearer ".length);
    assert.is((await shell.run(["backup", file], { KV_TOKEN: token })).code, 0);
    await node.stop();
    for (const [host, status] of [
      ["127.0.0.1", 401],
      ["0.0.0.0", 401],
    ] as const) {
      cluster.dataDirectory = join(directory, host);
      const spec = `1=127.0.0.1:${node.raftPort}/${host}:${node.httpPort}`;
      const restore = ["restore", file, "--data-dir", cluster.dataDirectory, "--no-tokens"];
      assert.is((await shell.run([...restore, "--cluster", spec])).code, 0);
      node.spec = spec;
      assert.is(await startWith([]), status, host);
      await node.stop();
    }
  },
);

test.run();
