/**
 * The keys of a queue. They begin with its name. The first two are the *key form* of a job: the state machine stores a record
 * (`job-table.ts`), and shows it in this form (`job-view.ts`). The others are the addresses of *parts* (`queue-parts.ts`).
 *
 * | key | value |
 * |---|---|
 * | `QUEUE/due/TIME-ID` | what has happened to the job so far (`JobState`), as JSON |
 * | `QUEUE/job/ID` | the value of the job |
 * | `QUEUE/job/ID.done` | the last state of a job that has ended. It has a time to live, and keeps the id taken |
 * | `QUEUE/job/ID.result` | the result of a job, with a time to live |
 * | `QUEUE/job/ID.parent` | the last state of a finished child whose result may still come (`late-ends.ts`) |
 * | `QUEUE/job/ID.steps000` | the first records of its steps (`step-pages.ts`) |
 * | `QUEUE/due/_paused`, `_limit`, `_used`, `_concurrency` | the pause and the limits of the queue (`job-gate.ts`) |
 * | `QUEUE/due/_ended` | which ended jobs leave a recap, and the space for recaps (`recaps.ts`) |
 * | `QUEUE/due/_group.…`, `_takes.…`, `_progress.…` | the rows of its groups (`group-gates.ts`, `left-progress.ts`) |
 *
 * TIME is the log time from which a program may take the job. The first row is due first. A job that is taken moves to
 * the end of its lease, so it is due again if its taker dies. `TIME-ID` is the *token* of the job: it changes whenever
 * the job moves, so only the last taker can finish it.
 *
 * A token may begin with a *lane*. Each lane is sorted by time, and the lanes by priority:
 *
 * | lane | jobs | TIME is on the |
 * |---|---|---|
 * | empty | priority 0 | clock of the log |
 * | `_rRANK.` | another priority. RANK is 000 for the highest one | clock of the log |
 * | `_rRANKw.` | not taken yet or suspended, and due at a date | wall clock |
 * | `_s.` | schedules. They have the rows of a job, but are never taken | wall clock |
 * | `_g.HASH.` | wait in a group (`jobs/job-groups.ts`) | clock of the log |
 *
 * The first token of a job is `TIME.ORDINAL-ID` if its id alone would sort it before an earlier job of
 * the same millisecond (`stored-jobs.ts`). The *ordinal* has 14 digits too, because clients find the id after 14 digits.
 *
 * Taking a job moves the key of its state to the end of the lease, so the job of a dead worker becomes due again without a
 * timer.
 */

import { jobOptionTable } from "../../../../client/wire/job-options.ts";
import type { KeyRange } from "../../../state/commands/key-range.ts";
import type { Row } from "../../../state/commands/row.ts";

export interface JobState {
  /** Number of times that the job was taken. */
  readonly attempt: number;
  /**
   * The time in the key is the end of a lease, not of a pause. States from early releases may lack it. It stays after the lease has
   * ended, and when a suspect is given back without a try (`isSuspect`).
   */
  readonly isTaken?: true | undefined;
  /** No taker has the job, although it has `isTaken`. Only `isLeased` reads this field, so the next take drops it. */
  readonly isGivenBack?: true;
  /** An older worker has asked for the job, and would misread its steps. `jobStateIn` leaves this field out, so the next take drops it. */
  readonly isWithheld?: true;
  /** Its group has held the job back while it was a suspect (`isSuspect`). `jobStateIn` leaves this field out, so the next take drops it. */
  readonly wasSuspect?: true | undefined;
  /** A newer job of the id of this failed job has begun. Only `debounced-jobs.ts` reads this field, because a move by the rules of 2.0.0 must drop it. */
  readonly isOutdated?: true;
  /** The number of leases that had run out when the job was last taken. */
  readonly lostLeases?: number | undefined;
  /** Pauses after a failed try, in milliseconds. After the last one, the job fails for good. Without them, it never does. */
  readonly retryMs?: readonly number[];
  /**
   * Keys that get the value if the job fails for good. Without them, the job moves to the queue of failed jobs. The last
   * taker writes them, with its own rights, so `isOfQueue` must hold.
   */
  readonly keysIfFailed?: readonly string[];
  /** The id that the program has chosen, if the keys have its hash. */
  readonly id?: string | undefined;
  /** The last error that a taker has reported. */
  readonly error?: string | undefined;
  /** The code, the causes and the first stack frames of `error`. */
  readonly errorDetail?: string | undefined;
  /** The id stays taken for this time after the end of the job. */
  readonly keepIdMs?: number | undefined;
  /** The result is kept for this time. */
  readonly keepResultMs?: number | undefined;
  /** The name of the schedule that has added the job, and the wall time of the occurrence. */
  readonly schedule?: string | undefined;
  readonly scheduledMs?: number | undefined;
  /** The name of its group. */
  readonly group?: string | undefined;
  /** The job starts only while fewer earlier jobs of its group are unfinished. */
  readonly groupMax?: number | undefined;
  /** The span that has added the job, in the form of W3C Trace Context. */
  readonly traceparent?: string | undefined;
  /** Set once a step is stored: the lost leases that steps have cleared. */
  readonly clearedLeases?: number | undefined;
  /** The attempts that have ended with an error, and that steps have restored. */
  readonly clearedErrors?: number | undefined;
  /** Set while the job waits between two steps. */
  readonly suspension?: JobSuspension | undefined;
  /** Set while the job has to report its end to another job. */
  readonly parent?: JobParent | undefined;
  /** The streams that end with the job (`job-outputs.ts`). */
  readonly outputs?: readonly string[] | undefined;
  /** Set if the job has failed for good. In the queue of failed jobs, `attempt` begins again, and `retryMs` is missing. */
  readonly failure?: JobFailure | undefined;
}

