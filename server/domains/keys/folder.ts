/**
 * `/v1/kv/FOLDER/:`: all keys that begin with `FOLDER/`. GET returns their names as one JSON array, and DELETE
 * deletes them. Both work in pages, so that a folder of any size needs little memory.
 */

import * as v from "valibot";
import type { HttpAnswer } from "../../api/http/answer.ts";
import type { BodyPage } from "../../api/http/pieces.ts";
import { writtenKind } from "../../api/operations/answer-kinds.ts";
import { operation } from "../../api/operations/command.ts";
import { revisedFields } from "../../api/operations/listing-fields.ts";
import type { Arrived } from "../../api/operations/operation.ts";
import {
  readOptionsIn,
  recencyHeaders,
  type RecencyValues,
} from "../../api/operations/read-fields.ts";
import { allField, queuesField, unclearDeletion } from "../../api/operations/whole-deletion.ts";
import { mergedDeletion } from "../../api/shards/each-shard.ts";
import { defaultLimits } from "../../limits.ts";
import { keyBytesMax } from "../../state/commands/row.ts";
import { deleteInSlices } from "../../store/delete-slices.ts";
import type { Failure } from "../../store/failure.ts";
import { documented, namedObject, natural, withTraits } from "../../store/field.ts";
import { jsonLengthOf } from "../../store/format/json-pieces.ts";
import { folderOfPath } from "../../store/format/key-path.ts";
import type { Store, DeleteRangeAnswer } from "../../store/store.ts";
import { beyondHistory, definedIn, deletedKind, keyReadFields } from "./fields.ts";
import { deletedAnswer } from "./key.ts";
import { mergedRows } from "./merged-rows.ts";
import {
  listingHeaders,
  pagedBody,
  type RowSource,
  type SourcePage,
} from "../../api/operations/row-listing.ts";
import type { DeleteRowsOptions } from "../../store/options.ts";

/** Maximum keys in one page. */
const pageKeysMax = defaultLimits.rangeRowsMax;

/** The value is the prefix that all keys of the folder have. */
const folderSegment = withTraits(
  documented(
    v.string(),
    "The beginning of the keys, up to the slash before the `:`. Empty (`/v1/kv/:`) for all keys.",
  ),
  {
    jsonSchema: { type: "string", maxLength: keyBytesMax },
    isCheckedFirst: true,
    fromPath(path) {
      const read = folderOfPath(path);
      return read.ok ? { ok: true, value: read.prefix } : read;
    },
  },
);

/** The end of a router's pattern that matches a folder. */
export const folderPattern = ":folder{(?:.*/)?:}";

const ofFolder = {
  path: { folder: folderSegment },
  patterns: [`/v1/kv/${folderPattern}`],
  isData: true,
  shardBy: ({ folder }: { readonly folder: string }) => ({ selection: { prefix: folder } }),
};

export const keysBelow = operation({
  id: "keysBelow",
  summary: "Lists all keys below a path, as one array",
  route: "GET /v1/kv/{folder}/:",
  ...ofFolder,
  query: keyReadFields,
  ownAnswers: {
    200: {
      description: "The keys in the order of their bytes.",
      types: { "application/json": v.array(v.string()) },
      headers: recencyHeaders,
    },
  },
  errors: beyondHistory,
  readsHistory: true,
  mayStream: true,
  run: ({ store }, values, { requester }) => namesBelow(store, values, { base: "", requester }),
  overShards: (shards, values, call) =>
    namesBelow(mergedRows(shards, call), values, { base: "", requester: call.requester }),
});

/** Streams the keys without `base`, with which they all begin. If a later page fails, the answer ends without its `]`. */
export async function namesBelow(
  store: RowSource,
  values: RecencyValues & { readonly folder: string },
  { base, requester }: Pick<Arrived, "requester"> & { readonly base: string },
): Promise<HttpAnswer | Failure> {
  const options = { ...readOptionsIn(values), signal: requester.disconnectSignal() };
  const hiding = options.revision === undefined && { hidesPastDates: true };
  const shape = { limit: pageKeysMax, keysOnly: true, ...hiding };
  const pageAfter = (after: string | null) =>
    store.list({ ...options, ...shape, prefix: values.folder, after });
  const first = await pageAfter(null);
  if (!first.ok) return first;
  let opening = "[";
  function* piecesOf(names: readonly string[], isLast: boolean): Generator<string> {
    for (const name of names) {
      yield opening + JSON.stringify(name);
      opening = ",";
    }
    if (isLast) yield opening === "[" ? "[]" : "]";
  }
  const encode = ({ rows, more }: SourcePage): BodyPage => {
    const names = rows.map(({ key }) => key.slice(base.length));
    return { heldBytes: jsonLengthOf(names), pieces: piecesOf(names, !more) };
  };
  const headers = listingHeaders(first, options);
  return { status: 200, headers, body: pagedBody(first, encode, pageAfter) };
}

const unclear = (values: { readonly folder: string; readonly all?: boolean | undefined }) =>
  unclearDeletion({ all: values.all, prefix: values.folder }, "a folder");

export const deleteBelow = operation({
  id: "deleteBelow",
  summary: "Deletes all keys below a path, in several log entries",
  description:
    "With an idempotency key, in one log entry: deletes all keys or, if there are too many, none. " +
    "If the keys can be on several shards, each deletes its part.",
  route: "DELETE /v1/kv/{folder}/:",
  ...ofFolder,
  query: { all: allField, queues: queuesField },
  shardBy: (values) => unclear(values) ?? ofFolder.shardBy(values),
  answer: writtenKind(
    deletedKind.description,
    namedObject("DeletedFolder", { deleted: natural, ...revisedFields }),
  ),
  ignoresUnrelatedJson: true,
  inPlaceOfHeaders: "it is for a single key",
  overShards: (shards, _, call) => mergedDeletion(shards, call),
  async run({ store }, { folder: prefix, all, queues }, { once }) {
    const failure = unclear({ folder: prefix, all });
    if (failure !== null) return failure;
    const choice = definedIn({ addresses: queues });
    const answer = await (once.idempotencyKey === undefined
      ? deleteAll(store, prefix, choice)
      : store.deleteRange({ prefix }, { ...once, ...choice }));
    return answer.ok ? deletedAnswer(answer) : answer;
  },
});

async function deleteAll(
  store: Store,
  prefix: string,
  options: DeleteRowsOptions,
): Promise<DeleteRangeAnswer> {
  const { answer, before } = await deleteInSlices(store, { prefix }, options);
  return answer.ok || before === 0 ? answer : { ...answer, outcome: "unknown" };
}
