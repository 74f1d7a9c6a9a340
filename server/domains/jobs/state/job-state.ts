/**
 * Reads and changes the state of a job. An import writes it as a key, so it may have any fields.
 *
 * The state machine uses `jobStateIn`, `takenState`, `isUsedUp` and `keptMsOf` (`job-moves.ts`). So another result of one of
 * them needs a new feature.
 */

import { ttlMsMax } from "../../../state/commands/command.ts";
import {
  jobStateBytes,
  priorityMax,
  type JobFailure,
  type JobParent,
  type JobState,
  type JobSuspension,
} from "./job-rows.ts";
import { areEqualBytes } from "../../../state/commands/row.ts";
import { decodeJson, isCount } from "../../../base/json.ts";

const isKey = (value: unknown): value is string =>
  typeof value === "string" && value !== "" && value.isWellFormed() && !value.includes("\0");

const listOf = <T>(
  value: unknown,
  isItem: (item: unknown) => item is T,
): readonly T[] | undefined => (Array.isArray(value) && value.every(isItem) ? value : undefined);

type JsonFields = Readonly<Record<string, unknown>>;

export const fieldsOf = (json: unknown): JsonFields =>
  typeof json === "object" && json !== null ? (json as JsonFields) : {};

const textOf = (value: unknown): string | undefined =>
  typeof value === "string" ? value : undefined;

const countOf = (value: unknown, max = Infinity): number | undefined =>
  isCount(value) && value <= max ? value : undefined;

export function firstFields(fields: JsonFields): JobState {
  const retryMs = listOf(fields["retryMs"], isCount);
  const keysIfFailed = listOf(fields["keysIfFailed"], isKey);
  return {
    attempt: isCount(fields["attempt"]) ? fields["attempt"] : 0,
    ...(fields["isTaken"] === true ? { isTaken: true } : {}),
    ...(retryMs === undefined ? {} : { retryMs }),
    ...(keysIfFailed === undefined ? {} : { keysIfFailed }),
  };
}

/** The jobs of a queue, or of one group, usually have equal states. So short states are remembered, by a hash of their bytes. */
const known = new Map<number, { readonly bytes: Uint8Array; readonly state: JobState }>();
const knownMax = 2_048;
const knownBytesMax = 256;
/** The new jobs of an entry usually share the very same bytes. */
let last: { readonly bytes: Uint8Array; readonly state: JobState } | undefined;

/** Fields that are missing or invalid are left out. */
export function jobStateIn(bytes: Uint8Array): JobState {
  if (bytes.length > knownBytesMax) return parsedState(bytes);
  if (bytes !== last?.bytes) last = { bytes, state: knownStateIn(bytes) };
  return last.state;
}

function knownStateIn(bytes: Uint8Array): JobState {
  let hash = 0;
  for (let at = 0; at < bytes.length; at++) hash = (31 * hash + (bytes[at] as number)) & 0xffffff;
  const found = known.get(hash);
  if (found !== undefined && areEqualBytes(found.bytes, bytes)) return found.state;
  const state = parsedState(bytes);
  if (known.size === knownMax) known.clear();
  known.set(hash, { bytes: new Uint8Array(bytes), state });
  return state;
}

/** Reads a state for the rules of jobs as keys. They drop a trace and outputs that an import has brought, as 1.4.0 does. */
export function untracedStateIn(bytes: Uint8Array): JobState {
  const state = jobStateIn(bytes);
  if ((state.traceparent ?? state.outputs) === undefined) return state;
  return { ...state, traceparent: undefined, outputs: undefined };
}

/** The fields of groups and steps must not change how the other fields are read, because replay without them must read the same (`earlier/earlier-jobs.ts`). */
function parsedState(bytes: Uint8Array): JobState {
  const fields = fieldsOf(decodeJson(bytes));
  let state = plainFields(fields);
  const group = textOf(fields["group"]);
  if (group) state = { ...state, group, groupMax: countOf(fields["groupMax"]) || undefined };
  const traceparent = textOf(fields["traceparent"]);
  if (traceparent) state = { ...state, traceparent };
  const outputs = listOf(fields["outputs"], isKey);
  if (outputs) state = { ...state, outputs };
  if (!stepFields.some((name) => name in fields)) return state;
  return {
    ...state,
    clearedLeases: countOf(fields["clearedLeases"]),
    ...("clearedErrors" in fields && { clearedErrors: countOf(fields["clearedErrors"]) }),
    suspension: suspensionOf(fieldsOf(fields["suspension"])),
    parent: parentOf(fieldsOf(fields["parent"])),
  };
}

