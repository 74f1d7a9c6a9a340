/** The parameters and the responses of a listing of rows: a page, a stream of lines, or a count. Keys and indexes share them. */

import * as v from "valibot";
import { continuedListing } from "../../../client/wire/continued-listing.ts";
import { accepts, readHeaders, revisionHeaderOf } from "../headers.ts";
import { guardedHeaders, type HttpAnswer, type RequestHead } from "../http/answer.ts";
import { BodyPieces, jsonBody, jsonPage, type BodyPage } from "../http/pieces.ts";
import { booleanField, valueProperties } from "./common-fields.ts";
import {
  lastOfCursor,
  limitField,
  listedPartOf,
  pageBytesIn,
  pageFields,
  revisedFields,
} from "./listing-fields.ts";
import type { Arrived, OperationAnswer } from "./operation.ts";
import { readOptionsIn, recencyHeaders, type RecencyValues } from "./read-fields.ts";
import { cursorAfter, cursorIf } from "../query.ts";
import { defaultLimits } from "../../limits.ts";
import { compareKeys } from "../../state/commands/key-range.ts";
import { CutOff, type Failure, type Result, badRequest } from "../../store/failure.ts";
import { namedObject, natural, optionalField, type ValuesOf } from "../../store/field.ts";
import { keyJson, rowJson } from "../../store/format/json-row.ts";
import type {
  CountOptions,
  ListRowsOptions,
  ReadMeta,
  ReadOptions,
  Revised,
  RowSelection,
} from "../../store/options.ts";
import { lacksResponseRoom } from "../../budget/response-budget.ts";
import type { ListAnswer, Store } from "../../store/store.ts";
import { expiringKeyJson, rowHeader } from "../../store/format/row-header.ts";
import type { CommandStore } from "../../store/command-store.ts";
import { counted } from "../../store/format/counted.ts";
import { domainTable } from "../../base/domain-tables.ts";

const { listRowsDefault } = defaultLimits;

/** The parameters of a list of keys. */
export interface ListQuery {
  readonly prefix?: string | undefined;
  readonly cursor?: string | undefined;
  readonly limit?: number | undefined;
  readonly revision?: number | undefined;
  readonly keys?: boolean | undefined;
}

export type ListCheck = (
  store: Pick<Store, "list">,
  query: ListQuery,
  head: RequestHead,
) => Promise<Failure | null> | null;

export interface DeclaresListCheck {
  /** Rejects a list of keys whose caller would silently miss the hidden rows of the domain. Null accepts the list. */
  readonly refusalOfList?: ListCheck;
  /** Whether the caller expects addresses among the keys, although it has not asked for them. */
  readonly listNeedsAddresses?: (query: ListQuery, head: RequestHead) => boolean;
}

export const addressNeeds = domainTable((domains: readonly DeclaresListCheck[]) =>
  domains.flatMap(({ listNeedsAddresses }) => listNeedsAddresses ?? []),
);

export const listChecks = domainTable((domains: readonly DeclaresListCheck[]) =>
  domains.flatMap(({ refusalOfList }) => refusalOfList ?? []),
);

export type SourcePage = Omit<Extract<ListAnswer, { readonly ok: true }>, "revision"> &
  Revised & {
    /** If the rows are not in the order of their keys: the place of each row, like `last`. */
    readonly places?: readonly string[];
  };

/** A store, an index, or all shards. */
export interface RowSource {
  list(options: ListRowsOptions): Promise<Result<SourcePage>>;
  count(
    options: CountOptions,
  ): Promise<Result<ReadMeta & Revised & { readonly count: number; readonly next?: string }>>;
}

export const rowSchema = namedObject("Row", {
  key: v.string(),
  ...valueProperties,
  contentType: v.optional(v.string()),
  revision: natural,
  createRevision: v.optional(natural),
  ttlMs: optionalField(natural, "The remaining TTL."),
  expiresAtMs: optionalField(
    natural,
    "The date at which the key expires, in milliseconds since 1970.",
  ),
  lease: optionalField(natural, "The lease with which the key expires."),
});

/** Parameters that change how rows are listed, and have no meaning for a count. */
export const listingFields = {
  limit: optionalField(
    limitField,
    `Maximum number of rows. Default: ${listRowsDefault}. NDJSON has no default.`,
  ),
  cursor: pageFields.cursor,
  keys: optionalField(booleanField, "Lists rows without their values."),
  reverse: optionalField(booleanField, "Lists in descending order."),
};

