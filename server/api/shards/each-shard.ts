/**
 * # Requests for all shards of a keyspace
 *
 * The node that the client has asked sends a request to each shard, as if the client had used `/shards/N`, and merges the
 * answers. So each shard checks the token and the input, and the relay finds a replica.
 *
 *     each-shard.ts     sends the requests, and reads their answers
 *     merged-page.ts    makes one page of a listing
 *     large-pages.ts    limits the memory of a merged page
 *     merged-count.ts   adds up the counts
 *     merged-watch.ts   makes one stream of changes (`server/domains/keys/`)
 *
 * An operation takes part by its `overShards`. If one shard fails, the request fails and names this shard. A merged answer
 * is not of one instant, so it has the revision of each shard.
 */

import { isBytes } from "../../../client/wire/realms.ts";
import { shardOfRevision } from "../../../client/wire/shard-key.ts";
import {
  isCutOff,
  isFailureCode,
  staleFailure,
  type Failure,
  type Result,
} from "../../store/failure.ts";
import { pathOf, queryOf } from "../../store/format/key-path.ts";
import type { ReadLevel, ReadMeta } from "../../store/options.ts";
import { revisionHeaderOf } from "../headers.ts";
import type { HttpAnswer } from "../http/answer.ts";
import { HeaderFields } from "../http/head.ts";
import { wholeBody } from "../http/pieces.ts";
import { jsonAnswer } from "../operations/answer-kinds.ts";
import type { Arrived, OperationAnswer } from "../operations/operation.ts";
import type { AllShards } from "../operations/shard-concern.ts";
import { withDecodedReason } from "../../store/failure-reason.ts";

/** Maximum shards that one request waits for at a time. Each answer may have some megabytes. */
export const shardsAskedMax = 8;

export const shardNumbers = ({ layout }: AllShards): number[] =>
  Array.from({ length: layout.shards }, (_, shard) => shard);

/** Returns the first failure, when all started calls have ended. After a failure, no further call starts. */
export async function onEachShard(
  numbers: readonly number[],
  run: (shard: number) => Promise<Failure | null>,
): Promise<Failure | null> {
  const [left, failures] = [[...numbers], [] as Failure[]];
  const runRemaining = async (): Promise<void> => {
    while (left.length > 0 && failures.length === 0) {
      const failure = await run(left.shift() as number);
      if (failure !== null) failures.push(failure);
    }
  };
  await Promise.all(Array.from({ length: shardsAskedMax }, runRemaining));
  return failures[0] ?? null;
}

/** The differences between the request of the client and a read of one shard. */
export interface ShardRead {
  /** Default: `GET`. A `POST` has the body of the client. */
  readonly method?: "POST";
  readonly path?: string;
  /** Replaces parameters of the client. Undefined values change nothing, and null removes the parameter. */
  readonly query?: Readonly<Record<string, string | number | boolean | null | undefined>>;
  /** Replaces headers of the client. Names are in lower case. */
  readonly headers?: Readonly<Record<string, string>>;
}

export function readOfShard(shard: number, call: Arrived, read: ShardRead): Arrived {
  const { method = "GET", path = pathOf(call.target), query = {} } = read;
  const parameters = new URLSearchParams(queryOf(call.target));
  for (const [name, value] of Object.entries(query)) {
    if (value === null) parameters.delete(name);
    else if (value !== undefined) parameters.set(name, String(value));
  }
  if (shardOfRevision(Number(parameters.get("min_revision"))) !== shard) {
    parameters.delete("min_revision");
  }
  const headers = new HeaderFields();
  for (const [name, value] of call.head.headers as Iterable<[string, string]>) {
    if (name !== "last-event-id") headers.add(name, value);
  }
  const own = { accept: "application/json", ...read.headers };
  for (const [name, value] of Object.entries(own)) headers.set(name, value);
  return { ...call, head: { method, headers }, target: `${path}?${parameters.toString()}` };
}

/** Returns the failure if a parameter of the read cannot concern all shards. */
export function unfitRead({ keyspace, layout }: AllShards, { target }: Arrived): Failure | null {
  const parameters = new URLSearchParams(queryOf(target));
  const field = parameters.has("revision") ? "revision" : "min_revision";
  const shard = shardOfRevision(Number(parameters.get(field)));
  if (field === "min_revision" && shard < layout.shards) return null;
  const detail =
    shard < layout.shards
      ? `a revision concerns one shard, and this read concerns all; use a prefix with a whole shard key, or /keyspaces/${keyspace}/shards/${shard}`
      : `\`${field}\` is no revision of the keyspace ${keyspace}; use one of \`revisions\` of an answer`;
  return { ok: false, code: "cross_shard", detail, field };
}

