/** A new job as JSON, for `jobs.add` and for the operation `addJob` of a transaction. */

import type { Value } from "../values/bytes.ts";
import { badArgument } from "../values/error.ts";
import { millisecondsOf, type Duration } from "../values/time.ts";
import { jsonOfValue, pauseJson } from "./request-parts.ts";

export interface AddOptions {
  /** The job can be taken after this time, which is at most 3650d. If it is 0 or negative, at once. */
  readonly delay?: Duration;
  /** The pauses between the tries. Default: 100 ms, 1 s, 5 s, 30 s and 1 min, so there are six tries. */
  readonly retry?: readonly Duration[];
  /** Keys that get the value if the job fails. They begin with the name of the queue and a slash. */
  readonly keysIfFailed?: readonly string[];
  readonly contentType?: string;
  /**
   * Adds the job only if no job of the queue has this id: 1 to 256 bytes without control characters. An id is taken while its
   * job waits, runs or has failed, and for `keepId` after the job has finished. Cancelling the job frees the id.
   */
  readonly id?: JobId;
  /**
   * Frees the id earlier. With `taken`, the id is free once a worker has the job, so an add during the run adds one more job.
   * With `ended`, it is free once the job has finished or failed. It allows no `keepId`.
   */
  readonly idUntil?: "taken" | "ended";
  /** A whole number from -100 to 100. Of the jobs that are due, those with a higher priority are taken first. Default: 0. */
  readonly priority?: number;
  /** The wall time from which the job can be taken, as a `Date` or in milliseconds since 1970. Not together with `delay`. */
  readonly at?: Date | number;
  /** How long the id stays taken after the job has finished. Default: 1d if `id` is given. 0 frees the id at once. */
  readonly keepId?: Duration;
  /** How long the nodes keep the result after the job has finished. Default: they keep no result. */
  readonly keepResult?: Duration;
}

export interface GroupOptions {
  /**
   * The groups of a queue take turns, and the jobs of a group are taken in the order of adding. A group has the form of an `id`. Not
   * together with `delay`, `at` or a `priority` other than 0.
   */
  readonly group?: JobId;
  /**
   * The job starts only while fewer earlier jobs of its group are unfinished: 1 to 10,000. With 1, a group keeps its order across
   * retries and lost leases. Default: no limit.
   */
  readonly groupMax?: number;
}

export interface OutputOptions {
  /**
   * A stream from `kv.stream`. It is created with the job, so that a reader finds it before a step writes it through `job.output`.
   * If the job ends before a step has closed the stream, its readers get `not_found`. It needs `id`, and allows no `idUntil`.
   */
  readonly output?: { readonly name: string; creating(): unknown } | undefined;
}

/** A number stands for its text, so 7 and "7" are the same id. */
export type JobId = string | number;

export function jobIdText(id: JobId, outcome?: "not_applied", field = "id"): string {
  const given: unknown = id;
  if (typeof given === "string") return given;
  if (typeof given === "bigint" || Number.isFinite(given)) return String(id);
  throw badArgument(`\`${field}\` is a string or a number, such as "order-41"`, field, { outcome });
}

function wallMsOf(at: Date | number): number {
  // The `Date` of another realm is no instance of this one.
  const ms = typeof at === "number" ? at : (at as Partial<Date>).getTime?.();
  // The nodes reject a small number, which may be seconds. An early `Date` is only a time that has passed.
  const leastMs = typeof at === "number" ? -Infinity : Date.UTC(2_000, 0);
  if (ms !== undefined && Number.isSafeInteger(Math.ceil(ms)))
    return Math.max(leastMs, Math.ceil(ms));
  const detail = "`at` is a valid Date, or a number of milliseconds since 1970";
  throw badArgument(detail, "at", { outcome: "not_applied" });
}

/** JSON would turn NaN into null, which means that the option is not set. */
function finite(number: number, field: string, range: string): number {
  if (Number.isFinite(number)) return number;
  const detail = `\`${field}\` is a whole number from ${range}`;
  throw badArgument(detail, field, { outcome: "not_applied" });
}

const checkedPriority = (priority: number): number => finite(priority, "priority", "-100 to 100");

/** Programs without types pass null for an option that they do not set. */
const ifSet = <T, U>(option: T | null | undefined, convert: (option: T) => U): U | undefined =>
  option === undefined || option === null ? undefined : convert(option);

export interface NewJobJson {
  readonly id: string | undefined;
  readonly retry: readonly (string | 0)[] | undefined;
  readonly [field: string]: unknown;
}

export function newJobJson(value: Value, options: AddOptions & GroupOptions): NewJobJson {
  const { delay, retry, keysIfFailed, contentType, id, priority, at, keepId, keepResult } = options;
  if (!Array.isArray(retry ?? [])) {
    const detail = '`retry` is a list of pauses, such as ["1s", "1m"], or [] for a single try';
    throw badArgument(detail, "retry", { outcome: "not_applied" });
  }
  return {
    ...jsonOfValue(value),
    contentType,
    keysIfFailed,
    ...(delay === undefined ? {} : { delay: pauseJson(delay, "delay") }),
    retry: retry?.map((each: Duration) => pauseJson(each, "retry")),
    id: ifSet(id, (given) => jobIdText(given, "not_applied")),
    idUntil: options.idUntil ?? undefined,
    priority: ifSet(priority, checkedPriority),
    at: ifSet(at, wallMsOf),
    keepId: ifSet(keepId, (time) => pauseJson(time, "keepId")),
    keepResult: ifSet(
      keepResult,
      (time) => `${millisecondsOf(time, "keepResult", "not_applied")}ms`,
    ),
    group: ifSet(options.group, (name) => jobIdText(name, "not_applied", "group")),
    groupMax: ifSet(options.groupMax, (max) => finite(max, "groupMax", "1 to 10000")),
  };
}
