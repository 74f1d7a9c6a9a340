/**
 * Query parameters. Each route names the parameters that it takes, and rejects all others: a misspelled
 * parameter that is ignored would change what the request does.
 */

import { Buffer } from "node:buffer";
import type { RequestHead } from "./http/answer.ts";
import type { ReadLevel, ReadOptions, RowSelection } from "../store/options.ts";
import { type Result, badRequest, invalidValue, shownName } from "../store/failure.ts";
import { textIfUtf8 } from "../store/format/json-row.ts";
import { durationForm, parseDuration } from "../store/format/duration.ts";
import { defaultLimits } from "../limits.ts";
import { revisionOfText } from "../state/commands/integer.ts";
import { keyBytesMax } from "../state/commands/row.ts";
import { compareKeys } from "../state/commands/key-range.ts";

export type Parameters = ReadonlyMap<string, string>;

const none: Parameters = new Map();

/** Returns undefined if an escape is invalid. In queries, unlike in paths, `+` means a space. */
function decode(text: string): string | undefined {
  try {
    return decodeURIComponent(text.replaceAll("+", " "));
  } catch {
    return undefined;
  }
}

/**
 * Parses `query`, without its question mark. `names` are the parameters that the route takes once. One more parameter,
 * `listName`, may be given several times, and `list` has its values.
 */
export function parseQuery(
  query: string,
  names: readonly string[],
  listName?: string,
): Result<{ readonly parameters: Parameters; readonly list?: readonly string[] }> {
  if (query === "") return { ok: true, parameters: none };
  const parameters = new Map<string, string>();
  const list: string[] = [];
  for (const pair of query.split("&")) {
    if (pair === "") continue;
    const equals = pair.indexOf("=");
    const name = decode(equals < 0 ? pair : pair.slice(0, equals));
    const value = equals < 0 ? "" : decode(pair.slice(equals + 1));
    if (name === undefined) {
      return badRequest("the name of a parameter has an invalid escape; write `%` as %25");
    }
    if (!names.includes(name) && name !== listName) return unknownParameter(shownName(name), names);
    if (value === undefined) {
      return badRequest(`the value of \`${name}\` has an invalid escape; write \`%\` as %25`, name);
    }
    if (parameters.has(name)) return badRequest(`\`${name}\` is given twice; give it once`, name);
    if (name === listName) list.push(value);
    else parameters.set(name, value);
  }
  return listName === undefined ? { ok: true, parameters } : { ok: true, parameters, list };
}

function unknownParameter(name: string, names: readonly string[]) {
  const advice = names.length === 0 ? "this request takes none" : `use ${names.join(", ")}`;
  return badRequest(`there is no parameter \`${name}\` here; ${advice}`, name);
}

// ------------------------------------------------------------------ how recent a read must be

export const readParameters = ["level", "min_revision", "max_stale", "timeout"] as const;

/** `max_stale` without a `level` asks for a local read. */
export function readOptionsOf(
  parameters: Parameters,
): Result<{ readonly options: ReadOptions & { readonly level: ReadLevel } }> {
  const given = parseLevel(parameters);
  if (!given.ok) return given;
  const maxStale = parseTime(parameters, "max_stale");
  if (!maxStale.ok) return maxStale;
  const timeout = parseTime(parameters, "timeout", defaultLimits.recencyWaitMsMax);
  if (!timeout.ok) return timeout;
  const minimum = parseRevision(parameters, "min_revision");
  if (!minimum.ok) return minimum;
  const isLocal = maxStale.ms !== undefined && !parameters.has("level");
  const options = {
    level: isLocal ? ("local" as const) : given.level,
    ...(maxStale.ms === undefined ? {} : { maxStaleMs: maxStale.ms }),
    ...(timeout.ms === undefined ? {} : { timeoutMs: timeout.ms }),
    ...(minimum.revision === undefined ? {} : { minRevision: minimum.revision }),
  };
  return { ok: true, options };
}

/** `lease` asks for less than a linearizable read promises, and gets one. */
function parseLevel(parameters: Parameters): Result<{ readonly level: ReadLevel }> {
  const level = parameters.get("level") ?? "linearizable";
  if (level === "local") return { ok: true, level };
  if (level === "linearizable" || level === "lease") return { ok: true, level: "linearizable" };
  return invalidValue("level", level, "linearizable, lease or local");
}

// ------------------------------------------------------------------ which keys

/** The parameters that select keys for a listing, a deletion or a watch. */
export const selectionParameterNames = ["prefix", "start", "end"] as const;

export function selectionOf(parameters: Parameters): Result<{ readonly selection: RowSelection }> {
  const selection: { prefix?: string; start?: string; end?: string } = {};
  for (const name of selectionParameterNames) {
    const text = parameters.get(name);
    if (text === undefined) continue;
    if (text.includes("\0")) {
      return badRequest(`\`${name}\` contains a NUL byte, but no key does; remove it`, name);
    }
    // A range can end directly after the longest key.
    const bytesMax = name === "end" ? keyBytesMax + 1 : keyBytesMax;
    if (Buffer.byteLength(text) > bytesMax) {
      return badRequest(`\`${name}\` is longer than any key; use at most ${bytesMax} bytes`, name);
    }
    selection[name] = text;
  }
  const { start, end } = selection;
  if (start !== undefined && end !== undefined && compareKeys(start, end) > 0) {
    return badRequest("`end` is before `start`; exchange them", "end");
  }
  return { ok: true, selection };
}