const stepFields = ["clearedLeases", "suspension", "parent"] as const;

function suspensionOf({
  wakeAt,
  waitsFor,
  sinceMs,
  isApart,
}: JsonFields): JobSuspension | undefined {
  if (!isCount(sinceMs)) return undefined;
  return {
    wakeAt: countOf(wakeAt),
    waitsFor: listOf(waitsFor, isKey) ?? [],
    sinceMs,
    ...(isApart === true && { isApart }),
  };
}

function parentOf({ queue, id, link, at }: JsonFields): JobParent | undefined {
  const isId = typeof id === "string" && /^[\w-]{1,64}$/.test(id);
  return isKey(queue) && isId && isKey(link) && isCount(at) ? { queue, id, link, at } : undefined;
}

/**
 * A failed child no longer reports to its parent, and names it only for display. The field is no part of `JobState`, so the next
 * change of the state drops it under the rules of all versions.
 */
export function failedStateBytes(state: JobState, parent: JobParent | undefined): Uint8Array {
  const named = { ...state, formerParent: parent && { queue: parent.queue, id: parent.id } };
  return jobStateBytes(named);
}

/** Reads the field of `failedStateBytes`. */
export function formerParentIn(bytes: Uint8Array): Pick<JobParent, "queue" | "id"> | undefined {
  const { queue, id } = fieldsOf(fieldsOf(decodeJson(bytes))["formerParent"]);
  return isKey(queue) && isKey(id) ? { queue, id } : undefined;
}

function plainFields(fields: JsonFields): JobState {
  const lostLeases = countOf(fields["lostLeases"]);
  const state = lostLeases ? { ...firstFields(fields), lostLeases } : firstFields(fields);
  // Most jobs have no further fields.
  if (!laterFields.some((name) => name in fields)) return state;
  return {
    ...state,
    id: textOf(fields["id"]),
    error: textOf(fields["error"]),
    errorDetail: textOf(fields["errorDetail"]),
    keepIdMs: countOf(fields["keepIdMs"], ttlMsMax),
    keepResultMs: countOf(fields["keepResultMs"], ttlMsMax),
    schedule: textOf(fields["schedule"]),
    scheduledMs: countOf(fields["scheduledMs"]),
    failure: "failure" in fields ? failureOf(fieldsOf(fields["failure"])) : undefined,
  };
}

const laterFields = ["id", "error", "keepIdMs", "keepResultMs", "schedule", "failure"] as const;

function failureOf({ attempts, atMs, hasLeaseEnded, priority, retryMs }: JsonFields): JobFailure {
  const isPriority = typeof priority === "number" && isCount(Math.abs(priority));
  return {
    attempts: countOf(attempts) ?? 0,
    atMs: countOf(atMs) ?? 0,
    hasLeaseEnded: hasLeaseEnded === true,
    priority: isPriority && Math.abs(priority) <= priorityMax ? priority : 0,
    retryMs: listOf(retryMs, isCount),
  };
}

/** The time for which a job is remembered after its end. */
export const keptMsOf = ({ keepIdMs = 0, keepResultMs = 0 }: JobState): number =>
  Math.max(keepIdMs, keepResultMs);

/** The state of a job that a taker gets. */
export const takenState = (state: JobState): JobState => ({
  ...state,
  attempt: state.attempt + 1,
  isTaken: true,
  lostLeases: lostLeasesOf(state),
  suspension: undefined,
});

type StateForms = { readonly state: JobState; readonly stateBytes: Uint8Array };

const knownTaken = new WeakMap<JobState, StateForms>();

/** `takenState`, as it is stored and read again. Jobs with equal states share the result. */
export function takenForms(before: JobState): StateForms {
  let forms = knownTaken.get(before);
  if (forms !== undefined) return forms;
  const stateBytes = jobStateBytes(takenState(before));
  knownTaken.set(before, (forms = { state: jobStateIn(stateBytes), stateBytes }));
  return forms;
}

