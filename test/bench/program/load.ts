/**
 * One measurement, in a process of its own: one client, and many calls under way. Each call waits for its answer
 * and is then made again with another key. Prints a `Figures` as JSON.
 */

import { percentile } from "../disk-sync.ts";
import { startFootprint, type Footprint } from "../footprint.ts";
import { cpuUs } from "../processor-time.ts";
import { keyOf } from "../subject.ts";
import { isKvCase, kvCases, type CaseName } from "./cases.ts";
import { openStore, type StoreName, type StoreOptions } from "./stores.ts";

export interface LoadArguments extends StoreOptions {
  readonly store: StoreName;
  /** `fill`: every key is written once. */
  readonly kind: CaseName | "fill";
  /** Number of calls that are under way at the same time. */
  readonly calls: number;
  readonly keyCount: number;
  readonly valueBytes: number;
  readonly seconds: number;
  /** Processes of the nodes. */
  readonly processIds: readonly number[];
}

export interface Figures extends Footprint {
  readonly perSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  /** Processor time of this process for each call, in microseconds. */
  readonly clientUs: number;
  /** Processor time of all nodes for each call, in microseconds. */
  readonly nodesUs: number;
  /** Gets that found no value. */
  readonly missing: number;
}

const warmUpMs = 1_000;

const given = JSON.parse(process.argv[2] ?? "") as LoadArguments;
const { kind, keyCount } = given;
const value = "x".repeat(given.valueBytes);
const store = await openStore(given.store, given);
let latenciesMs: number[] = [];
let missing = 0;
const end = new AbortController();

async function call(key: string): Promise<void> {
  const startMs = performance.now();
  if (store.kv !== null && isKvCase(kind)) await kvCases[kind](store.kv, key, value);
  else if (kind !== "get") await store.put(key, value);
  else if (((await store.get(key)) ?? "") === "") missing++;
  latenciesMs.push(performance.now() - startMs);
}

async function callAgain(): Promise<void> {
  while (!end.signal.aborted) await call(keyOf(Math.floor(Math.random() * keyCount)));
}

let filled = 0;
async function fillRest(): Promise<void> {
  while (filled < keyCount) await call(keyOf(filled++));
}

const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));
const ownUs = (): number => {
  const { user, system } = process.cpuUsage();
  return user + system;
};

async function measure(): Promise<Figures> {
  await pause(warmUpMs);
  latenciesMs = [];
  const footprintOf = startFootprint(given.processIds);
  const before = { ms: performance.now(), ownUs: ownUs(), nodesUs: cpuUs(given.processIds) };
  await pause(1_000 * given.seconds);
  const sorted = Float64Array.from(latenciesMs).sort();
  const count = sorted.length;
  return {
    perSecond: (1_000 * count) / (performance.now() - before.ms),
    p50Ms: percentile(sorted, 0.5),
    p99Ms: percentile(sorted, 0.99),
    clientUs: (ownUs() - before.ownUs) / count,
    nodesUs: (cpuUs(given.processIds) - before.nodesUs) / count,
    missing,
    ...footprintOf(count),
  };
}

const run = kind === "fill" ? fillRest : callAgain;
const all = Promise.all(Array.from({ length: given.calls }, run));
if (kind !== "fill") {
  const figures = await measure();
  end.abort();
  console.log(JSON.stringify(figures));
}
await all;
store.close();