export interface JobSuspension {
  /** The job is due before its time once its pages have this number of records. */
  readonly wakeAt?: number | undefined;
  /** The names of the waiting steps, and the wall time of the suspension. Both are only shown. The time is 0 for the delay of a new job in a group. */
  readonly waitsFor: readonly string[];
  readonly sinceMs: number;
  /** The job does not count in its group, and rejoins it. That is stored, because the jobs that 1.4.0 has suspended do count. */
  readonly isApart?: true | undefined;
}

export interface JobParent {
  readonly queue: string;
  /** The id in its keys. */
  readonly id: string;
  /** A secret, whose hash is in the pages of the parent. */
  readonly link: string;
  /** The position among the children of one call. */
  readonly at: number;
}

/** How a job has failed, and the options that it gets back if it is retried. */
export interface JobFailure {
  readonly attempts: number;
  /** On the wall clock. */
  readonly atMs: number;
  /** The last taker has neither finished the job nor given it back. */
  readonly hasLeaseEnded: boolean;
  readonly priority: number;
  readonly retryMs?: readonly number[] | undefined;
}

/** The pauses between the tries of a job that names none. */
export const retryMsDefault: readonly number[] = [100, 1_000, 5_000, 30_000, 60_000];
/** How long a taker has a job if it names no other time. */
export const jobLeaseMsDefault = 30_000;
/** Maximum number of pauses between the tries of a job. */
export const retriesMax: number = jobOptionTable.retry.lengthMax;

/** Enough digits for every log time. With a fixed length, the keys are in the order of the times. */
const timeDigits = 14;
const tokenForm =
  /^(?:_s\.|_g\.[\da-f]{32}\.|_r(?:[01]\d\d|200)w?\.)?\d{14}(?:\.(?!0{14})\d{14})?-[\w-]{1,64}$/;
export const ordinalMax = 10 ** timeDigits - 1;

/** The time in the key of a job or a schedule that no time makes due. */
export const neverMs = 10 ** timeDigits - 1;

/** Priorities are whole numbers from its negative to it. One step may look at the first job of each. */
export const priorityMax: number = jobOptionTable.priority.max;

export const scheduleLane = "_s.";

/** The lanes of all groups begin with it. */
export const jobGroupLanes = "_g.";

/** In the order of a queue, a taken job has its token a second time after this text. So one range counts the taken jobs of a lane. */
export const leaseLane = "~";

/** Takes a lane or a token. */
export const isInJobGroupLane = (token: string): boolean => token.startsWith(jobGroupLanes);

/** Both lanes of a priority begin with it, except for the empty lane. */
export const rankOf = (priority: number): string =>
  `_r${String(priorityMax - priority).padStart(3, "0")}`;

export const logLane = (priority: number): string => (priority === 0 ? "" : `${rankOf(priority)}.`);

export const wallLane = (priority: number): string => `${rankOf(priority)}w.`;

