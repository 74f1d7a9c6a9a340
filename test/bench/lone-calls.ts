/**
 * `npm run bench -- lone CHECKOUT`: the time of a call that is alone, beside that in another checkout with its `kv` built.
 *
 * Each side has three nodes and the client library of its own checkout. The sides take turns call by call, so both meet the
 * same noise, and each call is compared with its twin on the other side. Each round has new processes. Prints the median of the
 * rounds, and fails if a call takes over 3 % longer, or `--percent N`.
 */

import { resolve } from "node:path";
import { parseArgs } from "node:util";
import type { Client, connect } from "../../client/client.ts";
import { BenchCluster } from "./cluster.ts";
import { kvCases } from "./program/cases.ts";
import { summarize } from "./table.ts";

const { values: flags, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    rounds: { type: "string", default: "8" },
    calls: { type: "string", default: "200" },
    percent: { type: "string", default: "3" },
  },
});
const [other] = positionals;
if (other === undefined) throw new Error("name the directory of the other checkout");
const checkouts = [resolve(import.meta.dirname, "../.."), resolve(other)];

const cases: Record<string, (kv: Client, key: string, value: string) => Promise<unknown>> = {
  put: (kv, key, value) => kv.put(key, value),
  get: (kv, key) => kv.get(key),
  ...kvCases,
  "txn-read": (kv, key) => kv.txn().do({ op: "get", key }).commit(),
  update: (kv, key, value) => kv.update(key, () => value),
};
const value = "x".repeat(100);

async function startSide(checkout: string) {
  const library = (await import(`${checkout}/client/client.ts`)) as { connect: typeof connect };
  const cluster = await BenchCluster.start(3, [], `${checkout}/kv`);
  const kv = library.connect(`127.0.0.1:${(await cluster.leader()).httpPort}`);
  const timesUs = new Map(Object.keys(cases).map((name) => [name, [] as number[]]));
  return { cluster, kv, timesUs };
}

/** The side that goes second is faster or slower than the first, so the median of all its values would lie in a gap. */
function typical(values: readonly number[]): number {
  const [even = 0, odd = 0] = [0, 1].map(
    (rest) => summarize(values.filter((_, at) => at % 2 === rest)).median,
  );
  return Math.sqrt(even * odd);
}

/** For each case: the typical microseconds in this checkout and in the other one, and the typical ratio of two twins. */
async function measure(round: number): Promise<Map<string, number[]>> {
  const sides = await Promise.all(checkouts.map(startSide));
  const calls = Number(flags.calls);
  // The first calls are those of the compiler.
  for (let at = -calls / 2; at < calls; at++) {
    for (const [name, call] of Object.entries(cases)) {
      for (const { kv, timesUs } of (at + round) % 2 === 0 ? sides : sides.toReversed()) {
        const startMs = performance.now();
        await call(kv, `key/${at}`, value);
        if (at >= 0) timesUs.get(name)?.push(1_000 * (performance.now() - startMs));
      }
    }
  }
  for (const { kv, cluster } of sides) {
    kv.close();
    cluster.end();
  }
  const figuresOf = (name: string): number[] => {
    const [own = [], others = []] = sides.map(({ timesUs }) => timesUs.get(name));
    return [own, others, own.map((us, at) => us / (others[at] ?? us))].map(typical);
  };
  return new Map(Object.keys(cases).map((name) => [name, figuresOf(name)]));
}

const rounds: Map<string, number[]>[] = [];
while (rounds.length < Number(flags.rounds)) rounds.push(await measure(rounds.length));

for (const name of Object.keys(cases)) {
  const figures = rounds.map((round) => round.get(name) ?? []);
  const [own, others] = [0, 1].map((at) =>
    summarize(figures.map((each) => each[at] ?? 0)).median.toFixed(0),
  );
  const { median, least, most } = summarize(figures.map((each) => each[2] ?? 0));
  const ratio = `ratio ${median.toFixed(3)} (${least.toFixed(3)} to ${most.toFixed(3)})`;
  console.log(`${name.padEnd(12)}${own} µs, the other checkout ${others} µs; ${ratio}`);
  if (median > 1 + Number(flags.percent) / 100) process.exitCode = 1;
}
