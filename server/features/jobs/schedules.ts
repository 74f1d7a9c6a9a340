/**
 * Schedules. A schedule has the two rows of a job, in a lane of its own, and is due at the wall time of its next occurrence.
 * So it needs no timer: takers wait for it as they wait for a job.
 *
 *   1. A step reports the due schedule, and leaves it unchanged (`state/keys/next-jobs.ts`).
 *   2. The node that serves the taker asks the calendar for the following occurrence.
 *   3. One transaction adds the job and moves the schedule. It requires that the schedule is unchanged. So of all nodes that
 *      try, one succeeds. If a node fails before that, the next step reports the schedule again.
 *
 * While no taker asks, a schedule stays due. Then its next occurrence stands for all that have passed, unless it has `catchUp`.
 * A schedule never moves back, because it would then add an occurrence twice.
 */

import * as v from "valibot";
import { scopedTo } from "../../api/access/key-scope.ts";
import { decodeJson } from "../../base/json.ts";
import {
  dueKey,
  jobStateBytes,
  jobToken,
  jobValueKey,
  partsOfToken,
  priorityMax,
  scheduleLane,
  tokenOfDueKey,
  valueKeyOfJob,
  type JobState,
} from "../../state/commands/job-rows.ts";
import { valueBytesMax, type Row } from "../../state/commands/row.ts";
import type {
  TransactionCommand,
  TransactionCondition,
  TransactionOperation,
} from "../../state/commands/transaction.ts";
import { jobStateIn } from "../../state/keys/job-state.ts";
import { notApplied, type Failure, type Result } from "../../store/failure.ts";
import { countField } from "../../store/field.ts";
import { clocksOf } from "../../store/job-surroundings.ts";
import type { JobWrite, NewJob } from "../../store/jobs.ts";
import { firstStateOf, firstTokenOf, hashedId, jobIdsOf, putJobOf } from "../../store/new-jobs.ts";
import { occurrenceAfter, type Timing } from "./calendar.ts";
import { findJob } from "./job-lookup.ts";
import { remove } from "./job-moves.ts";
import type { QueueAccess } from "./queue-access.ts";
import { local } from "./queue-lanes.ts";

export interface Schedule {
  readonly name: string;
  readonly timing: Timing;
  /** Each occurrence that has passed becomes a job. */
  readonly catchUp: boolean;
  readonly job: NewJob;
}

export interface StoredSchedule extends Schedule {
  /** The wall time of the next occurrence. */
  readonly nextMs: number;
}

/** The state of a schedule has these fields besides the state of its jobs. */
const ownFields = v.object({
  schedule: v.string(),
  timing: v.union([
    v.object({ cron: v.string(), timeZone: v.string() }),
    v.object({ everyMs: countField(1) }),
  ]),
  catchUp: v.boolean(),
  priority: countField(-priorityMax, priorityMax),
});

/** A node that cannot read a schedule leaves it for this time. */
const unreadableMs = 60_000;
/** Maximum number of tries of a change while other requests change the schedule too. */
const roundsMax = 20;
const pageRowsMax = 100;

const idOf = (name: string): string => hashedId(`schedule ${name}`);

function stateBytesOf({ name, timing, catchUp, job }: Schedule): Uint8Array {
  const own = { schedule: name, timing, catchUp, priority: job.options?.priority ?? 0 };
  const state: JobState = { ...firstStateOf(job), ...own };
  return jobStateBytes(state);
}

/** Null if a program has written something else into the rows. */
function scheduleIn(token: string, state: Row, { value, contentType }: Row): StoredSchedule | null {
  const own = v.safeParse(ownFields, decodeJson(state.value));
  if (!own.success) return null;
  const { schedule: name, timing, catchUp, priority } = own.output;
  const { retryMs = [], keysIfFailed = [], keepResultMs } = jobStateIn(state.value);
  const job = {
    value,
    contentType,
    delayMs: 0,
    retryMs,
    keysIfFailed,
    options: { priority, keepResultMs },
  };
  return { name, timing, catchUp, job, nextMs: partsOfToken(token)?.dueMs ?? 0 };
}

const isUnchanged = (key: string, row: Row | null): TransactionCondition => ({
  kind: "revision",
  key,
  not: false,
  revision: row?.revision ?? 0,
});

const stateAt = (
  queue: string,
  id: string,
  nextMs: number,
  value: Uint8Array,
): TransactionOperation => ({
  op: "put",
  key: dueKey(queue, jobToken(nextMs, id, scheduleLane)),
  value,
  contentType: "application/json",
});

