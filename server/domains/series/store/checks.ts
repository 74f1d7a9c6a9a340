/** Checks requests about series. Each function returns null if there is nothing wrong. */

import { Buffer } from "node:buffer";
import {
  seriesCountMax,
  seriesNameBytesMax,
  seriesNumberMax,
  seriesValuesMax,
  type Bucket,
  type SeriesLevel,
  type SeriesValue,
} from "../state/series-command.ts";
import { isLikeSeconds, timePointForm } from "../../../store/format/time-point.ts";
import { levels } from "../state/series-levels.ts";
import { badRequest, invalidValue, type Failure } from "../../../store/failure.ts";
import { seriesAnswerMax, seriesPointsMax, seriesReadMax } from "./series-port.ts";
import type { AskedRange } from "./plan.ts";
import { stepText } from "../../../store/format/duration.ts";

/** The clock of a client may be ahead by this time. A later value is refused. */
const aheadMsMax = 60_000;
const dayMs = 86_400_000;
const keptMsMax = Math.max(...levels.map((level) => level.keptMsMax));

const nameForm = /^[^\s\p{Cc}*][^\s\p{Cc}]*$/u;
const nameText = `1 to ${seriesNameBytesMax} bytes without spaces and without \`*\` at the beginning`;

export function wrongName(name: string, field: string): Failure | null {
  const isShort = Buffer.byteLength(name) <= seriesNameBytesMax;
  return isShort && nameForm.test(name) && name.isWellFormed()
    ? null
    : invalidValue(field, name, nameText);
}

export const wrongPrefix = (prefix: string): Failure | null =>
  prefix === "" ? null : wrongName(prefix, "prefix");

/** `oldestMs` is the time from which on the longest level keeps values. */
export function wrongValues(
  values: readonly SeriesValue[],
  { nowMs, oldestMs }: { readonly nowMs: number; readonly oldestMs: number },
): Failure | null {
  if (values.length === 0) return badRequest("there are no values; send at least one", "values");
  if (values.length > seriesValuesMax) {
    const detail = `there are ${values.length} values; send at most ${seriesValuesMax} in one request`;
    return { ok: false, code: "too_large", detail, field: "values" };
  }
  for (const [at, { name, timeMs, bucket }] of values.entries()) {
    const place = `values[${at}]`;
    const wrong =
      wrongName(name, `${place}.name`) ??
      wrongBucket(bucket, place) ??
      (timeMs === null ? null : wrongTime(timeMs, { nowMs, oldestMs }, `${place}.time`));
    if (wrong !== null) return wrong;
  }
  return null;
}

function wrongBucket({ count, min, max, sum, squares }: Bucket, place: string): Failure | null {
  if (!Number.isSafeInteger(count) || count < 1 || count > seriesCountMax) {
    return invalidValue(`${place}.count`, count, `a whole number from 1 to ${seriesCountMax}`);
  }
  const isBounded = [min, max, sum].every((number) => Math.abs(number) <= seriesNumberMax);
  if (isBounded && min <= max && Number.isFinite(squares) && squares >= 0) return null;
  const detail = `\`${place}\` has an invalid number; use numbers from -${seriesNumberMax} to ${seriesNumberMax}`;
  return badRequest(detail, place);
}

function wrongTime(
  timeMs: number,
  { nowMs, oldestMs }: { readonly nowMs: number; readonly oldestMs: number },
  field: string,
): Failure | null {
  if (!Number.isSafeInteger(timeMs) || timeMs < 0) {
    return invalidValue(field, timeMs, "milliseconds since 1970");
  }
  if (timeMs > nowMs + aheadMsMax) {
    const seconds = Math.ceil((timeMs - nowMs) / 1_000);
    const detail = `\`${field}\` is ${seconds} seconds ahead of this node's clock; at most ${aheadMsMax / 1_000} are allowed`;
    return badRequest(`${detail}, so set the clocks, or leave the time out`, field);
  }
  if (timeMs > oldestMs) return null;
  const days = (nowMs - oldestMs) / dayMs;
  const detail = `\`${field}\` is older than ${days} days, and no series reaches back so far`;
  return inSeconds(timeMs, nowMs, field) ?? badRequest(detail, field);
}

/** As milliseconds, today's seconds since 1970 are a time in 1970, which no level reaches. */
function inSeconds(time: number, nowMs: number, field: string): Failure | null {
  if (!isLikeSeconds(time) || time > nowMs - keptMsMax) return null;
  const detail = `\`${field}\` is ${time}, which seems to be in seconds`;
  return badRequest(`${detail}; use milliseconds since 1970, such as ${time * 1_000}`, field);
}

/** `kept` are the levels as they are now. */
export function wrongLevels(
  asked: readonly SeriesLevel[],
  kept: readonly SeriesLevel[],
): Failure | null {
  const steps = levels.map(({ stepMs }) => stepText(stepMs)).join(", ");
  if (asked.length === 0) {
    return badRequest(`no level is named; the levels are ${steps}`, "levels");
  }
  for (const { stepMs, keptMs } of asked) {
    const field = `levels.${stepText(stepMs)}`;
    const most = levels.find((level) => level.stepMs === stepMs)?.keptMsMax;
    const least = kept.find((level) => level.stepMs === stepMs)?.keptMs;
    if (most === undefined || least === undefined) {
      return badRequest(
        `there is no level \`${stepText(stepMs)}\`; the levels are ${steps}`,
        field,
      );
    }
    if (keptMs >= least && keptMs <= most) continue;
    const right = `a time from ${stepText(least)}, as it is now, to ${stepText(most)}`;
    return invalidValue(field, stepText(keptMs), `${right}; a level cannot be shortened`);
  }
  return null;
}

export function wrongNames(names: readonly string[]): Failure | null {
  if (names.length === 0) return badRequest("no series is named; give `name` or `prefix`", "name");
  if (names.length > seriesReadMax) {
    return badRequest(`${names.length} series are named; ask for at most ${seriesReadMax}`, "name");
  }
  for (const name of names) {
    const wrong = wrongName(name, "name");
    if (wrong !== null) return wrong;
  }
  return null;
}

export function wrongRange({ fromMs, toMs, nowMs, points }: AskedRange): Failure | null {
  const wrongUnit = inSeconds(fromMs, nowMs, "from") ?? inSeconds(toMs, nowMs, "to");
  if (wrongUnit !== null) return wrongUnit;
  // An early `from` stands for all values, but such an end is a mistake, such as 20261201 for a day.
  if (toMs < 1e9 && toMs <= nowMs - keptMsMax) {
    return badRequest(`\`to\` is ${toMs}, which is a time in 1970; use ${timePointForm}`, "to");
  }
  if (fromMs >= toMs) return badRequest("`from` is not before `to`; exchange them", "from");
  if (Number.isSafeInteger(points) && points >= 1 && points <= seriesPointsMax) return null;
  return invalidValue("points", points, `a whole number from 1 to ${seriesPointsMax}`);
}

export function wrongSize(series: number, points: number): Failure | null {
  if (series * points <= seriesAnswerMax) return null;
  const most = Math.floor(seriesAnswerMax / series);
  return badRequest(`for ${series} series, ask for at most ${most} points each`, "points");
}
