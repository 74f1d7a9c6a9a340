/**
 * `/v1/kv`: many rows, selected by `prefix`, `start` and `end`.
 *
 *     GET                                    a page of rows as JSON, with a `cursor` if there may be more
 *     GET, Accept: application/x-ndjson      all rows as a stream, one in a line
 *     GET ?revision=N                        the rows as they were at that revision
 *     GET ?count                             only their number
 *     GET ?count&partial                     the number of some of them, with a `cursor` if there may be more
 *     DELETE                                 deletes them, in one log entry
 */

import * as v from "valibot";
import { accepts, readHeaders, revisionHeaderOf } from "../../api/headers.ts";
import { guardedHeaders, type HttpAnswer } from "../../api/http/answer.ts";
import { BodyPieces, jsonBody, jsonPage, type BodyPage } from "../../api/http/pieces.ts";
import { answeredWith } from "../../api/operations/answer-kinds.ts";
import { operation } from "../../api/operations/command.ts";
import { booleanField, lengthField } from "../../api/operations/common-fields.ts";
import {
  limitField,
  listedPartOf,
  pageFields,
  revisedFields,
} from "../../api/operations/listing-fields.ts";
import type { Arrived, OperationAnswer } from "../../api/operations/operation.ts";
import { readOptionsIn, recencyHeaders } from "../../api/operations/read-fields.ts";
import { cursorAfter, cursorIf } from "../../api/query.ts";
import { pageBytesIn } from "../../api/shards/merged-page.ts";
import { defaultLimits } from "../../limits.ts";
import { compareKeys } from "../../state/commands/key-range.ts";
import { CutOff, type Failure, type Result, badRequest } from "../../store/failure.ts";
import {
  documented,
  namedObject,
  natural,
  optionalField,
  refusedIf,
  type ValuesOf,
} from "../../store/field.ts";
import { keyJson, rowJson } from "../../store/format/json-row.ts";
import type {
  CountOptions,
  ListRowsOptions,
  ReadMeta,
  ReadOptions,
  Revised,
} from "../../store/options.ts";
import { lacksResponseRoom } from "../../store/response-budget.ts";
import type { ListAnswer } from "../../store/store.ts";
import {
  beyondHistory,
  bySelection,
  definedIn,
  deletedKind,
  keyReadFields,
  rowSchema,
  selectionFields,
  selectionIn,
} from "./fields.ts";
import { deletedAnswer } from "./key.ts";
import { mergedRows, type SourcePage, type RowSource } from "./merged-rows.ts";
import { expiringKeyJson, rowHeader } from "../../store/format/row-header.ts";

const { listRowsDefault, rangeRowsMax } = defaultLimits;

const delimiterField = v.pipe(
  documented(
    v.string(),
    "Groups keys that contain this text after `prefix`. Each group is one of `prefixes`.",
  ),
  refusedIf(
    (text) => text === "",
    (name) => badRequest("`delimiter` is empty; use at least one character, such as /", name),
  ),
);

/** Parameters that change how rows are listed, and have no meaning for a count. */
const listingFields = {
  limit: optionalField(
    limitField,
    `Maximum number of rows. Default: ${listRowsDefault}. NDJSON has no default.`,
  ),
  cursor: pageFields.cursor,
  keys: optionalField(booleanField, "Lists rows without their values."),
  reverse: optionalField(booleanField, "Lists in descending order."),
  delimiter: v.optional(delimiterField),
};

const listing = namedObject("Listing", {
  rows: v.array(rowSchema),
  prefixes: v.optional(v.array(v.string())),
  cursor: v.optional(v.string()),
  ...revisedFields,
});

const countSchema = namedObject("Count", {
  count: natural,
  cursor: optionalField(v.string(), "With `partial`: the count continues here."),
  ...revisedFields,
});

