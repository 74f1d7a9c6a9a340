/** The JSON of series. `series-body.ts` reads the values of a request, because its errors name the wrong element. */

import * as v from "valibot";
import { revisedFields } from "../../../api/operations/listing-fields.ts";
import { seriesNameBytesMax, seriesNumberMax, seriesValuesMax } from "../state/series-command.ts";
import {
  documented,
  namedObject,
  natural,
  optionalField,
  withTraits,
} from "../../../store/field.ts";

/** `checks.ts` checks a name, for all ways to the store. */
export const seriesNameField = withTraits(v.string(), {
  jsonSchema: { type: "string", minLength: 1, maxLength: seriesNameBytesMax },
});

const number = v.pipe(v.number(), v.minValue(-seriesNumberMax), v.maxValue(seriesNumberMax));
const integer = v.pipe(v.number(), v.integer());
const aboutSquares = "The sum of the squares of the values.";

const bucket = v.object({
  count: documented(integer, "Number of values."),
  min: number,
  max: number,
  sum: v.number(),
  squares: documented(v.number(), aboutSquares),
});

const value = v.object({
  name: seriesNameField,
  time: optionalField(
    v.union([natural, v.string()]),
    "Milliseconds since 1970, or text such as `-5m` or `2026-01-31T12:00Z`. Default: now.",
  ),
  count: optionalField(
    v.boolean(),
    "The series counts events, so a time without values is zero. Default: false.",
  ),
  value: v.optional(number),
  bucket: v.optional(bucket),
});

/** The body with values. Text is no declared type, because a generator of clients warns about it. */
export const seriesValuesBody = {
  description:
    "The body may also be `text/plain`, with one value in a line: `NAME VALUE`, `NAME TIME VALUE` or " +
    "`NAME TIME SUM SQUARES MIN MAX COUNT`, with times in seconds since 1970. `*` before a name: the series counts events.",
  types: {
    "application/json": v.object({
      values: documented(
        v.pipe(v.array(value), v.maxLength(seriesValuesMax)),
        "Each has either a `value`, or a `bucket` of values that were summed up before.",
      ),
    }),
  },
  isRequired: true,
};

const point = v.object({
  time: documented(integer, "Milliseconds since 1970."),
  ...bucket.entries,
  squares: documented(v.nullable(v.number()), `${aboutSquares} Null if it is too large.`),
});

export const foundSeriesSchema = v.object({
  from: documented(integer, "Where the first bucket begins, in milliseconds since 1970."),
  to: documented(integer, "Where the last bucket ends, in milliseconds since 1970."),
  step: documented(
    v.string(),
    "The time of a bucket, such as `1m`. The first and the last may be shorter.",
  ),
  series: documented(
    v.record(v.string(), v.nullable(v.array(point))),
    "The buckets by the names of the series. Null if there is no such series.",
  ),
  events: documented(v.array(seriesNameField), "The series that count events."),
});

export const seriesNamesSchema = v.object({
  names: v.array(seriesNameField),
  cursor: v.optional(v.string()),
  revisions: revisedFields.revisions,
});

export const seriesLevelsSchema = namedObject("SeriesLevels", {
  levels: documented(
    v.record(v.string(), v.string()),
    "How long the buckets of each level are kept, such as `7d`, by the time of a bucket: `10s`, `5m` and `1h`.",
  ),
});
