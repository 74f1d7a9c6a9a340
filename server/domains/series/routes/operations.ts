/** `/v1/series`: values over time, summed up (`replica-series.ts`). `commands.ts` has the command `series`. */

import * as v from "valibot";
import type { RequestHead } from "../../../api/http/answer.ts";
import { writtenKind } from "../../../api/operations/answer-kinds.ts";
import { operation } from "../../../api/operations/command.ts";
import { booleanField, lengthField } from "../../../api/operations/common-fields.ts";
import { declaresJson } from "../../../api/operations/input.ts";
import { limitField, listedPartOf, pageFields } from "../../../api/operations/listing-fields.ts";
import {
  readOptionsIn,
  recencyFields,
  recentAnswer,
  recentKind,
} from "../../../api/operations/read-fields.ts";
import {
  byKeyInBody,
  type AllShards,
  type ShardConcern,
} from "../../../api/operations/shard-concern.ts";
import { cursorIf } from "../../../api/query.ts";
import { mergedItems } from "../../../api/shards/merged-page.ts";
import { allField, unclearDeletion } from "../../../api/operations/whole-deletion.ts";
import { defaultLimits } from "../../../limits.ts";
import { seriesValuesMax, type SeriesLevel } from "../state/series-command.ts";
import { badRequest, type Failure } from "../../../store/failure.ts";
import {
  documented,
  natural,
  optionalField,
  parsedBy,
  withTraits,
  type ValuesOf,
} from "../../../store/field.ts";
import { parseRequestJson } from "../../../store/format/request-json.ts";
import { stepText } from "../../../store/format/duration.ts";
import { parseTimePoint, timePointForm, timePointText } from "../../../store/format/time-point.ts";
import {
  seriesPointsDefault,
  seriesPointsMax,
  seriesReadMax,
  type SeriesAnswer,
  type SeriesPort,
} from "../store/series-port.ts";
import {
  foundSeriesSchema,
  seriesLevelsSchema,
  seriesNameField,
  seriesNamesSchema,
  seriesValuesBody,
} from "./schemas.ts";
import {
  lineOrder,
  seriesLevelsIn,
  seriesValuesInJson,
  seriesValuesInText,
} from "./series-body.ts";

const prefixField = optionalField(v.string(), "All series whose names begin with it.");

export const timePointField = withTraits(parsedBy(v.string(), parseTimePoint, timePointForm), {
  label: "TIME",
  toWire: timePointText,
  jsonSchema: { type: "string", examples: ["-1h", "now", "2026-01-31T12:00Z", "1735689600000"] },
});

/** A request with both, or with neither, is invalid. */
function bySeries(name: string | undefined, prefix: string | undefined): ShardConcern {
  if (name !== undefined) return { key: name };
  return prefix === undefined ? "any" : { selection: { prefix } };
}

// ------------------------------------------------------------------ values

export const addToSeries = operation({
  id: "addToSeries",
  summary: "Adds values to series",
  description: "Adds all values or, if one of them is invalid, none.",
  route: "POST /v1/series",
  rightKind: "write",
  ownBody: seriesValuesBody,
  shardBy: byKeyInBody((body, { head }) => {
    const values = valuesIn(head, body);
    return values.ok ? values.value[0]?.name : undefined;
  }),
  answer: writtenKind("The values were added.", v.object({ added: natural, revision: natural })),
  errors: {
    413: `There are more than ${seriesValuesMax} values.`,
    415: "The body is neither `application/json` nor `text/plain`.",
  },
  async run({ series }, _, { head, body, once }) {
    const values = valuesIn(head, body);
    if (!values.ok) return values;
    const done = await series.add(values.value, once);
    if (done.ok) return done;
    const isTimeOfLine = hasLines(head) && done.field?.endsWith(".time") === true;
    return isTimeOfLine ? { ...done, detail: `${done.detail}; ${lineOrder}` } : done;
  },
});

const hasLines = ({ headers }: RequestHead): boolean =>
  /^text\/plain\s*(;|$)/i.test(headers.get("content-type") ?? "");

function valuesIn(head: RequestHead, body: Uint8Array) {
  if (hasLines(head)) return seriesValuesInText(new TextDecoder().decode(body));
  if (!declaresJson(head)) return neitherForm;
  const json = parseRequestJson(body);
  return json.ok ? seriesValuesInJson(json.value) : json;
}

const neitherForm: Failure = {
  ok: false,
  code: "unsupported_media_type",
  detail:
    "the body is declared neither as JSON nor as lines; send `Content-Type: application/json` or `text/plain`",
  field: "content-type",
};

const readingFields = {
  name: documented(
    v.optional(withTraits(v.array(seriesNameField), { isRepeated: true }), []),
    `A series. Can be repeated, at most ${seriesReadMax} times.`,
  ),
  prefix: prefixField,
  from: optionalField(timePointField, "Default: `-1h`, an hour ago."),
  to: optionalField(timePointField, "The end, which is not included. Default: `now`."),
  points: optionalField(
    lengthField(seriesPointsMax),
    `Maximum number of buckets for each series. Default: ${seriesPointsDefault}.`,
  ),
  names: optionalField(
    booleanField,
    "Returns only the names of the series that begin with `prefix`.",
  ),
  limit: optionalField(limitField, "With `names`: maximum number of names."),
  cursor: documented(pageFields.cursor, "With `names`: the `cursor` of the page before."),
  ...recencyFields,
};

type Reading = ValuesOf<typeof readingFields>;

/** Each shard has its own levels, so their buckets may differ. */
const bucketsOfShards = ({ keyspace, layout }: AllShards): Failure => ({
  ok: false,
  code: "cross_shard",
  detail: `series with this prefix can be on all shards; list them with \`names\` and read each by its name, or ask each of /keyspaces/${keyspace}/shards/0 to ${layout.shards - 1}`,
  field: "prefix",
});

