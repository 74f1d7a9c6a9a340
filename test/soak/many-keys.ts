/**
 * Nodes store millions of keys with a time to live, and as many idempotency keys. The script prints their memory, the time until they
 * serve after `kill -9`, and the changes of the leader while very many keys expire together.
 * Behind those keys, it measures how late a lock and a requested key end.
 *
 *   --keys N       keys that live for a day
 *   --batch N      1: each of them is a put with an idempotency key. More, such as 125: they are written in
 *                  transactions without idempotency keys, which is much faster
 *   --sent N       the last N of these puts are sent over HTTP. The others are written into the databases of the stopped
 *                  nodes (`prefill.ts`)
 *   --nodes N      the size of the cluster
 *   --together N   more keys, which expire in the same second
 *   --places N     new keys are added at this many places of the key order. Many places are like random keys,
 *                  which take several times as long
 */

import { Buffer } from "node:buffer";
import { hash } from "node:crypto";
import { readFileSync } from "node:fs";
import { Agent } from "node:http";
import type { OnceCommand } from "../../server/state/commands/command.ts";
import { sendPuts } from "../bench/pipelined-puts.ts";
import { Cluster, type ClusterNode } from "../e2e/cluster.ts";
import { pauseFor, until } from "../e2e/wait.ts";
import { prefill } from "./prefill.ts";
import { numbers, run, secondsSince } from "./run.ts";

const {
  keys,
  batch,
  sent,
  nodes: size,
  together,
  places,
} = numbers({
  keys: 5_000_000,
  batch: 1,
  sent: 100_000,
  nodes: 3,
  together: 1_000_000,
  places: 100,
});

const memoryBytesMax = 300e6;
const restartMsMax = 2_000;
const lateMsMax = 2_000;
const value = "a value of 20 bytes.";
const isKeyed = batch === 1;
const perTransaction = isKeyed ? 125 : batch;
const writers = 4;
const patienceMs = 60_000;

const agent = new Agent({ keepAlive: true });
const misses: string[] = [];

/** Prints a figure, and notes it if it is not as promised. */
function report(text: string, isMet: boolean): void {
  console.log(text);
  if (!isMet) misses.push(text);
}

const keyOf = (prefix: string, at: number): string =>
  `${prefix}${(Math.imul(at % places, 0x9e3779b1) >>> 0).toString(16)}/${1e9 + at}`;

interface Filling {
  readonly prefix: string;
  readonly count: number;
  readonly ttl: () => string;
}

/** Returns the time for one key in milliseconds. */
async function fill(cluster: Cluster, { prefix, count, ttl }: Filling): Promise<number> {
  const leader = await cluster.leader(patienceMs);
  const headers = { "Content-Type": "application/json" };
  const startMs = performance.now();
  let next = 0;
  const write = async (from: number): Promise<true> => {
    const put = { op: "put", value, ttl: ttl() };
    const length = Math.min(perTransaction, count - from);
    const then = Array.from({ length }, (_, at) => ({ ...put, key: keyOf(prefix, from + at) }));
    const body = JSON.stringify({ then });
    const answer = await leader.ask("POST", "/v1/txn", { headers, body, agent });
    if (answer.status !== 200) throw new Error(`${answer.status} ${answer.text}`);
    return true;
  };
  const writer = async (): Promise<void> => {
    while (next < count) {
      const from = next;
      next += perTransaction;
      await until("a transaction succeeds", patienceMs, () => write(from));
    }
  };
  await Promise.all(Array.from({ length: writers }, writer));
  console.log(`${count} keys under ${prefix} were written in ${secondsSince(startMs)}`);
  return (performance.now() - startMs) / count;
}

/** Idempotency keys are random, as those of clients are. */
const requestKeyOf = (at: number): string => hash("md5", String(at));

/** Sends a put with an idempotency key for the keys from `first` on, `step` apart. A second execution fails with 200. */
async function putKeyed(cluster: Cluster, first: number, step: number): Promise<void> {
  const { httpPort: port } = await cluster.leader(patienceMs);
  await sendPuts({
    ...{ port, count: Math.ceil((keys - first) / step), connections: 8, requests: 32 },
    put: (at) => ({
      key: keyOf("login/", first + at * step),
      headers: `X-TTL: 1d\r\nIdempotency-Key: ${requestKeyOf(first + at * step)}\r\n`,
    }),
    value,
    retried: ["429", "503", "504"],
  });
}

