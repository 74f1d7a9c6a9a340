/**
 * Schedules. A schedule has the two rows of a job, in a lane of its own, and is due at the wall time of its next occurrence.
 * So it needs no timer: takers wait for it as they wait for a job.
 *
 *   1. A step reports the due schedule, and leaves it unchanged (`../state/job-moves.ts`).
 *   2. The node that serves the taker asks the calendar for the following occurrence.
 *   3. One transaction adds the job and moves the schedule. It requires that the schedule is unchanged. So of all nodes that
 *      try, one succeeds. If a node fails before that, the next step reports the schedule again.
 *
 * While no taker asks, a schedule stays due. Then its next occurrence stands for all that have passed, unless it has `catchUp`.
 * The next occurrence never moves back, because it would then be added twice.
 *
 * A schedule that may add no job moves too, so that it keeps no taker busy and hides no other schedule:
 *
 * - If its last occurrence awaits its first attempt, that job stands for the due occurrence, unless the schedule has `catchUp`.
 * - Without `overlap`, it is dormant while its last occurrence is in the queue (`../state/dormant-schedules.ts`).
 * - If there is no space for the job, it is dormant for `noSpaceMs`, or until its last occurrence ends.
 */

import * as v from "valibot";
import { scopedTo } from "../../../api/access/key-scope.ts";
import { decodeJson } from "../../../base/json.ts";
import {
  dueKey,
  jobStateBytes,
  jobToken,
  jobValueKey,
  partsOfToken,
  priorityMax,
  neverMs,
  scheduleLane,
  tokenOfDueKey,
  valueKeyOfJob,
  type JobState,
} from "../state/job-rows.ts";
import { valueBytesMax, type Row } from "../../../state/commands/row.ts";
import {
  transactionOf,
  type TransactionCommand,
  type TransactionCondition,
  type TransactionOperation,
} from "../../../state/commands/transaction.ts";
import { progressIn, scheduleIdOf, type ScheduleProgress } from "../state/dormant-schedules.ts";
import { hasBegun, jobStateIn } from "../state/job-state.ts";
import { idInKeys } from "../state/reused-ids.ts";
import { notApplied, type Failure, type Result } from "../../../store/failure.ts";
import { countField } from "../../../store/field.ts";
import { clocksOf } from "./job-surroundings.ts";
import type { JobWrite, NewJob } from "./job-port.ts";
import {
  firstStateOf,
  firstTokenOf,
  jobIdsOf,
  putJobInOrder,
  scheduledOptionsIn,
} from "./new-jobs.ts";
import { occurrenceAfter, type Timing } from "./calendar.ts";
import { findJob } from "./job-lookup.ts";
import { remove } from "./job-moves.ts";
import type { QueueAccess } from "./queue-access.ts";
import { inLoop, local } from "./queue-lanes.ts";

export interface Schedule {
  readonly name: string;
  readonly timing: Timing;
  /** Each occurrence that has passed becomes a job. */
  readonly catchUp: boolean;
  /** An occurrence may be added while the last one is in the queue. */
  readonly overlap: boolean;
  readonly job: NewJob;
}

export interface StoredSchedule extends Schedule, Pick<ScheduleProgress, "lastId"> {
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
  overlap: v.optional(v.boolean(), true),
  priority: countField(-priorityMax, priorityMax),
});

/** A node that cannot read a schedule leaves it for this time. */
const unreadableMs = 60_000;
/** An occurrence for which there is no space is tried again after this time. */
const noSpaceMs = 10_000;
/** A schedule can be ahead by less than this time although the clocks are right, for example after `unreadableMs`. */
const aheadMsMin = 2 * unreadableMs;
/** Maximum number of tries of a change while other requests change the schedule too. */
const triesMax = 20;
/** Maximum number of missed occurrences for which a declaration with new times adds jobs. */
const owedMax = 100;
const pageRowsMax = 100;

function stateBytesOf(schedule: StoredSchedule, heldMs: number | undefined): Uint8Array {
  const { name, timing, catchUp, overlap, lastId, job } = schedule;
  const own = { schedule: name, timing, catchUp, priority: job.options?.priority ?? 0 };
  const overlapping = { overlap: overlap ? undefined : false, lastId, heldMs };
  const state: JobState = { ...firstStateOf(job), ...own, ...overlapping };
  return jobStateBytes(state);
}

