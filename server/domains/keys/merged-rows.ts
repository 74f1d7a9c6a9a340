/** The rows of all shards of a keyspace, which listings read in place of a store. */

import { Buffer } from "node:buffer";
import { shardKeyOfSelection } from "../../../client/wire/shard-key.ts";
import type { Arrived } from "../../api/operations/operation.ts";
import type { AllShards } from "../../api/operations/shard-concern.ts";
import { mergedCount } from "../../api/shards/merged-count.ts";
import { mergedPage } from "../../api/shards/merged-page.ts";
import { defaultLimits } from "../../limits.ts";
import { afterKey, afterPrefix, compareKeys } from "../../state/commands/key-range.ts";
import { keyBytesMax } from "../../state/commands/row.ts";
import { rowOfJson, type JsonRow } from "../../store/format/json-row.ts";
import type { ListRowsOptions, RowSelection } from "../../store/options.ts";
import type { RowSource } from "../../api/operations/row-listing.ts";

interface ListingJson {
  readonly rows: readonly JsonRow[];
  readonly prefixes?: readonly string[];
  readonly cursor?: string;
}

const entriesOf = ({ rows, prefixes = [] }: ListingJson) => [
  ...rows.map((row) => ({ name: row.key, item: row })),
  ...prefixes.map((name) => ({ name, item: null })),
];

/** The range of a listing that ends with `last`, which may be the prefix of a group. */
function upTo(last: string, options: ListRowsOptions): RowSelection {
  const { start = "", end, reverse, delimiter } = options;
  if (reverse === true) return compareKeys(last, start) > 0 ? { start: last } : {};
  const after = delimiter === undefined ? afterKey(last) : afterPrefix(last);
  const isEarlier = end === undefined || compareKeys(after, end) < 0;
  return isEarlier && Buffer.byteLength(after) <= keyBytesMax ? { end: after } : {};
}

/**
 * The shards get all parameters of `call`. A listing changes only those that a folder or a further page needs.
 * With `revisions`, a listing reads each shard at its revision.
 */
export function mergedRows(
  shards: AllShards,
  call: Arrived,
  revisions?: readonly number[],
): RowSource {
  /** The revisions of the first page. A later local page may come from another replica, which must not be older. */
  let first: readonly number[] | undefined;
  return {
    count: ({ from }) => mergedCount(shards, call, from),
    async list(options) {
      const { prefix, keysOnly: keys, after = null, reverse = false } = options;
      const { limit = defaultLimits.listRowsDefault } = options;
      const read = (shard: number, last: string | null) => {
        const bounds = last === null ? {} : upTo(last, options);
        // A shard rejects a range within a shard key of another shard.
        const isWide = shardKeyOfSelection({ ...options, ...bounds }, shards.layout.depth) === null;
        const query = { prefix, keys, min_revision: first?.[shard], ...(isWide && bounds) };
        const instant = { revision: revisions?.[shard], revisions: null };
        return { path: "/v1/kv", query: { ...query, ...instant } };
      };
      const mayBeEmpty = options.earlyEnd !== undefined;
      const question = { after, limit, reverse, mayBeEmpty, entriesOf, read };
      const page = await mergedPage(shards, call, question);
      if (!page.ok) return page;
      const { entries, last, ...meta } = page;
      if (options.level === "local") first ??= meta.revisions;
      return {
        ...meta,
        rows: entries.flatMap(({ item }) => (item === null ? [] : [rowOfJson(item)])),
        prefixes: entries.flatMap(({ name, item }) => (item === null ? [name] : [])),
        more: last !== null,
        last: last ?? entries.at(-1)?.name ?? null,
      };
    },
  };
}
