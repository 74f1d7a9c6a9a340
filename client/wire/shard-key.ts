/**
 * Which shard of a keyspace has a key. Nodes and clients both use this file. Stored keys depend on it, so its results never
 * change.
 *
 * The *shard key* of a key is its first `depth` non-empty segments. If the first brace opens within these segments and has
 * text before it closes, this text is the shard key instead. With a depth of 2:
 *
 *     cart/ada    cart/ada/items/7    cart//ada/total    mail/{cart/ada}/7      all have the shard key cart/ada
 *
 * Each shard owns an equal range of the hashes of shard keys.
 */

import { compareAsNodes } from "./key-order.ts";

/** A key has to match all given parts. `end` is the first key after the range. */
type KeyRange = { readonly [Part in "prefix" | "start" | "end"]?: string | undefined };

export interface ShardLayout {
  /** The number of shards. */
  readonly shards: number;
  /** The number of segments in a shard key. */
  readonly depth: number;
}

export const shardDepthDefault = 2;

interface FoundShardKey {
  readonly shardKey: string;
  /** All keys that begin with this many characters of the text have the shard key. Null if more text could change it. */
  readonly length: number | null;
}

function shardKeyIn(text: string, depth: number): FoundShardKey {
  const segments: string[] = [];
  let end = 0;
  while (segments.length < depth && end <= text.length) {
    const slash = text.indexOf("/", end);
    const next = slash < 0 ? text.length : slash;
    if (next > end) segments.push(text.slice(end, next));
    end = next + 1;
  }
  const open = text.indexOf("{");
  const hasBrace = open >= 0 && open < end;
  const close = hasBrace ? text.indexOf("}", open) : -1;
  if (close > open + 1) return { shardKey: text.slice(open + 1, close), length: close + 1 };
  const isWhole = end <= text.length && (!hasBrace || close >= 0);
  return { shardKey: segments.join("/"), length: isWhole ? end : null };
}

export const shardKeyOf = (key: string, depth: number): string => shardKeyIn(key, depth).shardKey;

/** The shard key of all keys that begin with `prefix`. Null if they can have different ones. */
export function shardKeyOfPrefix(prefix: string, depth: number): string | null {
  const { shardKey, length } = shardKeyIn(prefix, depth);
  return length === null ? null : shardKey;
}

/** The shard key of all selected keys. Null unless the prefix, or both ends of the range, fix it. */
export function shardKeyOfSelection(selection: KeyRange, depth: number): string | null {
  const { prefix = "", start, end } = selection;
  const ofPrefix = shardKeyOfPrefix(prefix, depth);
  if (ofPrefix !== null || typeof start !== "string" || typeof end !== "string") return ofPrefix;
  const { shardKey, length } = shardKeyIn(start, depth);
  // Keys have no NUL, so this range has one key.
  if (end === `${start}\u0001`) return shardKey;
  if (length === null) return null;
  // The last character is a slash or a brace, so it has a successor.
  const after = start.slice(0, length - 1) + String.fromCharCode(start.charCodeAt(length - 1) + 1);
  return compareAsNodes(end, after) <= 0 ? shardKey : null;
}

const encoder = new TextEncoder();
/** Reused, because a new array for each key costs more than the hash. */
let bytes = new Uint8Array(256);

const rotated = (word: number, bits: number): number => (word << bits) | (word >>> (32 - bits));
const mixed = (word: number): number =>
  Math.imul(rotated(Math.imul(word, 0xcc9e2d51), 15), 0x1b873593);

/** MurmurHash3 (x86, 32 bits, seed 0) of the UTF-8 bytes, which libraries of most languages have. */
export function shardHash(shardKey: string): number {
  if (bytes.length < 3 * shardKey.length) bytes = new Uint8Array(3 * shardKey.length);
  const { written } = encoder.encodeInto(shardKey, bytes);
  let [hash, word] = [0, 0];
  for (let at = 0; at < written; at++) {
    word |= (bytes[at] as number) << (8 * (at % 4));
    if (at % 4 < 3) continue;
    hash = (Math.imul(rotated(hash ^ mixed(word), 13), 5) + 0xe6546b64) | 0;
    word = 0;
  }
  hash ^= mixed(word) ^ written;
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return (hash ^ (hash >>> 16)) >>> 0;
}

export const shardOfShardKey = (shardKey: string, shards: number): number =>
  Math.floor((shardHash(shardKey) * shards) / 2 ** 32);

export const shardOfKey = (key: string, { shards, depth }: ShardLayout): number =>
  shardOfShardKey(shardKeyOf(key, depth), shards);

/** Null if every shard can have selected keys. */
export function shardOfSelection(selection: KeyRange, layout: ShardLayout): number | null {
  const shardKey = shardKeyOfSelection(selection, layout.depth);
  return shardKey === null ? null : shardOfShardKey(shardKey, layout.shards);
}

/** Each shard has a range of revisions of this size. */
export const revisionsOfShard: number = 2 ** 47;

/** The id of a lease and the token of a lock are revisions too. */
export const shardOfRevision = (revision: number): number =>
  Math.floor(revision / revisionsOfShard);