/** Null if a program has written something else into the rows. */
function scheduleIn(token: string, state: Row, { value, contentType }: Row): StoredSchedule | null {
  const own = v.safeParse(ownFields, decodeJson(state.value));
  if (!own.success) return null;
  const { schedule: name, timing, catchUp, overlap, priority } = own.output;
  const stored = jobStateIn(state.value);
  const { retryMs = [], keysIfFailed = [] } = stored;
  const job = {
    value,
    contentType,
    delayMs: 0,
    retryMs,
    keysIfFailed,
    options: { priority, ...scheduledOptionsIn(stored) },
  };
  const { lastId, heldMs } = progressIn(state.value);
  const nextMs = heldMs ?? partsOfToken(token)?.dueMs ?? 0;
  return { name, timing, catchUp, overlap, job, lastId, nextMs };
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

/** Stores the state of a schedule. With `dormantUntilMs`, the schedule is not due before that wall time, unless it is released. */
function stateOf(
  queue: string,
  schedule: StoredSchedule,
  dormantUntilMs?: number,
): TransactionOperation {
  const { name, nextMs } = schedule;
  const state = stateBytesOf(schedule, dormantUntilMs === undefined ? undefined : nextMs);
  return stateAt(queue, scheduleIdOf(name), dormantUntilMs ?? nextMs, state);
}

/** `state` is null unless the last occurrence is in the queue. */
async function lastOccurrence(
  access: QueueAccess,
  { lastId, catchUp, overlap }: StoredSchedule,
): Promise<Result<{ readonly state: JobState | null }>> {
  if (lastId === undefined || (catchUp && overlap)) return { ok: true, state: null };
  const found = await findJob(access, lastId);
  if (!found.ok) return notApplied(found);
  const state = found.job?.place === "queue" ? jobStateIn(found.job.state.value) : null;
  // A program may have given the id to a job of its own.
  return { ok: true, state: state?.schedule === undefined ? null : state };
}

/** Steps 2 and 3. */
export async function addOccurrence(access: QueueAccess, token: string): Promise<Result<object>> {
  const { store, node, queue } = access;
  const state = await store.get(dueKey(queue, token), local);
  if (!state.ok || state.row === null) return state;
  const value = await store.get(valueKeyOfJob(queue, token), local);
  if (!value.ok) return value;
  const conditions = [isUnchanged(state.row.key, state.row)];
  const removal = remove(state.row.key);
  const replaceBy = (...puts: TransactionOperation[]) =>
    store.transact({ op: "transaction", conditions, then: [removal, ...puts], otherwise: [] });
  // If a program has deleted the value, the schedule is deleted too.
  if (value.row === null) return replaceBy();
  const { wallMs } = clocksOf(node);
  const schedule = scheduleIn(token, state.row, value.row);
  const nextMs =
    schedule && followingOf(schedule, Math.max(schedule.nextMs, schedule.catchUp ? 0 : wallMs));
  if (schedule === null || nextMs === null) {
    const { id = "" } = partsOfToken(token) ?? {};
    return replaceBy(stateAt(queue, id, wallMs + unreadableMs, state.row.value));
  }
  const planned = await occurrenceOperations(access, schedule, nextMs);
  const done = "ok" in planned ? planned : await replaceBy(...planned);
  if (done.ok || done.code !== "no_space") return done;
  return replaceBy(stateOf(queue, schedule, wallMs + noSpaceMs));
}

/** The new state of a due schedule, and its job if it may add one. `nextMs` is the occurrence after the due one. */
async function occurrenceOperations(
  access: QueueAccess,
  schedule: StoredSchedule,
  nextMs: number,
): Promise<TransactionOperation[] | Failure> {
  const { node, queue } = access;
  const { name, job, overlap, catchUp, nextMs: dueMs } = schedule;
  const last = await lastOccurrence(access, schedule);
  if (!last.ok) return last;
  if (!overlap && last.state !== null) return [stateOf(queue, schedule, neverMs)];
  if (!catchUp && last.state !== null && !hasBegun(last.state))
    return [stateOf(queue, { ...schedule, nextMs })];
  const own = { id: `${name}@${new Date(dueMs).toISOString()}`, schedule: { name, atMs: dueMs } };
  const added = { ...job, options: { ...job.options, ...own } };
  const moved = { ...schedule, nextMs, lastId: idInKeys(own.id) };
  return [
    stateOf(queue, moved, overlap ? undefined : neverMs),
    putJobInOrder(queue, firstTokenOf(added, node.replica.logTime.ms, jobIdsOf(node)), added),
  ];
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
  /** Whether the schedule skips future occurrences, because it has moved while the clocks showed a later time. */
  readonly isAhead: boolean;
  readonly nextMs: number;
  readonly revision: number;
}>;

/**
 * Stores a schedule, or deletes it if `wanted` is null. A declaration with the timing that is stored keeps the next occurrence,
 * so every process of a program may declare its schedules at its start. With `catchUp`, new times take effect only after the
 * missed occurrences of the old times have their jobs.
 */
export async function changeSchedule(
  access: QueueAccess,
  { name, wanted }: { readonly name: string; readonly wanted: Schedule | null },
  once: JobWrite,
): Promise<Changed> {
  const { store, node, queue } = access;
  const id = scheduleIdOf(name);
  const paid = wanted?.catchUp === true ? await addOwedOccurrences(access, wanted) : null;
  if (paid?.ok === false) return notApplied(paid);
  for (let tries = 0; tries < triesMax; tries++) {
    const found = await findSchedule(access, name);
    if (!found.ok) return notApplied(found);
    const { rows, stored } = found;
    const { wallMs } = clocksOf(node);
    const nextMs = wanted === null ? 0 : nextMsOf(wanted, stored, wallMs);
    const isAhead =
      wanted !== null && nextMs > (followingOf(wanted, wallMs + aheadMsMin) ?? nextMs);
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
      const declared = { ...wanted, nextMs, lastId: stored?.lastId };
      const last = wanted.overlap ? null : await lastOccurrence(access, declared);
      if (last?.ok === false) return last;
      then.push(
        { op: "put", key, value, contentType },
        stateOf(queue, declared, last?.state ? neverMs : undefined),
      );
    }
    const change: TransactionCommand = { op: "transaction", conditions, then, otherwise: [] };
    const done = await store.transact(change, scopedTo(`round ${tries}`, once));
    if (!done.ok) return done;
    const existed = done.results.some((each) => each.op === "delete" && each.deleted === 1);
    if (done.succeeded) return { ok: true, existed, isAhead, nextMs, revision: done.revision };
  }
  return contended;
}

