/** Describes series (`server/features/series/operations.ts`). */

import {
  seriesNameBytesMax,
  seriesNumberMax,
  seriesValuesMax,
} from "../../state/commands/series.ts";
import { defaultLimits } from "../../limits.ts";
import { seriesPointsDefault, seriesPointsMax, seriesReadMax } from "../../store/series.ts";
import {
  answer,
  mismatch,
  once,
  query,
  readingHeaders,
  readingParameters,
  refusals,
  revisionHeader,
  type Described,
  type Paths,
} from "./parts.ts";
import { flag, indexSchema, object, textSchema } from "./schemas.ts";

const name = { type: "string", minLength: 1, maxLength: seriesNameBytesMax } as const;
const number = { type: "number", minimum: -seriesNumberMax, maximum: seriesNumberMax } as const;
const time = { ...indexSchema, description: "Milliseconds since 1970." } as const;
const bucketFields = {
  count: { type: "integer", minimum: 0, description: "Number of values." },
  min: number,
  max: number,
  sum: { type: "number" },
  squares: { type: "number", description: "The sum of the squares of the values." },
} as const;

const value = {
  ...object(
    {
      name,
      time: {
        oneOf: [time, textSchema],
        description:
          "Milliseconds since 1970, or text such as `-5m` or `2026-01-31T12:00Z`. Default: now.",
      },
      count: {
        ...flag,
        description: "The series counts events, so a time without values is zero. Default: false.",
      },
      value: number,
      bucket: object(bucketFields),
    },
    { optional: ["time", "count", "value", "bucket"] },
  ),
  description: "It has either a `value`, or a `bucket` of values that were summed up before.",
} as const;

const values = object({ values: { type: "array", items: value, maxItems: seriesValuesMax } });

const lines =
  "One value in a line: `NAME VALUE`, `NAME TIME VALUE` or `NAME TIME SUM SQUARES MIN MAX COUNT`, " +
  "with times in seconds since 1970. `*` before a name: the series counts events.";

const found = object({
  from: { ...time, description: "Where the first bucket begins, in milliseconds since 1970." },
  to: { ...time, description: "Where the last bucket ends, in milliseconds since 1970." },
  step: {
    ...textSchema,
    description: "The time of a bucket, such as `1m`. The first and the last may be shorter.",
  },
  series: {
    type: "object",
    description: "The buckets by the names of the series. Null if there is no such series.",
    additionalProperties: {
      oneOf: [{ type: "array", items: object({ time, ...bucketFields }) }, { type: "null" }],
    },
  },
  events: { type: "array", items: name, description: "The series that count events." },
});
const names = object(
  { names: { type: "array", items: name }, cursor: textSchema },
  { optional: ["cursor"] },
);

const prefix = query("prefix", textSchema, "All series whose names begin with it.");
const moment = { ...textSchema, examples: ["-1h", "now", "2026-01-31T12:00Z", "1735689600000"] };

const get: Described = {
  operationId: "series",
  summary: "Reads series",
  description:
    "The answer comes from the finest level of buckets that reaches back to `from`. Buckets are joined until " +
    "there are at most `points`.",
  parameters: [
    query("name", name, `A series. Can be repeated, at most ${seriesReadMax} times.`),
    prefix,
    query("from", moment, "Default: `-1h`, an hour ago."),
    query("to", moment, "The end, which is not included. Default: `now`."),
    query(
      "points",
      { type: "integer", minimum: 1, maximum: seriesPointsMax, default: seriesPointsDefault },
      "Maximum number of buckets for each series.",
    ),
    query("names", flag, "Returns only the names of the series that begin with `prefix`."),
    query(
      "limit",
      { type: "integer", minimum: 1, maximum: defaultLimits.listRowsMax },
      "With `names`: maximum number of names.",
    ),
    query("cursor", textSchema, "With `names`: the `cursor` of the page before."),
    ...readingParameters,
  ],
  responses: {
    200: answer("The series, or their names.", { oneOf: [found, names] }, readingHeaders),
    ...refusals(),
  },
};

/** From the step of a level to the time for which its buckets are kept. */
const kept = object({
  levels: {
    type: "object",
    description:
      "How long the buckets of each level are kept, by the time of a bucket: `10s`, `5m` and `1h`.",
    additionalProperties: { ...textSchema, examples: ["7d"] },
  },
});

const notYet = [409, "A member runs an older version, which has no series."] as const;

export const seriesPaths: Paths = {
  "/v1/series": {
    get,
    post: {
      operationId: "addToSeries",
      summary: "Adds values to series",
      description: "Adds all values or, if one of them is invalid, none.",
      parameters: [once],
      requestBody: {
        required: true,
        content: {
          "application/json": { schema: values },
          "text/plain": { schema: { ...textSchema, description: lines } },
        },
      },
      responses: {
        200: answer(
          "The values were added.",
          object(
            { added: { type: "integer" }, revision: indexSchema, warning: textSchema },
            { optional: ["warning"] },
          ),
          { "X-KV-Revision": revisionHeader },
        ),
        ...refusals(notYet, [413, `There are more than ${seriesValuesMax} values.`], mismatch, [
          415,
          "The body is neither `application/json` nor `text/plain`.",
        ]),
      },
    },
    delete: {
      operationId: "deleteSeries",
      summary: "Deletes a series, or all series whose names begin with a prefix",
      parameters: [query("name", name, "The series."), prefix],
      responses: {
        200: answer(
          "The series were deleted.",
          object({ deleted: { type: "integer" }, revision: indexSchema }),
          { "X-KV-Revision": revisionHeader },
        ),
        ...refusals(notYet),
      },
    },
  },
  "/v1/series/levels": {
    get: {
      operationId: "seriesLevels",
      summary: "Shows how long the buckets of series are kept",
      parameters: readingParameters,
      responses: { 200: answer("The levels.", kept, readingHeaders), ...refusals() },
    },
    post: {
      operationId: "lengthenSeries",
      summary: "Keeps the buckets of some levels for longer",
      description: "The other levels do not change. A level cannot be shortened.",
      requestBody: { required: true, content: { "application/json": { schema: kept } } },
      responses: {
        200: answer("The levels are lengthened.", object({ revision: indexSchema }), {
          "X-KV-Revision": revisionHeader,
        }),
        ...refusals(notYet, [415, "The body is not `application/json`."]),
      },
    },
  },
};