const listQuery = {
  ...selectionFields,
  ...keyReadFields,
  ...listingFields,
  count: optionalField(booleanField, "Returns only the number of rows."),
  partial: optionalField(
    booleanField,
    "With `count`: the count may end early with a `cursor`. Repeat the request with it, and add up the numbers.",
  ),
};

export const listRange = operation({
  id: "list",
  summary: "Lists rows in the order of their keys' bytes",
  description:
    "A page may be short or empty, and only a page without a `cursor` is the last one. " +
    "With `Accept: application/x-ndjson`, streams all rows, one in a line. For pages of one instant, give the " +
    "`revision` of the first page with each `cursor`.",
  route: "GET /v1/kv",
  query: listQuery,
  ownAnswers: {
    200: {
      description: "The rows, or their number.",
      types: {
        "application/json": v.union([listing, countSchema]),
        "application/x-ndjson": v.union([rowSchema, v.object({ prefix: v.string() })]),
      },
      headers: recencyHeaders,
    },
  },
  errors: beyondHistory,
  readsHistory: true,
  isData: true,
  mayStream: true,
  shardBy: bySelection,
  run: ({ store }, values, call) => rowsAnswer(store, values, call),
  overShards: (shards, values, call) => rowsAnswer(mergedRows(shards, call), values, call),
});

async function rowsAnswer(
  store: RowSource,
  values: ValuesOf<typeof listQuery>,
  { head, requester }: Arrived,
): Promise<OperationAnswer | Failure> {
  const { limit, keys = false, reverse = false, delimiter } = values;
  const selected = selectionIn(values);
  if (!selected.ok) return selected;
  const signal = requester.disconnectSignal();
  const read = { ...selected.selection, ...readOptionsIn(values), signal };
  if (values.count === true) return count(store, read, values);
  if (values.partial !== undefined)
    return badRequest("`partial` has no effect without `count`; remove it", "partial");
  const part = listedPartOf({ ...values, limit: limit ?? listRowsDefault });
  if (!part.ok) return part;
  const bytesMax = pageBytesIn(head);
  const options: ListRowsOptions = {
    ...read,
    after: part.after,
    limit: part.limit,
    keysOnly: keys,
    reverse,
    ...definedIn({ delimiter, bytesMax }),
  };
  // A stream has no default limit: the client reads as many rows as it wants.
  if (accepts(head, "application/x-ndjson")) return rowLines(store, options, limit ?? Infinity);
  // Only a node that merges the pages of shards limits their bytes.
  return list(
    store,
    {
      ...options,
      earlyEnd: bytesMax === undefined ? "anywhere" : "outside-groups",
    },
    head.headers.has(rowHeader) ? expiringKeyJson : keyJson,
  );
}

/** The operation as a command sends it, with `count`. */
export const countRange = answeredWith(listRange, countSchema);

async function list(
  store: RowSource,
  options: ListRowsOptions,
  jsonOfKey: typeof keyJson,
): Promise<HttpAnswer | Failure> {
  const answer = await store.list(options);
  if (!answer.ok) return answer;
  const { rows, prefixes, more, last, revision, revisions } = answer;
  const body = jsonBody({
    rows: rows.map(options.keysOnly === true ? jsonOfKey : rowJson),
    prefixes: options.delimiter === undefined ? undefined : prefixes,
    cursor: more && last !== null ? cursorAfter(last) : undefined,
    revision,
    revisions,
  });
  return { status: 200, headers: listingHeaders(answer, options), body };
}

async function count(
  store: RowSource,
  options: CountOptions,
  values: ValuesOf<typeof listQuery>,
): Promise<HttpAnswer | Failure> {
  const { partial: isPartial = false, cursor: from } = values;
  const given = definedIn({ ...values, cursor: isPartial ? undefined : from });
  const odd = Object.keys(listingFields).find((name) => name in given);
  if (odd !== undefined)
    return badRequest(`\`${odd}\` has no effect with \`count\`; remove it`, odd);
  const answer = await store.count({ ...options, isPartial, ...definedIn({ from }) });
  if (!answer.ok) return answer;
  const { next = null, revision, revisions } = answer;
  const body = JSON.stringify({ count: answer.count, ...cursorIf(next), revision, revisions });
  return { status: 200, headers: listingHeaders(answer, options), body };
}

