/** The deadline of a key as requests give it: a date in `expiresAt`, or a duration or a word in `ttl`. */

import { dateMsMax, dateMsMin } from "../../state/commands/dates.ts";
import type { WriteOptions } from "../options.ts";
import { durationForm, durationOfJson } from "./duration.ts";
import { isLikeSeconds, parseTimePoint } from "./time-point.ts";

// ------------------------------------------------------------------ dates

/** The description of a valid date, for messages: "use …". */
export const dateForm =
  "a date with its zone, such as 2027-01-31T12:00Z, or whole milliseconds since 1970";

const isoForm = /^\d{4}-\d\d-\d\d(?:T\d\d:\d\d(?::\d\d(?:\.\d{1,9})?)?(Z|[ +-]\d\d:\d\d)?)?$/;

/** Returns milliseconds since 1970. For an invalid date, `advice` follows "use" in the error. */
export function parseDate(given: unknown): number | { readonly advice: string } {
  const text = typeof given === "string" || typeof given === "number" ? String(given) : "";
  if (/^\d+$/.test(text)) {
    const ms = Number(text);
    return isLikeSeconds(ms)
      ? { advice: `milliseconds since 1970, not seconds: ${ms}000` }
      : inRange(ms, "the milliseconds since 1970 of a date");
  }
  const [date, zone] = isoForm.exec(text) ?? [];
  if (date === undefined) return { advice: dateForm };
  if (zone === undefined) {
    const completed = date.includes("T") ? `${date}Z` : `${date}T00:00Z`;
    return { advice: `a date with its time and zone, such as ${completed} for UTC` };
  }
  if (zone.startsWith(" ")) return { advice: "`+` before the zone; in a URL, write it as %2B" };
  // Python and Go write fractions of a millisecond.
  const ms = parseTimePoint(date.replace(/(?<=\.\d{3})\d+/, ""));
  return ms === null ? { advice: "a day, a time and a zone that exist" } : inRange(ms, "a date");
}

const inRange = (ms: number, what: string): ReturnType<typeof parseDate> =>
  ms >= dateMsMin && ms <= dateMsMax ? ms : { advice: `${what} in the years 2000 to 9999` };

export const dateText = (dateMs: number): string => new Date(dateMs).toISOString();

// ------------------------------------------------------------------ durations and words

/** A put takes `keep` in place of a duration, and a touch takes `none`. */
export type TtlWord = "keep" | "none";

export const ttlForm = (word: TtlWord): string => `\`${word}\`, or ${durationForm}`;

/** Null if `given` is neither a duration nor `word`. */
export const parseTtl = <Word extends TtlWord>(given: unknown, word: Word): number | Word | null =>
  given === word ? word : durationOfJson(given);

/** Follows `ttl` in the error for a touch without a deadline. */
export const noDeadlineGiven = `is missing; give \`expiresAt\`, or a \`ttl\`: ${ttlForm("none")}`;

/** The deadline in the form that the store takes. At most one of the arguments is given. */
export function deadlineOf(
  ttl: number | TtlWord | undefined,
  expiresAtMs: number | undefined,
): Pick<WriteOptions, "ttlMs" | "expiresAtMs" | "keepsDeadline"> {
  if (expiresAtMs !== undefined) return { expiresAtMs };
  if (typeof ttl === "number") return { ttlMs: ttl };
  return ttl === "keep" ? { keepsDeadline: true } : {};
}
