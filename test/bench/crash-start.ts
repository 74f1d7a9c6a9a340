/**
 * `npm run bench -- crash-start`: the time from a start after `kill -9` to a linearizable read, if the node was killed under the
 * heaviest load of small puts. The node then applies again what it had not flushed. Fails above two seconds.
 */

import { setTimeout as pause } from "node:timers/promises";
import { parseArgs } from "node:util";
import { connect } from "../../client/client.ts";
import { must } from "../../server/base/assert.ts";
import { BenchCluster } from "./cluster.ts";
import { keyOf } from "./subject.ts";

const { values: flags } = parseArgs({
  options: {
    rounds: { type: "string", default: "8" },
    size: { type: "string", default: "100" },
  },
});
const [calls, keyCount, goalMs] = [256, 100_000, 2_000];
const value = "x".repeat(Number(flags.size));

const cluster = await BenchCluster.start(1);
const node = must(cluster.nodes[0], "there is one node");
const timesMs: number[] = [];
for (let round = 0; round < Number(flags.rounds); round++) {
  await cluster.leader();
  const kv = connect([`127.0.0.1:${node.httpPort}`]);
  const putAgain = async (): Promise<void> => {
    for (;;) await kv.put(keyOf(Math.floor(Math.random() * keyCount)), value);
  };
  const load = Promise.allSettled(Array.from({ length: calls }, putAgain));
  // Each round ends at another point between two flushes.
  await pause(1_500 + 400 * round);
  await cluster.kill(node);
  kv.close();
  await load;
  const startMs = performance.now();
  cluster.start(node);
  const url = `http://127.0.0.1:${node.httpPort}/v1/kv/missing`;
  await cluster.until(async () => (await fetch(url)).status === 404 || null, 30_000);
  timesMs.push(Math.round(performance.now() - startMs));
}
cluster.end();
console.log(`ms until the first read: ${timesMs.join(", ")}`);
process.exit(Math.max(...timesMs) > goalMs ? 1 : 0);