async function jsonOf(answer: OperationAnswer): Promise<unknown> {
  if (answer instanceof Response) return answer.json();
  const body = wholeBody(answer.body);
  return JSON.parse(isBytes(body) ? new TextDecoder().decode(body) : (body ?? ""));
}

/** Converts the problem document of a shard. The result names the shard, unless each shard would reject the request. */
export async function failureOfShard(
  { keyspace }: AllShards,
  shard: number,
  answer: OperationAnswer,
): Promise<Failure> {
  const { code, detail, field, outcome, oldestRevision } = (await jsonOf(answer)) as Failure;
  const failure = withDecodedReason({
    ok: false,
    code: isFailureCode(code) ? code : "internal",
    detail,
    ...(field !== undefined && { field }),
    ...(outcome !== undefined && { outcome }),
    ...(oldestRevision !== undefined && { oldestRevision }),
  });
  if (answer.status < 404 && field !== "since") return failure;
  const name = `shard ${shard} of the keyspace ${keyspace}`;
  return { ...failure, shard, detail: detail.includes(name) ? detail : `${name}: ${detail}` };
}

export type ShardMeta = ReadMeta & { readonly revision: number };

type ShardJson = Result<{ readonly json: unknown; readonly meta: ShardMeta }>;

export const jsonOfShard = async (
  shards: AllShards,
  shard: number,
  call: Arrived,
): Promise<ShardJson> => jsonInAnswer(shards, shard, await shards.ask(shard, call));

export async function jsonInAnswer(
  shards: AllShards,
  shard: number,
  answer: OperationAnswer,
): Promise<ShardJson> {
  if (answer.status !== 200) return failureOfShard(shards, shard, answer);
  const headers = new Headers(answer.headers);
  const age = headers.get("x-kv-age");
  const meta = {
    revision: Number(headers.get("x-kv-revision")),
    level: headers.get("x-kv-level") as ReadLevel,
    ageMs: age === null ? null : Number(age),
  };
  try {
    return { ok: true, json: await jsonOf(answer), meta };
  } catch (error) {
    if (!isCutOff(error)) throw error;
    const name = `shard ${shard} of the keyspace ${shards.keyspace}`;
    return { ...staleFailure(`the response of ${name} has ended early; retry`), shard };
  }
}

export type MergedMeta = ReadMeta & { readonly revisions: readonly number[] };

/** A merged read is as old as its oldest part. */
export function mergedMeta(parts: readonly ShardMeta[]): MergedMeta {
  const ages = parts.map(({ ageMs }) => ageMs ?? Infinity);
  return {
    level: parts.find(({ level }) => level !== "linearizable")?.level ?? "linearizable",
    ageMs: ages.includes(Infinity) ? null : Math.max(...ages),
    revisions: parts.map(({ revision }) => revision),
  };
}

/** Sends a write to all shards. If one fails, others may have executed it. `isChange` says whether a shard has changed. */
export async function writeOnEachShard<Json>(
  shards: AllShards,
  call: Arrived,
  isChange: (json: Json) => boolean,
): Promise<Result<{ readonly parts: readonly Json[]; readonly revisions: readonly number[] }>> {
  const [parts, revisions] = [[] as Json[], [] as number[]];
  let isUnknown = false;
  const failure = await onEachShard(shardNumbers(shards), async (shard) => {
    const part = await jsonOfShard(shards, shard, call);
    if (!part.ok) {
      isUnknown ||= part.outcome === "unknown";
      return part;
    }
    parts[shard] = part.json as Json;
    revisions[shard] = part.meta.revision;
    return null;
  });
  if (failure === null) return { ok: true, parts, revisions };
  return isUnknown || parts.some(isChange) ? { ...failure, outcome: "unknown" } : failure;
}

export const hasDeleted = ({ deleted }: { readonly deleted: number }): boolean => deleted > 0;

export async function mergedDeletion(
  shards: AllShards,
  call: Arrived,
): Promise<HttpAnswer | Failure> {
  const done = await writeOnEachShard(shards, call, hasDeleted);
  if (!done.ok) return done;
  const deleted = done.parts.reduce((sum, part) => sum + part.deleted, 0);
  return jsonAnswer(200, { deleted, revisions: done.revisions }, revisionHeaderOf(done));
}

/** Sends the read of the client to all shards. The responses must be small, because all are kept. */
export async function readOnEachShard(
  shards: AllShards,
  call: Arrived,
): Promise<Result<MergedMeta & { readonly parts: readonly unknown[] }>> {
  const [parts, metas] = [[] as unknown[], [] as ShardMeta[]];
  const failure = await onEachShard(shardNumbers(shards), async (shard) => {
    const part = await jsonOfShard(shards, shard, readOfShard(shard, call, {}));
    if (!part.ok) return part;
    metas[shard] = part.meta;
    parts[shard] = part.json;
    return null;
  });
  return failure ?? { ok: true, ...mergedMeta(metas), parts };
}