/** The command that a node makes of a request of `putKeyed`. */
function keyedCommand(at: number): OnceCommand {
  const key = keyOf("login/", at);
  const put = {
    op: "put",
    key,
    value: Buffer.from(value),
    contentType: null,
    ttlMs: 864e5,
  } as const;
  const fingerprint = hash("sha256", `PUT /v1/kv/${key}\n${value}`, "buffer");
  return { op: "once", requestKey: requestKeyOf(at), fingerprint, command: put };
}

async function fillStopped(cluster: Cluster, count: number): Promise<void> {
  await until("the features are in force", patienceMs, async () => {
    const answers = await Promise.all(cluster.nodes.map((node) => node.ask("GET", "/v1/status")));
    return answers.every((answer) => JSON.parse(answer.text).features.includes("unlimited-expiry"));
  });
  await cluster.assertSameState(patienceMs);
  await cluster.stopAll();
  const startMs = performance.now();
  prefill(
    cluster.nodes.map(({ directory }) => directory),
    count,
    keyedCommand,
  );
  console.log(`${count} keys and idempotency keys were prefilled in ${secondsSince(startMs)}`);
  cluster.startAll();
  await cluster.whole(patienceMs);
}

async function fillKeyed(cluster: Cluster): Promise<void> {
  const first = Math.max(0, keys - sent);
  if (first > 0) await fillStopped(cluster, first);
  const startMs = performance.now();
  await putKeyed(cluster, first, 1);
  console.log(`${keys - first} keys and idempotency keys were sent in ${secondsSince(startMs)}`);
}

async function reportRepetitions(cluster: Cluster): Promise<void> {
  await putKeyed(cluster, 0, 100);
  console.log("every hundredth put was sent again, and none was executed again");
  const { text } = await (await cluster.leader(patienceMs)).ask("GET", "/metrics", { agent });
  const stored = Number(/^kv_idempotency_keys\{life="day"\} (\d+)/m.exec(text)?.[1]);
  report(`stored idempotency keys: ${stored}`, stored >= keys);
  console.log(`size of the data: ${/^kv_state_bytes (\d+)/m.exec(text)?.[1]} bytes`);
}

/** Reports the highest resident memory of each node since its start. */
function reportMemory(cluster: Cluster, when: string): void {
  const bytes = cluster.nodes.map(({ process }) => {
    const status = readFileSync(`/proc/${process.pid}/status`, "utf8");
    return 1_024 * Number(/^VmHWM:\s+(\d+)/m.exec(status)?.[1]);
  });
  const text = bytes.map((each) => (each / 1e6).toFixed(0)).join(", ");
  report(`peak memory ${when}: ${text} MB`, Math.max(...bytes) < memoryBytesMax);
}

/** Kills the nodes. Returns the time from their start until each has answered a linearizable read. */
async function restartMs(nodes: readonly ClusterNode[], key: string): Promise<number> {
  await Promise.all(nodes.map((node) => node.kill()));
  const startMs = performance.now();
  for (const node of nodes) node.start();
  for (const node of nodes) {
    await until(`node ${node.id} serves`, patienceMs, async () => {
      return (await node.get(key)).status === 200;
    });
  }
  return Math.round(performance.now() - startMs);
}

async function reportRestarts(cluster: Cluster, key: string): Promise<void> {
  const [follower] = await cluster.followers(patienceMs);
  const oneMs = await restartMs([follower ?? cluster.node(1)], key);
  report(`a node serves ${oneMs} ms after kill -9`, oneMs <= restartMsMax);
  const allMs = await restartMs(cluster.nodes, key);
  console.log(`all nodes serve ${allMs} ms after kill -9 of all, the election included`);
}

async function hasKeys(node: ClusterNode, prefix: string): Promise<boolean> {
  const answer = await node.ask("GET", `/v1/kv?prefix=${prefix}&limit=1`, { agent });
  return answer.status !== 200 || answer.text.includes(prefix);
}

