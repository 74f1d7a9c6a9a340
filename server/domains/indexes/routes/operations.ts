/**
 * `/v1/indexes`: finds values by their fields. The state machine keeps the indexes (`server/domains/indexes/state/indexed-values.ts`).
 *
 *     fields.ts            the parameters, and their checks
 *     replica-indexes.ts   creates, drops and reads the indexes of one replica
 *     places.ts            the content of a cursor
 *     merged-indexes.ts    merges the responses of shards
 *     commands.ts          the command `index`
 */

import * as v from "valibot";
import { revisionHeaderOf } from "../../../api/headers.ts";
import { jsonAnswer, writtenKind } from "../../../api/operations/answer-kinds.ts";
import { operation } from "../../../api/operations/command.ts";
import {
  readOptionsIn,
  recencyFields,
  recentAnswer,
  recentKind,
} from "../../../api/operations/read-fields.ts";
import {
  countingFields,
  listingFields,
  rowAnswers,
  rowsAnswer,
  type RowSource,
} from "../../../api/operations/row-listing.ts";
import type { ShardConcern } from "../../../api/operations/shard-concern.ts";
import {
  hasDeleted,
  readOnEachShard,
  unfitRead,
  writeOnEachShard,
} from "../../../api/shards/each-shard.ts";
import { badRequest, notApplied, partlyApplied, type Failure } from "../../../store/failure.ts";
import { frozenList, natural, optionalField, type ValueOf } from "../../../store/field.ts";
import { indexStatusSchema } from "../store/index-port.ts";
import { definitionFields, indexPrefixField, queryFields, queryProblem } from "./fields.ts";
import { creationAdvice } from "../store/index-text.ts";
import { mergedIndexRows, mergedStatus, mergedStatuses } from "./merged-indexes.ts";

const byPrefix = ({ prefix = "" }: { readonly prefix: string | undefined }): ShardConcern => ({
  selection: { prefix },
});

const onSomeShards = (failure: Failure): Failure =>
  failure.outcome === "unknown"
    ? partlyApplied(failure, "only some shards may have the index, so create or delete it again")
    : failure;

const uniqueOverShards = notApplied({
  ok: false,
  code: "cross_shard",
  detail:
    "the keys of a unique index must be on one shard; give its prefix a whole shard key, as in {shop}user/, or use a keyspace with one shard",
  field: "prefix",
});

const createdSchema = v.object({ created: v.boolean(), ...indexStatusSchema.entries });
const isCreated = ({ created }: ValueOf<typeof createdSchema>): boolean => created;

export const createIndex = operation({
  id: "createIndex",
  summary: "Creates an index",
  description:
    "Does not wait for the build. If the index exists, `read` is enough. With `admin`, a blocked build continues.",
  route: "PUT /v1/indexes",
  query: definitionFields,
  shardBy: byPrefix,
  answer: writtenKind("The index exists.", createdSchema),
  errors: {
    409: "There are too many indexes.",
  },
  async run({ indexes }, definition, call) {
    const found = await indexes.status(definition);
    if (found.ok && found.state !== "blocked") return { ...found, created: false };
    if (!found.ok && found.code !== "not_found") return notApplied(found);
    const made = await indexes.create(definition, call.once);
    if (made.ok || made.code !== "forbidden") return made;
    if (found.ok) return { ...found, created: false };
    const advice = creationAdvice(definition, call.node.keyspace);
    return { ...made, detail: `the index must be created, and ${made.detail}; ${advice}` };
  },
  async overShards(shards, { unique }, call) {
    if (unique === true) return uniqueOverShards;
    const done = await writeOnEachShard(shards, call, isCreated);
    if (!done.ok) return onSomeShards(done);
    const status = mergedStatus(done.parts, shards.layout);
    return jsonAnswer(
      200,
      { created: done.parts.some(isCreated), ...status },
      revisionHeaderOf(done),
    );
  },
});

export const deleteIndex = operation({
  id: "deleteIndex",
  summary: "Deletes an index",
  route: "DELETE /v1/indexes",
  query: definitionFields,
  shardBy: byPrefix,
  answer: writtenKind("1 if the index existed, otherwise 0.", v.object({ deleted: natural })),
  run: ({ indexes }, definition, call) => indexes.drop(definition, call.once),
  async overShards(shards, _, call) {
    const done = await writeOnEachShard(shards, call, hasDeleted);
    if (!done.ok) return onSomeShards(done);
    return jsonAnswer(
      200,
      { deleted: Number(done.parts.some(hasDeleted)) },
      revisionHeaderOf(done),
    );
  },
});

const indexesSchema = v.object({ indexes: frozenList(indexStatusSchema) });

export const listIndexes = operation({
  id: "indexes",
  summary: "Lists indexes",
  route: "GET /v1/indexes",
  query: {
    prefix: optionalField(indexPrefixField, "Only indexes whose prefix begins with this text."),
    ...recencyFields,
  },
  shardBy: byPrefix,
  answer: recentKind("The indexes whose whole prefix the token may read.", indexesSchema),
  async run({ indexes }, asked) {
    const options = readOptionsIn(asked);
    const found = await indexes.list(asked.prefix ?? "", options);
    return found.ok ? recentAnswer({ indexes: found.indexes }, found, options) : found;
  },
  async overShards(shards, asked, call) {
    const found = unfitRead(shards, call) ?? (await readOnEachShard(shards, call));
    if (!found.ok) return found;
    const all = (found.parts as readonly ValueOf<typeof indexesSchema>[]).flatMap(
      ({ indexes }) => indexes,
    );
    return recentAnswer(
      { indexes: mergedStatuses(all, shards.layout) },
      found,
      readOptionsIn(asked),
    );
  },
});

export const findRows = operation({
  id: "indexRows",
  summary: "Lists rows in the order of an index",
  description: "A page may be short or empty, and only a page without a `cursor` is the last one.",
  route: "GET /v1/indexes/rows",
  query: { ...queryFields, ...recencyFields, ...listingFields, ...countingFields },
  ownAnswers: rowAnswers,
  errors: { 404: "There is no such index.", 409: "The index is not ready." },
  isData: true,
  mayStream: true,
  shardBy: byPrefix,
  async run({ indexes }, query, call) {
    const wrong = queryProblem(query, (name) => `\`${name}\``);
    if (wrong !== null) return badRequest(wrong.problem.join("; "), wrong.at);
    const advised = <Found extends { readonly ok: true }>(
      found: Found | Failure,
    ): Found | Failure =>
      found.ok || found.code !== "not_found"
        ? found
        : { ...found, detail: `${found.detail}; ${creationAdvice(query, call.node.keyspace)}` };
    const source: RowSource = {
      list: (options) => indexes.rows(query, options).then(advised),
      count: (options) => indexes.count(query, options).then(advised),
    };
    return rowsAnswer(source, query, call);
  },
  overShards: (shards, query, call) =>
    rowsAnswer(mergedIndexRows(shards, query, call), query, call),
});
