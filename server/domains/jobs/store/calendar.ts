/** The times of a schedule. croner has the calendar, and the runtime the time zones. Only a node calls this, never `apply`. */

import { createRequire } from "node:module";
import type * as croner from "croner";
import { isError } from "../../../../client/wire/realms.ts";
import { invalidValue, shownValue, badRequest, type Failure } from "../../../store/failure.ts";

export type Timing =
  | { readonly cron: string; readonly timeZone: string }
  /** The occurrences are the multiples of this time since 1970, so they do not depend on the moment of the declaration. */
  | { readonly everyMs: number };

const cronForm =
  'five fields, such as "30 2 * * *" for 02:30 each day, or six with the seconds first';

/** The highest value of each field, from the seconds to the day of the week. */
const fieldMaxima = [59, 59, 23, 31, 12, 7];

const fieldsOf = (cron: string): string[] => cron.trim().split(/\s+/);

/** Writes each `N/step` as `N-MAX/step`, which is its meaning in cron-parser. */
function withRanges(cron: string): string {
  const fields = fieldsOf(cron);
  const ranged = fields.map((field, at) =>
    field.replaceAll(/(?<=^|,)\w+(?=\/)/g, `$&-${fieldMaxima.at(at - fields.length)}`),
  );
  return ranged.every((field, at) => field === fields[at]) ? cron : ranged.join(" ");
}

/** AWS has six fields with the year last, so its `?` for a day is the hour or the month here. */
function checkQuestionMarks(cron: string): Failure | null {
  const fields = fieldsOf(cron);
  if (![...fields.slice(0, -3), fields.at(-2)].includes("?")) return null;
  const advice =
    fields.length === 6
      ? "six fields begin with the seconds, so leave out the last field if it is a year, as at AWS"
      : "check the order of the fields, and write * for each value";
  const problem = `\`cron\` is ${shownValue(cron)}, which has ? in a field that is no day`;
  return badRequest(`${problem}; ${advice}`, "cron");
}

let loaded: typeof croner | undefined;

/** Most starts need no calendar. The bundler follows only a plain `require`, which Node.js and Deno lack when they run the source. */
const loadPackage = (): typeof croner =>
  typeof require === "function" ? require("croner") : createRequire(import.meta.url)("croner");

/** As in Vixie cron, a list of hours is a list of fixed times, of which a change of summer time skips and repeats none. */
function calendarOf(cron: string, timeZone: string): croner.Cron {
  const { Cron } = (loaded ??= loadPackage());
  return new Cron(withRanges(cron), {
    timezone: timeZone,
    mode: "5-or-6-parts",
    fixedTimeRule: "no-wildcard",
  });
}

/** The first occurrence after a wall time. Null if the timing never occurs again. Throws if the timing is invalid. */
export function occurrenceAfter(timing: Timing, afterMs: number): number | null {
  if ("everyMs" in timing) return afterMs - (afterMs % timing.everyMs) + timing.everyMs;
  const { cron, timeZone } = timing;
  const nextMs = nextRunOf(cron, timeZone, afterMs);
  if (nextMs === null) return null;
  return Math.min(nextMs, midnightAfterGap(cron, timeZone, afterMs) ?? nextMs);
}

function nextRunOf(cron: string, timeZone: string, afterMs: number): number | null {
  const nextMs = calendarOf(cron, timeZone).nextRun(new Date(afterMs))?.getTime();
  return nextMs !== undefined && nextMs > afterMs ? nextMs : null;
}

const dayMs = 86_400_000;

/**
 * croner omits a fixed time if the clocks skip from before it to midnight, as in America/Nuuk. Returns that midnight if the
 * next time of `cron` is such a time, otherwise null. A local time is the reading of the zone's clocks, taken as UTC.
 */
function midnightAfterGap(cron: string, timeZone: string, afterMs: number): number | null {
  const isFixed = !/[*?/]/.test(fieldsOf(cron).slice(0, -3).join());
  if (!isFixed || timeZone === "UTC") return null;
  const format = new Intl.DateTimeFormat("en", { timeZone, timeZoneName: "longOffset" });
  const offsetMs = (atMs: number): number => {
    const [, sign, hours, minutes] = /GMT([+-])(\d+):(\d+)/.exec(format.format(atMs)) ?? [];
    return sign === undefined ? 0 : Number(`${sign}60000`) * (60 * Number(hours) + Number(minutes));
  };
  const localMs = nextRunOf(cron, "UTC", afterMs + offsetMs(afterMs));
  if (localMs === null) return null;
  const localMidnightMs = localMs - (localMs % dayMs) + dayMs;
  const midnightMs = localMidnightMs - offsetMs(localMidnightMs + dayMs);
  const gapMs = offsetMs(midnightMs) - offsetMs(midnightMs - 1);
  const endsAtMidnight = midnightMs + offsetMs(midnightMs) === localMidnightMs;
  return endsAtMidnight && localMs >= localMidnightMs - gapMs ? midnightMs : null;
}

/** The failure names the field that is wrong. */
export function checkCron(cron: string, timeZone: string, nowMs: number): Failure | null {
  try {
    new Intl.DateTimeFormat("en", { timeZone }).format(nowMs);
  } catch {
    return invalidValue(
      "timeZone",
      timeZone,
      "the name of a time zone, such as Europe/Berlin or UTC",
    );
  }
  // croner reads a text with a colon as one date.
  if (cron.includes(":")) return invalidValue("cron", cron, cronForm);
  const misplaced = checkQuestionMarks(cron);
  if (misplaced !== null) return misplaced;
  try {
    if (occurrenceAfter({ cron, timeZone }, nowMs) !== null) return null;
    return badRequest(
      `\`cron\` is ${shownValue(cron)}, which never occurs; use a day that exists`,
      "cron",
    );
  } catch (error) {
    const reason = (isError(error) ? error.message : "").replace(/^Cron\w+: |\.$/g, "");
    return badRequest(
      `\`cron\` is ${shownValue(cron)}, which is invalid (${reason}); use ${cronForm}`,
      "cron",
    );
  }
}
