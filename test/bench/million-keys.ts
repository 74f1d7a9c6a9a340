/** What a node takes that holds many keys: memory while they come, processor time when idle, time to start. */

import { parseArgs } from "node:util";
import { BenchCluster } from "./cluster.ts";
import { idleShares } from "./idle.ts";
import { sendPuts } from "./pipelined-puts.ts";

const { values: flags } = parseArgs({
  options: {
    keys: { type: "string", default: "1000000" },
    connections: { type: "string", default: "8" },
    /** Requests that are under way on each connection. */
    requests: { type: "string", default: "32" },
  },
});
const keyCount = Number(flags.keys);

const fill = (port: number): Promise<void> =>
  sendPuts({
    port,
    count: keyCount,
    connections: Number(flags.connections),
    requests: Number(flags.requests),
    put: (at) => ({ key: `key-${String(at).padStart(9, "0")}`, headers: "" }),
    value: "x".repeat(100),
  });

const cluster = await BenchCluster.start(3);
const leader = await cluster.leader();
const start = performance.now();
await fill(leader.httpPort);
const seconds = (performance.now() - start) / 1000;
const perSecond = Math.round(keyCount / seconds);
console.log(`${keyCount} keys in ${seconds.toFixed(1)} s, ${perSecond} puts/s`);
const shares = await idleShares(cluster);
for (const [i, node] of cluster.nodes.entries()) {
  const role = node === leader ? "leader" : "follower";
  const { now, most } = cluster.memoryMb(node);
  console.log(
    `node ${node.id} (${role}): at most ${most.toFixed(0)} MB, ${now.toFixed(0)} MB when idle; ` +
      `${shares[i]?.toFixed(2)} % of a core when idle`,
  );
}
for (const node of cluster.nodes) {
  const killed = performance.now();
  await cluster.restart(node);
  await cluster.until(async () => {
    const path = `http://127.0.0.1:${node.httpPort}/v1/kv/key-000000001`;
    const response = await fetch(path, { signal: AbortSignal.timeout(5_000) });
    return response.status === 200 ? true : null;
  }, 30_000);
  const downSeconds = (performance.now() - killed) / 1000;
  console.log(`node ${node.id}: reads ${downSeconds.toFixed(2)} s after kill -9`);
}
cluster.end();
process.exit(0);