export const isWallLane = (lane: string): boolean => lane === scheduleLane || lane.endsWith("w.");

export const priorityOf = (lane: string): number =>
  lane.startsWith("_r") ? priorityMax - Number(lane.slice(2, 5)) : 0;

/** The jobs of one entry have one time. */
let lastDigits = { number: NaN, text: "" };

function digitsOf(number: number): string {
  if (number !== lastDigits.number)
    lastDigits = { number, text: String(number).padStart(timeDigits, "0") };
  return lastDigits.text;
}

export const jobToken = (dueMs: number, id: string, lane = ""): string =>
  `${lane}${digitsOf(dueMs)}-${id}`;

export const tokenOf = ({ lane, dueMs, ordinal, id }: TokenParts): string =>
  ordinal === 0
    ? jobToken(dueMs, id, lane)
    : `${lane}${digitsOf(dueMs)}.${String(ordinal).padStart(timeDigits, "0")}-${id}`;

export interface TokenParts {
  readonly lane: string;
  /** On the clock of the lane. */
  readonly dueMs: number;
  /** Sorts the jobs of one millisecond. 0 if the token has no ordinal. */
  readonly ordinal: number;
  /** The id in the keys of the job. */
  readonly id: string;
}

export const isJobToken = (text: string): boolean => tokenForm.test(text);

/** Null if `token` is not one of a job. */
export function partsOfToken(token: string): TokenParts | null {
  // Groups in the expression would take twice as long.
  if (!isJobToken(token)) return null;
  const dash = token.indexOf("-");
  const start = token.startsWith("_") ? token.indexOf(".", isInJobGroupLane(token) ? 3 : 0) + 1 : 0;
  const ordinal = dash === start + timeDigits ? 0 : numberAt(token, dash - timeDigits);
  return {
    lane: token.slice(0, start),
    dueMs: numberAt(token, start),
    ordinal,
    id: token.slice(dash + 1),
  };
}

function numberAt(token: string, start: number): number {
  let number = 0;
  for (let at = start; at < start + timeDigits; at++)
    number = 10 * number + token.charCodeAt(at) - 48;
  return number;
}

/** The queue and the token in the key of a job's state. Null for all other keys. */
export function jobOfKey(key: string): (TokenParts & { readonly queue: string }) | null {
  const at = mayBeJobState(key) ? key.lastIndexOf("/due/") : -1;
  const parts = at > 0 ? partsOfToken(key.slice(at + "/due/".length)) : null;
  if (parts === null) return null;
  const { lane, dueMs, ordinal, id } = parts;
  return { queue: key.slice(0, at), lane, dueMs, ordinal, id };
}

/** The token of the same job with the same priority, due at a time of the log. */
export function tokenAt(token: string, dueMs: number): string {
  const { lane = "", id = "" } = partsOfToken(token) ?? {};
  return jobToken(Math.max(0, dueMs), id, logLane(priorityOf(lane)));
}

/** The two clocks by which jobs are due. */
export interface JobClocks {
  readonly logMs: number;
  readonly wallMs: number;
}

export const nowInLane = (lane: string, { logMs, wallMs }: JobClocks): number =>
  isWallLane(lane) ? wallMs : logMs;

/** Negative if the job has been due for some time. A job in the lane of a group has no delay, even if the clock of a node is behind. */
export const dueInMsOf = ({ lane, dueMs }: TokenParts, clocks: JobClocks): number =>
  Math.min(dueMs - nowInLane(lane, clocks), isInJobGroupLane(lane) ? 0 : Infinity);

/** The rights on a queue are those on all keys below its name, so every program with them may write this key. */
export const isOfQueue = (queue: string, key: string): boolean => key.startsWith(`${queue}/`);

/** The keys of all jobs of a queue begin with it. */
export const duePrefix = (queue: string): string => `${queue}/due/`;

/** False for most keys that are not the state of a job. It is faster than `jobOfKey`. */
export const mayBeJobState = (key: string): boolean => key.includes("/due/");

/** False for most keys that belong to no queue, and for hidden rows. */
export const mayBeOfJob = (key: string): boolean =>
  (key.includes("/job/") || mayBeJobState(key)) && !key.startsWith("\0");

const idForm = /^[\w-]{1,64}$/;

