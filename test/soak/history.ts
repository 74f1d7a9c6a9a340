/**
 * One node writes until its history is full. The script prints how long reads at the oldest revision take, how long
 * other requests wait meanwhile, and the memory of the node.
 *
 *   --megabytes N   size of the history
 *   --keys N        keys that are overwritten, with values of 100 bytes
 */

import { readFileSync } from "node:fs";
import { Agent } from "node:http";
import { Cluster, type ClusterNode } from "../e2e/cluster.ts";
import { putOthers, putsPerTransaction, watchUntilCurrent } from "../e2e/history-scene.ts";
import { pauseFor, until } from "../e2e/wait.ts";
import { numbers, run, secondsSince } from "./run.ts";

const { megabytes, keys } = numbers({ megabytes: 1_000, keys: 100_000 });
const agent = new Agent({ keepAlive: true });

async function metric(node: ClusterNode, name: string): Promise<number> {
  const { text } = await node.ask("GET", "/metrics", { agent });
  return Number(new RegExp(`^${name} (.+)$`, "m").exec(text)?.[1]);
}

/** Returns the oldest revision of the full history. */
async function fill(node: ClusterNode): Promise<number> {
  const startMs = performance.now();
  let from = 0;
  for (;;) {
    const writes = Array.from({ length: 16 }, () => {
      from += putsPerTransaction;
      return putOthers(node, { from, keys, value: "v".repeat(100), agent });
    });
    await Promise.all([...writes, node.mustPut("config/count", `${from}`)]);
    const oldest = await metric(node, "kv_history_oldest_revision");
    if (oldest === 0) continue;
    console.log(`${from} changes were written in ${secondsSince(startMs)}`);
    return oldest;
  }
}

async function measure(
  node: ClusterNode,
  what: string,
  read: () => Promise<string>,
): Promise<void> {
  const startMs = performance.now();
  const reading = { isOver: false, longestMs: 0 };
  const probe = async (): Promise<void> => {
    while (!reading.isOver) {
      const askedMs = performance.now();
      await node.ask("GET", "/livez", { agent });
      reading.longestMs = Math.max(reading.longestMs, performance.now() - askedMs);
      await pauseFor(5);
    }
  };
  const probing = probe();
  const found = await read().finally(() => (reading.isOver = true));
  const tookMs = (performance.now() - startMs).toFixed(0);
  await probing;
  console.log(
    `${what}: ${tookMs} ms (${found}); others waited at most ${reading.longestMs.toFixed(0)} ms`,
  );
}

await run(async (scope) => {
  const cluster = await Cluster.start(scope, { size: 1, flags: ["--history", `${megabytes}MB`] });
  scope.onEnd(() => agent.destroy());
  const node = await cluster.leader();
  const oldest = await fill(node);
  const ask = async (path: string): Promise<string> => {
    const answer = await node.ask("GET", path, { agent, timeoutMs: 120_000 });
    if (answer.status !== 200 && answer.status !== 404) throw new Error(answer.text);
    return `${answer.status}, ${answer.text.length} characters`;
  };
  const watch = async (query: string): Promise<string> => {
    let count = 0;
    const status = await watchUntilCurrent(node, query, () => count++);
    if (status !== 200) throw new Error(`the watch got ${status}`);
    return `${count} changes`;
  };

  await node.kill();
  const startMs = performance.now();
  node.start();
  await until("the node serves", 60_000, async () => (await node.get("other/1")).status === 200);
  const size = ((await metric(node, "kv_history_bytes")) / 1e6).toFixed(0);
  console.log(`the node serves ${secondsSince(startMs)} after kill -9, with ${size} MB of history`);
  const at = `revision=${oldest}`;
  await measure(node, "get", () => ask(`/v1/kv/other/1?${at}`));
  await measure(node, "get of a key that never existed", () => ask(`/v1/kv/other/1x?${at}`));
  await measure(node, "versions of a key", () => ask("/v1/history?key=other/1"));
  await measure(node, "list of 1,000 keys", () => ask(`/v1/kv?prefix=other/&${at}`));
  await measure(node, "count of all keys", () => ask(`/v1/kv?prefix=other/&count&${at}`));
  await measure(node, "watch of one prefix", () => watch(`prefix=config/&since=${oldest}`));
  const recent = Math.max(oldest, (await node.status()).appliedIndex - 2_000);
  await measure(node, "watch of all keys", () => watch(`since=${recent}`));
  const status = readFileSync(`/proc/${node.process.pid}/status`, "utf8");
  console.log(`peak memory: ${(Number(/^VmHWM:\s+(\d+)/m.exec(status)?.[1]) / 977).toFixed(0)} MB`);
  await measure(node, "compact", async () => `${(await node.ask("POST", "/v1/compact")).status}`);
});
