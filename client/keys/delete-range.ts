/** Deletes a range of keys, also if it spans shards. */

import { pagesOf } from "./listing.ts";
import type { RawRequest } from "../requests/call.ts";
import type { DeleteRangeOptions } from "../requests/options.ts";
import type { RequestPort } from "../requests/port.ts";
import { queryText, selectionParameters } from "../requests/request-parts.ts";
import {
  shardsAfter,
  SplitWrite,
  writeOnShards,
  writeWhole,
  type WholeWrite,
} from "../requests/split-write.ts";
import { badArgument, errorWith, KvError } from "../values/error.ts";
import { deletedKeysMax, type Selection } from "../values/selection.ts";
import { shardOfKey } from "../values/shard-key.ts";

function deletionOf(selection: Selection, limit: number | undefined): RawRequest {
  const parameters = { ...selectionParameters(selection), limit: limit?.toString() };
  return { method: "DELETE", path: `/v1/kv${queryText(parameters, "not_applied")}` };
}

export async function deleteSelected(
  port: RequestPort,
  selection: Selection,
  options: DeleteRangeOptions,
): Promise<WholeWrite> {
  const { limit, idempotencyKey } = options;
  const request = deletionOf(selection, limit);
  if (limit === undefined) return writeOnShards(port, request, options);
  try {
    return await writeWhole(port, request, options);
  } catch (error) {
    const split = new SplitWrite(shardsAfter(error, port));
    if (!Number.isInteger(limit) || limit < 1 || limit > deletedKeysMax) {
      const detail = `\`limit\` is a whole number from 1 to ${deletedKeysMax}`;
      throw badArgument(detail, "limit", { outcome: "not_applied" });
    }
    const asked = { ...options, ...selectionParameters(selection) };
    if (idempotencyKey === undefined) return deleteFirst(port, split, asked);
    const message =
      "`limit` and `idempotencyKey` cannot be combined for a range that spans shards; remove one, or use `shardOf(key)`";
    throw errorWith(error as KvError, { message, field: "idempotencyKey" });
  }
}

/** No shard knows which of its keys are among the first ones of the range. A listing tells it. */
async function deleteFirst(
  port: RequestPort,
  split: SplitWrite,
  { prefix, start, end, limit = 0, signal }: Selection & DeleteRangeOptions,
): Promise<WholeWrite> {
  const options = signal === undefined ? {} : { signal };
  for (let left = limit; ;) {
    const keys: string[] = [];
    let listedAt = 0;
    try {
      const asked = { prefix, start, end, limit: left, keysOnly: true, ...options };
      for await (const { rows, revisions } of pagesOf(port.read, asked)) {
        for (const { key } of rows) keys.push(key);
        listedAt = Math.max(...revisions);
      }
    } catch (error) {
      throw KvError.is(error) ? split.errorFor(error) : error;
    }
    const layout = port.layout();
    const shards = keys.map((key) => (layout === null ? 0 : shardOfKey(key, layout)));
    // No key lies between a key and the same key with the smallest character behind it.
    const listed = { prefix, start, end: `${keys.at(-1)}\u0001` };
    const { deleted, revision } = await split.send((shard) => {
      const count = shards.filter((each) => each === shard).length;
      return count === 0 ? null : deletionOf(listed, count);
    }, options);
    if (keys.length < left || deleted === limit) return { deleted, revision: revision || listedAt };
    // Some listed keys were gone. A caller would take a smaller number for the end of the range.
    left = limit - deleted;
  }
}
