/**
 * The rows of jobs. They are ordinary rows, whose keys begin with the name of their queue:
 *
 * | key | value |
 * |---|---|
 * | `QUEUE/due/TIME-ID` | what has happened to the job so far (`JobState`), as JSON |
 * | `QUEUE/job/ID` | the value of the job |
 *
 * TIME is the log time from which a program may take the job. The first row is due first. A job that is taken moves to
 * the end of its lease, so it is due again if its taker dies. `TIME-ID` is the *token* of the job: it changes whenever
 * the job moves, so only the last taker can finish it.
 */

import type { Row } from "./row.ts";

export interface JobState {
  /** Number of times that the job was taken. */
  readonly attempt: number;
  /**
   * The time in the key is the end of a lease, not of a pause. Older versions do not set it. It stays after the lease has
   * ended, and when a suspect is given back without a try (`isSuspect`).
   */
  readonly isTaken?: true | undefined;
  /** Pauses after a failed try, in milliseconds. After the last one, the job fails for good. Without them, it never does. */
  readonly retryMs?: readonly number[];
  /**
   * Keys that get the value if the job fails for good. Without them, the job moves to the queue of failed jobs. The last
   * taker writes them, with its own rights, so `isOfQueue` must hold.
   */
  readonly keysIfFailed?: readonly string[];
}

/** The pauses between the tries of a job that names none. */
export const retryMsDefault: readonly number[] = [100, 1_000, 5_000, 30_000, 60_000];
/** How long a taker has a job if it names no other time. */
export const jobLeaseMsDefault = 30_000;
/** Maximum number of pauses between the tries of a job. */
export const retriesMax = 64;

/** Enough digits for every log time. With a fixed length, the keys are in the order of the times. */
const timeDigits = 14;
const tokenForm = /^(\d{14})-([\w-]{1,64})$/;

export const jobToken = (dueMs: number, id: string): string =>
  `${String(dueMs).padStart(timeDigits, "0")}-${id}`;

/** Null if `token` is not one of a job. */
export function partsOfToken(
  token: string,
): { readonly dueMs: number; readonly id: string } | null {
  const [, time = "", id = ""] = tokenForm.exec(token) ?? [];
  return id === "" ? null : { dueMs: Number(time), id };
}

/** The token of the same job, due at another time. */
export const tokenAt = (token: string, dueMs: number): string =>
  jobToken(Math.max(0, dueMs), partsOfToken(token)?.id ?? "");

/** The rights on a queue are those on all keys below its name, so every program with them may write this key. */
export const isOfQueue = (queue: string, key: string): boolean => key.startsWith(`${queue}/`);

/** The keys of all jobs of a queue begin with it. */
export const duePrefix = (queue: string): string => `${queue}/due/`;

export const dueKey = (queue: string, token: string): string => duePrefix(queue) + token;

export const tokenOfDueKey = (queue: string, key: string): string =>
  key.slice(duePrefix(queue).length);

export const jobValueKey = (queue: string, id: string): string => `${queue}/job/${id}`;

/** The key of the value of the job with this token. */
export const valueKeyOfJob = (queue: string, token: string): string =>
  jobValueKey(queue, partsOfToken(token)?.id ?? "");

/** The queue that gets the failed jobs of `queue`. */
export const failedQueue = (queue: string): string => `${queue}/failed`;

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