/** Takes a lock without renewing it, and puts two keys. Reports how long each of them outlives its second. */
async function reportLateEnds(cluster: Cluster, prefix: string, dueMs: number): Promise<void> {
  await pauseFor(Math.max(0, dueMs + 1_000 - performance.now()));
  const [node = cluster.node(1)] = await cluster.followers(patienceMs);
  const lock = () =>
    node.ask("POST", "/v1/locks/late", {
      headers: { "Content-Type": "application/json" },
      body: '{"ttl":"1s"}',
    });
  const put = (query: string) => node.ask("PUT", `/v1/kv/late?${query}`, { body: value });
  const isMissing = async () => (await node.get("late")).status === 404;
  const cases = [
    ["a lock", lock, async () => (await lock()).status < 300],
    ["a key with a time to live", () => put("ttl=1s"), isMissing],
    ["a key with a date", () => put(`expiresAt=${Date.now() + 1_000}`), isMissing],
  ] as const;
  for (const [name, begin, hasEnded] of cases) {
    const endMs = performance.now() + 1_000;
    const { status, text } = await begin();
    if (status >= 300) throw new Error(`${name}: ${status} ${text}`);
    await until(`${name} ends`, 10 * patienceMs, hasEnded);
    const lateMs = Math.round(performance.now() - endMs);
    report(`${name} ended ${lateMs} ms after its time`, lateMs >= 0 && lateMs <= lateMsMax);
  }
  if (!(await hasKeys(node, prefix)))
    console.log("the other keys were gone by then; raise --together");
}

/** Writes a key again and again while the keys under `prefix` expire. */
async function reportExpiry(cluster: Cluster, prefix: string, dueMs: number): Promise<void> {
  await pauseFor(Math.max(0, dueMs - 1_000 - performance.now()));
  const leader = await cluster.whole(patienceMs);
  const { term } = await leader.status();
  let longestMs = 0;
  for (let count = 1; count % 20 !== 0 || (await hasKeys(leader, prefix)); count++) {
    const startMs = performance.now();
    await leader.mustPut("probe", "v", patienceMs);
    longestMs = Math.max(longestMs, performance.now() - startMs);
    await pauseFor(20);
  }
  console.log(`${together} keys were gone ${secondsSince(dueMs)} after their time`);
  console.log(`the longest put meanwhile took ${longestMs.toFixed(0)} ms`);
  await cluster.assertSameState(patienceMs);
  const elections = (await (await cluster.whole(patienceMs)).status()).term - term;
  report(`changes of the leader meanwhile: ${elections}`, elections === 0);
}

await run(async (scope) => {
  const cluster = await Cluster.start(scope, { size });
  scope.onEnd(() => agent.destroy());

  if (isKeyed) {
    await fillKeyed(cluster);
    reportMemory(cluster, "after the puts");
    await reportRestarts(cluster, keyOf("login/", keys - 1));
  }
  // After the puts, some more keys tell how fast transactions are.
  const [prefix, count] = isKeyed ? ["more/", Math.ceil(together / 10)] : ["login/", keys];
  const keyMs = await fill(cluster, { prefix, count, ttl: () => "1d" });
  reportMemory(cluster, "after the transactions");
  await reportRestarts(cluster, keyOf("login/", keys - 1));
  if (isKeyed) await reportRepetitions(cluster);

  // Twice the expected time, because writes get slower while the database grows.
  const dueMs = performance.now() + 2 * keyMs * together + 5_000;
  const ttl = (): string => `${Math.max(1, Math.round(dueMs - performance.now()))}ms`;
  await fill(cluster, { prefix: "brief/", count: together, ttl });
  if (performance.now() > dueMs) throw new Error("the keys were not written in time; try again");
  await Promise.all([
    reportExpiry(cluster, "brief/", dueMs),
    reportLateEnds(cluster, "brief/", dueMs),
  ]);
  reportMemory(cluster, "since the restart");

  if (misses.length > 0) throw new Error(`not as promised: ${misses.join("; ")}`);
});
