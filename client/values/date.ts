/** The dates at which keys expire. */

import { badArgument } from "./error.ts";

/** A `Date`, milliseconds since 1970, or ISO 8601 with a time zone, such as `2030-01-31T12:00:00Z`. */
export type ExpiryDate = Date | number | string;

/** The nodes accept the years 2000 to 9999. A smaller number is most likely seconds, or a duration. */
const dateMsMin = Date.UTC(2_000, 0);
const dateMsMax = Date.UTC(10_000, 0) - 1;

/** Also true for a `Date` of another realm, which `instanceof` misses. */
export const isDate = (value: unknown): value is Date =>
  Object.prototype.toString.call(value) === "[object Date]";

/** Converts the option `expiresAt` to whole milliseconds since 1970. Throws `bad_request` if it is invalid. */
export function dateMsOf(date: ExpiryDate): number {
  const given = isDate(date) ? date.getTime() : typeof date === "string" ? isoDateMs(date) : date;
  const ms = typeof given === "number" ? Math.ceil(given) : NaN;
  if (ms >= dateMsMin && ms <= dateMsMax) return ms;
  throw badArgument(`\`expiresAt\` ${problemOf(ms)}`, "expiresAt", { outcome: "not_applied" });
}

/** Rejects a date in the place of a duration. No duration is that long. */
export function checkNoDate(duration: unknown): void {
  const ms = typeof duration === "string" ? isoDateMs(duration) : duration;
  if (typeof ms !== "number" || !(ms >= dateMsMin && ms <= dateMsMax)) return;
  const detail = "`touch` takes a number or a text as a duration; for a date, pass `new Date(…)`";
  throw badArgument(detail, "ttl", { outcome: "not_applied" });
}

function problemOf(ms: number): string {
  if (ms > dateMsMax) return "is after the year 9999; use milliseconds since 1970";
  const problem =
    ms < dateMsMin
      ? "is before the year 2000; use a later date, and as a number milliseconds since 1970, not seconds"
      : "is not a date; use a valid Date, milliseconds since 1970, or text with a time zone, such as 2030-01-31T12:00:00Z";
  return `${problem}; for a duration, use \`ttl\``;
}

const isoForm = /^(\d{4}-\d\d-(\d\d))T\d\d:\d\d(?::\d\d(?:\.\d{1,9})?)?(?:Z|[+-]\d\d:\d\d)$/;

/** NaN unless the text is ISO 8601 with a time zone. */
export function isoDateMs(text: string): number {
  const [, day = "", dayOfMonth] = isoForm.exec(text) ?? [];
  // `Date.parse` turns February 30 into a day in March.
  return new Date(day).getUTCDate() === Number(dayOfMonth) ? Date.parse(text) : NaN;
}
