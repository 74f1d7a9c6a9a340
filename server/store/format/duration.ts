/** Durations as text: `500ms`, `30s`, `5m`, `2h`, `7d`, or a number of seconds without a unit. */

import { ttlMsMax } from "../../state/commands/command.ts";

const units: Readonly<Record<string, number>> = {
  ms: 1,
  s: 1_000,
  m: 60_000,
  h: 3_600_000,
  d: 86_400_000,
  "": 1_000,
};

/** The description of a valid duration, for messages: "use …". */
export const durationForm =
  "a duration from 1ms to 3650d, such as 500ms, 30s, 5m, 2h or 7d, or a number of seconds";

/** The description of a valid pause, for messages: "use …". */
export const pauseForm =
  "0 or a duration of at most 3650d, such as 500ms, 30s, 5m, 2h or 7d, or a number of seconds";

/** A duration in JSON: a text, or a number of seconds. */
export const durationOfJson = (value: unknown, parse = parseDuration): number | null =>
  typeof value === "string" || typeof value === "number" ? parse(String(value)) : null;

/** Returns milliseconds, rounded up. Null if `text` is not a duration from 1ms to `ttlMsMax`. */
export function parseDuration(text: string): number | null {
  const ms = parsePause(text);
  return ms === 0 ? null : ms;
}

/** Parses a delay or a wait, which may be zero. A negative one counts as zero, because it may be the rest of a time that is over. */
export function parsePause(text: string): number | null {
  const [, digits, unit = ""] = /^(-?\d{1,15}(?:\.\d{1,6})?)(ms|s|m|h|d)?$/.exec(text) ?? [];
  const ms = Math.max(0, Math.ceil(Number(digits) * (units[unit] ?? NaN)));
  return ms <= ttlMsMax ? ms : null;
}

/** A duration in the greatest unit that divides it, or else in seconds. `parseDuration` reads that text. */
export function stepText(stepMs: number): string {
  const unit = ["d", "h", "m"].find((each) => stepMs % (units[each] ?? NaN) === 0) ?? "s";
  return `${stepMs / (units[unit] ?? NaN)}${unit}`;
}
