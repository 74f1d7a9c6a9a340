/** Checks what a program gives to steps and signals: names, times and values. */

import { parseJson } from "../wire/users-json.ts";
import { checkOptions } from "../requests/option-checks.ts";
import type { ErrorClass } from "./step-errors.ts";
import { problemOf, storedJson } from "../values/stored-json.ts";
import { bytesOf, textOf } from "../values/bytes.ts";
import { isDate } from "../values/date.ts";
import { badArgument, KvError } from "../values/error.ts";
import { stepNameBytesMax, stepValueBytesMax } from "../wire/step-records.ts";
import { livesMsMax, pauseMsOf, type Duration } from "../values/time.ts";

const notApplied = { outcome: "not_applied" } as const;

/** The nodes have the same rule, but would reject the name only after the step has run. */
export function checkName(name: string): void {
  if (typeof name === "string" && name.length <= stepNameBytesMax && /^[ -~]+$/.test(name)) return;
  const bytes = typeof name === "string" && /^\P{Cc}+$/u.test(name) ? bytesOf(name) : null;
  if (bytes !== null && bytes.length <= stepNameBytesMax && textOf(bytes) === name) return;
  const detail = `\`name\` is a text of 1 to ${stepNameBytesMax} bytes without control characters`;
  throw badArgument(detail, "name", notApplied);
}

/** The nodes accept the dates of jobs up to this one. */
const dateMsMax = Date.UTC(5_000, 0);

/** The result of a step has a `Date` in this form. */
const dateText = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z$/;

/** Returns the function that makes a deadline of `time` and the present time of day. */
export function deadlineOf(time: Duration | Date, field: string): (nowMs: number) => number {
  if (typeof time === "string" && dateText.test(time)) time = new Date(time);
  if (isDate(time)) {
    const dateMs = Math.max(0, time.getTime());
    if (dateMs <= dateMsMax) return () => dateMs;
    throw badArgument(`\`${field}\` is a valid Date before the year 5000, or a duration`, field);
  }
  const ms = pauseMsOf(time, field);
  if (ms <= livesMsMax) return (nowMs) => Math.ceil(nowMs) + ms;
  throw badArgument(`\`${field}\` is too long; use at most 3650d, or for a date a Date`, field);
}

interface GivenStepOptions {
  readonly retry?: readonly Duration[] | undefined;
  readonly expect?: readonly ErrorClass[] | undefined;
}

export function stepOptionsOf(options: GivenStepOptions | undefined): {
  readonly retryMs: number[] | undefined;
  readonly expect: readonly ErrorClass[];
} {
  const { retry, expect = [] } = options === undefined ? {} : checkOptions("job.step", options);
  if (retry !== undefined && !Array.isArray(retry))
    throw badArgument('`retry` is an array of pauses, such as ["1s", "1m"]', "retry");
  if (!Array.isArray(expect) || expect.some((each: ErrorClass | null) => !each?.prototype))
    throw badArgument("`expect` is an array of classes, such as [CardDeclined]", "expect");
  return { retryMs: retry?.map((pause: Duration) => deadlineOf(pause, "retry")(0)), expect };
}

/** Throws `bad_request` or `too_large`. `subject` names the value in errors. */
export function jsonOfValue(value: unknown, subject: string): string | undefined {
  const json = storedJson(
    value,
    (lost) => badArgument(`${subject} has ${problemOf(lost)}; use plain data`, "value", notApplied),
    { instances: true },
  );
  // A UTF-16 code unit has at most three bytes.
  if (json === undefined || 3 * json.length <= stepValueBytesMax) return json;
  const bytes = bytesOf(json).length;
  if (bytes <= stepValueBytesMax) return json;
  const detail = `${subject} has ${bytes} bytes; the maximum is ${stepValueBytesMax}, so store it in a key`;
  throw new KvError("too_large", detail, notApplied);
}

export const valueOfJson = (json: string | undefined): unknown =>
  json === undefined ? undefined : parseJson(json);
