/**
 * `npm run bench -- lease`: one get at a time from the leader of three nodes, linearizable and with `level=lease` in
 * turns. So both have the same processes, data and machine. Prints the medians, and the median ratio of the rounds.
 */

import { parseArgs } from "node:util";
import { connect } from "../../client/client.ts";
import { BenchCluster } from "./cluster.ts";
import { AwaitedConnection } from "./http-connection.ts";
import { summarize } from "./table.ts";

const { values: flags } = parseArgs({
  options: {
    rounds: { type: "string", default: "15" },
    seconds: { type: "string", default: "0.25" },
  },
});
/** A get with `level=lease` has to be this many times as fast. */
const ratioMin = 1.8;
/** Rounds that do not count, because the runtimes still compile. */
const warmUpRounds = 4;

type Get = () => Promise<unknown>;

/** Returns the mean microseconds of a get. */
async function measure(get: Get): Promise<number> {
  const startMs = performance.now();
  const endMs = startMs + 1_000 * Number(flags.seconds);
  let count = 0;
  for (; performance.now() < endMs; count++) await get();
  return (1_000 * (performance.now() - startMs)) / count;
}

/** Prints one line, and returns the ratio. */
async function compare(name: string, linearizable: Get, lease: Get): Promise<number> {
  const rounds: { readonly linearizableUs: number; readonly leaseUs: number }[] = [];
  for (let round = -warmUpRounds; round < Number(flags.rounds); round++) {
    const measured = { linearizableUs: await measure(linearizable), leaseUs: await measure(lease) };
    if (round >= 0) rounds.push(measured);
  }
  const median = (of: (round: (typeof rounds)[number]) => number): number =>
    summarize(rounds.map(of)).median;
  const ratio = median(({ linearizableUs, leaseUs }) => linearizableUs / leaseUs);
  console.log(
    `${name.padEnd(16)}linearizable ${median((round) => round.linearizableUs).toFixed(0)} µs, ` +
      `lease ${median((round) => round.leaseUs).toFixed(0)} µs, ratio ${ratio.toFixed(2)}`,
  );
  return ratio;
}

const cluster = await BenchCluster.start(3);
const { httpPort } = await cluster.leader();
const kv = connect(`127.0.0.1:${httpPort}`);
await kv.put("key", "x".repeat(100));
const connection = await AwaitedConnection.open(httpPort);
const getOf = (path: string) => async () => {
  const status = await connection.get(path);
  if (status !== 200) throw new Error(`GET ${path}: ${status}`);
};
const ratios = [
  await compare("plain HTTP", getOf("/v1/kv/key"), getOf("/v1/kv/key?level=lease")),
  await compare(
    "client library",
    () => kv.get("key"),
    () => kv.get("key", { level: "lease" }),
  ),
];
cluster.end();
process.exit(Math.min(...ratios) >= ratioMin ? 0 : 1);
