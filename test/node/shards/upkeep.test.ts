/** Health, metrics and log of real nodes warn of a single voter, standbys, tokens and certificates. */

import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { NodeServer } from "../../../node/node-server.ts";
import type { EmbeddedNodeOptions } from "../../../node/options.ts";
import { must } from "../../../server/base/assert.ts";
import { findingLogMs } from "../../../server/domains/keyspaces/health/finding-log.ts";
import { standbysOf } from "../../../server/domains/standby/known-standbys.ts";
import { storedReports } from "../../../server/domains/standby/stored-reports.ts";
import type { Clock } from "../../../server/ports.ts";
import { createCertificate } from "../../../server/socket/certificates/certificate.ts";
import { standbyElections, standbyReportMs } from "../../../server/store/standby.ts";
import type { NewToken } from "../../../server/store/tokens.ts";
import { askPort } from "../../e2e/http.ts";
import { runKv } from "../../e2e/https-scene.ts";
import { scenario, type Scope } from "../../e2e/scope.ts";
import { storeCertificate } from "../../e2e/secure-cluster.ts";
import { until } from "../../e2e/wait.ts";
import { freeCluster } from "../embedded-nodes.ts";
import { endpointOf, loneNode } from "./backup-scene.ts";
import { keyspaceNodes, recordKeyspace, settleMs, untilShardsSettle } from "./keyspace-nodes.ts";
import { freeMember, typeAt } from "./managed-nodes.ts";
import { operationsOf, standbyOf } from "./standby-scene.ts";

const dayMs = 86_400_000;

/** A clock whose timers of one period run only at `tick`. */
function manualTimers(periodMs: number) {
  const timers = new Set<() => void>();
  const clock = (own: Clock): Clock => ({
    ...own,
    every(ms, run) {
      if (ms !== periodMs) return own.every(ms, run);
      timers.add(run);
      return { cancel: () => void timers.delete(run) };
    },
  });
  function tick(): void {
    for (const run of timers) run();
  }
  return { clock, tick };
}

