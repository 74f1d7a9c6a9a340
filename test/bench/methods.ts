/**
 * `npm run bench -- methods OTHER`: the processor time of a call of a method, beside that in another checkout of this repository.
 *
 * Each round starts one process for each checkout, with three nodes and their callers. Both run at the same time, so both meet the
 * same noise of the machine. Prints the medians.
 */

import { execFile } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { join, resolve } from "node:path";
import { parseArgs, promisify } from "node:util";
import type * as Service from "../../node/service/service.ts";
import { must } from "../../server/base/assert.ts";
import { freePort } from "./cluster.ts";
import { costOf } from "./processor-time.ts";

const { values: flags, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    rounds: { type: "string", default: "5" },
    runtime: { type: "string", default: "bun" },
    measure: { type: "boolean", default: false },
  },
});
const [other] = positionals;
if (other === undefined) throw new Error("name the directory of the other checkout");
const many = { callers: 64, measuredMs: 3_000 };
const one = { ...many, callers: 1 };

async function measure(checkout: string): Promise<Record<string, number>> {
  const { object, serve } = (await import(
    join(checkout, "node/service/service.ts")
  )) as typeof Service;
  const counter = object(
    "counter",
    { value: 0 },
    {
      add: ({ state }) => ++state.value,
      get: ({ state }) => state.value,
      setRow: ({ rows }, key: string, bytes: number) => rows.set(key, "x".repeat(bytes)),
      list: ({ rows }) => rows.list().length,
    },
  );
  const dataDir = mkdtempSync(join(process.cwd(), "kv-data-bench-"));
  const members: string[] = [];
  for (const id of [1, 2, 3])
    members.push(`${id}=127.0.0.1:${await freePort()}/127.0.0.1:${await freePort()}`);
  const options = { cluster: members.join(), dataDir, http: false, log: () => {} } as const;
  const services = await Promise.all([1, 2, 3].map((id) => serve([counter], { ...options, id })));
  const { leaderId } = await must(services[0], "there are three").kv.status();
  const leader = must(
    services.find(({ id }) => id === leaderId),
    "a ready node knows its leader",
  );
  for (let row = 0; row < 100; row++) {
    await leader.get(counter, "small").setRow(`${row}`, 100);
    await leader.get(counter, "large").setRow(`${row}`, 30_000);
  }
  const measureAll = async (): Promise<Record<string, number>> => ({
    "64 callers, one object": await costOf(many, () => leader.get(counter, "hot").add()),
    "64 callers, 64 objects": await costOf(many, (caller) =>
      leader.get(counter, `${caller}`).add(),
    ),
    "one caller": await costOf(one, () => leader.get(counter, "hot").add()),
    "one caller that reads": await costOf(one, () => leader.get(counter, "hot").get()),
    "100 rows of 100 bytes": await costOf(one, () => leader.get(counter, "small").list()),
    "100 rows of 30 kB": await costOf(one, () => leader.get(counter, "large").list()),
  });
  // During the first pass, the compiler takes about half of the processor time.
  await measureAll();
  const costs = await measureAll();
  await Promise.all(services.map((service) => service.stop()));
  rmSync(dataDir, { recursive: true, force: true });
  return costs;
}

async function measuredIn(checkout: string): Promise<Record<string, number>> {
  const words = [
    ...(flags.runtime === "deno" ? ["run", "-A"] : []),
    import.meta.filename,
    "--measure",
    checkout,
  ];
  return JSON.parse((await promisify(execFile)(flags.runtime, words)).stdout) as Record<
    string,
    number
  >;
}

const median = (numbers: readonly number[]): number =>
  numbers.toSorted((a, b) => a - b)[Math.floor(numbers.length / 2)] ?? Number.NaN;

if (flags.measure) console.log(JSON.stringify(await measure(other)));
else {
  const rounds: Record<string, number>[][] = [];
  for (let round = 0; round < Number(flags.rounds); round++) {
    rounds.push(
      await Promise.all([join(import.meta.dirname, "../.."), resolve(other)].map(measuredIn)),
    );
  }
  for (const name of Object.keys(rounds[0]?.[0] ?? {})) {
    const pairs = rounds.map((pair) => pair.map((costs) => costs[name] ?? Number.NaN));
    const [own, others] = [0, 1].map((at) => median(pairs.map((pair) => pair[at] ?? 0)).toFixed(1));
    const ratios = pairs.map(([a = 0, b = 0]) => a / b);
    const spread = `${Math.min(...ratios).toFixed(2)} to ${Math.max(...ratios).toFixed(2)}`;
    console.log(
      `${name.padEnd(24)} ${own} µs, the other checkout ${others} µs; ratio ${median(ratios).toFixed(2)} (${spread})`,
    );
  }
}