export function listingHeaders(
  answer: ReadMeta & Revised,
  asked: ReadOptions,
): Record<string, string> {
  return {
    ...guardedHeaders("application/json", "no-cache"),
    ...revisionHeaderOf(answer),
    ...readHeaders(answer, asked),
  };
}

export type RowPage = Extract<ListAnswer, { readonly ok: true }>;

/**
 * Streams the pages of a listing. At most one page is in memory. The caller reads the first page, so that its failure can
 * be the answer. If a later page fails, the connection is closed before the end of the body, and the client notices.
 * `pageAfter` returns null to end the listing early.
 */
export function pagedBody(
  first: SourcePage,
  encode: (page: SourcePage) => BodyPage,
  pageAfter: (last: string | null) => Promise<Result<SourcePage>> | null,
): BodyPieces {
  let { more, last } = first;
  return new BodyPieces(encode(first), async (signal) => {
    while (more && !signal.aborted) {
      const page = await pageAfter(last);
      if (page === null) break;
      // The response has begun, so it cannot ask its client to retry.
      if (!page.ok && lacksResponseRoom(page)) continue;
      if (!page.ok) throw new CutOff(page.detail);
      ({ more, last } = page);
      return encode(page);
    }
    return null;
  });
}

/** At most `limit` rows as JSON, one in a line. The store limits the bytes of a page too. */
async function rowLines(
  store: RowSource,
  options: ListRowsOptions,
  limit: number,
): Promise<HttpAnswer | Failure> {
  let left = limit;
  const pageAfter = (after: string | null): Promise<Result<SourcePage>> =>
    store.list({ ...options, after, limit: Math.min(listRowsDefault, left) });
  const first = await pageAfter(options.after ?? null);
  if (!first.ok) return first;
  const encode = (page: SourcePage): BodyPage => {
    left -= page.rows.length + page.prefixes.length;
    return jsonPage(linesOf(page, options), "\n");
  };
  const headers = { ...listingHeaders(first, options), "Content-Type": "application/x-ndjson" };
  const body = pagedBody(first, encode, (last) => (left > 0 ? pageAfter(last) : null));
  return { status: 200, headers, body };
}

/** Merges rows and prefixes, which are sorted, in the order of the listing. */
function linesOf({ rows, prefixes }: SourcePage, { keysOnly, reverse }: ListRowsOptions): object[] {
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
  return lines;
}

const unselected: Failure = badRequest(
  "the request does not say what to delete; give `prefix`, `start` or `end`, or an empty `prefix=` for all keys",
  "prefix",
);

export const deleteRange = operation({
  id: "deleteRange",
  summary: "Deletes all selected rows, in one log entry",
  description: "Without `limit`: deletes all rows or, if there are too many, none.",
  route: "DELETE /v1/kv",
  query: {
    ...selectionFields,
    limit: optionalField(lengthField(rangeRowsMax), "Maximum number of rows."),
  },
  answer: deletedKind,
  isData: true,
  ignoresUnrelatedJson: true,
  inPlaceOfHeaders: "it is for a single key",
  shardBy: (values) =>
    (values.prefix ?? values.start ?? values.end) === undefined ? unselected : bySelection(values),
  async run({ store }, { limit, ...bounds }, { once }) {
    const selected = selectionIn(bounds);
    if (!selected.ok) return selected;
    const { selection } = selected;
    if (Object.keys(selection).length === 0) return unselected;
    const answer = await store.deleteRange(selection, { ...once, ...definedIn({ limit }) });
    return answer.ok ? deletedAnswer(answer) : answer;
  },
});
