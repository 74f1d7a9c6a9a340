/**
 * `npm run bench -- capacity [--rounds N] [--puts N] [--warm-up N] [--percent N]`: the puts in a second of nine nodes with nine
 * shards, divided by the puts of three nodes with three shards. Each node has `--percent` of a core (`core-shares.ts`).
 * The machine must have time for nine such shares and for the load.
 *
 * `--puts` in a round and `--warm-up` are numbers of puts for each node. It fails if a median ratio is below 1.8.
 */

import * as assert from "uvu/assert";
import { Random } from "../../raft/random.ts";
import { numbers, run } from "../../soak/run.ts";
import { limitToCoreShare } from "../core-shares.ts";
import { keyOf } from "../subject.ts";
import { summarize } from "../table.ts";
import { ShardedCluster } from "./sharded-cluster.ts";

const flags = numbers({ rounds: 5, puts: 3_000, "warm-up": 12_000, percent: 15 });
const ratioMin = 1.8;
const keyCount = 10_000;
const value = "x".repeat(100);
const random = new Random(1);

const loads = [
  { name: "HTTP at the leaders", method: "putAtLeaders" },
  { name: "client library", method: "putByLibrary" },
] as const;

/** Returns the puts in a second. */
async function rateOf(cluster: ShardedCluster, load: (typeof loads)[number], putsOfNode: number) {
  const length = putsOfNode * cluster.size;
  const keys = Array.from({ length }, () => keyOf(random.below(keyCount)));
  const { perSecond, allUs, busiestUs } = await cluster[load.method](keys, value);
  const share = `the busiest node used ${((busiestUs * perSecond) / 1e4).toFixed(0)} % of a core`;
  console.log(
    `  ${cluster.size} nodes, ${load.name}: ${perSecond.toFixed(0)} puts/s, ${allUs.toFixed(0)} µs of the nodes for a put, ${share}`,
  );
  return perSecond;
}

await run(async (scope) => {
  const three = await ShardedCluster.start(scope, 3);
  const nine = await ShardedCluster.start(scope, 9);
  console.log("warm-up, without a limit");
  for (const cluster of [three, nine]) {
    for (const load of loads) await rateOf(cluster, load, flags["warm-up"]);
    for (const id of cluster.processIds) limitToCoreShare(scope, id, flags.percent / 100);
  }
  console.log(`${flags.percent} % of a core for each node`);
  const medians: number[] = [];
  for (const load of loads) {
    const ratios: number[] = [];
    for (let round = 0; round < flags.rounds; round++) {
      const ofThree = await rateOf(three, load, flags.puts);
      ratios.push((await rateOf(nine, load, flags.puts)) / ofThree);
    }
    const { median, least, most } = summarize(ratios);
    const spread = `${least.toFixed(2)} to ${most.toFixed(2)}`;
    console.log(`${load.name}: nine nodes ÷ three is ${median.toFixed(2)} (${spread})`);
    medians.push(median);
  }
  assert.ok(
    Math.min(...medians) >= ratioMin,
    `nine nodes write ${ratioMin} times as much as three`,
  );
});
