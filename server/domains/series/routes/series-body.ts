/**
 * Values for series in the body of a request. JSON has a value, or a bucket of values that were summed up before:
 *
 *     {"values": [{"name": "cpu/web1", "value": 0.72}, {"name": "visits", "value": 1, "count": true}]}
 *     {"values": [{"name": "cpu/web1", "time": 1735689600000,
 *                  "bucket": {"count": 60, "min": 0.2, "max": 0.95, "sum": 36.6, "squares": 24.1}}]}
 *
 * In plain text, each line has a value in the form of istatd. Times are in seconds since 1970, and a `*` before the
 * name means that the series counts events:
 *
 *     cpu/web1 0.72
 *     *visits 1735689600 1
 *     cpu/web1 1735689600 36.6 24.1 0.2 0.95 60        time, sum, squares, smallest, greatest, count
 */

import {
  bucketOf,
  seriesValuesMax,
  type Bucket,
  type SeriesLevel,
  type SeriesValue,
} from "../state/series-command.ts";
import { Fields, reading } from "../../../store/format/json-fields.ts";
import { isLikeSeconds, parseTimePoint, timePointForm } from "../../../store/format/time-point.ts";
import { levels } from "../state/series-levels.ts";
import { badRequest, invalidValue, type Failure, type Result } from "../../../store/failure.ts";
import { stepText } from "../../../store/format/duration.ts";

type SeriesValues = Result<{ readonly value: readonly SeriesValue[] }>;

export const seriesValuesInJson = (json: unknown): SeriesValues =>
  reading(() => {
    const fields = new Fields(json, "");
    const values = fields.list("values", seriesValuesMax).map(valueOf);
    fields.end();
    return values;
  });

/** Reads a change of levels, such as `{"levels": {"10s": "7d"}}`. */
export function seriesLevelsIn(fields: Fields, name: string): SeriesLevel[] {
  const times = fields.object(name);
  const asked = levels.flatMap(({ stepMs }) => {
    const keptMs = times.duration(stepText(stepMs));
    return keptMs === undefined ? [] : [{ stepMs, keptMs }];
  });
  times.end();
  return asked;
}

function valueOf(json: unknown, at: number): SeriesValue {
  const fields = new Fields(json, `values[${at}]`);
  const name = fields.text("name");
  const isCount = fields.boolean("count", false);
  const timeMs = fields.has("time") ? timeIn(fields, "time") : null;
  const bucket = fields.has("bucket")
    ? bucketIn(fields.object("bucket"))
    : bucketOf(numberIn(fields, "value"));
  fields.end();
  return { name, timeMs, isCount, bucket };
}

function bucketIn(fields: Fields): Bucket {
  const bucket = {
    count: numberIn(fields, "count"),
    min: numberIn(fields, "min"),
    max: numberIn(fields, "max"),
    sum: numberIn(fields, "sum"),
    squares: numberIn(fields, "squares"),
  };
  fields.end();
  return bucket;
}

function timeIn(fields: Fields, name: string): number {
  const value = fields.get(name);
  const time = typeof value === "string" ? parseTimePoint(value) : value;
  // A number that is not positive is a mistake, and not a relative time.
  const isTime = typeof time === "number" && (time > 0 || typeof value === "string");
  return isTime ? time : fields.wrong(name, timePointForm);
}

function numberIn(fields: Fields, name: string): number {
  const value = fields.get(name);
  return typeof value === "number" ? value : fields.wrong(name, "a number");
}

const numberForm = /^[+-]?(?:\d+\.?\d*|\.\d+)(?:e[+-]?\d+)?$/i;
const lineForm = "NAME VALUE, NAME TIME VALUE or NAME TIME SUM SQUARES MIN MAX COUNT";

/** Graphite has the time after the value. */
export const lineOrder =
  "a line is NAME TIME VALUE: first the time, in seconds since 1970, then the value";

export function seriesValuesInText(text: string): SeriesValues {
  const values: SeriesValue[] = [];
  for (const [at, line] of text.split("\n").entries()) {
    const words = line.trim().split(/\s+/);
    if (words[0] === "") continue;
    const value = valueInLine(words, at + 1);
    if ("ok" in value) return value;
    values.push(value);
    if (words.length === 3 && mayBeExchanged(value)) {
      const detail = `the value in line ${at + 1} looks like a time; ${lineOrder}; send such a value as JSON`;
      return badRequest(detail, `line ${at + 1}`);
    }
  }
  return { ok: true, value: values };
}

/** Graphite's time is the present, so it is later than a value that also passes for a time. */
const mayBeExchanged = ({ timeMs, bucket: { sum } }: SeriesValue): boolean =>
  isLikeSeconds(sum) && sum * 1_000 > (timeMs ?? Infinity);

function valueInLine(
  [word = "", ...words]: readonly string[],
  line: number,
): SeriesValue | Failure {
  const field = `line ${line}`;
  const wrong = words.find((each) => !numberForm.test(each));
  if (wrong !== undefined) return invalidValue(field, wrong, "numbers after the name");
  const isCount = word.startsWith("*");
  const name = isCount ? word.slice(1) : word;
  const numbers = words.map(Number);
  const [first = 0, second = 0, squares = 0, min = 0, max = 0, count = 0] = numbers;
  const timeMs = Math.round(first * 1_000);
  if (numbers.length > 1 && timeMs <= 0) {
    return invalidValue(field, words[0], "seconds since 1970 as the time, before the value");
  }
  switch (numbers.length) {
    case 1:
      return { name, timeMs: null, isCount, bucket: bucketOf(first) };
    case 2:
      return { name, timeMs, isCount, bucket: bucketOf(second) };
    case 6:
      return { name, timeMs, isCount, bucket: { count, min, max, sum: second, squares } };
    default:
      return badRequest(`${field} has ${numbers.length} numbers; use ${lineForm}`, field);
  }
}
