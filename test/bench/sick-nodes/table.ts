/**
 * `npm run bench -- sick-nodes`: what clients see while one node of three is sick. It needs Linux, root, `cc` and `nft`.
 *
 *     npm run bench -- sick-nodes --etcd /opt/etcd/etcd
 *     npm run bench -- sick-nodes --only 'hang: (leader|shards)' --seconds 30 --logs
 *     npm run bench -- sick-nodes --control 20
 *
 * `sicknesses.ts` has the rows. The sick node follows in `default`, leads it, or leads one of three shards. Each cell is a
 * process with its own cluster and network (`cell.ts`). The exit code is 1 if a cell misses a goal.
 */

import { execFile } from "node:child_process";
import { join } from "node:path";
import { parseArgs, promisify } from "node:util";
import { versionOf } from "../peers.ts";
import { printColumns } from "../program/columns.ts";
import type { CellFigures, CellOrder } from "./cell.ts";
import { runControl } from "./control.ts";
import { benchSicknesses, comparedRow } from "./sicknesses.ts";
import { settleSeconds } from "./writers.ts";

const { values: flags } = parseArgs({
  options: {
    /** A regular expression: only cells with such a name, which is `ROW: COLUMN`. */
    only: { type: "string", default: "" },
    /** The duration of a sickness. Locks and jobs last 10 s without a renewal. */
    seconds: { type: "string", default: "12" },
    /** The number of clusters that run at the same time. */
    parallel: { type: "string", default: "1" },
    /** Prints the warnings of the nodes. */
    logs: { type: "boolean", default: false },
    /** The executable of etcd. */
    etcd: { type: "string" },
    /** Runs `control.ts` for this many minutes, in place of the table. */
    control: { type: "string" },
    /** The duration of a disk write in the control. */
    "write-ms": { type: "string", default: "150" },
  },
});

const goals = { share: 0.9, pauseSeconds: 2, findingSeconds: 10 };
const stop = new AbortController();

function reject(message: string): never {
  console.error(message);
  process.exit(2);
}

function numberFlag(name: "seconds" | "parallel" | "control" | "write-ms", least: number): number {
  const value = Number(flags[name]);
  return Number.isFinite(value) && value >= least
    ? value
    : reject(`--${name} needs a number of at least ${least}`);
}

const nameOf = ({ row, column }: CellOrder): string => `${row}: ${column}`;

function wantedCells(): CellOrder[] {
  const { etcd, only } = flags;
  const seconds = numberFlag("seconds", settleSeconds + 1);
  if (etcd !== undefined && versionOf(etcd) === null)
    reject(`${etcd} cannot be run; name the path of an executable`);
  const all = Object.keys(benchSicknesses).flatMap((row) =>
    (["follower", "leader", "shards", "etcd"] as const)
      .filter((column) => column !== "etcd" || (etcd !== undefined && row === comparedRow.name))
      .map((column) => ({ row, column, seconds, etcd })),
  );
  const wanted = all.filter((cell) => new RegExp(only).test(nameOf(cell)));
  return wanted.length > 0
    ? wanted
    : reject(`--only matches none of:\n${all.map(nameOf).join("\n")}`);
}

async function measure(cell: CellOrder): Promise<CellFigures> {
  const program = [process.execPath, join(import.meta.dirname, "cell.ts"), JSON.stringify(cell)];
  const { stdout, stderr } = await promisify(execFile)(
    "unshare",
    ["--net", "--mount", ...program],
    {
      timeout: 1_000 * (cell.seconds + 120),
      signal: stop.signal,
    },
  );
  if (flags.logs) console.error(stderr);
  return JSON.parse(stdout) as CellFigures;
}

function missedGoals(
  { row }: CellOrder,
  { share, pauseSeconds, lost, finding }: CellFigures,
): string[] {
  if (lost === undefined) return [];
  const isNamed = (finding?.seconds ?? Infinity) <= goals.findingSeconds;
  const missed = {
    rate: share < goals.share,
    pause: pauseSeconds > goals.pauseSeconds,
    loss: Object.values(lost).some((count) => count > 0),
    health: row === "none" ? finding !== undefined : !isNamed,
  };
  return Object.entries(missed).flatMap(([goal, isMissed]) => (isMissed ? goal : []));
}

const heads =
  "sickness,sick node,rate,pause,failed puts,locks,jobs,missing puts,watch missed,mirror missed,health,missed goals".split(
    ",",
  );

function columnsOf({ share, pauseSeconds, failedPuts, lost, finding }: CellFigures): string[] {
  const ofWriters = [share.toFixed(2), `${pauseSeconds.toFixed(2)} s`, String(failedPuts)];
  if (lost === undefined) return ofWriters;
  return [
    ...ofWriters,
    ...[lost.locks, lost.jobs].map((count) => (count === 0 ? "kept" : `${count} lost`)),
    ...[lost.puts, lost.watched, lost.mirrored].map(String),
    finding?.seconds === undefined ? "-" : `${finding.seconds.toFixed(1)} s`,
  ];
}

/** Resolves to whether all cells meet all goals. */
async function printTable(): Promise<boolean> {
  const cells = wantedCells();
  const lines = cells.map(({ row, column }) => [
    row,
    column === "etcd" ? "leader of etcd" : column,
  ]);
  const waiting = cells.entries();
  let isMet = true;
  const work = async (): Promise<void> => {
    for (const [at, cell] of waiting) {
      const figures = await measure(cell).catch((error: unknown): undefined => {
        console.error(String(error));
      });
      const missed = figures === undefined ? ["not measured"] : missedGoals(cell, figures);
      const columns = [...(figures === undefined ? [] : columnsOf(figures)), missed.join(", ")];
      console.error([nameOf(cell), ...columns, figures?.finding?.text].join(" | "));
      lines[at]?.push(...columns);
      isMet &&= missed.length === 0;
    }
  };
  await Promise.all(Array.from({ length: numberFlag("parallel", 1) }, work));
  console.log(
    `\nWhat clients see. The rate is the share of the offered puts, from ${settleSeconds} s after the onset.\n`,
  );
  printColumns([heads, ...lines]);
  return isMet;
}

if (process.getuid?.() !== 0)
  reject("this benchmark mounts disks and makes networks; run it as root");
process.once("exit", () => stop.abort());
for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => process.exit(1));
const hasPassed = await (flags.control === undefined
  ? printTable()
  : runControl(numberFlag("control", 0.1), numberFlag("write-ms", 0)));
process.exit(hasPassed ? 0 : 1);
