/** `POST /v1/query`: filters, sorts and counts JSON values (`client/wire/query.ts`, `../queries/scan.ts`). */

import * as v from "valibot";
import {
  BadQuery,
  orderOf,
  parseQuery,
  queryLimits,
  type QueryResponse,
  type WireQuery,
} from "../../../../client/wire/query.ts";
import { isBytes } from "../../../../client/wire/realms.ts";
import type { HttpAnswer, RequestHead } from "../../../api/http/answer.ts";
import { jsonBody } from "../../../api/http/pieces.ts";
import { operation } from "../../../api/operations/command.ts";
import { jsonOfBody } from "../../../api/operations/input.ts";
import { revisedFields } from "../../../api/operations/listing-fields.ts";
import type { Arrived } from "../../../api/operations/operation.ts";
import { readOptionsIn, recencyFields, recentKind } from "../../../api/operations/read-fields.ts";
import { listingHeaders, rowSchema } from "../../../api/operations/row-listing.ts";
import type { AllShards } from "../../../api/operations/shard-concern.ts";
import {
  jsonInAnswer,
  mergedMeta,
  onEachShard,
  readOfShard,
  shardNumbers,
  unfitRead,
  type ShardMeta,
} from "../../../api/shards/each-shard.ts";
import { LargePages } from "../../../api/shards/large-pages.ts";
import { badRequest, type Failure, type Result } from "../../../store/failure.ts";
import {
  documented,
  namedObject,
  natural,
  optionalField,
  withTraits,
} from "../../../store/field.ts";
import { rowJson, type JsonRow } from "../../../store/format/json-row.ts";
import type { ReadMeta, ReadOptions, Revised } from "../../../store/options.ts";
import { cursorWriter, placeIn } from "../queries/cursor.ts";
import type { PrefixQuery } from "../queries/plan.ts";
import type { AdvisedFailure } from "../queries/replica-queries.ts";
import { Page, Totals } from "../queries/results.ts";
import { creationAdvice } from "../store/index-text.ts";
import { indexPrefixField } from "./fields.ts";

/** Checks a query with its cursor. */
export function checkedQuery(json: unknown): Result<{ readonly value: WireQuery }> {
  try {
    const value = parseQuery(json);
    if (value.cursor !== undefined) placeIn(value.cursor, value);
    return { ok: true, value };
  } catch (error) {
    if (error instanceof BadQuery) return badRequest(error.message, "body");
    throw error;
  }
}

function queryInBody(head: RequestHead, body: Uint8Array) {
  const json = jsonOfBody(head, body);
  return json.ok ? checkedQuery(json.value) : json;
}

/** `parseQuery` has checked the object. A schema of its parts would copy it without names such as `constructor`. */
const jsonObject = withTraits(
  v.custom<Readonly<Record<string, unknown>>>(() => true),
  { jsonSchema: { type: "object" } },
);

const texts = v.array(v.string());
const scalar = v.union([v.null(), v.boolean(), v.number(), v.string()]);

const orderSchema = v.object({
  field: v.string(),
  sort: v.picklist(["asc", "desc"]),
  nulls: v.optional(v.picklist(["first", "last"])),
  mode: v.optional(v.picklist(["insensitive"])),
});

const queryBodyFields = {
  where: optionalField(
    jsonObject,
    "Fields, each with a value or with operators: `equals`, `not`, `in`, `notIn`, `lt`, `lte`, `gt`, `gte`, `startsWith`, `endsWith`, `contains`, `has`, and `mode`. `AND`, `OR` and `NOT` take filters. `KEY` is the key after the prefix.",
  ),
  flat: optionalField(v.boolean(), "No key with a slash after the prefix matches."),
  required: optionalField(
    texts,
    "The query fails if a match with a slash after the prefix lacks one of these names.",
  ),
  orderBy: optionalField(v.array(orderSchema), "The key breaks ties."),
  limit: optionalField(natural, `At most ${queryLimits.rows}. Without it, more matches fail.`),
  cursor: optionalField(v.string(), "`next` of the page before, or the `cursor` of a row."),
  totals: optionalField(
    v.object({ by: v.optional(v.string()), sum: v.optional(v.string()) }),
    "Returns counts and sums in place of rows.",
  ),
  defaults: optionalField(jsonObject, "The values of missing fields, by their paths."),
  unknownDefaults: optionalField(
    texts,
    "The query fails if it depends on a missing one of these fields.",
  ),
  storedTypes: optionalField(
    jsonObject,
    "By field, a list of `null`, `boolean`, `number`, `string`, `instant` and `object`. The query fails if it depends on a value of another type.",
  ),
  foldings: optionalField(
    jsonObject,
    "By field, a list of `toLowerCase`, `toUpperCase`, `trimStart`, `trimEnd`, `stripBreaks`, `NFC`, `NFD`, `NFKC` and `NFKD`. The query sees the stored texts with these changes.",
  ),
  scanMax: optionalField(
    natural,
    `Maximum keys that a shard reads. Default: ${queryLimits.scanned}.`,
  ),
  tellsMore: optionalField(v.boolean(), "With false, the scan ends when the page is full."),
  mayEndEarly: optionalField(v.boolean(), "A page may be short, and does not fail at `scanMax`."),
  audit: optionalField(
    texts,
    "Indexed fields. The query fails if its defaults, types or foldings apply to one of them in any key.",
  ),
  conditions: optionalField(v.boolean(), "Returns the conditions for a transaction."),
};

