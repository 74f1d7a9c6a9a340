/**
 * `/v1/series`: values over time, summed up.
 *
 *     POST                                       adds values, as JSON or as lines (`series-body.ts`)
 *     GET ?name=A&name=B&from=-1h&points=60      the buckets of these series
 *     GET ?prefix=cpu/&from=-7d                  the buckets of all series whose names begin with it
 *     GET ?prefix=cpu/&names                     only the names
 *     DELETE ?name=A, DELETE ?prefix=cpu/        deletes series
 *
 * `/v1/series/levels`: how long the buckets are kept.
 *
 *     GET                                        the levels
 *     POST {"levels": {"10s": "7d"}}             keeps a level for longer
 */

import { queryOf } from "../../store/format/key-path.ts";
import { parseJson } from "../../store/format/json-fields.ts";
import { levelsJson, seriesJson } from "../../store/format/series-json.ts";
import { parseTimePoint, timePointForm } from "../../store/format/time-point.ts";
import type { HttpAnswer } from "../../api/http/answer.ts";
import { methodNotAllowed, problemAnswer } from "../../api/http/problem.ts";
import {
  lineOrder,
  seriesLevelsInJson,
  seriesValuesInJson,
  seriesValuesInText,
} from "./series-body.ts";
import { badRequest, invalidValue, type Failure, type Result } from "../../store/failure.ts";
import type { SeriesPort, SeriesReading } from "../../store/series.ts";
import { seriesPointsDefault, seriesPointsMax } from "../../store/series.ts";
import type { Store } from "../../store/store.ts";
import { readHeaders } from "../../api/headers.ts";
import { bareIn, jsonAnswer, jsonIn, writeIn, type JsonCall } from "../../api/json-request.ts";
import {
  afterOf,
  cursorIf,
  parseCount,
  parseFlag,
  parseQuery,
  readOptionsOf,
  readParameters,
  type Parameters,
} from "../../api/query.ts";
import { defaultLimits } from "../../limits.ts";

const asWrite = { write: true };
const pointParameters = ["from", "to", "points"];
const nameParameters = ["names", "limit", "cursor"];

export async function answerSeries(call: JsonCall, { series }: Store): Promise<HttpAnswer> {
  switch (call.head.method) {
    case "POST":
      return add(call, series);
    case "DELETE":
      return remove(call, series);
    case "GET":
    case "HEAD":
      return read(call, series);
    default:
      return methodNotAllowed(call.head.method, "GET, HEAD, POST, DELETE");
  }
}

export async function answerSeriesLevels(call: JsonCall, { series }: Store): Promise<HttpAnswer> {
  switch (call.head.method) {
    case "POST":
      return lengthen(call, series);
    case "GET":
    case "HEAD":
      return showLevels(call, series);
    default:
      return methodNotAllowed(call.head.method, "GET, HEAD, POST");
  }
}

async function showLevels({ target }: JsonCall, series: SeriesPort): Promise<HttpAnswer> {
  const parsed = parseQuery(queryOf(target), readParameters);
  const recency = parsed.ok ? readOptionsOf(parsed.parameters) : parsed;
  if (!recency.ok) return problemAnswer(recency);
  const answer = await series.levels(recency.options);
  if (!answer.ok) return problemAnswer(answer);
  const { levels, revision } = answer;
  const headers = { "X-KV-Revision": String(revision), ...readHeaders(answer, recency.options) };
  return jsonAnswer(200, levelsJson(levels), headers);
}

async function lengthen(call: JsonCall, series: SeriesPort): Promise<HttpAnswer> {
  const write = jsonIn(call);
  const levels = write.ok ? seriesLevelsInJson(write.value) : write;
  if (!levels.ok) return problemAnswer(levels, asWrite);
  const done = await series.lengthen(levels.value);
  if (!done.ok) return problemAnswer(done, asWrite);
  const { revision } = done;
  return jsonAnswer(200, { revision }, { "X-KV-Revision": String(revision) });
}

async function add(call: JsonCall, series: SeriesPort): Promise<HttpAnswer> {
  const write = writeIn(call);
  const values = write.ok ? valuesIn(call, write.bytes) : write;
  if (!write.ok || !values.ok) return problemAnswer(values as Failure, asWrite);
  const done = await series.add(values.value, write.idempotency);
  if (!done.ok) {
    const isTimeOfLine = hasLines(call) && done.field?.endsWith(".time") === true;
    const detail = isTimeOfLine ? `${done.detail}; ${lineOrder}` : done.detail;
    return problemAnswer({ ...done, detail }, asWrite);
  }
  const { added, revision } = done;
  const { warning } = values;
  return jsonAnswer(200, { added, revision, warning }, { "X-KV-Revision": String(revision) });
}

const hasLines = ({ head }: JsonCall): boolean =>
  /^text\/plain\s*(;|$)/i.test(head.headers.get("content-type") ?? "");

function valuesIn(call: JsonCall, bytes: Uint8Array) {
  if (hasLines(call)) return seriesValuesInText(new TextDecoder().decode(bytes));
  const type = call.head.headers.get("content-type") ?? "";
  if (!/^application\/json\s*(;|$)/i.test(type)) return neitherForm;
  const json = parseJson(bytes);
  return json.ok ? seriesValuesInJson(json.value) : json;
}

