/** A scenario is one program for both *sides*, BullMQ and kv. Where their calls or options differ, it gives both. */

import type { Client, Job, Jobs } from "../../../../../../client/client.ts";
import type { BullClient, BullJob, BullQueue, BullWorker } from "./package.ts";

export interface Scenario {
  /** The first cell of its row in the table of the manual. */
  readonly row: string;
  readonly play: (side: Side) => Promise<void>;
  /** The log of both sides, joined by commas. If the logs differ, `difference` is the last cell of the row. */
  readonly log:
    | string
    | { readonly bull: string; readonly kv: string; readonly difference: string };
}

export interface AddOptions {
  readonly bull?: object;
  readonly kv?: Parameters<Jobs["add"]>[1];
}

export interface QueueCalls {
  readonly bull: (queue: BullQueue, events: () => Promise<BullClient>) => unknown;
  readonly kv: (jobs: Jobs, kv: Client) => unknown;
}

/** One call of a handler. */
export interface Run {
  readonly name: string;
  readonly attempt: number;
  readonly signal: AbortSignal;
  call(calls: {
    readonly bull: (job: BullJob, worker: BullWorker) => unknown;
    readonly kv: (job: Job, jobs: Jobs) => unknown;
  }): Promise<unknown>;
}

export type Counts = Readonly<Record<"due" | "delayed" | "taken" | "failed", number>>;

export interface Side {
  /** Gets the name of each job that a worker takes, and the observations of the scenario. */
  readonly log: string[];
  /** Resolves to the id of the job. */
  add(name: string, options?: AddOptions): Promise<string>;
  call(calls: QueueCalls): Promise<unknown>;
  counts(): Promise<Counts>;
  /** Starts a worker that runs one job at a time, until the scenario ends. */
  work(handler?: (run: Run) => unknown): void;
  /** A new worker asks for a job once, and logs its name or `nothing`. Resolves to a function that finishes the job. */
  take(bullOptions?: object): Promise<() => Promise<unknown>>;
  /** A new worker takes a job with a short lease, and neither renews nor ends it. */
  takeAndDie(): Promise<void>;
  until(holds: () => unknown): Promise<unknown>;
}

export const queueName = "compared";

/** No scenario lasts this long. */
export const hourMs = 3_600_000;

/** Waits until no job is due or taken, and only `delayed` jobs are left for later. */
export const drained = (side: Side, delayed = 0): Promise<unknown> =>
  side.until(async () => {
    const counts = await side.counts();
    return counts.due + counts.taken === 0 && counts.delayed === delayed;
  });

/** Waits until the clock has advanced by at least `ms`. A scenario must have the same log after any longer time. */
export function clockPasses(side: Side, ms: number): Promise<unknown> {
  const endMs = Date.now() + ms;
  return side.until(() => Date.now() > endMs);
}

export function fail(): never {
  throw new Error("broken");
}
