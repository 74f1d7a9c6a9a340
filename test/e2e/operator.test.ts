/** Backup, restore, check and recover, as the person who runs a cluster uses them. */

import { createHash } from "node:crypto";
import { cpSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { Cluster, type ClusterNode, formationMs } from "./cluster.ts";
import { CheckedLoad } from "./load.ts";
import { backUp, kvElsewhere } from "./operator-scene.ts";
import { scenario } from "./scope.ts";

const commandMs = 20_000;

/** What a client remembers of a cluster that is lost afterwards. */
interface Remembered {
  readonly revision: number;
  readonly token: number;
}

const lockBody = {
  body: JSON.stringify({ ttl: "1m" }),
  headers: { "Content-Type": "application/json" },
};

async function takeLock(node: ClusterNode, name: string): Promise<number> {
  const answer = await node.ask("POST", `/v1/locks/${name}`, lockBody);
  assert.is(answer.status, 200, answer.text);
  return Number(answer.json()["token"]);
}

/** Writes that the new cluster will not have. */
const remember = async (node: ClusterNode): Promise<Remembered> => ({
  token: await takeLock(node, "job"),
  revision: await node.mustPut("doc", "lost"),
});

/** A revision of before stands for nothing in the new cluster. */
async function assertForgotten(node: ClusterNode, { revision, token }: Remembered): Promise<void> {
  assert.ok((await node.mustPut("doc", "new")) > revision + 2 ** 32);
  const headers = { "If-Match": `"${revision}"` };
  assert.is((await node.ask("PUT", "/v1/kv/doc", { headers, body: "x" })).status, 412);
  assert.ok((await takeLock(node, "job")) > token);
  const watch = await node.ask("GET", `/v1/watch?key=doc&since=${revision}`);
  assert.equal([watch.status, watch.json()["code"]], [410, "compacted"]);
}

/** Requests that arrive together share their round trip to the followers. */
async function inGroups<T>(items: readonly T[], ask: (item: T) => Promise<void>): Promise<void> {
  for (let at = 0; at < items.length; at += 20)
    await Promise.all(items.slice(at, at + 20).map(ask));
}

/** Every file below `path` and what is in it. */
function contents(path: string): string[] {
  const names = readdirSync(path, { recursive: true, encoding: "utf8" }).sort();
  return names
    .filter((name) => statSync(join(path, name)).isFile())
    .map(
      (name) =>
        `${name} ${createHash("sha1")
          .update(readFileSync(join(path, name)))
          .digest("hex")}`,
    );
}

scenario(
  "a backup taken under load becomes a new cluster, and the old one a stranger",
  async (scope) => {
    const old = await Cluster.start(scope);
    old.keepConnections();
    const leader = await old.leader();
    const values = new Map<string, { value: string; revision: number }>();
    await inGroups(
      Array.from({ length: 300 }, (_, i) => i),
      async (i) => {
        const value = `value ${i} `.repeat(1 + (i % 50));
        values.set(`k${i}`, { value, revision: await leader.mustPut(`k${i}`, value) });
      },
    );
    const load = CheckedLoad.start(old);
    await load.progresses(50, commandMs);
    const file = join(scope.temporaryDirectory(), "kv backup.sqlite");
    const made = await backUp(scope, old, file);
    assert.is(made.code, 0, made.stderr);
    await load.progresses(50, commandMs);
    await load.stop();
    load.assertClean();
    const remembered = await remember(leader);
    const fresh = await Cluster.prepare(scope);
    const restored = await kvElsewhere(
      scope,
      ...["restore", file, "--data-dir", fresh.dataDirectory, "--cluster", fresh.spec],
    );
    assert.is(restored.code, 0, restored.stderr);
    const checked = await kvElsewhere(scope, "check", "--data-dir", fresh.dataDirectory);
    assert.is(checked.code, 0, checked.stdout);
    const asked = await kvElsewhere(
      scope,
      ...["recover", "--nodeid", "1", "--data-dir", fresh.dataDirectory],
    );
    assert.is(asked.code, 2, asked.stderr);
    assert.match(asked.stdout, /Node 1 of cluster .*, and \d+ rows/);
    fresh.keepConnections();
    fresh.startAll();
    await fresh.whole(formationMs);
    for (const node of fresh.nodes) {
      await inGroups([...values], async ([key, { value, revision }]) => {
        const found = await node.get(key);
        assert.equal([found.text, found.headers.etag], [value, `"${revision}"`], key);
      });
    }
    await fresh.assertSameState();
    const [{ clusterId }, before] = [await fresh.node(1).status(), await leader.status()];
    assert.ok(clusterId !== null && clusterId !== before.clusterId);
    await assertForgotten(fresh.node(2), remembered);
    const again = await kvElsewhere(
      scope,
      ...["restore", file, "--data-dir", fresh.dataDirectory, "--cluster", fresh.spec],
    );
    assert.is(again.code, 1);
    assert.match(again.stderr, /node-1 is not empty/);
  },
);

scenario(
  "check finds killed nodes whole and damaged ones not, and changes neither",
  async (scope) => {
    const cluster = await Cluster.start(scope);
    cluster.keepConnections();
    const running = await kvElsewhere(scope, "check", "--data-dir", cluster.dataDirectory);
    assert.is(running.code, 1);
    assert.match(running.stdout, /node-1: in use by a running node/);
    const leader = await cluster.leader();
    for (let i = 0; i < 100; i++) await leader.mustPut(`k${i}`, "v".repeat(500));
    await cluster.killAll();
    const before = contents(cluster.dataDirectory);
    const whole = await kvElsewhere(scope, "check", "--data-dir", cluster.dataDirectory);
    assert.is(whole.code, 0, whole.stdout);
    assert.is(whole.stdout.trim().split("\n").length, 3);
    assert.equal(contents(cluster.dataDirectory), before);
    const node = cluster.node(2).directory;
    const [segment = ""] = readdirSync(join(node, "group-0/log"));
    for (const name of ["identity", `group-0/log/${segment}`]) {
      const path = join(node, name);
      const bytes = readFileSync(path);
      const damaged = Buffer.from(bytes);
      damaged[30] = (damaged[30] ?? 0) ^ 1;
      writeFileSync(path, damaged);
      const found = await kvElsewhere(scope, "check", "--data-dir", cluster.dataDirectory);
      assert.is(found.code, 1, found.stdout);
      const line = found.stdout.split("\n").find((text) => text.includes(path));
      assert.ok(line?.includes("; "), `${path}: ${found.stdout}`);
      writeFileSync(path, bytes);
    }
    assert.equal(contents(cluster.dataDirectory), before);
  },
);

scenario(
  "the last node that is left becomes a cluster of its own, only when it is forced",
  async (scope) => {
    const cluster = await Cluster.start(scope);
    const leader = await cluster.leader();
    for (let i = 0; i < 50; i++) await leader.mustPut(`k${i}`, `v${i}`);
    await cluster.assertSameState();
    const survivor = cluster.nodes.find((node) => node !== leader) ?? leader;
    const { clusterId } = await survivor.status();
    await survivor.kill();
    const remembered = await remember(await cluster.leader());
    const words = ["recover", "--nodeid", String(survivor.id), "--data-dir", cluster.dataDirectory];
    const needless = await kvElsewhere(scope, ...words);
    assert.match(needless.stdout, /^STILL SERVING: node \d runs/m);
    await cluster.killAll();
    const dead = join(scope.temporaryDirectory(), "dead");
    cpSync(leader.directory, dead, { recursive: true });
    const before = contents(cluster.dataDirectory);
    const asked = await kvElsewhere(scope, ...words);
    assert.is(asked.code, 2, asked.stderr);
    assert.match(asked.stdout, /LOST FOR GOOD/);
    assert.match(asked.stdout, /^NEWER COPY: the log in \S+ ends with entry \d+ of term/m);
    assert.match(asked.stdout, /Nothing was changed/);
    assert.equal(contents(cluster.dataDirectory), before);
    const forced = await kvElsewhere(scope, ...words, "--force");
    assert.is(forced.code, 0, forced.stderr);
    survivor.start();
    await survivor.mustPut("after", "x", formationMs);
    await assertForgotten(survivor, remembered);
    for (let i = 0; i < 50; i++) assert.is((await survivor.get(`k${i}`)).text, `v${i}`);
    const status = await survivor.status();
    assert.is.not(status.clusterId, clusterId);
    assert.equal(
      status.members.map(({ id }) => id),
      [survivor.id],
    );
    // The dead come back with what they had, and find no way in.
    leader.start();
    await survivor.mustPut("later", "x", formationMs);
    const answer = await leader.put("stale", "x").catch(() => null);
    assert.ok(answer === null || answer.status === 503, `${answer?.status}`);
    assert.is((await survivor.status()).clusterId, status.clusterId);
  },
);

test.run();
