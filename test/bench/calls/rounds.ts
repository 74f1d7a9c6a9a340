/** One row of the table of `compare.ts`: kv and one rival take turns in short rounds, so both meet the same noise. */

import { setTimeout as pause } from "node:timers/promises";
import { percentile } from "../disk-sync.ts";
import { cpuUs, familyOf } from "../processor-time.ts";
import { LoadProcess } from "../program/load-process.ts";
import { summarize } from "../table.ts";
import type { CallLoad, CallRound, LoadRequest } from "./load.ts";
import type { CaseName } from "./workloads.ts";

export interface Cell {
  readonly name: CaseName;
  readonly inFlight: number;
}

export interface Timing {
  readonly rounds: number;
  readonly seconds: number;
  /** Counts the syncs of all servers. NaN if they are not counted. */
  readonly syncCount: () => number;
}

interface SideRound extends CallRound {
  readonly serversUs: number;
  readonly syncs: number;
}

/** The servers of one store, and the program that calls them. */
export class Side {
  readonly #load: LoadProcess<LoadRequest, CallRound>;
  readonly #processIds: readonly number[];

  constructor(load: CallLoad, processIds: readonly number[]) {
    this.#load = new LoadProcess("node", new URL("load.ts", import.meta.url), load);
    this.#processIds = processIds;
  }

  /** The first calls open the connections, and do not count. */
  async open({ name, inFlight }: Cell, seconds: number): Promise<void> {
    await this.#load.ask({ open: name, inFlight });
    await this.#load.ask({ seconds });
  }

  async round(seconds: number, syncCount: () => number): Promise<SideRound> {
    // PostgreSQL has a process for each connection.
    const family = this.#processIds.flatMap(familyOf);
    const [usBefore, syncsBefore] = [cpuUs(family), syncCount()];
    const round = await this.#load.ask({ seconds });
    return { ...round, serversUs: cpuUs(family) - usBefore, syncs: syncCount() - syncsBefore };
  }

  async stop(): Promise<void> {
    await this.#load.ask("stop");
  }

  /** The cells share the time. A runtime compiles code after a number of calls, so the first half has several calls in flight. */
  async warmUp(cells: readonly Cell[], seconds: number): Promise<void> {
    const busy = cells.map(({ name, inFlight }) => ({
      name,
      inFlight: name === "idle" ? 1 : Math.max(4, inFlight),
    }));
    for (const cell of seconds > 0 ? [...busy, ...cells] : []) {
      await this.open(cell, seconds / 2 / cells.length);
      await this.stop();
    }
  }

  end(): void {
    this.#load.end();
  }
}

/** A round of `idle` has one job. */
const idleRoundsPerRound = 5;
/** Before each job of either side. So a worker is idle for twice that time. */
const idlePauseMs = (): number => 160 + 40 * Math.random();

export const figuresHead = [
  ...["ratio", "  least-most", "kv /s", "rival /s", "p50 ms (rival)", "max ms (rival)"],
  ...["client µs (rival)", "servers µs (rival)", "syncs (rival)"],
];

const rateOf = ({ timesMs, elapsedMs }: CallRound): number => (1_000 * timesMs.length) / elapsedMs;

function figuresOf(own: readonly SideRound[], rival: readonly SideRound[], cell: Cell): string[] {
  const ratios = summarize(own.map((round, at) => rateOf(round) / rateOf(rival[at] ?? round)));
  const both = (digits: number, figure: (rounds: readonly SideRound[]) => number): string => {
    const [first, second] = [own, rival].map((rounds) => figure(rounds).toFixed(digits));
    return `${first} (${second})`.replaceAll("NaN", "-");
  };
  const times = (rounds: readonly SideRound[]): Float64Array =>
    new Float64Array(rounds.flatMap(({ timesMs }) => timesMs)).sort();
  // A single job is too short for the counters of the kernel.
  const perCall = (name: "clientUs" | "serversUs" | "syncs") => (rounds: readonly SideRound[]) =>
    cell.name === "idle"
      ? Number.NaN
      : rounds.reduce((sum, round) => sum + round[name], 0) / times(rounds).length;
  return [
    ratios.median.toFixed(2),
    `${ratios.least.toFixed(2)}-${ratios.most.toFixed(2)}`,
    ...[own, rival].map((rounds) => summarize(rounds.map(rateOf)).median.toFixed(0)),
    both(2, (rounds) => percentile(times(rounds), 0.5)),
    both(0, (rounds) => percentile(times(rounds), 1)),
    both(0, perCall("clientUs")),
    both(0, perCall("serversUs")),
    both(1, perCall("syncs")),
  ];
}

/** Returns the columns of `figuresHead`. The ratio is the median of kv's rate ÷ the rival's rate in each round. */
export async function measureCell(
  sides: readonly [kv: Side, rival: Side],
  cell: Cell,
  { rounds, seconds, syncCount }: Timing,
): Promise<string[]> {
  const isIdle = cell.name === "idle";
  const results = sides.map((side) => ({ side, done: [] as SideRound[] }));
  await Promise.all(sides.map((side) => side.open(cell, seconds / 2)));
  for (let at = 0; at < rounds * (isIdle ? idleRoundsPerRound : 1); at++) {
    if (isIdle && at === 0) await pause(idlePauseMs());
    for (const { side, done } of isIdle || at % 2 === 0 ? results : results.toReversed()) {
      if (isIdle) await pause(idlePauseMs());
      done.push(await side.round(isIdle ? 0 : seconds, syncCount));
    }
  }
  await Promise.all(sides.map((side) => side.stop()));
  const [own = [], rival = []] = results.map(({ done }) => done);
  return figuresOf(own, rival, cell);
}