/**
 * A cursor is the last key, prefix or name of a page, encoded. It needs no state on the node, so it stays valid when
 * rows are deleted, and on other nodes.
 */
export const cursorAfter = (last: string): string => Buffer.from(last).toString("base64url");

export function afterOf(parameters: Parameters): Result<{ readonly after: string | null }> {
  const cursor = parameters.get("cursor");
  if (cursor === undefined) return { ok: true, after: null };
  const after = textIfUtf8(Buffer.from(cursor, "base64url"));
  if (after === undefined || after === "" || cursorAfter(after) !== cursor) {
    return badRequest("the `cursor` is invalid; use the `cursor` of the page before", "cursor");
  }
  if (after.startsWith(parameters.get("prefix") ?? "")) return { ok: true, after };
  return badRequest(
    "the `cursor` belongs to another `prefix`; use both from one listing",
    "cursor",
  );
}

/** The `cursor` of an answer if the list continues after `last`. */
export const cursorIf = (last: string | null): { readonly cursor?: string } =>
  last === null ? {} : { cursor: cursorAfter(last) };

// ------------------------------------------------------------------ how long a key lives

/** `?ttl=` or `X-TTL`. */
export function parseTtl(
  { headers }: RequestHead,
  parameters: Parameters,
): Result<{ readonly ttlMs: number | undefined }> {
  const [parameter, header] = [parameters.get("ttl"), headers.get("x-ttl")];
  if (parameter !== undefined && header !== null) {
    return badRequest("there is a TTL in `ttl` and in `X-TTL`; give one of them", "ttl");
  }
  const text = parameter ?? header;
  if (text === null) return { ok: true, ttlMs: undefined };
  const ttlMs = parseDuration(text);
  if (ttlMs !== null) return { ok: true, ttlMs };
  return invalidValue(parameter === undefined ? "x-ttl" : "ttl", text, durationForm);
}

/** `?lease=` or `X-Lease`. */
export function parseLease(
  { headers }: RequestHead,
  parameters: Parameters,
): Result<{ readonly lease: number | undefined }> {
  const [parameter, header] = [parameters.get("lease"), headers.get("x-lease")];
  if (parameter !== undefined && header !== null) {
    return badRequest("there is a lease in `lease` and in `X-Lease`; give one of them", "lease");
  }
  const text = parameter ?? header;
  if (text === null) return { ok: true, lease: undefined };
  const lease = /^[1-9]\d{0,15}$/.test(text) ? Number(text) : NaN;
  if (Number.isSafeInteger(lease)) return { ok: true, lease };
  const name = parameter === undefined ? "x-lease" : "lease";
  return invalidValue(name, text, "the `id` that POST /v1/leases has returned");
}

// ------------------------------------------------------------------ values of one kind

/** `?name` or `?name=true`, and `?name=false`. */
export function parseFlag(
  parameters: Parameters,
  name: string,
): Result<{ readonly flag: boolean }> {
  const value = parameters.get(name);
  if (value === "" || value === "true") return { ok: true, flag: true };
  if (value === undefined || value === "false") return { ok: true, flag: false };
  return invalidValue(name, value, "true or false");
}

/** A number from 1 to `max`. If it is missing, `otherwise`. */
export function parseCount(
  parameters: Parameters,
  name: string,
  { max, otherwise }: { readonly max: number; readonly otherwise: number },
): Result<{ readonly count: number }> {
  const text = parameters.get(name);
  if (text === undefined) return { ok: true, count: otherwise };
  const count = /^\d{1,15}$/.test(text) ? Number(text) : 0;
  if (count >= 1 && count <= max) return { ok: true, count };
  return invalidValue(name, text, `a number from 1 to ${max}`);
}

/** A time that the request may wait, at most `msMax`. */
export function parseTime(
  parameters: Parameters,
  name: string,
  msMax = Number.MAX_SAFE_INTEGER,
): Result<{ readonly ms: number | undefined }> {
  const text = parameters.get(name);
  if (text === undefined) return { ok: true, ms: undefined };
  const ms = parseDuration(text);
  if (ms === null) return invalidValue(name, text, "a time such as 500ms or 30s");
  if (ms > msMax) return invalidValue(name, text, `at most ${msMax / 1000}s`);
  return { ok: true, ms };
}

export function parseRevision(
  parameters: Parameters,
  name: string,
): Result<{ readonly revision: number | undefined }> {
  const text = parameters.get(name);
  if (text === undefined) return { ok: true, revision: undefined };
  const revision = revisionOfText(text);
  if (revision !== null) return { ok: true, revision };
  return invalidValue(name, text, "a revision, such as `X-KV-Revision` of an answer");
}