export const readSeries = operation({
  id: "series",
  summary: "Reads series",
  description:
    "The answer comes from the finest level of buckets that reaches back to `from`. Buckets are joined until " +
    "there are at most `points`.",
  route: "GET /v1/series",
  query: readingFields,
  shardBy: ({ name: [name], prefix, names }) =>
    names === undefined ? bySeries(name, prefix) : { selection: { prefix: prefix ?? "" } },
  async overShards(shards, asked, call) {
    if (asked.names !== true) return bucketsOfShards(shards);
    const limit = asked.limit ?? defaultLimits.listRowsDefault;
    return mergedItems("names", (name: string) => name)(shards, { ...asked, limit }, call);
  },
  answer: recentKind(
    "The series, or their names.",
    v.union([foundSeriesSchema, seriesNamesSchema]),
  ),
  async run({ series }, asked) {
    if (asked.name.length > 0 && asked.prefix !== undefined) {
      return badRequest("`name` and `prefix` are both given; give one of them", "prefix");
    }
    return asked.names ? readNames(series, asked) : readBuckets(series, asked);
  },
});

async function readBuckets(series: SeriesPort, asked: Reading) {
  const { name: names, prefix = "", from, to, points } = asked;
  const byName = asked.prefix === undefined && asked.names === undefined;
  // If no series is named, the store reports that.
  const isSelected = !byName || names.length > 0;
  const odd = (["limit", "cursor"] as const).find((name) => asked[name] !== undefined);
  if (odd !== undefined && isSelected) {
    return badRequest(`\`${odd}\` needs \`names\`; add it, or use \`points\``, "names");
  }
  const options = readOptionsIn(asked);
  const selection = byName ? { names } : { prefix };
  const found = await series.read({ ...options, ...selection, from, to, points });
  return found.ok ? recentAnswer(seriesJson(found), found, options) : found;
}

async function readNames(series: SeriesPort, asked: Reading) {
  const odd = (["from", "to", "points"] as const).find((name) => asked[name] !== undefined);
  if (odd !== undefined)
    return badRequest(`\`${odd}\` has no effect with \`names\`; remove it`, odd);
  const part = listedPartOf({ ...asked, limit: asked.limit ?? defaultLimits.listRowsDefault });
  if (!part.ok) return part;
  const options = readOptionsIn(asked);
  const found = await series.names({ ...options, ...part });
  if (!found.ok) return found;
  const { names, more } = found;
  return recentAnswer({ names, ...cursorIf(more ? (names.at(-1) ?? null) : null) }, found, options);
}

const deletionQuery = {
  name: optionalField(seriesNameField, "The series."),
  prefix: prefixField,
  all: allField,
};

function unclear({ name, prefix, all }: ValuesOf<typeof deletionQuery>): Failure | null {
  if ((name === undefined) === (prefix === undefined) && all !== true)
    return badRequest("say which series to delete: give either `name` or `prefix`", "name");
  // The store rejects an empty name.
  if (name === "") return null;
  return unclearDeletion({ all, prefix: name ?? prefix }, "`name` or `prefix`");
}

export const deleteSeries = operation({
  id: "deleteSeries",
  summary: "Deletes a series, or all series whose names begin with a prefix",
  route: "DELETE /v1/series",
  query: deletionQuery,
  shardBy: (values) => unclear(values) ?? bySeries(values.name, values.all ? "" : values.prefix),
  ignoresKey: true,
  answer: writtenKind(
    "The series were deleted.",
    v.object({ deleted: natural, revision: natural }),
  ),
  run: async ({ series }, values) =>
    unclear(values) ??
    series.remove(
      values.name === undefined ? { prefix: values.prefix ?? "" } : { name: values.name },
    ),
});

// ------------------------------------------------------------------ levels

export const showSeriesLevels = operation({
  id: "seriesLevels",
  summary: "Shows how long the buckets of series are kept",
  route: "GET /v1/series/levels",
  query: recencyFields,
  shardBy: () => "all",
  answer: recentKind("The levels.", seriesLevelsSchema),
  async run({ series }, asked) {
    const options = readOptionsIn(asked);
    const found = await series.levels(options);
    return found.ok ? recentAnswer(levelsJson(found.levels), found, options) : found;
  },
});

const levelsField = withTraits(v.custom<readonly SeriesLevel[]>(Array.isArray), {
  inBody: { properties: seriesLevelsSchema.entries, read: seriesLevelsIn, write: levelsJson },
});

export const lengthenSeries = operation({
  id: "lengthenSeries",
  summary: "Keeps the buckets of some levels for longer",
  description: "The other levels do not change. A level cannot be shortened.",
  route: "POST /v1/series/levels",
  rightKind: "admin",
  body: { component: "SeriesLevels", fields: { levels: levelsField } },
  shardBy: () => "all",
  ignoresKey: true,
  answer: writtenKind("The levels are lengthened.", v.object({ revision: natural })),
  run: ({ series }, { levels }) => series.lengthen(levels),
});

/** Times are in milliseconds since 1970. */
function seriesJson(answer: Extract<SeriesAnswer, { readonly ok: true }>): object {
  return {
    from: answer.fromMs,
    to: answer.toMs,
    step: stepText(answer.stepMs),
    series: Object.fromEntries(answer.series),
    events: answer.events,
  };
}

/** How long the buckets of each level are kept, by the time of a bucket: `{"levels": {"10s": "1d", …}}`. */
function levelsJson(levels: readonly SeriesLevel[]) {
  return {
    levels: Object.fromEntries(
      levels.map(({ stepMs, keptMs }) => [stepText(stepMs), stepText(keptMs)]),
    ),
  };
}
