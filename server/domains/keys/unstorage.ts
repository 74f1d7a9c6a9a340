/**
 * `/v1/unstorage/BASE/KEY`: the same rows as under `/v1/kv`, for the `http` driver of unstorage.
 *
 * The driver lists and clears everything below its URL, and expects names that are relative to it. Under
 * `/v1/kv` it would clear the keys of every application. Here `BASE/` is put before each key, and removed in
 * listings: the item `user:ada` of the base `shop` is the key `shop/user/ada`.
 */

import * as v from "valibot";
import { isWrite } from "../../api/http/answer.ts";
import { problemAnswer } from "../../api/http/problem.ts";
import { pathValues, runOperation, targetValues } from "../../api/operations/input.ts";
import {
  methodOf,
  type Admitted,
  type Answering,
  type HttpOperation,
} from "../../api/operations/operation.ts";
import { type Result, badRequest } from "../../store/failure.ts";
import { documented, withTraits } from "../../store/field.ts";
import {
  basePathPrefix,
  decodedPath,
  keyOfPath,
  keyPathPrefix,
  pathOf,
} from "../../store/format/key-path.ts";
import { keySegment } from "./fields.ts";
import { deleteBelow, folderPattern, keysBelow, namesBelow } from "./folder.ts";
import { deleteOperation, getOperation, putOperation } from "./key.ts";
import { mergedRows } from "./merged-rows.ts";

const noBase = badRequest(
  "the path has no base; use /v1/unstorage/BASE/KEY, with a base of its own for each application",
  "base",
);

/** Returns `BASE/`. The base is the first segment. It may contain `%2F`. */
function baseOf(path: string): Result<{ readonly value: string }> {
  const [name = "", ...rest] = path.slice(basePathPrefix.length).split("/");
  if (name === "" || name === ":" || rest.length === 0) return noBase;
  const base = decodedPath(name);
  return base.ok ? { ok: true, value: `${base.text}/` } : base;
}

const baseSegment = withTraits(
  documented(
    v.string(),
    "One segment. The item `user/ada` of the base `shop` is the key `shop/user/ada`.",
  ),
  { isCheckedFirst: true, fromPath: baseOf },
);

/** The equivalent target under `/v1/kv`. */
const keyTargetOf = (target: string): string => keyPathPrefix + target.slice(basePathPrefix.length);

/** Also checks the folder below the base. */
function baseOfFolder(path: string): ReturnType<typeof baseOf> {
  const [base, folder] = [baseOf(path), pathValues(keysBelow, keyTargetOf(path))];
  return base.ok && !folder.ok ? folder : base;
}

function keyWithBase(path: string): ReturnType<typeof baseOf> {
  const read = keyOfPath(keyTargetOf(path));
  return read.ok ? { ok: true, value: read.key } : read;
}

const item = {
  template: "/v1/unstorage/{base}/{key}",
  path: {
    base: baseSegment,
    key: withTraits(keySegment, { isCheckedFirst: false, fromPath: keyWithBase }),
  },
  patterns: [`${basePathPrefix}*`],
} as const;

const folder = {
  template: "/v1/unstorage/{base}/:",
  path: { base: withTraits(baseSegment, { fromPath: baseOfFolder }) },
  patterns: [basePathPrefix + folderPattern],
} as const;

/** An operation of `/v1/kv` under `/v1/unstorage`. `answer` gets the request with the equivalent target under `/v1/kv`. */
const inBase = (
  { template, ...paths }: typeof item | typeof folder,
  operation: HttpOperation,
  answer = (call: Admitted, _base: string): Answering =>
    operation.handle?.(call) ?? runOperation(operation, call),
): HttpOperation => ({
  ...operation,
  ...paths,
  id: `${operation.id}InBase`,
  summary: `${operation.summary}, for unstorage`,
  route: `${methodOf(operation)} ${template}`,
  shardBy(_, call) {
    const path = pathValues(operation, keyTargetOf(call.target));
    return path.ok ? (operation.shardBy?.(path.values, call) ?? "all") : path;
  },
  handle(call) {
    const { head, target } = call;
    const base = baseOf(pathOf(target));
    if (!base.ok) return problemAnswer(base, { write: isWrite(head.method, target) });
    return answer({ ...call, target: keyTargetOf(target) }, base.value);
  },
});

const namesIn = (base: string): typeof keysBelow => ({
  ...keysBelow,
  run: ({ store }, values, { requester }) => namesBelow(store, values, { base, requester }),
});

const keysInBase: HttpOperation = {
  ...inBase(folder, keysBelow, (call, base) => runOperation(namesIn(base), call)),
  async overShards(shards, { base }, call) {
    const input = targetValues(keysBelow, keyTargetOf(call.target));
    if (!input.ok) return input;
    const values = input.values as Parameters<typeof namesBelow>[1];
    return namesBelow(mergedRows(shards, call), values, {
      base: base as string,
      requester: call.requester,
    });
  },
};

/** The driver takes every 404 of a read for a missing item, and would hide that the keyspace does not exist. */
const getItem: HttpOperation = {
  ...inBase(item, getOperation),
  refuse: (failure) =>
    problemAnswer(failure, failure.code === "no_keyspace" ? { status: 400 } : {}),
};

export const unstorageOperations = [
  getItem,
  inBase(item, putOperation),
  inBase(item, deleteOperation),
  keysInBase,
  // The driver sends the `ttl` of its options with `clear` too.
  { ...inBase(folder, deleteBelow), query: {}, otherHeaders: ["X-TTL"] },
];
