/**
 * `npm run bench -- interfaces`: equal work through the library, `fetch`, the prompt and the commands, with small and large values.
 * Three nodes serve HTTPS and ask for a token. The library and `fetch` run on each runtime. Calls go one at a time.
 *
 *     npm run bench -- interfaces --cases put,watch --sizes small --interfaces library,HTTP --runtimes node,bun
 *
 * The *gap* of a cell is its time ÷ the time of the fastest cell of its row. For the prompt and the commands, that time also
 * includes their start, which is the time of a command that gets a small key. The end lists the worst gaps.
 */

import { cpus } from "node:os";
import { parseArgs } from "node:util";
import { runtimes, type Runtime } from "../../harness/run-file.ts";
import { kvExecutable } from "../cluster.ts";
import { Deployment, startThreeNodes } from "../deployed/deployment.ts";
import { printColumns, startTable } from "../program/columns.ts";
import { LoadProcess } from "../program/load-process.ts";
import { choicesOf, numberOf } from "../program/options.ts";
import { exitOnSignals } from "../program/processes.ts";
import type { CellFigures, CellRequest, InterfaceLoad } from "./load.ts";
import { interfaces, works, type Interface } from "./works.ts";

const { values: flags } = parseArgs({
  options: {
    cases: { type: "string", default: Object.keys(works).join(",") },
    sizes: { type: "string", default: "small,large" },
    interfaces: { type: "string", default: interfaces.join(",") },
    runtimes: { type: "string", default: runtimes.join(",") },
    /** The time of a cell, and its minimum number of calls. */
    seconds: { type: "string", default: "0.08" },
    calls: { type: "string", default: "3" },
    /** The seconds of calls that do not count, for all runtimes together. */
    "warm-up": { type: "string", default: "12" },
    /** Measures without TLS and tokens. */
    plain: { type: "boolean", default: false },
  },
});

const sizeOf = {
  small: { title: "100 B", valueBytes: 100, count: 200 },
  large: { title: "100 KB", valueBytes: 100_000, count: 10 },
};
const cases = choicesOf("cases", flags.cases, Object.keys(works));
const sizes = choicesOf("sizes", flags.sizes, ["small", "large"]);
const chosenRuntimes = choicesOf("runtimes", flags.runtimes, runtimes);
const timing = {
  seconds: numberOf("seconds", flags.seconds),
  callsMin: numberOf("calls", flags.calls, 1),
};
const warmUpSeconds = numberOf("warm-up", flags["warm-up"]);

interface Column {
  readonly title: string;
  readonly through: Interface;
  readonly runtime: Runtime;
}

const isExecutable = (through: Interface): boolean =>
  through === "prompt" || through === "commands";
const columns = choicesOf("interfaces", flags.interfaces, interfaces).flatMap((through): Column[] =>
  isExecutable(through)
    ? [{ title: through, through, runtime: "node" }]
    : chosenRuntimes.map((runtime) => ({ title: `${through}, ${runtime}`, through, runtime })),
);

exitOnSignals();
const deployment = flags.plain ? undefined : new Deployment(0);
if (deployment !== undefined) process.env["DENO_CERT"] = deployment.access.caFile;
const cluster = await startThreeNodes({ executable: kvExecutable }, deployment);
const ports = new Set([await cluster.leader(), ...cluster.nodes].map(({ httpPort }) => httpPort));
const given: InterfaceLoad = { ports: [...ports], access: cluster.access };
const loads = new Map<Runtime, LoadProcess<CellRequest, CellFigures | null>>();

function ask(runtime: Runtime, request: CellRequest): Promise<CellFigures | null> {
  const start = () => new LoadProcess(runtime, new URL("load.ts", import.meta.url), given);
  const load = loads.get(runtime) ?? (start() as LoadProcess<CellRequest, CellFigures | null>);
  loads.set(runtime, load);
  return load.ask(request);
}

let rowCount = 0;

async function measureRow(
  row: Omit<CellRequest, "name" | "through" | "first">,
  chosen: readonly Column[],
): Promise<(CellFigures | null)[]> {
  const request = { ...row, name: `row${rowCount++}`, first: 0 };
  await ask("node", { ...request, through: "setUp" });
  const cells = [];
  for (const [at, { runtime, through }] of chosen.entries()) {
    const seconds = isExecutable(through) ? 0 : row.seconds;
    cells.push(await ask(runtime, { ...request, through, seconds, first: 1_000_000 * at }));
  }
  return cells;
}

const programs = columns.filter(({ through }) => !isExecutable(through));
const warming = warmUpSeconds > 0 ? cases.filter((work) => works[work]?.kind === undefined) : [];
for (const work of warming) {
  const seconds = warmUpSeconds / warming.length / programs.length;
  await measureRow({ work, ...sizeOf.small, seconds, callsMin: 1 }, programs);
}
const [start] = await measureRow(
  { work: "get", ...sizeOf.small, seconds: 0, callsMin: 3 * timing.callsMin },
  [{ title: "start", through: "commands", runtime: "node" }],
);
const startMs = start?.ms ?? Number.NaN;

console.log(`${cpus().length} × ${cpus()[0]?.model ?? "unknown"}`);
console.log(`Median milliseconds of a call; a command starts in ${startMs.toFixed(0)} ms\n`);
const print = startTable(["case", "values", ...columns.map(({ title }) => title), "gap"], [15, 11]);
const gaps: { readonly gap: number; readonly names: readonly string[] }[] = [];
for (const work of cases) {
  const { kind } = works[work] ?? {};
  for (const size of sizes.filter((each) => each === "small" || kind !== "control")) {
    const { title, ...values } = sizeOf[size];
    const cells = await measureRow({ work, ...values, ...timing }, columns);
    const names = [work, kind === "bulk" ? `${values.count} × ${title}` : title];
    const fastestMs = Math.min(...cells.map((cell) => cell?.ms ?? Infinity));
    const own = cells.map((cell) => (cell ? cell.ms / (fastestMs + cell.starts * startMs) : 0));
    const gap = Math.max(...own);
    gaps.push({ gap, names: [...names, columns[own.indexOf(gap)]?.title ?? ""] });
    print([...names, ...cells.map((cell) => cell?.ms.toFixed(2) ?? "-"), gap.toFixed(1)]);
  }
}
console.log();
const worst = gaps.toSorted((a, b) => b.gap - a.gap).slice(0, 12);
printColumns([
  ["worst gaps", "values", "through", "gap"],
  ...worst.map(({ gap, names }) => [...names, gap.toFixed(1)]),
]);
console.log(`\n${process.uptime().toFixed(0)} s`);
process.exit(0);