/** Steps 2 and 3. Above a quota the schedule stays due, and the takers go on with the jobs that exist. */
export async function addOccurrence(
  { store, node, queue }: QueueAccess,
  token: string,
): Promise<Result<object>> {
  const state = await store.get(dueKey(queue, token), local);
  if (!state.ok || state.row === null) return state;
  const value = await store.get(valueKeyOfJob(queue, token), local);
  if (!value.ok) return value;
  const { id = "", dueMs = 0 } = partsOfToken(token) ?? {};
  const { logMs, wallMs } = clocksOf(node);
  const schedule = value.row && scheduleIn(token, state.row, value.row);
  const nextMs =
    schedule && followingOf(schedule, schedule.catchUp ? dueMs : Math.max(dueMs, wallMs));
  const then = [remove(state.row.key)];
  // If a program has deleted the value, the schedule is deleted too.
  if (value.row !== null)
    then.push(stateAt(queue, id, nextMs ?? wallMs + unreadableMs, state.row.value));
  if (schedule !== null && nextMs !== null) {
    const { name, job } = schedule;
    const own = { id: `${name}@${new Date(dueMs).toISOString()}`, schedule: { name, atMs: dueMs } };
    const added = { ...job, options: { ...job.options, ...own } };
    then.push(putJobOf(queue, firstTokenOf(added, logMs, jobIdsOf(node)), added));
  }
  const conditions = [isUnchanged(state.row.key, state.row)];
  const done = await store.transact({ op: "transaction", conditions, then, otherwise: [] });
  return !done.ok && done.code === "no_space" ? { ok: true } : done;
}

/** Null if this node cannot tell, for example because its runtime lacks the time zone. */
function followingOf({ timing }: Schedule, afterMs: number): number | null {
  try {
    return occurrenceAfter(timing, afterMs);
  } catch {
    return null;
  }
}

type Changed = Result<{
  readonly existed: boolean;
  readonly nextMs: number;
  readonly revision: number;
}>;

/**
 * Stores a schedule, or deletes it if `wanted` is null. A declaration with the timing that is stored keeps the next occurrence,
 * so every process of a program may declare its schedules at its start.
 */
export async function changeSchedule(
  access: QueueAccess,
  { name, wanted }: { readonly name: string; readonly wanted: Schedule | null },
  once: JobWrite,
): Promise<Changed> {
  const { store, node, queue } = access;
  const obstacle = await node.replica.jobOptionsObstacle();
  if (obstacle !== null) return obstacle;
  const id = idOf(name);
  for (let round = 0; round < roundsMax; round++) {
    const found = await findJob(access, id);
    if (!found.ok) return notApplied(found);
    const rows = found.job?.place === "queue" ? found.job : null;
    const stored = rows && scheduleIn(rows.token, rows.state, rows.value);
    const nextMs = wanted === null ? 0 : nextMsOf(wanted, stored, clocksOf(node).wallMs);
    const key = jobValueKey(queue, id);
    const own = await store.get(key, local);
    if (!own.ok) return notApplied(own);
    // If a program has deleted the state, the value is left. A newer value is from another declaration.
    const stray = own.row !== null && own.row.revision <= found.revision ? own.row : null;
    const conditions =
      rows === null ? [isUnchanged(key, stray)] : [isUnchanged(rows.state.key, rows.state)];
    const then = rows === null ? [] : [remove(rows.state.key)];
    if (wanted === null) then.push(remove(key));
    else {
      const { value, contentType } = wanted.job;
      then.push(
        { op: "put", key, value, contentType },
        stateAt(queue, id, nextMs, stateBytesOf(wanted)),
      );
    }
    const change: TransactionCommand = { op: "transaction", conditions, then, otherwise: [] };
    const done = await store.transact(change, scopedTo(`round ${round}`, once));
    if (!done.ok) return done;
    const existed = done.results.some((each) => each.op === "delete" && each.deleted === 1);
    if (done.succeeded) return { ok: true, existed, nextMs, revision: done.revision };
  }
  return contended;
}

const contended: Failure = {
  ok: false,
  code: "overloaded",
  detail: "other requests keep changing this schedule; try again",
  outcome: "not_applied",
  retryAfterSeconds: 1,
};

function nextMsOf({ timing }: Schedule, stored: StoredSchedule | null, wallMs: number): number {
  const isEqual = stored !== null && JSON.stringify(stored.timing) === JSON.stringify(timing);
  return isEqual ? stored.nextMs : (occurrenceAfter(timing, wallMs) ?? wallMs);
}

/** One page, by the time of the next occurrence. `after` and `next` are tokens. */
export async function listSchedules(
  { store, queue }: QueueAccess,
  after: string | undefined,
): Promise<Result<{ readonly schedules: StoredSchedule[]; readonly next: string | null }>> {
  const page = { after: after === undefined ? null : dueKey(queue, after), limit: pageRowsMax };
  const listed = await store.list({ prefix: dueKey(queue, scheduleLane), ...page });
  if (!listed.ok) return listed;
  const schedules: StoredSchedule[] = [];
  let [bytes, next]: [number, string | null] = [0, null];
  for (const row of listed.rows) {
    if (bytes >= valueBytesMax) return { ok: true, schedules, next };
    next = tokenOfDueKey(queue, row.key);
    const value = await store.get(valueKeyOfJob(queue, next), local);
    if (!value.ok) return value;
    const schedule = value.row && scheduleIn(next, row, value.row);
    if (schedule !== null) schedules.push(schedule);
    bytes += value.row?.value.byteLength ?? 0;
  }
  return { ok: true, schedules, next: listed.more ? next : null };
}
