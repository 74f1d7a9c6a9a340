/** A standby of real processes: it follows a cluster, answers reads, and becomes a cluster of its own. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../client/client.ts";
import { must } from "../../server/raft/assert.ts";
import { loadSqlite } from "../../storage/sqlite/open.ts";
import { openSchema, prepareSaveMeta, saveMeta } from "../../storage/tables/schema.ts";
import { Cluster, type ClusterNode, memberSpecOf } from "./cluster.ts";
import { commandLineOf } from "./executable.ts";
import { CheckedLoad } from "./load.ts";
import { databaseFile, filesOf } from "./node-files.ts";
import { KvProcess } from "./process.ts";
import { startSecure, storeCertificate } from "./secure-cluster.ts";
import { type Scope, scenario } from "./scope.ts";
import { until } from "./wait.ts";

const commandMs = 20_000;
const catchUpMs = 20_000;

const addressOf = ({ httpPort }: ClusterNode): string => `http://127.0.0.1:${httpPort}`;

/** A node of its own, far away from `source`. It does not run yet. */
async function standbyOf(source: Cluster, scope: Scope, more: readonly string[] = []) {
  const follow = source.nodes.map(addressOf).join(",");
  const far = await Cluster.prepare(scope, { size: 1, flags: ["--follow", follow, ...more] });
  return far.node(1);
}

async function kv(
  scope: Scope,
  node: ClusterNode | readonly string[],
  ...words: readonly string[]
) {
  const endpoints = "httpPort" in node ? addressOf(node) : node.join();
  const command = [...commandLineOf("executable"), ...words, "--endpoints", endpoints];
  const child = new KvProcess(scope, { name: `kv ${words.join(" ")}`, command });
  const { code } = await child.endsWithin(commandMs);
  return { code, text: child.stdout + child.stderr };
}

/** Waits until the standby has the newest entry of the source, and compares their hashes. */
async function assertCaughtUp(standby: ClusterNode, source: Cluster): Promise<void> {
  await until("the standby has the state of its source", catchUpMs, async () => {
    const [own, leader] = [await standby.status(), await (await source.leader()).status()];
    if (own.appliedIndex !== leader.appliedIndex)
      throw new Error(`applied ${own.appliedIndex}, source ${leader.appliedIndex}`);
    assert.is(own.stateHash, leader.stateHash);
    return true;
  });
}

async function following(standby: ClusterNode): Promise<Record<string, unknown>> {
  return until("the standby follows", catchUpMs, async () => {
    const answer = await standby.ask("GET", "/v1/standby");
    const state = answer.json();
    return state["state"] === "following" && state["lagEntries"] === 0 && state["lagKnown"]
      ? state
      : null;
  });
}

