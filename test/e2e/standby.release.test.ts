/** A standby of real processes that was away, differs from its source, or has a wrong source. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { loadSqlite } from "../../storage/sqlite/open.ts";
import { openSchema, prepareSaveMeta, saveMeta } from "../../storage/tables/schema.ts";
import { Cluster } from "./cluster.ts";
import { databaseFile, filesOf } from "./node-files.ts";
import { startSecure, storeCertificate } from "./secure-cluster.ts";
import { scenario } from "./scope.ts";
import {
  assertCaughtUp,
  farNode,
  followFlags,
  kvAt,
  shortSourceFlags,
  standbyCatchUpMs,
  standbyCommandMs,
  standbyInfoAt,
  startStandby,
  untilFollowing,
  untilLocalValue,
} from "./standby-scene.ts";
import { until } from "./wait.ts";

scenario("a standby that was away for too long gets a copy, and goes on", async (scope) => {
  const source = await Cluster.start(scope, { flags: shortSourceFlags });
  const leader = await source.leader();
  await leader.mustPut("first", "1");
  const standby = await startStandby(scope, ...source.nodes);
  assert.is((await untilFollowing(standby)).copies, 0);
  const suspended = await kvAt(scope, standby, "standby", "suspend");
  assert.match(suspended.text, /^suspended/);
  for (let i = 0; i < 400; i++) await leader.mustPut(`k${i % 100}`, `value ${i}`);
  await until("the log of each node is short", standbyCatchUpMs, async () => {
    const states = await Promise.all(source.nodes.map((node) => node.status()));
    return states.every(({ firstLogIndex }) => firstLogIndex > 20);
  });
  // The old state answers reads meanwhile, also after a restart.
  await standby.stop();
  standby.start();
  await untilLocalValue(standby, "first", "1");
  assert.is((await standby.get("k1", "local")).status, 404);
  assert.match((await kvAt(scope, standby, "standby")).text, /^suspended \S+ {3}lag unknown/);
  assert.is((await standbyInfoAt(standby)).lagKnown, false);
  assert.match((await kvAt(scope, standby, "standby", "resume")).text, /^(?:connecting|following)/);
  assert.is((await untilFollowing(standby)).copies, 1);
  await assertCaughtUp(standby, source);
  await leader.mustPut("last", "1");
  await assertCaughtUp(standby, source);

  const limited = await kvAt(scope, standby, "standby", "rate", "10MB", "--output", "json");
  assert.is(
    (JSON.parse(limited.text) as { rateBytes: number }).rateBytes,
    10_000_000,
    limited.text,
  );
  await untilFollowing(standby);
  assert.match((await kvAt(scope, standby, "standby", "off")).text, /^off /);
  await leader.mustPut("last", "2");
  const resumed = await standby.ask("POST", "/v1/standby/resume");
  assert.equal([resumed.status, /ended with kv standby off/.test(resumed.text)], [409, true]);
  assert.is((await standby.get("last", "local")).text, "1");
  assert.is((await standby.put("last", "3")).status, 421);
});

scenario("a standby whose state differs gets a new copy, and is promoted once", async (scope) => {
  const source = await Cluster.start(scope, { size: 1, flags: shortSourceFlags });
  const member = source.node(1);
  for (let i = 0; i < 200; i++) await member.mustPut(`k${i}`, `value ${i}`);
  await until("the log of the source is short", standbyCatchUpMs, async () => {
    return (await member.status()).firstLogIndex > 20;
  });
  const standby = await farNode(scope);
  standby.start({ flags: followFlags(member) });
  await untilFollowing(standby);
  await assertCaughtUp(standby, source);
  await standby.stop();
  const driver = await loadSqlite();
  const database = driver.open(filesOf(standby, databaseFile)[0] ?? "");
  const meta = openSchema(database);
  saveMeta(prepareSaveMeta(database), { ...meta, entryChain: (meta.entryChain ^ 1) >>> 0 });
  database.close();
  // The node remembers its source.
  standby.start();
  await until("the difference is told", standbyCatchUpMs, () =>
    /its state at entry \d+ differs from that of the source/.test(standby.process.stderr),
  );
  await until("a copy replaces the state", standbyCatchUpMs, async () => {
    const { state, copies } = await standbyInfoAt(standby);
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
    const follow = followFlags(member);

    const lonely = await farNode(scope);
    const self = lonely.start({ flags: followFlags(lonely) });
    assert.is((await self.endsWithin(standbyCommandMs)).code, 1);
    assert.match(self.stderr, /gets its entries from this node, which would follow itself/);

    // The second standby follows the first one. Then the first one is told to follow the second one.
    const first = await farNode(scope);
    first.start({ flags: follow });
    await untilFollowing(first);
    const second = await startStandby(scope, first);
    await member.mustPut("k", "v");
    await untilLocalValue(second, "k", "v");
    // The source stops first. Otherwise the second standby may turn to it, and then no longer follows the first one.
    await member.stop();
    await first.stop();
    first.start({ flags: followFlags(second) });
    await until("the ring is found", standbyCatchUpMs, async () => {
      const { problem } = await standbyInfoAt(first);
      return (
        String(problem).includes("would follow itself") ||
        Promise.reject(new Error(String(problem)))
      );
    });
    assert.is((await first.get("k", "local")).text, "v");

    member.start({ flags: follow });
    assert.is((await member.process.endsWithin(standbyCommandMs)).code, 1);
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
    const made = await make("far", { read: true });
    const standby = await farNode(scope, ["--follow", endpoints.join()]);
    const trust = { KV_CA_FILE: join(tls, "ca.pem") };
    standby.environment = trust;
    standby.start();
    await until("the standby is refused", standbyCatchUpMs, () =>
      /asks for a token/.test(standby.process.stderr),
    );
    await standby.stop();
    const token = made.json()["token"] as string;
    const file = join(scope.temporaryDirectory(), "token");
    writeFileSync(file, `${token}\n`, { mode: 0o600 });
    standby.environment = { ...trust, KV_TOKEN_FILE: file };
    standby.start();
    const headers = { authorization: `Bearer ${token}` };
    await until("the standby has the data", standbyCatchUpMs, async () => {
      const answer = await standby.ask("GET", "/v1/kv/k?level=local", { headers });
      return answer.status === 404;
    });

    // After a restart without its source, the standby cannot tell whether a token was revoked.
    const asAdmin = { headers: { authorization: `Bearer ${admin}` } };
    await standby.ask("POST", "/v1/standby/suspend", asAdmin);
    await standby.stop();
    standby.start();
    await until("the standby says why it is not ready", standbyCatchUpMs, async () => {
      return (await standby.ask("GET", "/readyz")).text.includes("since its start");
    });
    const refused = await standby.ask("GET", "/v1/kv/k?level=local", { headers });
    assert.equal([refused.status, refused.text.includes("since its start")], [503, true]);
    assert.is((await standby.ask("POST", "/v1/standby/resume", asAdmin)).status, 200);
    await until("the standby is ready", standbyCatchUpMs, () => standby.isReady());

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
    await until("the other cluster is noticed", standbyCatchUpMs, () =>
      /belongs to cluster [0-9a-f]+, and the request is for another one/.test(
        standby.process.stderr,
      ),
    );
  },
);

test.run();
