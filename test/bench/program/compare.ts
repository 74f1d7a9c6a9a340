/**
 * `npm run bench -- program`: what one JavaScript program gets from three nodes of kv, with 1, 64 and 512 calls under
 * way. Beside it `ioredis` on one redis that syncs every write, and `etcd3` on three nodes, if `--redis` and `--etcd` name
 * their executables or those are installed, and `--packages DIR` names a directory with these two npm packages:
 *
 *     mkdir /tmp/clients && npm install --prefix /tmp/clients ioredis etcd3
 *     npm run bench -- program --packages /tmp/clients --etcd /opt/etcd/etcd
 *
 * The calls of `cases.ts` are measured on kv alone, with 64 calls, and compared with plain puts. Each is measured
 * with `sharedRevisions`, and with the default client, whose cells end in `own`. A short run:
 *
 *     npm run bench -- program --runtimes node --cases put,incr --calls 64 --rounds 1
 *
 * `--other EXECUTABLE` measures another build of kv in the same rounds. `deployed/deployment.ts` describes `--deployed`.
 */

import { cpus } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { runtimes } from "../../harness/run-file.ts";
import { bulkFill } from "../bulk-fill.ts";
import { kvExecutable } from "../cluster.ts";
import { Deployment, deploymentFlags, startThreeNodes } from "../deployed/deployment.ts";
import type { KvVersion } from "../deployed/stored-results.ts";
import { BodyFiles, EtcdCluster } from "../etcd.ts";
import { footprintCells, footprintHead } from "../footprint.ts";
import { versionOf } from "../peers.ts";
import { summarize } from "../table.ts";
import { caseNames, isKvCase, type CaseName } from "./cases.ts";
import { printColumns } from "./columns.ts";
import type { Figures, LoadArguments } from "./load.ts";
import { directoryOfOthers, outputOfLoad, spawnRedis, type Servers } from "./processes.ts";
import { isKv, load, packageOf, storeNames, type StoreName } from "./stores.ts";

const { values: flags } = parseArgs({
  options: {
    ...deploymentFlags,
    /** The directory whose `node_modules` has `ioredis` and `etcd3`. */
    packages: { type: "string", default: process.cwd() },
    etcd: { type: "string", default: "etcd" },
    redis: { type: "string", default: "redis-server" },
    other: { type: "string" },
    cases: { type: "string", default: caseNames.join(",") },
    /** The numbers of calls under way. Default: 1, 64 and 512 for plain puts and gets, otherwise 64. */
    calls: { type: "string" },
    /** The clients for the calls of `cases.ts`. Default: `shared,own`, and `own` with `--deployed`. */
    revisions: { type: "string" },
    rounds: { type: "string", default: "3" },
    seconds: { type: "string", default: "1.5" },
    /** All of them exist before the first measurement, because a missing one is found faster. */
    keys: { type: "string", default: "100000" },
    /** The others are measured on Node.js only. */
    runtimes: { type: "string", default: runtimes.join(",") },
    /** A regular expression: only cells with such a name, such as `get, 64`. */
    only: { type: "string", default: "" },
  },
});

const keyCount = Number(flags.keys);
const valueBytes = 100;
const deployment = flags.deployed ? new Deployment(Number(flags.results)) : undefined;
const revisions = flags.revisions ?? (flags.deployed ? "own" : "shared,own");

const callCountsOf = (kind: CaseName): number[] =>
  flags.calls?.split(",").map(Number) ?? (isKvCase(kind) ? [64] : [1, 64, 512]);

interface Store extends Servers {
  readonly name: StoreName;
  readonly client?: string | undefined;
}

interface Cell {
  readonly runtime: string;
  readonly kind: CaseName;
  readonly calls: number;
  readonly hasOwnRevisions: boolean;
}

const cellName = ({ runtime, kind, calls, hasOwnRevisions }: Cell): string =>
  `${runtime}, ${kind}, ${calls}${hasOwnRevisions ? ", own" : ""}`;

/** Plain puts and gets are measured once, because both clients send the same requests for them. */
function cellsOf(runtime: string, kind: CaseName): Cell[] {
  const clients = isKvCase(kind) ? revisions.split(",") : [flags.deployed ? "own" : "shared"];
  return callCountsOf(kind).flatMap((calls) =>
    clients.map((client) => ({ runtime, kind, calls, hasOwnRevisions: client === "own" })),
  );
}

const runLoad = (runtime: string, words: LoadArguments): Promise<string> =>
  outputOfLoad(runtime, new URL("load.ts", import.meta.url), words);

const common = { packages: flags.packages, keyCount, valueBytes, seconds: Number(flags.seconds) };

async function startKv(name: StoreName, version: KvVersion): Promise<Store> {
  const cluster = await startThreeNodes(version, deployment);
  const { access } = cluster;
  await bulkFill(await cluster.leader(), { first: 0, end: keyCount, valueBytes, access });
  return {
    name,
    access,
    client: version.client,
    ports: cluster.nodes.map(({ httpPort }) => httpPort),
    processIds: cluster.nodes.map(({ process: { pid = 0 } }) => pid),
  };
}

async function startRedis(directory: string): Promise<Store> {
  const store: Store = { name: "redis", ...(await spawnRedis(flags.redis, directory, deployment)) };
  await runLoad("node", { ...common, ...store, store: "redis", kind: "fill", calls: 512 });
  return store;
}