async function causesAt(server: NodeServer): Promise<string> {
  const metrics = await operationsOf(server).metrics();
  assert.ok(metrics.ok);
  const causes = /(?<=kv_finding\{cause=")(?:standby|token|certificate)_\w+/g;
  return metrics.text.match(causes)?.join() ?? "";
}

async function sourceOf(scope: Scope, more: Partial<EmbeddedNodeOptions> = {}) {
  const [cluster = ""] = (await freeCluster()).split(",");
  let passedMs = 0;
  const clock = (own: Clock): Clock => ({
    ...(more.clock?.(own) ?? own),
    monotonicMs: () => own.monotonicMs() + passedMs,
  });
  const node = await loneNode(scope, {
    id: 1,
    cluster,
    dataDir: scope.temporaryDirectory(),
    ...more,
    clock,
  });
  const { server } = node;
  const { machine } = must(server.running, "the node runs").replica;
  return {
    ...node,
    pass: (ms: number) => void (passedMs += ms),
    reports: () => JSON.stringify(storedReports(machine, standbyElections)),
    warnings: async () => (await server.shards.keyspaces.checks.check()).health.warnings.join(),
    token: async (asked: NewToken): Promise<string> => {
      const made = await server.store.tokens.create(asked);
      assert.ok(made.ok);
      return made.text ?? "";
    },
  };
}

/** A source with a standby that has reported. By default, its token reads only `default`. */
async function followed(
  scope: Scope,
  more: Partial<EmbeddedNodeOptions> = {},
  rights: NewToken["rights"] = { read: [""] },
) {
  const source = await sourceOf(scope);
  process.env["KV_TOKEN"] = await source.token({ name: "far", rights });
  scope.onEnd(() => void delete process.env["KV_TOKEN"]);
  const { clock, tick } = manualTimers(standbyReportMs);
  const standby = await standbyOf(scope, { follow: endpointOf(source.server), clock, ...more });
  const untilCurrent = () => {
    const revision = source.server.running?.replica.appliedIndex ?? 0;
    return standby.untilInfo("the standby is current", (info) => info.revision >= revision);
  };
  const untilReported = (part: string, stepMs = 0) =>
    until(`the report has ${part}`, settleMs, async () => {
      if (source.reports().includes(part)) return true;
      source.pass(stepMs);
      tick();
      return false;
    });
  await untilCurrent();
  await untilReported('"lacks":[]');
  return { source, standby, untilReported, untilCurrent };
}

scenario(
  "a stopped standby is a warning with exit code 0, until it is forgotten",
  async (scope) => {
    const { source, standby } = await followed(scope);
    assert.is(await causesAt(source.server), "");
    await standby.node().stop();
    // The last report may still be in flight.
    await until("the source warns", settleMs, async () => {
      source.pass(61_000);
      return (await causesAt(source.server)) === "standby_stopped";
    });
    const file = `${scope.temporaryDirectory()}/token`;
    writeFileSync(file, await source.token({ name: "root", rights: { admin: true } }), {
      mode: 0o600,
    });
    const flags = ["--endpoints", endpointOf(source.server), "--token-file", file];
    const kv = (words: string, code = 0) => runKv(scope, [...words.split(" "), ...flags], { code });
    assert.match(await kv("health"), /the standby standby-1\.\w{8} has not .* kv standby forget/);
    assert.match(
      await kv("standby forget standby", 1),
      /knows no standby standby; known: standby-1/,
    );
    assert.match(await kv("standby forget standby-1"), /^forgot standby-1\./);
    assert.is(await causesAt(source.server), "");
  },
);

scenario("the source logs a standby that stops before its first regular report", async (scope) => {
  const timers = manualTimers(findingLogMs);
  const source = await sourceOf(scope, { clock: timers.clock });
  const { clock } = manualTimers(standbyReportMs);
  const standby = await standbyOf(scope, { follow: endpointOf(source.server), clock });
  await until("the source knows it", settleMs, () => source.reports().includes("standby-1"));
  await standby.node().stop();
  await until("the log names the standby", settleMs, () => {
    source.pass(61_000);
    timers.tick();
    return /the standby standby-1\S* has not reported/.test(source.lines.join());
  });
});

scenario("a promoted standby asks for voters, and its rolling restart ends", async (scope) => {
  const { clock, tick } = manualTimers(findingLogMs);
  const members = [await freeMember(1)];
  const dataDir = scope.temporaryDirectory();
  const optionsOf = (id: number) => ({ id, cluster: members.slice(0, id).join(), dataDir, clock });
  const follow = endpointOf((await sourceOf(scope)).server);
  const nodes = [await loneNode(scope, { ...optionsOf(1), follow }, false)];
  const nodeOf = (id: number) => must(nodes[id - 1], "the node runs");
  const ask = (id: number, path: string) =>
    askPort(nodeOf(id).server.http.listener?.port ?? 0, "GET", path);
  const untilSays = (id: number, path: string, expected: RegExp) =>
    until(`${path} of node ${id} says ${expected}`, settleMs, async () => {
      const { status, text } = await ask(id, path);
      if (!expected.test(`${status} ${text}`)) throw new Error(text);
      return true;
    });
  const run = (line: string) =>
    until(line, settleMs, async () => !(await typeAt(nodeOf(1).server, line)).startsWith("error"));
  async function add(id: number): Promise<void> {
    members.push(await freeMember(id));
    await run(`member add ${members.at(-1)}`);
    nodes.push(await loneNode(scope, optionsOf(id)));
  }
  async function restartAll(probe: string): Promise<void> {
    for (let id = 1; id <= nodes.length; id++) {
      await nodeOf(id).stop();
      nodes[id - 1] = await loneNode(scope, optionsOf(id), false);
      await untilSays(id, probe, /^200/);
    }
  }

  await until("the promotion", settleMs, async () => {
    return (await operationsOf(nodeOf(1).server).promote(true)).ok;
  });
  await untilSays(1, "/safez", /^200/);
  assert.match((await ask(1, "/v1/health")).text, '"problems":[],"warnings":[]');

  await add(2);
  await untilSays(1, "/v1/health", /"problems":\[\].*only 1 voter/);
  await untilSays(1, "/metrics", /kv_finding\{cause="too_few_replicas"/);
  await until("the log names the voter", settleMs, () => {
    tick();
    return nodeOf(1).lines.join().includes("only 1 voter");
  });
  await restartAll("/safez");

  await add(3);
  for (const id of [1, 2, 3])
    await untilSays(id, "/safez", /^503.*only 1 voter,.* 2 learners .* kv member promote/);
  await restartAll("/memberz");

  await run("member promote 2");
  await untilSays(1, "/safez", /^503.*only 2 voters,.* 1 learner /);
  await run("member promote 3");
  for (const id of [1, 2, 3]) await untilSays(id, "/safez", /^200/);
});

for (const kind of ["suspend", "off"] as const) {
  scenario(`a standby causes no warning after ${kind}`, async (scope) => {
    const { source, standby, untilReported } = await followed(scope);
    await operationsOf(standby.node().server).changeStandby({ kind });
    await untilReported('"isPaused":true');
    source.pass(61_000);
    assert.is(await causesAt(source.server), "");
  });
}

scenario("a standby that its source pauses reports the pause and its end", async (scope) => {
  const { source, untilReported } = await followed(scope);
  await operationsOf(source.server).changeFollower({ name: "standby-1", kind: "suspend" });
  await untilReported('"isPaused":true');
  await operationsOf(source.server).changeFollower({ name: "standby-1", kind: "resume" });
  await untilReported('"isPaused":false', 100);
});

scenario("the source names a keyspace that the token lacks, if it was chosen", async (scope) => {
  const { source, untilReported } = await followed(scope, { followKeyspaces: "mail" });
  for (const name of ["cache", "mail"]) await recordKeyspace(source.server, { name, on: [1] });
  await untilShardsSettle(source.server);
  await untilReported('"lacks":["mail"]', 100);
  assert.is(await causesAt(source.server), "standby_incomplete");
  assert.match(await source.warnings(), /has no current copy of keyspace mail;/);
});

scenario("a standby reports with the right for backups", async (scope) => {
  const { source } = await followed(scope, {}, { backup: true });
  assert.match(source.reports(), "standby-1");
});

scenario("a promoted standby does not wait for its own reports", async (scope) => {
  const { standby, untilCurrent } = await followed(scope);
  await untilCurrent();
  const { server, kv } = standby.node();
  assert.ok((await operationsOf(server).promote(true)).ok);
  await kv.put("k", "v");
  const { replica, formed } = must(server.running, "the node runs");
  assert.is(storedReports(replica.machine, standbyElections).length, 1);
  assert.equal(standbysOf({ replica, clusterId: formed.clusterId }), []);
});

scenario("reports are limited in form, rate and number", async (scope) => {
  const { server } = await sourceOf(scope);
  const send = async (query: string) =>
    (await askPort(server.http.listener?.port ?? 0, "POST", `/v1/log/report?${query}`)).json()[
      "code"
    ];
  for (const query of ["", "name=a/b", "name=a&paused=no", "name=a&lacks=A%20B"])
    assert.is(await send(query), "bad_request", query);
  const add = (name: string) =>
    operationsOf(server).reportStandby({ name, isPaused: false, lacks: [] });
  const same = await Promise.all([add("a"), add("a")]);
  assert.is(same.filter(({ ok }) => ok).length, 1);
  await Promise.all(Array.from({ length: 63 }, (_, at) => add(`s${at}`)));
  assert.is(await send("name=b"), "conflict");
});

scenario(
  "a token near its end is in health, metrics and log, until it has a successor",
  async (scope) => {
    let aheadMs = 0;
    const { clock, tick } = manualTimers(findingLogMs);
    const source = await sourceOf(scope, {
      clock: (own) => ({ ...clock(own), wallMs: () => own.wallMs() + aheadMs }),
    });
    const mail = { name: "mail", rights: { read: [""] }, ttlMs: 90 * dayMs };
    await source.token(mail);
    aheadMs = 88 * dayMs;
    assert.is(await causesAt(source.server), "token_expiring");
    assert.match(await source.warnings(), "the token mail expires at");
    await until("the log names the token", settleMs, () => {
      tick();
      return source.lines.join().includes("the token mail expires at");
    });
    await source.token(mail);
    assert.is(await causesAt(source.server), "");
  },
);

scenario(
  "a certificate near its end is in health, metrics and log, also on a standby",
  async (scope) => {
    const directory = storeCertificate(scope, Date.now() + dayMs);
    const tls = { tlsCert: `${directory}/cert.pem`, tlsKey: `${directory}/key.pem` };
    const member = await sourceOf(scope, tls);
    assert.match(await member.warnings(), "node 1: the TLS certificate expires at");
    const standby = await standbyOf(scope, {
      follow: endpointOf((await sourceOf(scope)).server),
      ...tls,
    });
    await standby.untilInfo("the standby follows", ({ revision }) => revision > 0);
    for (const { server, lines } of [member, standby.node()]) {
      assert.is(await causesAt(server), "certificate_expiring");
      assert.match(lines.join(), "the TLS certificate expires at");
    }
  },
);

scenario("a CA near its end is in metrics and log, also on a standby", async (scope) => {
  const directory = storeCertificate(scope, Date.now() + 300 * dayMs);
  const { clock, tick } = manualTimers(findingLogMs);
  const tls = { tlsCert: `${directory}/cert.pem`, tlsKey: `${directory}/key.pem` };
  const options = { ...tls, tlsClientCa: `${directory}/clients.pem`, clock };
  const ca = { name: "CA", hosts: null, fromMs: 0, serial: new Uint8Array(16) };
  const { certificate } = createCertificate({ ...ca, untilMs: Date.now() + dayMs });
  writeFileSync(options.tlsClientCa, certificate);
  const follow = endpointOf((await sourceOf(scope)).server);
  const standby = await standbyOf(scope, { follow, ...options });
  for (const { server, lines } of [await sourceOf(scope, options), standby.node()]) {
    await until("the log names the CA", settleMs, () => {
      tick();
      return lines.join().includes("node 1: a CA in --tls-client-ca expires at");
    });
    assert.is(await causesAt(server), "certificate_expiring");
  }
});

const shop = { name: "shop", rights: { read: [""] }, ttlMs: 90 * dayMs };
const bearing = (token: string | null) => ({ headers: { authorization: `Bearer ${token}` } });

async function warningsAt({ shards }: NodeServer): Promise<string> {
  return (await shards.keyspaces.checks.check()).health.warnings.join();
}

function laterDays() {
  let aheadMs = 0;
  return {
    clock: (own: Clock): Clock => ({ ...own, wallMs: () => own.wallMs() + aheadMs }),
    setDay: (day: number) => void (aheadMs = day * dayMs),
  };
}

scenario("a read with a replaced token on one node is a warning on all nodes", async (scope) => {
  const { clock, setDay } = laterDays();
  const { ask, serverOf } = await keyspaceNodes(scope, { clock });
  const { tokens } = serverOf(1).store;
  const old = await until("a token is made", settleMs, async () => {
    const made = await tokens.create(shop);
    return made.ok && made;
  });
  setDay(85);
  assert.ok((await tokens.create(shop)).ok);
  assert.not.match(await warningsAt(serverOf(1)), "token");
  assert.is((await ask(3, "GET /v1/kv/a", bearing(old.text))).status, 404);
  for (const id of [1, 2, 3])
    await until(`node ${id} warns`, settleMs, async () =>
      (await warningsAt(serverOf(id))).includes(`kv token revoke ${old.token.id}`),
    );
  assert.ok((await tokens.revoke(old.token.id)).ok);
  assert.is((await ask(3, "GET /v1/kv/a", bearing(old.text))).status, 401);
  assert.not.match(await warningsAt(serverOf(1)), "token");
});

scenario("a watch uses its token for as long as it is open", async (scope) => {
  const { clock, setDay } = laterDays();
  const { server, token, warnings } = await sourceOf(scope, { clock });
  const stop = new AbortController();
  const init = { ...bearing(await token(shop)), signal: stop.signal };
  const port = must(server.http.listener, "the port is open").port;
  const response = await fetch(`http://127.0.0.1:${port}/v1/watch?prefix=a`, init);
  setDay(85);
  await token(shop);
  await until("the warning", settleMs, async () => (await warnings()).includes("is still used"));
  assert.is(response.status, 200);
  stop.abort();
  await until("the warning ends", settleMs, async () => !(await warnings()).includes("token"));
});

scenario("an expired token is a warning while a program sends it", async (scope) => {
  const { clock, setDay } = laterDays();
  const { server, token, warnings, pass } = await sourceOf(scope, { clock });
  await token({ name: "ops", rights: { admin: true } });
  const text = await token(shop);
  setDay(91);
  pass(91 * dayMs);
  await until("the token expires", settleMs, () => [...server.store.tokenTable.all].length === 1);
  const port = must(server.http.listener, "the port is open").port;
  const forged = text.slice(0, -1) + (text.endsWith("A") ? "E" : "A");
  await askPort(port, "GET", "/v1/kv/a", bearing(forged));
  assert.not.match(await warnings(), "token");
  assert.is((await askPort(port, "GET", "/v1/kv/a", bearing(text))).status, 401);
  assert.match(await warnings(), /the token shop has expired.*kv token create shop --read-all/);
  setDay(91.1);
  assert.not.match(await warnings(), "token");
});

scenario("the advised command makes a token with the same rights and life", async (scope) => {
  const { clock, setDay } = laterDays();
  const { server, token, warnings } = await sourceOf(scope, { clock, open: true });
  await recordKeyspace(server, { name: "mail", on: [1] });
  const prefixes = { write: ["it's $a/", "-x", "007"], read: [""] };
  const all = {
    a: { ...prefixes, keyspaces: { mail: prefixes }, monitor: true },
    b: { keyspaces: { mail: { watch: ["w/"] } } },
    c: { backup: true },
    "-d": { admin: true },
  };
  for (const [name, rights] of Object.entries(all)) await token({ ...shop, name, rights });
  setDay(85);
  for (const [words] of (await warnings()).matchAll(/(?<=\(kv token create )[^)]+/g)) {
    const split = execFileSync("sh", ["-c", `printf '%s\\n' ${words}`], { encoding: "utf8" });
    const command = ["token", "create", "--endpoints", endpointOf(server)];
    await runKv(scope, [...command, ...split.split("\n").slice(0, -1)]);
  }
  const made = Array.from(server.store.tokenTable.all, ({ stored }) => [
    stored.name,
    stored.rights,
    stored.expiresMs - stored.madeMs,
  ]);
  assert.equal(made.slice(4), made.slice(0, 4));
});

test.run();