scenario("a standby follows under load, answers local reads, and is promoted", async (scope) => {
  const source = await Cluster.start(scope);
  const load = CheckedLoad.start(source);
  // The standby knows one node, and learns the others from it.
  const known = await source.leader();
  const flags = ["--follow", addressOf(known)];
  const standby = (await Cluster.prepare(scope, { size: 1, flags })).node(1);
  standby.start();
  await load.progresses(200, commandMs);
  await until("the standby is connected", catchUpMs, async () => {
    return (await standby.ask("GET", "/v1/standby")).json()["state"] === "following";
  });
  await known.kill();
  await load.progresses(200, commandMs);
  await load.stop();
  load.assertClean();
  const writer = await source.leader();
  const revision = await writer.mustPut("doc", "old");
  const granted = await writer.ask("PUT", "/v1/kv/short?ttl=300", { body: "x" });
  assert.is(granted.status, 201);
  const once = { "Idempotency-Key": "payment-7" };
  const counted = await writer.ask("POST", "/v1/kv/paid?op=incr", { headers: once });
  assert.is(counted.status, 200, counted.text);
  const headersOfJson = { "content-type": "application/json" };
  const locking = { headers: headersOfJson, body: '{"ttl": "10m"}' };
  const lock = await writer.ask("POST", "/v1/locks/job", locking);
  assert.is(lock.status, 200, lock.text);
  await assertCaughtUp(standby, source);

  const read = await standby.get("doc", "local");
  assert.equal([read.text, read.headers.etag], ["old", `"${revision}"`]);
  assert.ok(Number(read.headers["x-kv-age"]) < 10_000, String(read.headers["x-kv-age"]));
  assert.is((await standby.get("doc")).status, 421);
  const watched = await fetch(`${addressOf(standby)}/v1/watch?prefix=news/`);
  const changes = must(watched.body, "a watch has a body").getReader();
  await writer.mustPut("news/1", "heard");
  let heard = "";
  await until("a watcher of the standby gets the change", catchUpMs, async () => {
    heard += new TextDecoder().decode((await changes.read()).value);
    return heard.includes("news/1");
  });
  await changes.cancel();
  const write = await standby.put("doc", "new");
  assert.equal([write.status, write.json()["outcome"]], [421, "not_applied"]);
  await until("the standby counts what it lacks", catchUpMs, async () => {
    return /^following .* behind/.test((await kv(scope, standby, "standby")).text);
  });
  const all = source.nodes.filter(({ isRunning }) => isRunning).map(addressOf);
  const listed = await kv(scope, all, "standby", "list");
  assert.match(
    listed.text,
    /^standby-1 {3}127\.0\.0\.1 {3}following {3}\d+ entr\w+ behind, \d+\.\d s/,
  );
  const paused = await kv(scope, all, "standby", "suspend", "standby-1");
  assert.match(paused.text, /^standby-1 {3}[\d.]+ {3}suspended/);
  const resumed = await kv(scope, all, "standby", "resume", "standby-1");
  assert.match(resumed.text, /^standby-1 {3}[\d.]+ {3}following/);
  const wrong = await kv(scope, all, "standby", "suspend", "standby-7");
  assert.equal([wrong.code, /connected: standby-1/.test(wrong.text)], [1, true]);
  await assertCaughtUp(standby, source);

  const early = await kv(scope, standby, "standby", "promote");
  assert.is(early.code, 1);
  assert.match(early.text, /the source still answers, and has \d+ entr.* --force/);
  await source.killAll();
  const promoted = await kv(scope, standby, "standby", "promote");
  assert.is(promoted.code, 0, promoted.text);
  assert.match(promoted.text, /this node is now cluster [0-9a-f]{32}/);

  const headers = { "If-Match": `"${revision}"` };
  const next = await until("the new cluster accepts writes", commandMs, async () => {
    const answer = await standby.ask("PUT", "/v1/kv/doc", { headers, body: "new" });
    return answer.status === 200 ? answer : Promise.reject(new Error(answer.text));
  });
  assert.ok(Number(next.json()["revision"]) > revision);
  const short = await standby.get("short");
  assert.ok(Number(short.headers["x-ttl"]) <= 300 && Number(short.headers["x-ttl"]) > 0);

  const client = connect(addressOf(standby));
  await client.put("by-client", "1");
  client.close();
  const repeated = await standby.ask("POST", "/v1/kv/paid?op=incr", { headers: once });
  assert.is(repeated.text, counted.text);
  const holder = await standby.ask("GET", "/v1/locks/job");
  const { token } = holder.json()["holder"] as { readonly token: number };
  assert.is(token, lock.json()["token"]);

  // Revisions have jumped, so they do not count the entries that a new member lacks.
  await kv(scope, standby, "member", "add", memberSpecOf(await source.newMachine(2)));
  const refused = await kv(scope, standby, "member", "promote", "2");
  assert.match(refused.text, "node 2 has not caught up: it does not answer;");

  // The flags of the first start are still there, and the node stays a cluster of its own.
  await standby.stop();
  standby.start();
  await until("the promoted node serves again", commandMs, () => standby.isReady());
  assert.is((await standby.get("doc")).text, "new");
  assert.match(standby.process.stderr, /--follow is ignored: this node was promoted/);

  // The old source follows the new cluster, when an operator discards what only the old source has.
  const old = source.node(1);
  const follow = ["--follow", addressOf(standby)];
  assert.is((await old.start({ flags: follow }).endsWithin(commandMs)).code, 1);
  const refusal =
    /cluster (\w+) and has \d+ entr\w+ after \d+ that the source lacks; add --discard/;
  const [, cluster = ""] = refusal.exec(old.process.stderr) ?? [];
  assert.ok(cluster, old.process.stderr);
  old.start({ flags: [...follow, "--discard", cluster] });
  await until("the old source has the new state", catchUpMs, async () => {
    return (await old.get("doc", "local")).text === "new";
  });
  await old.stop();
  old.start({ flags: [...follow, "--discard", cluster] });
  assert.is((await following(old))["copies"], 0);
});

