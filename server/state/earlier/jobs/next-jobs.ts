/** Executes the operation `nextJobs` on jobs that are keys. `server/domains/jobs/state/job-moves.ts` explains it. */

import {
  dueKey,
  jobToken,
  jobValueKey,
  logLane,
  priorityOf,
  scheduleLane,
  tokenOfDueKey,
} from "../../../domains/jobs/state/job-rows.ts";
import { valueBytesMax } from "../../commands/row.ts";
import { DueJobs, type DueJob } from "./due-jobs.ts";
import { putState, queued, releaseJobGroups, removeState } from "./indexed-jobs.ts";
import { JobGate } from "../../../domains/jobs/state/job-gate.ts";
import type { JobEntry } from "./keyed-rules.ts";
import { isSuspect, isUsedUp } from "../../../domains/jobs/state/job-state.ts";
import type { Rows } from "../../rows/rows.ts";
import { freePlaces, revokeEndedLeases } from "../../../domains/jobs/state/taken-jobs.ts";
import {
  exchangeJobsMax,
  type NextJobsOperation,
  type NextJobsResult,
} from "../../../domains/jobs/state/job-operations.ts";

/** Maximum number of due schedules that one operation reports. */
const schedulesMax = 16;

export function nextJobs(
  rows: Rows,
  operation: NextJobsOperation,
  entry: JobEntry,
): NextJobsResult {
  const { queue, finish, leaseMs } = operation;
  const { revision, rules } = entry;
  const finished = finish.map((token) =>
    rules.finishBeforeTake(rows, { queue, token, result: null }, entry),
  );
  releaseJobGroups(rows, revision);
  const { jobs, count, schedules, gate } = choose(rows, operation, entry);
  const taken: string[] = [];
  const usedUp = schedules.map(({ row }) => tokenOfDueKey(queue, row.key));
  const suspects: string[] = [];
  let valueBytes = 0;
  for (let at = 0; at < count; at++) {
    // Each take may release the next job of its group, which has priority 0. So a lone group can fill the whole request.
    if (!isBeforeReleased(jobs[at])) jobs.splice(at, 0, ...releaseJobGroups(rows, revision));
    const job = jobs[at];
    if (job === undefined) break;
    const { row, parts } = job;
    const value = rows.get(jobValueKey(queue, parts.id))?.value;
    if (value === undefined) {
      // A program has deleted the value.
      rows.remove(row.key);
      continue;
    }
    valueBytes += value.byteLength;
    if (valueBytes > valueBytesMax) break;
    const before = rules.stateToTake(row.value);
    const state = rules.takenBytes(before);
    if (isUsedUp(before) || state.byteLength > valueBytesMax) {
      usedUp.push(tokenOfDueKey(queue, row.key));
      continue;
    }
    const [lane, dueMs] = [logLane(priorityOf(parts.lane)), rows.timeMs + leaseMs];
    const token = jobToken(dueMs, parts.id, lane);
    const moved = { key: dueKey(queue, token), value: state, contentType: "application/json" };
    removeState(rows, queued(queue, parts), row.key);
    putState(rows, { queue, lane, dueMs, ordinal: 0, id: parts.id }, moved, revision);
    taken.push(token);
    if (isSuspect(before)) suspects.push(token);
  }
  const used = gate?.rowAfter(taken.length);
  if (used) rows.put(used, revision);
  const max = gate !== null && taken.length > 0 ? rules.concurrencyOf(gate) : null;
  if (max) {
    const revoked = revokeEndedLeases(rows, { queue, max }, revision);
    usedUp.push(...revoked.slice(0, exchangeJobsMax - taken.length - usedUp.length));
  }
  const result = { op: "nextJobs", finished, taken, usedUp } as const;
  return suspects.length === 0 ? result : { ...result, suspects };
}

const isBeforeReleased = (job: DueJob | undefined): boolean =>
  job !== undefined && priorityOf(job.parts.lane) >= 0;

interface Chosen {
  readonly jobs: DueJob[];
  /** Maximum number of jobs that the request and the limits allow. */
  readonly count: number;
  readonly schedules: readonly DueJob[];
  readonly gate: JobGate | null;
}

/** The jobs and the schedules that are due at the time of the entry. */
function choose(
  rows: Rows,
  { queue, take, wallMs = -1 }: NextJobsOperation,
  { rules }: JobEntry,
): Chosen {
  const due = new DueJobs(rows, queue, { logMs: rows.timeMs, wallMs, rules });
  if (take === 0 || !rules.needsGate(due))
    return { jobs: due.inLane("", take), count: take, schedules: [], gate: null };
  const gate = new JobGate(queue, (key) => rows.get(key), rows.timeMs);
  const max = rules.concurrencyOf(gate);
  const room = Math.min(gate.room, max === null ? Infinity : freePlaces(rows, queue, max));
  if (room === 0) return { jobs: [], count: 0, schedules: [], gate };
  const schedules = due.inLane(scheduleLane, schedulesMax);
  const count = Math.min(take, room, exchangeJobsMax - schedules.length);
  return { jobs: due.first(count), count, schedules, gate };
}
