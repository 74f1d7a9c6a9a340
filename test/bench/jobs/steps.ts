/**
 * `npm run bench -- steps`: the steps that one program on Node.js stores in a second, with three nodes of kv, and with DBOS on
 * one PostgreSQL that syncs every commit. A second table has the time of one short job and of one with ten times its steps.
 *
 *     mkdir /tmp/clients && npm install --prefix /tmp/clients @dbos-inc/dbos-sdk
 *     npm run bench -- steps --packages /tmp/clients --postgres /usr/lib/postgresql/15/bin
 *
 * `--other EXECUTABLE` measures another build of kv in the same rounds. With `--deployed` (`deployed/deployment.ts`), PostgreSQL
 * still has no TLS.
 */

import { cpus } from "node:os";
import { parseArgs } from "node:util";
import { kvExecutable } from "../cluster.ts";
import { Deployment, deploymentFlags, startThreeNodes } from "../deployed/deployment.ts";
import type { KvVersion } from "../deployed/stored-results.ts";
import { printColumns } from "../program/columns.ts";
import { startPostgres } from "../program/postgres.ts";
import { directoryOfOthers, outputOfLoad } from "../program/processes.ts";
import { summarize } from "../table.ts";
import type { StepFigures, StepLoad } from "./step-load.ts";

const { values: flags } = parseArgs({
  options: {
    ...deploymentFlags,
    other: { type: "string" },
    /** The directory whose `node_modules` has `@dbos-inc/dbos-sdk`. */
    packages: { type: "string", default: process.cwd() },
    /** The directory with `initdb` and `pg_ctl`. Default: the PATH. */
    postgres: { type: "string", default: "" },
    /** The numbers of jobs in flight. */
    concurrency: { type: "string", default: "1,64" },
    /** The steps of each job in the first table, and of the short job in the second one. */
    steps: { type: "string", default: "10" },
    short: { type: "string", default: "500" },
    rounds: { type: "string", default: "5" },
    seconds: { type: "string", default: "2" },
    /** The seconds of a round at the highest concurrency that does not count, in which the runtime of the nodes compiles their code. */
    "warm-up": { type: "string", default: "40" },
  },
});

type Subject = Pick<StepLoad, "store" | "ports" | "client" | "access">;
type Pace = Pick<StepLoad, "concurrency" | "steps" | "seconds">;

async function rateOf(subject: Subject, pace: Pace): Promise<number> {
  const words: StepLoad = { ...subject, ...pace, packages: flags.packages };
  const output = await outputOfLoad("node", new URL("step-load.ts", import.meta.url), words);
  return (JSON.parse(output) as StepFigures).perSecond;
}

/** The cases take turns. Returns the steps a second for each. */
async function measure(cases: readonly (readonly [Subject, Pace])[]) {
  const results = cases.map((terms) => ({ terms, rates: [] as number[] }));
  for (let round = 0; round < Number(flags.rounds); round++) {
    for (const { terms, rates } of round % 2 === 0 ? results : results.toReversed())
      rates.push(await rateOf(...terms));
  }
  return results.map(({ rates }) => summarize(rates));
}

const whole = (value: number): string => Math.round(value).toLocaleString("en-US");

const postgres = await startPostgres(flags.postgres, directoryOfOthers());
const deployment = flags.deployed ? new Deployment(Number(flags.results)) : undefined;

async function startKv(version: KvVersion): Promise<Subject> {
  const { nodes, access } = await startThreeNodes(version, deployment);
  return {
    store: "kv",
    ports: nodes.map(({ httpPort }) => httpPort),
    client: version.client,
    access,
  };
}

const kv = await startKv({ executable: kvExecutable });
const { other: executable, "other-client": client } = flags;
const others = executable === undefined ? [] : [await startKv({ executable, client })];
const dbos: Subject = { store: "DBOS", ports: [postgres.port] };
const concurrencies = flags.concurrency.split(",").map(Number);
const [steps, short] = [Number(flags.steps), Number(flags.short)];
const warmUp = { concurrency: Math.max(...concurrencies), seconds: Number(flags["warm-up"]) };
for (const each of [kv, ...others]) await rateOf(each, { ...warmUp, steps });

const rows = [
  ["jobs in flight", "kv, steps/s", "DBOS, steps/s", ...others.map(() => "other"), "kv ÷ DBOS"],
];
for (const concurrency of concurrencies) {
  const pace = { concurrency, steps, seconds: Number(flags.seconds) };
  const rates = await measure([kv, dbos, ...others].map((subject) => [subject, pace]));
  const [own = 0, other = 0] = rates.map(({ median }) => median);
  const cells = rates.map(
    (each) => `${whole(each.median)} (${whole(each.least)}-${whole(each.most)})`,
  );
  rows.push([String(concurrency), ...cells, (own / other).toFixed(2)]);
}
const lengths = [short, 10 * short];
const ofLengths = await measure(
  lengths.map((length) => [kv, { concurrency: 1, steps: length, seconds: 0 }]),
);
const timesMs = ofLengths.map(({ median }, at) => (1_000 * (lengths[at] ?? 0)) / median);
const [shortMs = 0, longMs = 0] = timesMs;

console.log(`${cpus().length} × ${cpus()[0]?.model ?? "unknown"}\n${postgres.version}`);
console.log(`${flags.rounds} rounds of jobs with ${steps} steps, medians (least-most)\n`);
printColumns(rows);
console.log();
printColumns([
  ["one job", ...lengths.map((length) => `${length} steps`), "ratio"],
  ["kv, ms", ...timesMs.map(whole), (longMs / shortMs).toFixed(1)],
]);
process.exit(0);