scenario("a standby that was away for too long gets a copy, and goes on", async (scope) => {
  const flags = ["--snapshot-entries", "50", "--snapshot-tail-bytes", "1"];
  const source = await Cluster.start(scope, { flags });
  const leader = await source.leader();
  await leader.mustPut("first", "1");
  const standby = await standbyOf(source, scope);
  standby.start();
  assert.is((await following(standby))["copies"], 0);
  const suspended = await kv(scope, standby, "standby", "suspend");
  assert.match(suspended.text, /^suspended/);
  for (let i = 0; i < 400; i++) await leader.mustPut(`k${i % 100}`, `value ${i}`);
  await until("the log of each node is short", catchUpMs, async () => {
    const states = await Promise.all(source.nodes.map((node) => node.status()));
    return states.every(({ firstLogIndex }) => firstLogIndex > 20);
  });
  // The old state answers reads meanwhile, also after a restart.
  await standby.stop();
  standby.start();
  await until("the standby answers", commandMs, async () => {
    return (await standby.get("first", "local")).text === "1";
  });
  assert.is((await standby.get("k1", "local")).status, 404);
  assert.match((await kv(scope, standby, "standby")).text, /^suspended \S+ {3}lag unknown/);
  assert.is((await standby.ask("GET", "/v1/standby")).json()["lagKnown"], false);
  assert.match((await kv(scope, standby, "standby", "resume")).text, /^(?:connecting|following)/);
  assert.is((await following(standby))["copies"], 1);
  await assertCaughtUp(standby, source);
  await leader.mustPut("last", "1");
  await assertCaughtUp(standby, source);

  const limited = await kv(scope, standby, "standby", "rate", "10MB", "--output", "json");
  assert.is(
    (JSON.parse(limited.text) as { rateBytes: number }).rateBytes,
    10_000_000,
    limited.text,
  );
  await following(standby);
  assert.match((await kv(scope, standby, "standby", "off")).text, /^off /);
  await leader.mustPut("last", "2");
  const resumed = await standby.ask("POST", "/v1/standby/resume");
  assert.equal([resumed.status, /ended with kv standby off/.test(resumed.text)], [409, true]);
  assert.is((await standby.get("last", "local")).text, "1");
  assert.is((await standby.put("last", "3")).status, 421);
});

scenario("a standby whose state differs gets a new copy, and is promoted once", async (scope) => {
  const flags = ["--snapshot-entries", "50", "--snapshot-tail-bytes", "1"];
  const source = await Cluster.start(scope, { size: 1, flags });
  const member = source.node(1);
  for (let i = 0; i < 200; i++) await member.mustPut(`k${i}`, `value ${i}`);
  await until("the log of the source is short", catchUpMs, async () => {
    return (await member.status()).firstLogIndex > 20;
  });
  const standby = (await Cluster.prepare(scope, { size: 1 })).node(1);
  standby.start({ flags: ["--follow", addressOf(member)] });
  await following(standby);
  await assertCaughtUp(standby, source);
  await standby.stop();
  const driver = await loadSqlite();
  const database = driver.open(filesOf(standby, databaseFile)[0] ?? "");
  const meta = openSchema(database);
  saveMeta(prepareSaveMeta(database), { ...meta, entryChain: (meta.entryChain ^ 1) >>> 0 });
  database.close();
  // The node remembers its source.
  standby.start();
  await until("the difference is told", catchUpMs, () =>
    /its state at entry \d+ differs from that of the source/.test(standby.process.stderr),
  );
  await until("a copy replaces the state", catchUpMs, async () => {
    const { state, copies } = (await standby.ask("GET", "/v1/standby")).json();
    return state === "following" && copies === 1 && (await standby.status()).mending === null;
  });
  await assertCaughtUp(standby, source);
  assert.is((await standby.get("k7", "local")).text, "value 7");

  await source.killAll();
  const answers = await Promise.all([1, 2].map(() => standby.ask("POST", "/v1/standby/promote")));
  const [promoted, ...more] = answers.filter(({ status }) => status === 200);
  assert.equal([promoted !== undefined, more], [true, []], answers.map(({ text }) => text).join());
  assert.is((await standby.status()).clusterId, promoted?.json()["clusterId"]);
});

