/** A standby of real processes: it follows a cluster, answers reads, and becomes a cluster of its own. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../client/client.ts";
import { must } from "../../server/base/assert.ts";
import { Cluster, memberSpecOf } from "./cluster.ts";
import { CheckedLoad } from "./load.ts";
import { scenario } from "./scope.ts";
import {
  assertCaughtUp,
  followFlags,
  kvAt,
  standbyCatchUpMs,
  standbyCommandMs,
  standbyInfoAt,
  startStandby,
  untilFollowing,
  untilLocalValue,
  urlOfNode,
} from "./standby-scene.ts";
import { until } from "./wait.ts";

scenario("a standby follows under load, answers local reads, and is promoted", async (scope) => {
  const source = await Cluster.start(scope);
  const load = CheckedLoad.start(source);
  // The standby knows one node, and learns the others from it.
  const known = await source.leader();
  const standby = await startStandby(scope, known);
  await load.progresses(200, standbyCommandMs);
  await until("the standby is connected", standbyCatchUpMs, async () => {
    return (await standbyInfoAt(standby)).state === "following";
  });
  const killedMs = performance.now();
  await known.kill();
  await load.progresses(200, standbyCommandMs);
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
  assert.match(String(read.headers["x-kv-age"]), /^\d+$/);
  await until("the age counts from a contact with the new leader", standbyCatchUpMs, async () => {
    const sinceKillMs = performance.now() - killedMs;
    return Number((await standby.get("doc", "local")).headers["x-kv-age"]) < sinceKillMs;
  });
  assert.is((await standby.get("doc")).status, 421);
  const watched = await fetch(`${urlOfNode(standby)}/v1/watch?prefix=news/`);
  const changes = must(watched.body, "a watch has a body").getReader();
  await writer.mustPut("news/1", "heard");
  let heard = "";
  await until("a watcher of the standby gets the change", standbyCatchUpMs, async () => {
    heard += new TextDecoder().decode((await changes.read()).value);
    return heard.includes("news/1");
  });
  await changes.cancel();
  const write = await standby.put("doc", "new");
  assert.equal([write.status, write.json()["outcome"]], [421, "not_applied"]);
  const exported = await kvAt(scope, standby, "export");
  assert.is(exported.code, 1);
  assert.match(exported.text, /cannot read a standby, .* its source \(\S*127\.0\.0\.1:\d+\)/);
  await until("the standby counts what it lacks", standbyCatchUpMs, async () => {
    return /^following .* behind/.test((await kvAt(scope, standby, "standby")).text);
  });
  const all = source.nodes.filter(({ isRunning }) => isRunning).map(urlOfNode);
  const listed = await kvAt(scope, all, "standby", "list");
  assert.match(
    listed.text,
    /^standby-1 {3}127\.0\.0\.1 {3}following {3}\d+ entr\w+ behind, \d+\.\d s/,
  );
  const paused = await kvAt(scope, all, "standby", "suspend", "standby-1");
  assert.match(paused.text, /^standby-1 {3}[\d.]+ {3}suspended/);
  const resumed = await kvAt(scope, all, "standby", "resume", "standby-1");
  assert.match(resumed.text, /^standby-1 {3}[\d.]+ {3}following/);
  const wrong = await kvAt(scope, all, "standby", "suspend", "standby-7");
  assert.equal([wrong.code, /connected: standby-1/.test(wrong.text)], [1, true]);
  await assertCaughtUp(standby, source);

  const early = await kvAt(scope, standby, "standby", "promote");
  assert.is(early.code, 1);
  assert.match(early.text, /the source still answers, and has \d+ entr.* --force/);
  await source.killAll();
  const promoted = await kvAt(scope, standby, "standby", "promote");
  assert.is(promoted.code, 0, promoted.text);
  assert.match(promoted.text, /this node is now cluster [0-9a-f]{32}/);

  const headers = { "If-Match": `"${revision}"` };
  const next = await until("the new cluster accepts writes", standbyCommandMs, async () => {
    const answer = await standby.ask("PUT", "/v1/kv/doc", { headers, body: "new" });
    return answer.status === 200 ? answer : Promise.reject(new Error(answer.text));
  });
  assert.ok(Number(next.json()["revision"]) > revision);
  const short = await standby.get("short");
  assert.ok(Number(short.headers["x-ttl"]) <= 300 && Number(short.headers["x-ttl"]) > 0);

  const client = connect(urlOfNode(standby));
  await client.put("by-client", "1");
  client.close();
  const repeated = await standby.ask("POST", "/v1/kv/paid?op=incr", { headers: once });
  assert.is(repeated.text, counted.text);
  const holder = await standby.ask("GET", "/v1/locks/job");
  const { token } = holder.json()["holder"] as { readonly token: number };
  assert.is(token, lock.json()["token"]);

  // Revisions have jumped, so they do not count the entries that a new member lacks.
  await kvAt(scope, standby, "member", "add", memberSpecOf(await source.newMachine(2)));
  const refused = await kvAt(scope, standby, "member", "promote", "2");
  assert.match(refused.text, "node 2 has not caught up: it does not answer;");

  // The flags of the first start are still there, and the node stays a cluster of its own.
  await standby.stop();
  standby.start();
  await until("the promoted node serves again", standbyCommandMs, () => standby.isReady());
  assert.is((await standby.get("doc")).text, "new");
  assert.match(standby.process.stderr, /--follow is ignored: this node was promoted/);

  // The old source follows the new cluster, when an operator discards what only the old source has.
  const old = source.node(1);
  const follow = followFlags(standby);
  assert.is((await old.start({ flags: follow }).endsWithin(standbyCommandMs)).code, 1);
  const refusal =
    /cluster (\w+) and has \d+ entr\w+ after \d+ that the source lacks; add --discard/;
  const [, cluster = ""] = refusal.exec(old.process.stderr) ?? [];
  assert.ok(cluster, old.process.stderr);
  old.start({ flags: [...follow, "--discard", cluster] });
  await untilLocalValue(old, "doc", "new");
  await old.stop();
  old.start({ flags: [...follow, "--discard", cluster] });
  assert.is((await untilFollowing(old)).copies, 0);
});

scenario("a promotion says that the keyspace default lacks entries", async (scope) => {
  const source = await Cluster.start(scope);
  const leader = await source.leader();
  const standby = await startStandby(scope, leader);
  await assertCaughtUp(standby, source);
  await until("the source has suspended the standby", standbyCatchUpMs, async () => {
    const all = source.nodes.map(urlOfNode);
    return (await kvAt(scope, all, "standby", "suspend", "standby-1")).code === 0;
  });
  await until("the standby knows its lag", standbyCatchUpMs, async () => {
    await leader.mustPut("late", "lost");
    const { problem, lagEntries } = await standbyInfoAt(standby);
    return String(problem).includes("suspended") && lagEntries > 0;
  });
  await source.killAll();
  const { text } = await kvAt(scope, standby, "standby", "promote");
  assert.match(text, /lacks entries of its source: at least \d+ of default$/m);
});

test.run();