export const listingSchema = namedObject("Listing", {
  rows: v.array(rowSchema),
  prefixes: v.optional(v.array(v.string())),
  cursor: v.optional(v.string()),
  ...revisedFields,
});

export const countSchema = namedObject("Count", {
  count: natural,
  cursor: optionalField(v.string(), "With `partial`: the count continues here."),
  ...revisedFields,
});

export const countingFields = {
  count: optionalField(booleanField, "Returns only the number of rows."),
  partial: optionalField(
    booleanField,
    "With `count`: the count may end early with a `cursor`. Repeat the request with it, and add up the numbers.",
  ),
};

export const rowAnswers = {
  200: {
    description: "The rows, or their number.",
    types: {
      "application/json": v.union([listingSchema, countSchema]),
      "application/x-ndjson": v.union([rowSchema, v.object({ prefix: v.string() })]),
    },
    headers: recencyHeaders,
  },
};

type ListingValues = ValuesOf<typeof listingFields & typeof countingFields> &
  RecencyValues & {
    readonly selection?: RowSelection;
    readonly delimiter?: string | undefined;
    readonly jobs?: boolean | undefined;
  };

export async function rowsAnswer(
  store: RowSource,
  values: ListingValues,
  { head, requester }: Arrived,
): Promise<OperationAnswer | Failure> {
  const { limit, keys = false, reverse = false, delimiter, selection, cursor } = values;
  const signal = requester.disconnectSignal();
  const shown = values.jobs === false && { onlyKeys: true };
  const recency = readOptionsIn(values);
  const isPresent = recency.revision === undefined || accepts(head, continuedListing);
  const hiding = isPresent && { hidesPastDates: true };
  const read = { ...selection, ...recency, ...shown, ...hiding, signal };
  if (values.count === true) return countAnswer(store, read, values);
  if (values.partial !== undefined)
    return badRequest("`partial` has no effect without `count`; remove it", "partial");
  if (values.jobs === true && reverse)
    return badRequest("`jobs` lists only in ascending order; remove `reverse`", "reverse");
  const part = listedPartOf({ ...selection, cursor, limit: limit ?? listRowsDefault });
  if (!part.ok) return part;
  const bytesMax = pageBytesIn(head);
  const options: ListRowsOptions = {
    ...read,
    after: part.after,
    limit: part.limit,
    keysOnly: keys,
    reverse,
    ...(delimiter !== undefined && { delimiter }),
    ...(values.jobs === true && { withAddresses: true }),
    ...(bytesMax !== undefined && { bytesMax }),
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
    places: options.bytesMax === undefined ? undefined : answer.places,
    cursor: more && last !== null ? cursorAfter(last) : undefined,
    revision,
    revisions,
  });
  return { status: 200, headers: listingHeaders(answer, options), body };
}

async function countAnswer(
  store: RowSource,
  options: CountOptions,
  values: ListingValues,
): Promise<HttpAnswer | Failure> {
  const { partial: isPartial = false, cursor: from } = values;
  const given: Record<string, unknown> = { ...values, cursor: isPartial ? undefined : from };
  const odd = [...Object.keys(listingFields), "delimiter"].find(
    (name) => given[name] !== undefined,
  );
  if (odd !== undefined)
    return badRequest(`\`${odd}\` has no effect with \`count\`; remove it`, odd);
  const withAddresses = values.jobs === true;
  if (withAddresses && options.revision !== undefined)
    return badRequest("jobs cannot be counted at a `revision`; remove `jobs`", "jobs");
  const answer = await store.count({
    ...options,
    isPartial,
    withAddresses,
    ...(from !== undefined && { from }),
  });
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

type SentCount = Result<{
  readonly answer: { readonly count: number; readonly cursor?: string | undefined };
}>;
export type AskCount = (part: {
  readonly partial?: true;
  readonly cursor?: string;
}) => Promise<SentCount>;

/** Counts for a command. The result has the revisions of the first part. */
export async function countInParts(
  ask: AskCount,
  show: CommandStore["showProgress"],
): Promise<SentCount> {
  const first = await ask({ partial: true });
  if (!first.ok) return first;
  const { cursor: _, ...whole } = first.answer;
  let { count, cursor } = first.answer;
  while (cursor !== undefined) {
    show?.(`counting, ${counted(count, "key", "keys")} so far`);
    const next = await ask({ partial: true, cursor: lastOfCursor(cursor) });
    if (!next.ok) return next;
    count += next.answer.count;
    cursor = next.answer.cursor;
  }
  return { ok: true, answer: { ...whole, count } };
}