scenario(
  "a node does not follow itself, its own follower, or with entries of its own",
  async (scope) => {
    const source = await Cluster.start(scope, { size: 1 });
    const [member] = source.nodes;
    assert.ok(member);
    const follow = ["--follow", addressOf(member)];

    const lonely = await Cluster.prepare(scope, { size: 1 });
    const self = lonely.node(1).start({ flags: ["--follow", addressOf(lonely.node(1))] });
    assert.is((await self.endsWithin(commandMs)).code, 1);
    assert.match(self.stderr, /gets its entries from this node, which would follow itself/);

    // The second standby follows the first one. Then the first one is told to follow the second one.
    const near = await Cluster.prepare(scope, { size: 1 });
    const first = near.node(1);
    first.start({ flags: follow });
    await following(first);
    const far = await Cluster.prepare(scope, { size: 1, flags: ["--follow", addressOf(first)] });
    const second = far.node(1);
    second.start();
    await member.mustPut("k", "v");
    await until("the second standby has the entry", catchUpMs, async () => {
      return (await second.get("k", "local")).text === "v";
    });
    // The source stops first. Otherwise the second standby may turn to it, and then no longer follows the first one.
    await member.stop();
    await first.stop();
    first.start({ flags: ["--follow", addressOf(second)] });
    await until("the ring is found", catchUpMs, async () => {
      const { problem } = (await first.ask("GET", "/v1/standby")).json();
      return (
        String(problem).includes("would follow itself") ||
        Promise.reject(new Error(String(problem)))
      );
    });
    assert.is((await first.get("k", "local")).text, "v");

    member.start({ flags: follow });
    assert.is((await member.process.endsWithin(commandMs)).code, 1);
    assert.match(
      member.process.stderr,
      /belongs to cluster [0-9a-f]+ and has data of its own; add --discard/,
    );
  },
);

scenario(
  "a standby follows over HTTPS with its token, and says if the source is another cluster",
  async (scope) => {
    const tls = storeCertificate(scope);
    const { cluster: source, endpoints } = await startSecure(scope, tls, ["executable"]);
    const [member] = source.nodes;
    assert.ok(member);
    const make = async (name: string, rights: object) => {
      const body = JSON.stringify({ name, rights });
      const headers = { "content-type": "application/json" };
      const made = await member.ask("POST", "/v1/tokens", { headers, body });
      assert.is(made.status, 201, made.text);
      return made;
    };
    const admin = (await make("admin", { admin: true })).json()["token"] as string;
    source.token = admin;
    const made = await make("far", { read: [""] });
    const flags = ["--follow", endpoints.join()];
    const standby = (await Cluster.prepare(scope, { size: 1, flags })).node(1);
    const trust = { KV_CA_FILE: join(tls, "ca.pem") };
    standby.environment = trust;
    standby.start();
    await until("the standby is refused", catchUpMs, () =>
      /asks for a token/.test(standby.process.stderr),
    );
    await standby.stop();
    const token = made.json()["token"] as string;
    const file = join(scope.temporaryDirectory(), "token");
    writeFileSync(file, `${token}\n`, { mode: 0o600 });
    standby.environment = { ...trust, KV_TOKEN_FILE: file };
    standby.start();
    const headers = { authorization: `Bearer ${token}` };
    await until("the standby has the data", catchUpMs, async () => {
      const answer = await standby.ask("GET", "/v1/kv/k?level=local", { headers });
      return answer.status === 404;
    });

    // After a restart without its source, the standby cannot tell whether a token was revoked.
    const asAdmin = { headers: { authorization: `Bearer ${admin}` } };
    await standby.ask("POST", "/v1/standby/suspend", asAdmin);
    await standby.stop();
    standby.start();
    await until("the standby says why it is not ready", catchUpMs, async () => {
      return (await standby.ask("GET", "/readyz")).text.includes("since its start");
    });
    const refused = await standby.ask("GET", "/v1/kv/k?level=local", { headers });
    assert.equal([refused.status, refused.text.includes("since its start")], [503, true]);
    assert.is((await standby.ask("POST", "/v1/standby/resume", asAdmin)).status, 200);
    await until("the standby is ready", catchUpMs, () => standby.isReady());

    // A source that rejects the token of the standby still accepts writes.
    const revoked = await member.ask("DELETE", `/v1/tokens/${String(made.json()["id"])}`);
    assert.ok(revoked.status < 300, revoked.text);
    const early = await standby.ask("POST", "/v1/standby/promote", asAdmin);
    assert.equal(
      [early.status, /the source still answers/.test(early.text)],
      [409, true],
      early.text,
    );

    // At the address of the source, there is another cluster now.
    await member.stop();
    member.wipe();
    member.start();
    await until("the other cluster is noticed", catchUpMs, () =>
      /belongs to cluster [0-9a-f]+, and the request is for another one/.test(
        standby.process.stderr,
      ),
    );
  },
);

test.run();
