/** More than a node can do at once: it says so or takes longer, but it keeps its head. */

import { readFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { Cluster, type ClusterNode, electionMs } from "../e2e/cluster.ts";
import { ScopedConnection } from "../e2e/http.ts";
import { watchMachine, watchTerm } from "../e2e/machine-stalls.ts";
import { type Scope, scenario } from "../e2e/scope.ts";
import { inTime, throughout, until } from "../e2e/wait.ts";
import { FaultClients } from "./clients.ts";
import { isLongForm } from "./form.ts";
import { processState } from "./process-faults.ts";
import { assertSound } from "./verdict.ts";

const pressureMs = isLongForm ? 10_000 : 3_000;
const stoppedMs = isLongForm ? 60_000 : 4_000;
/** Requests of one connection that wait for their answers. */
const pipelineLength = 20;
/** What a node may take on top of what it has when idle. */
const growthBytesMax = 400 << 20;

/** Resident memory of the node's process in bytes. */
function memoryOf(node: ClusterNode): number {
  const status = readFileSync(`/proc/${node.process.pid}/status`, "utf8");
  return Number(/VmRSS:\s+(\d+) kB/.exec(status)?.[1]) * 1_024;
}

/** Looks at the memory again and again; the function that it returns gives the most that was seen. */
function watchMemory(scope: Scope, node: ClusterNode): () => number {
  let most = 0;
  const timer = setInterval(() => (most = Math.max(most, memoryOf(node))), 50);
  scope.onEnd(() => clearInterval(timer));
  return () => most;
}

function statusesOf(connection: ScopedConnection): string[] {
  return [...connection.received.matchAll(/^HTTP\/1\.1 (\d+)/gm)].map(([, status = ""]) => status);
}

async function connections(
  scope: Scope,
  node: ClusterNode,
  count: number,
): Promise<ScopedConnection[]> {
  return Promise.all(
    Array.from({ length: count }, () => ScopedConnection.open(scope, node.httpPort)),
  );
}

scenario(
  "500 connections that pipeline writes cost no leader and bounded memory",
  async (scope) => {
    const cluster = await Cluster.start(scope);
    const leader = await cluster.leader();
    const unlessStalled = await watchMachine(scope);
    const { term } = await leader.status();
    const before = memoryOf(leader);
    const memory = watchMemory(scope, leader);
    const all = await connections(scope, leader, 500);
    const put = (key: string): string =>
      `PUT /v1/kv/${key} HTTP/1.1\r\nHost: 127.0.0.1:${leader.httpPort}\r\nContent-Length: 1000\r\n\r\n${"v".repeat(1_000)}`;
    const pipelines = all.map((connection) => ({ connection, sent: 0 }));
    let sent = 0;
    const refill = (): void => {
      for (const pipeline of pipelines) {
        const answered = statusesOf(pipeline.connection).length;
        const more = answered + pipelineLength - pipeline.sent;
        if (more <= 0) continue;
        const puts = Array.from({ length: more }, () => put(`key-${sent++ % 1_000}`));
        pipeline.connection.write(puts.join(""));
        pipeline.sent += more;
      }
    };
    await throughout(pressureMs, refill);
    await until("500 writes are acknowledged", 10_000, () => {
      refill();
      return all.flatMap(statusesOf).filter((status) => status.startsWith("2")).length >= 500;
    });
    const statuses = Map.groupBy(all.flatMap(statusesOf), (status) => status);
    const counts = Object.fromEntries(
      [...statuses].map(([status, { length }]) => [status, length]),
    );
    for (const status of Object.keys(counts)) assert.match(status, /^(?:200|201|429|503|504)$/);
    const later = await leader.status();
    await unlessStalled(() => assert.is(later.term, term, "the leader stays"));
    for (const connection of all) connection.destroy();
    await leader.mustPut("after", "x");
    const growth = memory() - before;
    assert.ok(growth < growthBytesMax, `it grew by ${growth >> 20} MB`);
    console.log(`${sent} sent, ${JSON.stringify(counts)}, grew by ${growth >> 20} MB`);
    await cluster.assertSameState();
  },
);

scenario("1,000 idle and slow connections keep nobody else out", async (scope) => {
  const cluster = await Cluster.start(scope);
  const leader = await cluster.leader();
  const before = memoryOf(leader);
  await connections(scope, leader, 500);
  const slow = await connections(scope, leader, 500);
  const request = `PUT /v1/kv/slow HTTP/1.1\r\nHost: 127.0.0.1:${leader.httpPort}\r\nContent-Length: 9\r\n\r\n`;
  let nth = 0;
  await throughout(pressureMs, async () => {
    const byte = request.charAt(nth++);
    for (const connection of slow) connection.write(byte);
    const put = leader.put("quick", String(nth));
    assert.ok((await inTime("a put is answered", electionMs, put)).status <= 201);
  });
  assert.is((await leader.get("quick")).text, String(nth));
  assert.is((await leader.get("slow")).status, 404, "half a request is nothing");
  const growth = memoryOf(leader) - before;
  assert.ok(growth < growthBytesMax / 4, `it grew by ${growth >> 20} MB`);
});

scenario("a follower that is stopped under load costs the others nothing", async (scope) => {
  const cluster = await Cluster.start(scope);
  const leader = await cluster.leader();
  const [stopped] = await cluster.followers();
  assert.ok(stopped);
  const assertSameTerm = await watchTerm(
    scope,
    cluster.nodes.filter((node) => node !== stopped),
  );
  const before = memoryOf(leader);
  stopped.process.signal("SIGSTOP");
  scope.onEnd(() => stopped.process.signal("SIGCONT"));
  await until("it is stopped", 2_000, () => processState(stopped.process.pid) === "T");
  const memory = watchMemory(scope, leader);
  const value = new Uint8Array(50_000);
  let written = 0;
  await throughout(stoppedMs, async () => {
    const puts = Array.from({ length: 8 }, (_, i) => leader.put(`key-${i}`, value));
    for (const { status } of await Promise.all(puts)) assert.ok(status <= 201);
    written += puts.length * value.byteLength;
  });
  const growth = memory() - before;
  assert.ok(
    growth < growthBytesMax,
    `it grew by ${growth >> 20} MB while ${written >> 20} were written`,
  );
  console.log(`${written >> 20} MB written, grew by ${growth >> 20} MB`);
  stopped.process.signal("SIGCONT");
  await cluster.whole();
  await assertSameTerm();
  await cluster.assertSameState(30_000);
});

scenario("large values and long listings cost no leader, and no read is stale", async (scope) => {
  const cluster = await Cluster.start(scope);
  const leader = await cluster.leader();
  const unlessStalled = await watchMachine(scope);
  const { term } = await leader.status();
  const large = new Uint8Array(1 << 20);
  for (let i = 0; i < 8; i++) await leader.mustPut(`large/${i}`, large);
  const clients = FaultClients.start(cluster, { seed: 1, clients: 6 });
  scope.onEnd(() => clients.stop());
  let listed = 0;
  const listAndWrite = async (): Promise<void> => {
    const busy = cluster.nodes.map(async (node) => {
      const page = await node.ask("GET", "/v1/kv?prefix=large/&limit=10000");
      if (page.status === 200) listed += page.body.byteLength;
      await node.put("large/0", large);
    });
    await Promise.all(busy);
  };
  await throughout(pressureMs, listAndWrite);
  await until("16 MB are listed", 15_000, async () => listed > 16 << 20 || (await listAndWrite()));
  const later = await leader.status();
  await unlessStalled(() => assert.ok(later.term <= term + 1, "one term more at most"));
  await clients.progresses(20, electionMs);
  await clients.stop();
  await cluster.assertSameState();
  await clients.readAll();
  assertSound(clients);
});

test.run();