const responseSchema = namedObject("QueryResult", {
  rows: v.array(v.object({ ...rowSchema.entries, cursor: v.string() })),
  more: v.boolean(),
  next: optionalField(v.string(), "With `more`: the cursor of the next page."),
  totals: v.optional(v.array(v.object({ value: scalar, count: natural, sum: v.number() }))),
  scanned: documented(natural, "The keys that the query has read."),
  index: documented(v.nullable(texts), "The fields of the scanned index."),
  advisedIndex: optionalField(texts, "The fields of an index that would shorten a long scan."),
  conditions: optionalField(v.array(jsonObject), "They hold while the scanned keys are unchanged."),
  ...revisedFields,
});

function answerOf(body: QueryResponse, read: ReadMeta & Revised, asked: ReadOptions): HttpAnswer {
  return { status: 200, headers: listingHeaders(read, asked), body: jsonBody(body) };
}

export const runQuery = operation({
  id: "query",
  summary: "Filters, sorts and counts JSON values",
  description: "It changes nothing. The result is whole, and shows one instant of each shard.",
  route: "POST /v1/query",
  query: {
    prefix: documented(indexPrefixField, "The beginning of the keys. May be empty."),
    ...recencyFields,
  },
  body: { component: "Query", fields: queryBodyFields, parse: queryInBody },
  answer: recentKind("The matches, or their totals.", responseSchema),
  errors: {
    409: "A value lacks a field of `unknownDefaults` or `required`, or does not fit `storedTypes`, `audit`, `orderBy`, `by` or `sum`.",
    413: "The query reads more than `scanMax` keys, or its result is too large.",
  },
  rightKind: "read",
  isData: true,
  shardBy: ({ prefix }) => ({ selection: { prefix } }),
  async run({ indexes }, asked, call) {
    const query = asked as PrefixQuery;
    const options = { ...readOptionsIn(asked), signal: call.requester.disconnectSignal() };
    const found = await indexes.query(query, options);
    if (!found.ok) {
      const { advisedIndex: fields, ...failure } = found as AdvisedFailure;
      if (fields === undefined) return failure;
      const advice = creationAdvice(
        { prefix: query.prefix, fields, flat: query.flat === true },
        call.node.keyspace,
      );
      return { ...failure, detail: `${failure.detail}; ${advice}` };
    }
    const totals = found.totals?.result();
    if (totals?.ok === false) return totals;
    const cursorOf = cursorWriter(query);
    const body = {
      rows: found.rows.map(({ row, place }) =>
        Object.assign(rowJson(row), { cursor: cursorOf(place) }),
      ),
      more: found.next !== null,
      next: found.next === null ? undefined : cursorOf(found.next),
      totals: totals?.totals,
      scanned: found.scanned,
      index: found.index?.fields ?? null,
      advisedIndex: found.advisedIndex,
      conditions: query.conditions === true ? found.conditions : undefined,
      revision: found.revision,
    };
    return answerOf(body, found, options);
  },
  async overShards(shards, asked, call) {
    const read = isBytes(call.body) ? queryInBody(call.head, call.body) : call.body;
    if (!read.ok) return read;
    if (read.value.conditions === true) return conditionsOverShards;
    const merged = unfitRead(shards, call) ?? (await mergedResult(shards, read.value, call));
    return merged.ok ? answerOf(merged.body, merged.meta, readOptionsIn(asked)) : merged;
  },
});

const conditionsOverShards: Failure = {
  ok: false,
  code: "cross_shard",
  detail:
    "a query in a transaction must read one shard; give its prefix a whole shard key, as in {shop}user/",
  field: "prefix",
};

type ShardRow = JsonRow & { readonly cursor: string };

/** Each response is merged when it arrives, so the node holds one page and the responses in flight. */
async function mergedResult(shards: AllShards, query: WireQuery, call: Arrived) {
  const [page, totals] = [new Page<ShardRow>(query, orderOf(query)), new Totals(query)];
  const [large, held] = [new LargePages(shards), shards.responses.collect()];
  const metas: ShardMeta[] = [];
  let longest: Pick<QueryResponse, "scanned" | "index" | "advisedIndex"> = {
    scanned: -1,
    index: null,
  };
  let scanned = 0;
  const addShard = async (shard: number): Promise<Failure | null> => {
    const part = await large.read(
      () => shards.ask(shard, readOfShard(shard, call, { method: "POST" })),
      (answer) => jsonInAnswer(shards, shard, answer),
    );
    if (!part.ok) return part;
    metas[shard] = part.meta;
    const { rows, next, totals: groups = [], ...figures } = part.json as QueryResponse<ShardRow>;
    if (next !== undefined) page.endAt(placeIn(next, query));
    for (const row of rows)
      page.add(row, placeIn(row.cursor, query), row.key.length + (row.value?.length ?? 0));
    for (const { value, count, sum } of groups) totals.add(value, count, sum);
    scanned += figures.scanned;
    if (figures.scanned > longest.scanned) longest = figures;
    return totals.failure ?? held.set(page.bytes + totals.bytes);
  };
  const failure = await onEachShard(shardNumbers(shards), addShard).finally(() => {
    large.end();
    held.set(0);
  });
  const summed = failure ?? page.failure ?? totals.result();
  if (!summed.ok) return summed;
  const [meta, { next }] = [mergedMeta(metas), page];
  const body: QueryResponse = {
    rows: page.items.map(({ item }) => item),
    more: next !== null,
    next: next === null ? undefined : cursorWriter(query)(next),
    totals: query.totals && summed.totals,
    scanned,
    index: longest.index,
    advisedIndex: longest.advisedIndex,
    revisions: meta.revisions,
  };
  return { ok: true, body, meta } as const;
}
