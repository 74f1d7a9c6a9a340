/**
 * `npm run bench -- shards [--rounds N] [--keys N] [--megabytes N] [--puts N]`: the share of the work that is left for the
 * busiest node, in clusters of 3, 6 and 9 nodes with as many shards. All nodes share this machine, so it reports no rates.
 *
 *   1. Each cluster gets `--keys` small values, and `--megabytes` of large ones. With little data, the fixed sizes of logs
 *      would decide the disk.
 *   2. One long round is not counted, because the runtime compiles during it.
 *   3. The clusters take turns in the rounds. In a round, `--puts` small values for each node are overwritten at the leaders of
 *      their shards, and a sixth as many at any node and by the client library.
 *
 * The puts are counted for each node, because a runtime optimizes a function after a number of calls. With equal totals, the
 * nodes of a large cluster would run less optimized code. So a large cluster has the same data, but a longer history.
 *
 * It fails if a median misses its target, or if 1 % of the library's requests are relayed.
 */

import * as assert from "uvu/assert";
import { Random } from "../../raft/random.ts";
import { numbers, run, secondsSince } from "../../soak/run.ts";
import { summarize } from "../table.ts";
import { ShardedCluster } from "./sharded-cluster.ts";

const { rounds, keys, megabytes, puts } = numbers({
  rounds: 5,
  keys: 60_000,
  megabytes: 120,
  puts: 3_000,
});
const value = "x".repeat(100);
const largeValue = "x".repeat(10_000);
/** The busiest node needs at most these parts of the processor time and of the disk that it needs among three nodes. */
const targets = [
  { size: 3, cpu: 1, disk: 1 },
  { size: 6, cpu: 0.7, disk: 0.55 },
  { size: 9, cpu: 0.5, disk: 0.4 },
];
const relayedShareMax = 0.01;

const keyAt = (at: number, folder = "user"): string => `${folder}/${String(at).padStart(11, "0")}`;
const keysOf = (folder: string, length: number): string[] =>
  Array.from({ length }, (_, at) => keyAt(at, folder));

async function playRound(cluster: ShardedCluster, seed: number, ofNode: number) {
  const count = ofNode * cluster.size;
  const random = new Random(seed);
  const drawn = (length: number) => Array.from({ length }, () => keyAt(random.below(keys)));
  const library = await cluster.putByLibrary(drawn(count / 6), value);
  const anyNode = await cluster.putAtAnyNode(drawn(count / 6), value);
  // A node flushes writes to SQLite later. So the load that decides comes last, and inherits unflushed writes as it leaves some.
  const leaders = await cluster.putAtLeaders(drawn(count), value);
  return { leaders, anyNode, library, diskBytes: cluster.diskBytes };
}

type Round = Awaited<ReturnType<typeof playRound>>;

const cpuOf = ({ leaders }: Round): number => leaders.busiestUs;
const diskOf = ({ diskBytes }: Round): number => diskBytes / 1e6;

const loadNames = { leaders: "at the leaders", anyNode: "at any node", library: "client library" };

const figures: readonly (readonly [name: string, figure: (round: Round) => number])[] = [
  ...(["leaders", "anyNode", "library"] as const).flatMap((load) => [
    [`${loadNames[load]}: busiest node, µs`, (round: Round) => round[load].busiestUs] as const,
    ["  all nodes, µs", (round: Round) => round[load].allUs] as const,
    ["  puts in a sync", (round: Round) => round[load].putsInSync] as const,
    ["  relayed requests", (round: Round) => round[load].relayed] as const,
  ]),
  ["largest data directory, MB", diskOf],
];

await run(async (scope) => {
  const startMs = performance.now();
  const subjects = [];
  for (const target of targets) {
    const cluster = await ShardedCluster.start(scope, target.size);
    await cluster.putByLibrary(keysOf("user", keys), value);
    await cluster.putByLibrary(keysOf("file", (megabytes * 1e6) / largeValue.length), largeValue);
    await playRound(cluster, 0, 4 * puts);
    console.log(`${target.size} nodes are warm after ${secondsSince(startMs)}`);
    subjects.push({ ...target, cluster, played: [] as Round[] });
  }
  for (let round = 1; round <= rounds; round++) {
    for (const { cluster, played } of round % 2 === 1 ? subjects : subjects.toReversed())
      played.push(await playRound(cluster, round, puts));
    const costs = subjects.map(({ played }) => played.map(cpuOf).at(-1)?.toFixed(0));
    console.log(`round ${round} has ended after ${secondsSince(startMs)}: ${costs.join(", ")} µs`);
  }

  const printRow = (name: string, cells: readonly string[]): void =>
    console.log(name.padEnd(40) + cells.map((cell) => cell.padStart(20)).join(""));
  printRow(
    "nodes and shards",
    subjects.map(({ size }) => String(size)),
  );
  for (const [name, figure] of figures) {
    const cells = subjects.map(({ played }) => {
      const { median, least, most } = summarize(played.map(figure));
      return `${median.toFixed(0)} (${least.toFixed(0)}-${most.toFixed(0)})`;
    });
    printRow(name, cells);
  }

  const missed: string[] = [];
  const medianOf = (played: readonly Round[], figure: (round: Round) => number): number =>
    summarize(played.map(figure)).median;
  const ofThree = subjects[0]?.played ?? [];
  for (const { size, cluster, played, ...target } of subjects) {
    const partOf = (figure: typeof cpuOf) => medianOf(played, figure) / medianOf(ofThree, figure);
    const { relayed, requests } = cluster.library;
    const [cpu, disk] = [partOf(cpuOf), partOf(diskOf)];
    const line = `${size} nodes: ${cpu.toFixed(2)} of the CPU time (at most ${target.cpu}), ${disk.toFixed(2)} of the disk (at most ${target.disk}); ${relayed} of the library's ${requests} requests were relayed`;
    console.log(line);
    const isDirect = relayed < relayedShareMax * requests;
    if (!(cpu <= target.cpu && disk <= target.disk && isDirect)) missed.push(line);
  }
  assert.equal(missed, []);
});
