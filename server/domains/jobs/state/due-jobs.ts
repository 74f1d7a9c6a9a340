/** Chooses the due jobs of a queue: the highest priority first, and within a priority the job that has been due longest. */

import {
  dueInMsOf,
  jobToken,
  logLane,
  nowInLane,
  partsOfToken,
  priorityMax,
  priorityOf,
  rankOf,
  scheduleLane,
  wallLane,
  type JobClocks,
  type TokenParts,
} from "./job-rows.ts";
import type { Rows } from "../../../state/rows/rows.ts";
import { JobGate } from "./job-gate.ts";
import type { TokenRange } from "./job-order.ts";
import type { JobReader } from "./stored-jobs.ts";
import { freePlaces } from "./taken-jobs.ts";
import { exchangeJobsMax, type NextJobsOperation } from "./job-operations.ts";

/** Maximum number of due schedules that one operation reports. */
const schedulesMax = 16;

export interface ChosenJobs {
  readonly tokens: string[];
  /** Maximum number of jobs that the request and the limits allow. */
  readonly count: number;
  readonly schedules: string[];
  /** Null if the queue has no settings. */
  readonly gate: JobGate | null;
}

export const dueTokensOf = (lane: string, clocks: JobClocks): TokenRange => ({
  start: lane,
  end: jobToken(nowInLane(lane, clocks) + 1, "", lane),
});

/** The jobs and the schedules that are due at the time of the entry. */
export function chooseJobs(
  rows: Rows,
  jobs: JobReader,
  { queue, take, wallMs = -1 }: NextJobsOperation,
): ChosenJobs {
  const gate =
    take > 0 && jobs.mayHaveSettings(queue)
      ? new JobGate(queue, (key) => rows.get(key), rows.timeMs)
      : null;
  const max = gate?.concurrency ?? null;
  const room = Math.min(gate?.room ?? take, max === null ? take : freePlaces(rows, queue, max));
  if (room === 0) return { tokens: [], count: 0, schedules: [], gate };
  const clocks = { logMs: rows.timeMs, wallMs };
  const schedules = jobs.first(queue, dueTokensOf(scheduleLane, clocks), schedulesMax);
  const count = Math.min(take, room, exchangeJobsMax - schedules.length);
  return { tokens: firstDue(jobs, { queue, clocks }, count), count, schedules, gate };
}

/** The tokens of the first `count` due jobs. */
export function firstDue(
  jobs: JobReader,
  { queue, clocks }: { readonly queue: string; readonly clocks: JobClocks },
  count: number,
): string[] {
  const due = (lane: string, left: number): string[] =>
    jobs.first(queue, dueTokensOf(lane, clocks), left);
  const dueInMs = (token: string): number => dueInMsOf(partsOfToken(token) as TokenParts, clocks);
  const tokens: string[] = [];
  for (const priority of prioritiesOf(jobs, queue)) {
    const left = count - tokens.length;
    const [delayed, dated] = [due(logLane(priority), left), due(wallLane(priority), left)];
    if (dated.length === 0) tokens.push(...delayed);
    else
      tokens.push(...[...delayed, ...dated].sort((a, b) => dueInMs(a) - dueInMs(b)).slice(0, left));
    if (tokens.length === count) break;
  }
  return tokens;
}

/** The priorities that may have jobs, the highest first. */
function* prioritiesOf(jobs: JobReader, queue: string): Generator<number> {
  for (let priority = priorityMax; priority >= -priorityMax; priority--) {
    const [token] = jobs.first(queue, { start: rankOf(priority), end: scheduleLane }, 1);
    const found = token === undefined ? -Infinity : priorityOf(token);
    // The empty lane is not among the others.
    priority = priority >= 0 ? Math.max(0, found) : found;
    if (priority !== -Infinity) yield priority;
  }
}
