/**
 * Counts over all shards. A count in parts begins like a whole one: each shard is asked for its first part. If a shard has
 * more, the response ends with this shard, and the later requests ask one shard at a time.
 */

import { badRequest, type Failure, type Result } from "../../store/failure.ts";
import type { ReadMeta, Revised } from "../../store/options.ts";
import { lastOfCursor } from "../operations/listing-fields.ts";
import type { Arrived } from "../operations/operation.ts";
import type { AllShards } from "../operations/shard-concern.ts";
import { cursorAfter } from "../query.ts";
import { jsonOfShard, readOfShard, readOnEachShard, unfitRead } from "./each-shard.ts";

interface CountJson {
  readonly count: number;
  readonly cursor?: string;
}

/** `next` is the number of a shard, a colon, and the place in this shard. The place is empty at its beginning. */
type MergedCount = Result<ReadMeta & Revised & { readonly count: number; readonly next?: string }>;

/** `from` is the `next` of the part before. */
export async function mergedCount(
  shards: AllShards,
  call: Arrived,
  from: string | undefined,
): Promise<MergedCount> {
  const unfit = unfitRead(shards, call);
  return unfit ?? (from === undefined ? countAll(shards, call) : countOne(shards, call, from));
}

async function countAll(shards: AllShards, call: Arrived): Promise<MergedCount> {
  const found = await readOnEachShard(shards, call);
  if (!found.ok) return found;
  const { parts, ...merged } = found;
  let count = 0;
  for (const [shard, part] of (parts as readonly CountJson[]).entries()) {
    count += part.count;
    if (part.cursor !== undefined) return { ...merged, count, next: nextIn(shard, part.cursor) };
  }
  return { ...merged, count };
}

async function countOne(shards: AllShards, call: Arrived, from: string): Promise<MergedCount> {
  const [, number, place = ""] = /^(\d+):(.*)$/s.exec(from) ?? [];
  const shard = Number(number);
  if (!(shard < shards.layout.shards)) return foreignCursor;
  const query = { cursor: place === "" ? null : cursorAfter(place) };
  const part = await jsonOfShard(shards, shard, readOfShard(shard, call, { query }));
  if (!part.ok) return part;
  const { count, cursor } = part.json as CountJson;
  const counted = { ok: true, ...part.meta, count } as const;
  if (cursor !== undefined) return { ...counted, next: nextIn(shard, cursor) };
  return shard + 1 < shards.layout.shards ? { ...counted, next: `${shard + 1}:` } : counted;
}

const nextIn = (shard: number, cursor: string): string => `${shard}:${lastOfCursor(cursor)}`;

const foreignCursor: Failure = badRequest(
  "the `cursor` belongs to another count; use the `cursor` of the part before",
  "cursor",
);