const neitherForm: Failure = {
  ok: false,
  code: "unsupported_media_type",
  detail:
    "the body is declared neither as JSON nor as lines; send `Content-Type: application/json` or `text/plain`",
  field: "content-type",
};

async function remove(call: JsonCall, series: SeriesPort): Promise<HttpAnswer> {
  const write = bareIn(call, ["name", "prefix"]);
  if (!write.ok) return problemAnswer(write, asWrite);
  const [name, prefix] = [write.parameters.get("name"), write.parameters.get("prefix")];
  if ((name === undefined) === (prefix === undefined)) {
    const detail = "say which series to delete: give either `name` or `prefix`";
    return problemAnswer(badRequest(detail, "name"), asWrite);
  }
  const done = await series.remove(name === undefined ? { prefix: prefix ?? "" } : { name });
  if (!done.ok) return problemAnswer(done, asWrite);
  const { deleted, revision } = done;
  return jsonAnswer(200, { deleted, revision }, { "X-KV-Revision": String(revision) });
}

async function read({ target }: JsonCall, series: SeriesPort): Promise<HttpAnswer> {
  const asked = readingIn(queryOf(target));
  if (!asked.ok) return problemAnswer(asked);
  const { reading, parameters } = asked;
  const onlyNames = parseFlag(parameters, "names");
  if (!onlyNames.ok) return problemAnswer(onlyNames);
  if (onlyNames.flag) return list(asked, series);
  const odd = ["limit", "cursor"].find((name) => parameters.has(name));
  if (odd !== undefined && reading.names?.length !== 0) {
    return problemAnswer(
      badRequest(`\`${odd}\` needs \`names\`; add it, or use \`points\``, "names"),
    );
  }
  const answer = await series.read(reading);
  if (!answer.ok) return problemAnswer(answer);
  const headers = { "X-KV-Revision": String(answer.revision), ...readHeaders(answer, reading) };
  return jsonAnswer(200, seriesJson(answer), headers);
}

async function list(
  { reading, parameters, limit }: Asked,
  series: SeriesPort,
): Promise<HttpAnswer> {
  const odd = ["name", ...pointParameters].find((name) => parameters.has(name));
  if (odd !== undefined || reading.names !== undefined) {
    const detail = `\`${odd ?? "name"}\` has no effect with \`names\`; remove it`;
    return problemAnswer(badRequest(detail, odd ?? "name"));
  }
  const cursor = afterOf(parameters);
  if (!cursor.ok) return problemAnswer(cursor);
  const { prefix = "" } = reading;
  const part = { ...reading, prefix, after: cursor.after, limit };
  const answer = await series.names(part);
  if (!answer.ok) return problemAnswer(answer);
  const { names, more, revision } = answer;
  const headers = { "X-KV-Revision": String(revision), ...readHeaders(answer, reading) };
  return jsonAnswer(200, { names, ...cursorIf(more ? (names.at(-1) ?? null) : null) }, headers);
}

interface Asked {
  readonly reading: SeriesReading;
  readonly parameters: Parameters;
  /** Maximum number of names. */
  readonly limit: number;
}

/** Unlike the other parameters, `name` can be given more than once. */
function readingIn(query: string): Result<Asked> {
  const isName = (pair: string): boolean => /^name(=|$)/.test(pair);
  const pairs = query.split("&");
  const names: string[] = [];
  for (const pair of pairs.filter(isName)) {
    const parsed = parseQuery(pair, ["name"]);
    if (!parsed.ok) return parsed;
    names.push(parsed.parameters.get("name") ?? "");
  }
  const others = pairs.filter((pair) => !isName(pair)).join("&");
  const known = ["prefix", ...pointParameters, ...nameParameters, ...readParameters];
  const parsed = parseQuery(others, known);
  if (!parsed.ok) return parsed;
  const { parameters } = parsed;
  const prefix = parameters.get("prefix");
  if (names.length > 0 && prefix !== undefined) {
    return badRequest("`name` and `prefix` are both given; give one of them", "prefix");
  }
  const { listRowsMax: max, listRowsDefault: otherwise } = defaultLimits;
  const limit = parseCount(parameters, "limit", { max, otherwise });
  if (!limit.ok) return limit;
  const recency = readOptionsOf(parameters);
  if (!recency.ok) return recency;
  const from = timeIn(parameters, "from");
  if (!from.ok) return from;
  const to = timeIn(parameters, "to");
  if (!to.ok) return to;
  const count = { max: seriesPointsMax, otherwise: seriesPointsDefault };
  const points = parseCount(parameters, "points", count);
  if (!points.ok) return points;
  const selection =
    prefix === undefined && !parameters.has("names") ? { names } : { prefix: prefix ?? "" };
  const range = { ...from.time, ...to.time, points: points.count };
  return {
    ok: true,
    parameters,
    limit: limit.count,
    reading: { ...recency.options, ...selection, ...range },
  };
}

function timeIn<Name extends "from" | "to">(
  parameters: Parameters,
  name: Name,
): Result<{ readonly time: { readonly [Key in Name]?: number } }> {
  const text = parameters.get(name);
  if (text === undefined) return { ok: true, time: {} };
  const time = parseTimePoint(text);
  if (time === null) return invalidValue(name, text, timePointForm);
  return { ok: true, time: { [name]: time } as { readonly [Key in Name]: number } };
}
