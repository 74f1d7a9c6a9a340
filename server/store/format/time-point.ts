/**
 * Times as text: `-1h` (an hour ago), `now`, `2026-01-31T12:00Z`, or milliseconds since 1970. As a number, a time
 * that is 0 or negative is relative to now.
 */

import { parseDuration } from "./duration.ts";

/** The description of a valid time, for messages: "use …". */
export const timePointForm =
  "a time such as -1h (an hour ago), now, 2026-01-31T12:00Z, or milliseconds since 1970";

const dateForm = /^\d{4}-\d\d-\d\d(?:T\d\d:\d\d(?::\d\d(?:\.\d{1,3})?)?(?:Z|[+-]\d\d:\d\d))?$/;

/** Null if `text` is not a time. */
export function parseTimePoint(text: string): number | null {
  if (text === "now") return 0;
  if (/^\d{1,15}$/.test(text)) return Number(text) || null;
  if (dateForm.test(text)) return dateIn(text);
  const ms = text.startsWith("-") ? parseDuration(text.slice(1)) : null;
  return ms === null ? null : -ms;
}

/** Null if there is no such day or time of day. */
function dateIn(text: string): number | null {
  const ms = Date.parse(text);
  if (Number.isNaN(ms)) return null;
  // `Date.parse` takes 30 February for a day in March.
  if (new Date(text.slice(0, 10)).getUTCDate() !== Number(text.slice(8, 10))) return null;
  // A date before 1970 must not become a relative time.
  return Math.max(1, ms);
}

/** Whether a number is a time of this century or the next ones in seconds since 1970. */
export const isLikeSeconds = (number: number): boolean => number >= 1e9 && number < 1e10;

/** The text that `parseTimePoint` reads as this time. */
export const timePointText = (time: number): string =>
  time > 0 ? String(time) : time === 0 ? "now" : `${time}ms`;
