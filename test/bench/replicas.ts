/**
 * `npm run bench -- replicas`: what replicas of keyspaces cost each of three nodes. It measures the nodes without a keyspace,
 * with 32 idle ones, and with 64 that are all written and read. `--seconds N` is the time of the load.
 */

import { setTimeout as pause } from "node:timers/promises";
import { parseArgs } from "node:util";
import { BenchCluster } from "./cluster.ts";
import { AwaitedConnection } from "./http-connection.ts";
import { cpuUs } from "./processor-time.ts";

const { values: flags } = parseArgs({ options: { seconds: { type: "string", default: "60" } } });
/** For this time after the start, and after the creation of replicas, the runtime still compiles the code of idle nodes. */
const [startRestMs, replicasRestMs] = [45_000, 150_000];
const idleMs = 15_000;
const idle = { replicas: 32, addedMbMax: 50, addedPercentMax: 7 };
const busy = { replicas: 64, mbMax: 600, connections: 4, keys: 20_000, valueBytes: 1_000 };

const cluster = await BenchCluster.start(3);
const { httpPort } = await cluster.leader();

/** The share of a core in percent, and the memory, of each node. */
async function measureIdle(restMs: number): Promise<{ percent: number; mb: number }[]> {
  const spentUs = (): number[] => cluster.nodes.map(({ process: { pid = 0 } }) => cpuUs([pid]));
  await pause(restMs);
  const before = spentUs();
  await pause(idleMs);
  const after = spentUs();
  return cluster.nodes.map((node, at) => ({
    percent: ((after[at] ?? NaN) - (before[at] ?? NaN)) / idleMs / 10,
    mb: cluster.rssMb(node),
  }));
}

async function createKeyspaces(from: number, to: number): Promise<void> {
  for (let number = from; number < to; number++) {
    const answer = await fetch(`http://127.0.0.1:${httpPort}/v1/keyspaces`, {
      method: "POST",
      headers: { "Content-Type": "application/json" },
      body: JSON.stringify({ name: `k${number}` }),
    });
    const text = await answer.text();
    if (!answer.ok) throw new Error(`keyspace k${number}: ${answer.status} ${text}`);
  }
}

const counts = { puts: 0, failed: 0 };

/** Puts and gets random keys of one keyspace until `endMs`. */
async function load(keyspace: number, port: number, endMs: number): Promise<void> {
  const connection = await AwaitedConnection.open(port);
  const base = `/keyspaces/k${keyspace}`;
  const value = "x".repeat(busy.valueBytes);
  const key = (): string => `key-${Math.floor(Math.random() * busy.keys)}`;
  while (performance.now() < endMs) {
    counts[(await connection.put(key(), value, base)) < 300 ? "puts" : "failed"]++;
    if ((await connection.get(`${base}/v1/kv/${key()}?level=local`)) >= 500) counts.failed++;
  }
  connection.close();
}

const listed = (values: readonly number[], digits: number): string =>
  values.map((value) => value.toFixed(digits)).join(", ");

const alone = await measureIdle(startRestMs);
await createKeyspaces(0, idle.replicas);
const withIdle = await measureIdle(replicasRestMs);
const added = (name: "percent" | "mb"): number[] =>
  withIdle.map((each, at) => each[name] - (alone[at]?.[name] ?? NaN));
const of = (name: "percent" | "mb"): number[] => alone.map((each) => each[name]);
console.log(`no keyspace: ${listed(of("mb"), 0)} MB; ${listed(of("percent"), 1)} % of a core`);
console.log(
  `${idle.replicas} idle replicas add: ${listed(added("mb"), 0)} MB; ${listed(added("percent"), 1)} % of a core`,
);

await createKeyspaces(idle.replicas, busy.replicas);
const endMs = performance.now() + 1_000 * Number(flags.seconds);
await Promise.all(
  Array.from({ length: busy.replicas * busy.connections }, (_, count) => {
    const port = cluster.nodes[count % cluster.nodes.length]?.httpPort ?? httpPort;
    return load(count % busy.replicas, port, endMs);
  }),
);
const peaks = cluster.nodes.map((node) => cluster.memoryMb(node).most);
console.log(
  `${busy.replicas} busy replicas: at most ${listed(peaks, 0)} MB; ${counts.puts} puts, ${counts.failed} failed requests`,
);
cluster.end();
const holds =
  Math.max(...added("mb")) <= idle.addedMbMax &&
  Math.max(...added("percent")) <= idle.addedPercentMax &&
  Math.max(...peaks) < busy.mbMax;
process.exit(holds ? 0 : 1);