/** The queue and the id in the key of a job's value. Null for all other keys. */
export function jobOfValueKey(key: string): { readonly queue: string; readonly id: string } | null {
  const at = key.lastIndexOf("/job/");
  if (at <= 0 || key.includes(".", at)) return null;
  const id = key.slice(at + "/job/".length);
  return idForm.test(id) ? { queue: key.slice(0, at), id } : null;
}

export interface KeyOfJob {
  readonly queue: string;
  readonly id: string;
  /** The text after the dot. */
  readonly suffix: string;
}

const addressForm = /.\/job\/([\w-]{1,64})\.(done|result|parent|steps\d{3})$/s;

/** Each layer of the rows asks about the key of a read or a write. */
let lastAddress: { readonly key: string; readonly job: KeyOfJob | null } = { key: "", job: null };

/** Null unless the key is the address of a kept id, a result, a debt or a page. */
export function jobOfAddress(key: string): KeyOfJob | null {
  if (key === lastAddress.key) return lastAddress.job;
  const found = addressForm.exec(key);
  const job = found && {
    queue: key.slice(0, found.index + 1),
    id: found[1] as string,
    suffix: found[2] as string,
  };
  lastAddress = { key, job };
  return job;
}

const ownKeyEnd =
  /.\/(?:job\/[\w-]{1,64}\.(?:done|result|parent|steps\d{3})|due\/_(?:paused|limit|concurrency|used|ended))$/s;

/** Whether the key has one of the forms in the table above, other than the value of a job. */
export const isOwnKeyOfQueue = (key: string): boolean =>
  mayBeOfJob(key) && (ownKeyEnd.test(key) || jobOfKey(key) !== null);

/** The `duePrefix` with which all keys of the range begin. Null if there is none. */
export function duePrefixOf({ start, end }: KeyRange): string | null {
  const at = start.lastIndexOf("/due/");
  if (at < 0) return null;
  const prefix = start.slice(0, at + "/due/".length);
  // The zero follows the slash.
  return end.startsWith(prefix) || end === `${prefix.slice(0, -1)}0` ? prefix : null;
}

export const dueKey = (queue: string, token: string): string => duePrefix(queue) + token;

export const tokenOfDueKey = (queue: string, key: string): string =>
  key.slice(queue.length + "/due/".length);

export const jobValueKey = (queue: string, id: string): string => `${queue}/job/${id}`;

export const jobDoneKey = (queue: string, id: string): string => `${jobValueKey(queue, id)}.done`;

export const jobResultKey = (queue: string, id: string): string =>
  `${jobValueKey(queue, id)}.result`;

export const jobParentKey = (queue: string, id: string): string =>
  `${jobValueKey(queue, id)}.parent`;

/** The keys of the jobs in a lane that are due, and of the later ones. */
export function rangesOfLane(
  queue: string,
  lane: string,
  clocks: JobClocks,
): { readonly due: KeyRange; readonly later: KeyRange } {
  const start = dueKey(queue, lane);
  const now = dueKey(queue, jobToken(nowInLane(lane, clocks) + 1, "", lane));
  // The colon follows the digits.
  return { due: { start, end: now }, later: { start: now, end: `${start}:` } };
}

/** The key of the value of the job with this token. */
export const valueKeyOfJob = (queue: string, token: string): string =>
  jobValueKey(queue, partsOfToken(token)?.id ?? "");

/** The keys by which a repeated import knows the jobs that it has added (`cmd/transfer/receipts.ts`). */
export const receiptPrefix = (queue: string): string => `${queue}/imported/`;
export { receiptType } from "../../../../client/wire/queue-data.ts";

/** The queue that gets the failed jobs of `queue`. */
export const failedQueue = (queue: string): string => `${queue}/failed`;

/** The queue whose failed jobs are in `queue`. Null for other queues. */
export const originOfFailed = (queue: string): string | null =>
  queue.endsWith("/failed") ? queue.slice(0, -"/failed".length) || null : null;

const encoder = new TextEncoder();

export const jobStateBytes = (state: JobState): Uint8Array => encoder.encode(JSON.stringify(state));

/** Both rows of a new job. */
export const rowsOfJob = (
  queue: string,
  token: string,
  { state, value, contentType }: { readonly state: JobState } & Pick<Row, "value" | "contentType">,
): readonly Pick<Row, "key" | "value" | "contentType">[] => [
  { key: valueKeyOfJob(queue, token), value, contentType },
  { key: dueKey(queue, token), value: jobStateBytes(state), contentType: "application/json" },
];