async function startEtcd(directory: string): Promise<Store> {
  const bodies = new BodyFiles(directory);
  bodies.end();
  const cluster = await EtcdCluster.start(directory, bodies, flags.etcd, { deployment });
  process.once("exit", () => cluster.end());
  await cluster.fill(keyCount, valueBytes);
  const { processIds, ports } = cluster;
  return { name: "etcd", ports, processIds, access: deployment?.access };
}

/** Why a store cannot be measured. Null if it can. */
function missingFor(name: "redis" | "etcd"): string | null {
  if (versionOf(flags[name]) === null) return `${flags[name]} cannot be run; see --${name}`;
  try {
    load(flags.packages, packageOf[name]);
    return null;
  } catch {
    return `the package ${packageOf[name]} is not in ${flags.packages}; see --packages`;
  }
}

async function startAll(directory: string): Promise<Store[]> {
  const { other, "other-client": client } = flags;
  const stores = await Promise.all([
    startKv("kv", { executable: kvExecutable }),
    ...(other === undefined ? [] : [startKv("other", { executable: other, client })]),
  ]);
  for (const [name, start] of [
    ["redis", startRedis],
    ["etcd", startEtcd],
  ] as const) {
    const missing = missingFor(name);
    if (missing === null) stores.push(await start(join(directory, name)));
    else console.log(`${name} is not measured: ${missing}`);
  }
  return stores;
}

type Results = Map<StoreName, Figures[]>;

async function measure(cell: Cell, stores: readonly Store[], results: Results, round: number) {
  const { runtime, kind } = cell;
  const asked = stores.filter(({ name }) => isKv(name) || (runtime === "node" && !isKvCase(kind)));
  for (const store of round % 2 === 0 ? asked : asked.toReversed()) {
    const { name } = store;
    const output = await runLoad(runtime, { ...common, ...store, ...cell, store: name });
    const figures = JSON.parse(output) as Figures;
    if (figures.missing > 0) throw new Error(`${name}: ${figures.missing} gets found no value`);
    results.set(name, [...(results.get(name) ?? []), figures]);
    console.error(
      `${cellName(cell)}, round ${round + 1}: ${name} ${figures.perSecond.toFixed(0)}/s`,
    );
  }
}

/** The median of the ratios to plain puts, each within one round. Empty if these were not measured. */
function putRatio(cell: Cell, all: ReadonlyMap<Cell, Results>): string {
  const plainName = cellName({ ...cell, kind: "put", hasOwnRevisions: flags.deployed });
  const [, plain] = [...all].find(([other]) => cellName(other) === plainName) ?? [];
  const [own = [], puts] = [all.get(cell)?.get("kv"), plain?.get("kv")];
  if (puts === undefined || !isKvCase(cell.kind)) return "";
  const ratios = own.map(({ perSecond }, round) => perSecond / (puts[round]?.perSecond ?? NaN));
  return summarize(ratios).median.toFixed(2);
}

function rowsOf(cell: Cell, results: Results, ratio: string): string[][] {
  const median = (name: StoreName, figure: keyof Figures): number =>
    summarize((results.get(name) ?? []).map((each) => each[figure])).median;
  return storeNames.flatMap((name) => {
    const rates = summarize((results.get(name) ?? []).map(({ perSecond }) => perSecond));
    if (Number.isNaN(rates.median)) return [];
    const [rate, least, most] = [rates.median, rates.least, rates.most].map((value) =>
      Math.round(value).toLocaleString("en-US"),
    );
    return [
      [
        cellName(cell),
        name,
        `${rate} (${least}-${most})`,
        (median("kv", "perSecond") / rates.median).toFixed(2),
        name === "kv" ? ratio : "",
        median(name, "p50Ms").toFixed(2),
        median(name, "p99Ms").toFixed(2),
        median(name, "clientUs").toFixed(0),
        median(name, "nodesUs").toFixed(0),
        ...footprintCells(results.get(name) ?? []),
      ],
    ];
  });
}

const kinds = flags.cases.split(",") as CaseName[];
const unknown = kinds.find((kind) => !caseNames.includes(kind));
if (unknown !== undefined)
  throw new Error(`there is no case ${unknown}; use ${caseNames.join(", ")}`);
const wanted = new RegExp(flags.only);
const cells = flags.runtimes
  .split(",")
  .flatMap((runtime) => kinds.flatMap((kind) => cellsOf(runtime, kind)))
  .filter((cell) => wanted.test(cellName(cell)));

const stores = await startAll(directoryOfOthers());
const results = new Map(cells.map((cell): [Cell, Results] => [cell, new Map()]));
for (let round = 0; round < Number(flags.rounds); round++) {
  for (const [cell, found] of results) await measure(cell, stores, found, round);
}
console.log(`\n${cpus().length} × ${cpus()[0]?.model ?? "unknown"}`);
for (const { name } of stores) if (name !== "kv") console.log(versionOf(flags[name] ?? name));
if (deployment !== undefined) console.log(await deployment.summary());
console.log(`${flags.rounds} rounds of ${flags.seconds} s, medians (least-most)\n`);
const head = [
  "cell",
  "store",
  "calls/s",
  "kv ÷ it",
  "÷ put",
  "p50 ms",
  "p99 ms",
  "client µs",
  "nodes µs",
  ...footprintHead,
];
printColumns([
  head,
  ...[...results].flatMap(([cell, found]) => rowsOf(cell, found, putRatio(cell, results))),
]);
process.exit(0);
