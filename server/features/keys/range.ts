/**
 * `/v1/kv`: many rows, selected by `prefix`, `start` and `end`.
 *
 *     GET                                    a page of rows as JSON, with a `cursor` if there are more
 *     GET, Accept: application/x-ndjson      all rows as a stream, one in a line
 *     GET ?count                             only their number
 *     DELETE                                 deletes them, in one log entry
 */

import { responseOf, type RequestHead } from "../../api/http/answer.ts";
import type { Store, ListAnswer } from "../../store/store.ts";
import { CutOff, type Failure, type Result, badRequest } from "../../store/failure.ts";
import type { ListRowsOptions, ReadMeta } from "../../store/options.ts";
import {
  readHeaders,
  accepts,
  idempotencyOf,
  unsupportedHeader,
  refusedConditions,
} from "../../api/headers.ts";
import { queryOf } from "../../store/format/key-path.ts";
import { methodNotAllowed, problemResponse } from "../../api/http/problem.ts";
import { keyJson, rowJson } from "../../store/format/json-row.ts";
import { defaultLimits } from "../../limits.ts";
import {
  afterOf,
  cursorAfter,
  parseCount,
  parseFlag,
  parseQuery,
  type Parameters,
  readOptionsOf,
  readParameters,
  selectionOf,
  selectionParameterNames,
} from "../../api/query.ts";
import { compareKeys } from "../../state/commands/key-range.ts";

/** Parameters that change how rows are listed, and have no meaning for a count. */
const listingParameters = ["limit", "cursor", "keys", "reverse", "delimiter"];
const readingParameters = [
  ...selectionParameterNames,
  ...readParameters,
  ...listingParameters,
  "count",
];
const deletingParameters = [...selectionParameterNames, "limit"];

const rangeMethods = "GET, HEAD, DELETE";
const unselected: Failure = badRequest(
  "the request does not say what to delete; give `prefix`, `start` or `end`, or an empty `prefix=` for all keys",
  "prefix",
);

/** Answers all methods on the range that the query of `target` selects. */
export async function answerRange(
  request: RequestHead,
  target: string,
  store: Store,
): Promise<Response> {
  switch (request.method) {
    case "GET":
    case "HEAD":
      return read(request, queryOf(target), store);
    case "DELETE":
      return remove(request, target, store);
    default:
      return responseOf(methodNotAllowed(request.method, rangeMethods));
  }
}

async function read(head: RequestHead, query: string, store: Store): Promise<Response> {
  const parsed = parseQuery(query, readingParameters);
  if (!parsed.ok) return problemResponse(parsed);
  const { parameters } = parsed;
  const selection = listOptionsOf(parameters);
  if (!selection.ok) return problemResponse(selection);
  const { options } = selection;
  const counts = parseFlag(parameters, "count");
  if (!counts.ok) return problemResponse(counts);
  if (counts.flag) return count(parameters, options, store);
  if (!accepts(head, "application/x-ndjson")) return list(options, store);
  // A stream has no default limit: the client reads as many rows as it wants.
  const limit = parameters.has("limit") ? (options.limit ?? null) : null;
  const lines = await rowLines(store, options, limit);
  if (!lines.ok) return problemResponse(lines);
  const headers = { ...rangeHeaders(lines, options), "Content-Type": "application/x-ndjson" };
  return new Response(lines.body, { headers });
}

async function list(options: ListRowsOptions, store: Store): Promise<Response> {
  const answer = await store.list(options);
  if (!answer.ok) return problemResponse(answer);
  const body = JSON.stringify({
    rows: answer.rows.map(options.keysOnly === true ? keyJson : rowJson),
    prefixes: options.delimiter === undefined ? undefined : answer.prefixes,
    cursor: cursorOf(answer),
    revision: answer.revision,
  });
  return new Response(body, { headers: rangeHeaders(answer, options) });
}

async function count(
  parameters: Parameters,
  options: ListRowsOptions,
  store: Store,
): Promise<Response> {
  const odd = listingParameters.find((name) => parameters.has(name));
  if (odd !== undefined) {
    return problemResponse(badRequest(`\`${odd}\` has no effect with \`count\`; remove it`, odd));
  }
  const answer = await store.count(options);
  if (!answer.ok) return problemResponse(answer);
  const { count: found, revision } = answer;
  return new Response(JSON.stringify({ count: found, revision }), {
    headers: rangeHeaders(answer, options),
  });
}

function rangeHeaders(
  answer: ReadMeta & { readonly revision: number },
  asked: ListRowsOptions,
): Record<string, string> {
  return {
    "Content-Type": "application/json",
    "X-Content-Type-Options": "nosniff",
    "Cross-Origin-Resource-Policy": "same-origin",
    "Cache-Control": "no-cache",
    "X-KV-Revision": String(answer.revision),
    ...readHeaders(answer, asked),
  };
}

