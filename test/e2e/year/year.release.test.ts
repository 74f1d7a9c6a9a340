/**
 * The routine work of a year, by the steps of the manual, while programs write. Health names each fault. After each step it is
 * clean again, and new writes reach the archive and the standby. No program and no standby is ever restarted.
 */

import { randomBytes } from "node:crypto";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { masterTokenOf } from "../../../server/api/access/token-text.ts";
import { must } from "../../../server/base/assert.ts";
import { createCertificate } from "../../../server/socket/certificates/certificate.ts";
import { skipped } from "../../harness/skipped.ts";
import { type ClusterNode, memberSpecOf } from "../cluster.ts";
import { scopedTest } from "../scope.ts";
import { whyNoSmallDisks } from "../small-disk.ts";
import { until } from "../wait.ts";
import { acknowledgedBy, rightsOfTokens, Site, type TokenName, yearWaitMs } from "./site.ts";

const dayMs = 86_400_000;
const largeValue = new Uint8Array(900_000);

const revoke = (site: Site, token: string) => site.kv(`token revoke ${token.split("_")[1]}`);

async function replaceToken(site: Site, name: TokenName): Promise<void> {
  const old = site.tokenOf(name);
  await site.createToken(name);
  await revoke(site, old);
  await site.untilStatus(site.cluster.node(1), "/v1/status", { token: old, status: 401 });
}

async function replaceTokens(site: Site): Promise<void> {
  for (const name of Object.keys(rightsOfTokens)) await replaceToken(site, name as TokenName);
}

async function revokeTokensTooEarly(site: Site): Promise<void> {
  const names = ["archiver", "standby"] as const;
  for (const name of names) await revoke(site, site.tokenOf(name));
  await site.untilFinding(/archive/, 0);
  await until(
    "the standby warns",
    yearWaitMs,
    async () => (await site.findingsOf(site.standby)).length > 0,
  );
  for (const name of names) await site.createToken(name);
}

/** Sends SIGHUP, so that the nodes read their files at once. */
async function reload(site: Site): Promise<void> {
  for (const { process } of site.cluster.nodes) {
    const from = process.stderr.length;
    process.signal("SIGHUP");
    await until(`${process.name} reloads`, yearWaitMs, () =>
      process.stderr.includes("SIGHUP", from),
    );
  }
}

async function renewCertificates(site: Site): Promise<void> {
  const { certificate, key } = createCertificate({
    name: "nearly a year old",
    hosts: ["127.0.0.1"],
    fromMs: Date.now() - 363 * dayMs,
    untilMs: Date.now() + 2 * dayMs,
    serial: randomBytes(16),
    ca: { certificate: site.read("ca/ca.pem"), key: site.read("ca/ca-key.pem") },
  });
  site.write("nodes/cert.pem", certificate);
  site.write("nodes/key.pem", key);
  await reload(site);
  await site.untilFinding(/certificate/, 0);
  await site.issueCertificates("ca");
  await reload(site);
  site.archiver.signal("SIGHUP");
}

async function replaceCa(site: Site): Promise<void> {
  await site.kv("cert ca --out new-ca");
  site.write("trusted.pem", site.read("ca/ca.pem") + site.read("new-ca/ca.pem"));
  await reload(site);
  await site.issueCertificates("new-ca");
  await reload(site);
  await site.untilWrites();
  site.write("trusted.pem", site.read("new-ca/ca.pem"));
  await reload(site);
}

async function replaceSecret(site: Site): Promise<void> {
  const [old, next] = [site.read("secret"), await site.kv("secret")];
  const store = async (secrets: string, line: string): Promise<void> => {
    site.write("secret", secrets);
    await reload(site);
    await until(`each node logs "${line}"`, yearWaitMs, () =>
      site.cluster.nodes.every(({ process }) => process.stderr.includes(line)),
    );
  };
  await store(old + next, "two shared secrets are accepted now");
  await store(next, "the shared secret has changed");
  for (const [secret, status] of [
    [old, 401],
    [next, 200],
  ] as const) {
    const token = masterTokenOf(Buffer.from(secret.trim()));
    await site.untilStatus(site.cluster.node(1), "/v1/status", { token, status });
  }
}

/** Ends every connection that was made with the old certificates. */
async function restartNodes(site: Site): Promise<void> {
  for (const node of site.cluster.nodes) {
    node.process.signal("SIGTERM");
    assert.is((await node.process.endsWithin(yearWaitMs)).code, 0);
    node.start();
    await site.untilStatus(node, "/safez");
  }
}