/**
 * The part of a retry that makes the failed job `id` the last occurrence of its schedule, so that the next occurrence waits for it.
 * It is `"busy"` while another occurrence is in the queue, and null if occurrences may overlap.
 */
export async function asLastOccurrence(
  access: QueueAccess,
  name: string,
  id: string,
): Promise<Result<{ readonly part: TransactionCommand | "busy" | null }>> {
  const found = await findSchedule(access, name);
  if (!found.ok) return found;
  const { rows, stored } = found;
  if (rows === null || stored === null || stored.overlap) return { ok: true, part: null };
  const last = await lastOccurrence(access, stored);
  if (!last.ok) return last;
  if (last.state !== null) return { ok: true, part: "busy" };
  const { key, value: before, contentType } = rows.state;
  const value = stateBytesOf({ ...stored, lastId: id }, progressIn(before).heldMs);
  const put = { op: "put", key, value, contentType } as const;
  return { ok: true, part: transactionOf([isUnchanged(key, rows.state)], put) };
}

/** `rows` and `stored` are null if the schedule does not exist. */
async function findSchedule(access: QueueAccess, name: string) {
  const found = await findJob(access, scheduleIdOf(name));
  if (!found.ok) return found;
  const rows = found.job?.place === "queue" ? found.job : null;
  return { ...found, rows, stored: rows && scheduleIn(rows.token, rows.state, rows.value) };
}

/**
 * Adds the jobs that a schedule with `catchUp` owes, if the times of `wanted` would skip them. A program declares its schedules
 * before it starts its workers, so it cannot wait for a worker to add them.
 */
async function addOwedOccurrences(access: QueueAccess, wanted: Schedule): Promise<Result<object>> {
  const { wallMs } = clocksOf(access.node);
  for (let triedMs: number | undefined; ;) {
    const found = await findSchedule(access, wanted.name);
    if (!found.ok) return found;
    const { rows, stored } = found;
    if (rows === null || stored?.catchUp !== true || stored.nextMs > wallMs) return { ok: true };
    if (nextMsOf(wanted, stored, wallMs) === stored.nextMs) return { ok: true };
    const isStuck = stored.nextMs === triedMs;
    if (isStuck || (triedMs === undefined && owesTooMany(stored, wallMs))) return owing;
    triedMs = stored.nextMs;
    const added = await addOccurrence(access, rows.token);
    if (!added.ok) return added;
  }
}

function owesTooMany(stored: StoredSchedule, wallMs: number): boolean {
  let dueMs: number | null = stored.nextMs;
  for (let left = stored.overlap ? owedMax : 1; left > 0; left--) {
    dueMs = followingOf(stored, dueMs);
    if (dueMs === null || dueMs > wallMs) return false;
  }
  return true;
}

const owing: Failure = {
  ok: false,
  code: "conflict",
  detail:
    "the times are new, but missed occurrences of the old times still wait for their jobs; let a worker take them first, or drop them with `unschedule`",
  outcome: "not_applied",
};

/** Whether a schedule is due, and its next two occurrences are also successive occurrences of `timing`. */
const isContinuedBy = (timing: Timing, stored: StoredSchedule, wallMs: number): boolean =>
  stored.nextMs <= wallMs &&
  occurrenceAfter(timing, stored.nextMs - 1) === stored.nextMs &&
  occurrenceAfter(timing, stored.nextMs) === followingOf(stored, stored.nextMs);

const contended: Failure = {
  ok: false,
  code: "overloaded",
  detail: "other requests keep changing this schedule; try again",
  outcome: "not_applied",
  retryAfterSeconds: 1,
};

function nextMsOf({ timing }: Schedule, stored: StoredSchedule | null, wallMs: number): number {
  const isEqual =
    stored !== null &&
    (JSON.stringify(stored.timing) === JSON.stringify(timing) ||
      isContinuedBy(timing, stored, wallMs));
  return isEqual ? stored.nextMs : (occurrenceAfter(timing, wallMs) ?? wallMs);
}

/** One page, by the time of the next occurrence, with dormant schedules last. `after` and `next` are tokens. */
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
    const value = await store.get(valueKeyOfJob(queue, next), inLoop(schedules.length));
    if (!value.ok) return value;
    const schedule = value.row && scheduleIn(next, row, value.row);
    if (schedule !== null) schedules.push(schedule);
    bytes += value.row?.value.byteLength ?? 0;
  }
  return { ok: true, schedules, next: listed.more ? next : null };
}