async function remove(head: RequestHead, target: string, store: Store): Promise<Response> {
  const parsed = parseQuery(queryOf(target), deletingParameters);
  if (!parsed.ok) return problemResponse(parsed, { write: true });
  const { parameters } = parsed;
  if (!selectionParameterNames.some((name) => parameters.has(name))) {
    return problemResponse(unselected, { write: true });
  }
  const selection = selectionOf(parameters);
  if (!selection.ok) return problemResponse(selection, { write: true });
  const unsupported = refusedConditions(head, "it is for a single key") ?? unsupportedHeader(head);
  if (unsupported !== null) return problemResponse(unsupported, { write: true });
  const { rangeRowsMax: max } = defaultLimits;
  const limit = parseCount(parameters, "limit", { max, otherwise: max });
  if (!limit.ok) return problemResponse(limit, { write: true });
  const repeated = idempotencyOf(head, { target, body: new Uint8Array() });
  if (!repeated.ok) return problemResponse(repeated, { write: true });
  const answer = await store.deleteRange(selection.selection, {
    ...repeated.idempotency,
    ...(parameters.has("limit") ? { limit: limit.count } : {}),
  });
  if (!answer.ok) return problemResponse(answer, { write: true });
  const { deleted, revision } = answer;
  const headers = { "Content-Type": "application/json", "X-KV-Revision": String(revision) };
  return new Response(JSON.stringify({ deleted, revision }), { headers });
}

function listOptionsOf(parameters: Parameters): Result<{ readonly options: ListRowsOptions }> {
  const selection = selectionOf(parameters);
  if (!selection.ok) return selection;
  const recent = readOptionsOf(parameters);
  if (!recent.ok) return recent;
  const keys = parseFlag(parameters, "keys");
  if (!keys.ok) return keys;
  const reverse = parseFlag(parameters, "reverse");
  if (!reverse.ok) return reverse;
  const limit = parseCount(parameters, "limit", {
    max: defaultLimits.listRowsMax,
    otherwise: defaultLimits.listRowsDefault,
  });
  if (!limit.ok) return limit;
  const cursor = afterOf(parameters);
  if (!cursor.ok) return cursor;
  const delimiter = parameters.get("delimiter");
  if (delimiter === "") {
    return badRequest("`delimiter` is empty; use at least one character, such as /", "delimiter");
  }
  const options: ListRowsOptions = {
    ...selection.selection,
    after: cursor.after,
    limit: limit.count,
    keysOnly: keys.flag,
    reverse: reverse.flag,
    ...recent.options,
    ...(delimiter === undefined ? {} : { delimiter }),
  };
  return { ok: true, options };
}

function cursorOf({ more, last }: Extract<ListAnswer, { readonly ok: true }>): string | undefined {
  return more && last !== null ? cursorAfter(last) : undefined;
}

type Page = Extract<ListAnswer, { readonly ok: true }>;

/** Rows in one page of a stream. The store limits the bytes of a page too. */
const pageRowsMax = defaultLimits.listRowsDefault;

/**
 * Rows as JSON, one in a line. At most one page is in memory. The first page is read before this resolves, so
 * that its failure can be the answer. If a later page fails, the connection is closed before the end of the
 * body, and the client notices. `limit` is null for all rows.
 */
async function rowLines(
  store: Store,
  options: ListRowsOptions,
  limit: number | null,
): Promise<Result<ReadMeta & { readonly revision: number; readonly body: ReadableStream }>> {
  let left = limit ?? Infinity;
  const pageAfter = (after: string | null | undefined): Promise<ListAnswer> =>
    store.list({ ...options, after: after ?? null, limit: Math.min(pageRowsMax, left) });
  const first = await pageAfter(options.after);
  if (!first.ok) return first;
  let page: Page | null = first;
  const encoder = new TextEncoder();
  const body = new ReadableStream({
    async pull(controller) {
      if (page === null) {
        controller.close();
        return;
      }
      const { rows, prefixes, more, last }: Page = page;
      left -= rows.length + prefixes.length;
      controller.enqueue(encoder.encode(linesOf(page, options)));
      if (!more || left <= 0) {
        page = null;
        return;
      }
      const next = await pageAfter(last);
      if (!next.ok) throw new CutOff(next.detail);
      page = next;
    },
  });
  const { level, revision, ageMs } = first;
  const meta = ageMs === undefined ? { level } : { level, ageMs };
  return { ok: true, ...meta, revision, body };
}

/** Merges rows and prefixes, which are sorted, in the order of the listing. */
function linesOf({ rows, prefixes }: Page, { keysOnly, reverse }: ListRowsOptions): string {
  const shown = keysOnly === true ? keyJson : rowJson;
  const lines: object[] = [];
  let at = 0;
  for (const row of rows) {
    for (let prefix = prefixes[at]; prefix !== undefined; prefix = prefixes[++at]) {
      const order = compareKeys(prefix, row.key);
      if (reverse === true ? order < 0 : order > 0) break;
      lines.push({ prefix });
    }
    lines.push(shown(row));
  }
  for (const prefix of prefixes.slice(at)) lines.push({ prefix });
  return lines.map((line) => `${JSON.stringify(line)}\n`).join("");
}