/** A job that always fails may store a step with a new name in each run. So steps clear only this number of lost leases and errors. */
export const clearedLeasesMax = 50;

/** Whether the next stored step restores the attempts. */
export const restoresAttempts = ({
  clearedLeases = 0,
  clearedErrors = 0,
  lostLeases = 0,
}: JobState): boolean => clearedLeases + clearedErrors + lostLeases < clearedLeasesMax;

/**
 * The state after a stored step, in which the running attempt counts as the first. It is `state` itself if nothing changes.
 * A record of 1.4.0 clears errors without counting them.
 */
export function steppedState(state: JobState, countsErrors: boolean): JobState {
  const { attempt, clearedLeases, lostLeases = 0 } = state;
  const isRestored = attempt === 1 && lostLeases === 0;
  if (isRestored || !restoresAttempts(state))
    return clearedLeases === undefined ? { ...state, clearedLeases: 0 } : state;
  const cleared = (clearedLeases ?? 0) + lostLeases;
  const restored = { ...state, attempt: 1, lostLeases: undefined, clearedLeases: cleared };
  const errors = countsErrors ? attempt - 1 - lostLeases : 0;
  return errors > 0
    ? { ...restored, clearedErrors: (state.clearedErrors ?? 0) + errors }
    : restored;
}

/** A suspended job has used no attempt, but it has begun. */
export const hasBegun = ({ attempt, clearedLeases }: JobState): boolean =>
  attempt > 0 || clearedLeases !== undefined;

export const usesSteps = ({ clearedLeases, suspension, parent }: JobState): boolean =>
  (clearedLeases ?? suspension ?? parent) !== undefined;

const lostLeasesOf = ({ isTaken, lostLeases }: JobState): number | undefined =>
  isTaken === true ? (lostLeases ?? 0) + 1 : lostLeases;

/** The state of a job that is given back as a suspect. The next take counts a lost lease, which a job without a try has counted before. */
export const suspectState = (state: JobState, wasTried: boolean): JobState => ({
  ...state,
  isTaken: true,
  isGivenBack: true,
  lostLeases: wasTried ? state.lostLeases : (state.lostLeases ?? 1) - 1 || undefined,
});

/** Whether the job was withheld from an older worker, and has not been taken since. */
export const isWithheld = (state: Uint8Array): boolean =>
  fieldsOf(decodeJson(state))["isWithheld"] === true;

/** The state of a due job that has to wait for its group. It must not look taken or suspended, so a lost lease counts now. */
export const heldBackState = (state: JobState): JobState => ({
  ...triedState(state),
  lostLeases: lostLeasesOf(state),
  suspension: undefined,
  wasSuspect: isSuspect(state) || undefined,
});

/** Whether the job was a suspect when its group held it back, and has not been taken since. */
export const wasSuspect = ({ state, stateBytes }: StateForms): boolean =>
  state.lostLeases !== undefined && fieldsOf(decodeJson(stateBytes))["wasSuspect"] === true;

/** The state of a job that its taker has tried and gives back. */
export const triedState = (state: JobState): JobState => ({ ...state, isTaken: undefined });

/** The state of a job before it was taken. */
export const untriedState = (state: JobState): JobState => ({
  ...triedState(state),
  attempt: Math.max(0, state.attempt - 1),
});

/** Whether the job has failed for good if its taker does not finish it. */
export const isUsedUp = ({ attempt, retryMs }: JobState): boolean =>
  retryMs !== undefined && attempt > retryMs.length;

/**
 * Whether a due job may be killing its takers: its lease has run out, and that was not its first try, or only one try is left. After a
 * first try, the usual cause is a lost machine, whose jobs must not slow down the other workers. Workers with
 * `isolation: "client"` act on it. The other workers use `lostLeases`.
 */
export const isSuspect = (state: JobState): boolean =>
  state.isTaken === true && (state.attempt > 1 || isUsedUp(takenState(state)));

/** Undefined unless the job is an occurrence of a schedule. */
export const scheduleIn = ({ schedule, scheduledMs = 0 }: JobState) =>
  schedule === undefined ? undefined : { name: schedule, atMs: scheduledMs };