async function replaceMachine(site: Site): Promise<void> {
  const { cluster } = site;
  const lost = cluster.node(2);
  await lost.kill();
  lost.wipe();
  await site.untilFinding(/node 2 is down/, 1);
  await site.untilStatus(cluster.node(1), "/safez", { status: 503 });
  const machine = await cluster.newMachine(2);
  await site.kv(`member replace ${memberSpecOf(machine)}`);
  cluster.nodes = cluster.nodes.map((node) => (node === lost ? machine : node));
  await site.startMachine(machine);
  await site.untilStatus(machine, "/safez");
  // The archiver needs the new address in its endpoints.
  await site.archive.stop(site.archiver);
  site.startArchiver();
}

/** Node 3 has the only replica of `cache`. Its keys can be deleted although the node has missed a new token. */
async function fillAndEmptyDisk(site: Site): Promise<void> {
  const [first, full] = [site.cluster.node(1), site.cluster.node(3)];
  await site.kv("keyspace create cache --replicas 1 --zones z3");
  const [cache, main] = [site.clientOf(first, "cache"), site.clientOf(first, "default")];
  for (let at = 0; at < 3; at++) await cache.put(`page/${at}`, largeValue);
  await site.untilWell();

  site.disk.fill(20 << 20);
  await site.untilFinding(/cache.*rejected/, 1);
  // After a slow first attempt, the outcome is `unknown`. The count below shows that no attempt was applied.
  await until("a put is rejected", yearWaitMs, async () => {
    const { stderr } = await site.run("put page/new x --keyspace cache");
    return /nearly full.*not_applied/.test(stderr);
  });
  for (let at = 0; at < 10; at++) await main.put(`large/${at}`, largeValue);
  await site.untilStatus(full, "/readyz", { status: 503 });
  await replaceToken(site, "mail");
  await site.untilWrites();

  assert.is(await cache.count({ prefix: "page/" }), 3);
  await cache.deleteRange({ prefix: "page/" });
  await main.deleteRange({ prefix: "large/" });
  site.disk.empty();
  await until("the node has room", yearWaitMs, () => cache.put("page/new", "x"));
}

async function assertAllWrites(site: Site, node: ClusterNode, token?: string): Promise<void> {
  const expected = [
    ...Array.from(site.programs, ([keyspace, program]) => ({
      keyspace,
      prefix: "order/",
      rows: acknowledgedBy(program).map((key) => `${key}=${key}`),
    })),
    { keyspace: "cache", prefix: "page/", rows: ["page/new=x"] },
  ];
  for (const { keyspace, prefix, rows } of expected) {
    const kv = site.clientOf(node, keyspace, token);
    await until(`${keyspace} has each acknowledged write`, yearWaitMs, async () => {
      const found = await Array.fromAsync(
        kv.list({ prefix, level: "local" }),
        (entry) => `${entry.key}=${entry.text()}`,
      );
      assert.equal(found.toSorted(), rows.toSorted());
      return true;
    });
  }
}

async function compareCopies(site: Site): Promise<void> {
  for (const program of site.programs.values()) {
    program.endInput();
    assert.is((await program.endsWithin(yearWaitMs)).code, 0, program.stderr);
  }
  for (const node of [...site.cluster.nodes, site.standby]) await assertAllWrites(site, node);
  await site.archive.stop(site.archiver);
  await Promise.all([site.cluster.killAll(), site.standby.kill()]);
  const verdict = await site.archive.run("archive verify @ -o json");
  assert.match(verdict, /^0 /);
  assert.match(verdict, /"gaps":\s*\[\]/);
  const { cluster } = await site.archive.restored("--no-tokens");
  await assertAllWrites(site, cluster.node(1), must(cluster.token, "the restore made a token"));
}

const steps = [
  replaceTokens,
  revokeTokensTooEarly,
  renewCertificates,
  replaceCa,
  replaceSecret,
  restartNodes,
  replaceMachine,
  fillAndEmptyDisk,
];

scopedTest("a year of routine work loses no write, and hides no fault", async (scope) => {
  const why = whyNoSmallDisks(scope);
  if (why !== null) return skipped(why);
  const site = await Site.start(scope);
  try {
    await site.untilWell();
    for (const step of steps) {
      console.log(new Date().toISOString(), step.name);
      await step(site);
      await site.untilWell();
    }
    await compareCopies(site);
  } catch (error) {
    scope.onFailure(() => site.logs);
    throw error;
  }
});

test.run();
