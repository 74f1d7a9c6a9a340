/** Deletes a range of keys, also if it spans shards. */

import { deleteListed, type DeletionPort } from "./delete-listed.ts";
import { isSet } from "../requests/option-checks.ts";
import { selectingNames } from "../requests/option-names.ts";
import { withOnlyKeys } from "./only-keys.ts";
import { pagesOf } from "./listing.ts";
import type { RawRequest } from "../requests/call.ts";
import type { DeleteRangeOptions, ListOptions } from "../requests/options.ts";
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
import { deletedKeysMax, type DeletionSelection } from "../values/selection.ts";
import { shardOfKey } from "../wire/shard-key.ts";
import { hasImpliedQueues, isUnknownQueues, withoutImpliedQueues } from "../values/queue-choice.ts";

function deletionOf(selection: DeletionSelection, limit: number | undefined): RawRequest {
  const { queues } = selection;
  const parameters = { ...selectionParameters(selection), queues, limit: limit?.toString() };
  return { method: "DELETE", path: `/v1/kv${queryText(parameters, "not_applied")}` };
}

/** Deletes the keys that `list` shows for `selection`. Of two limits, the smaller one counts. */
export async function deleteSelected(
  port: DeletionPort,
  selection: ListOptions & DeletionSelection,
  options: DeleteRangeOptions,
): Promise<WholeWrite> {
  try {
    return await deleteOnce(port, selection, options);
  } catch (error) {
    if (!hasImpliedQueues(selection) || !isUnknownQueues(error)) throw error;
    return deleteOnce(port, withoutImpliedQueues(selection), options);
  }
}

async function deleteOnce(
  port: DeletionPort,
  selection: ListOptions & DeletionSelection,
  options: DeleteRangeOptions,
): Promise<WholeWrite> {
  const bounds = { ...selectionParameters(selection), queues: selection.queues };
  const names = selectingNames.filter((name) => !(name in bounds) && isSet(selection[name]));
  if (names.length === 0) return deleteInBounds(port, bounds, options);
  const limit = Math.min(...[selection.limit, options.limit].filter(isSet).map(Number));
  const hasLimit = limit !== Infinity;
  const needsListing = (name: string): boolean => {
    if (name === "limit") return hasLimit && (limit === 0 || limit > deletedKeysMax);
    return name !== "reverse" || hasLimit;
  };
  const cause = names.find(needsListing);
  if (cause === undefined)
    return deleteInBounds(port, bounds, hasLimit ? { ...options, limit } : options);
  const { idempotencyKey, signal } = options;
  if (isSet(idempotencyKey)) {
    const detail = `a deletion with this \`${cause}\` takes several requests, so it cannot have an \`idempotencyKey\`; remove one`;
    throw badArgument(detail, "idempotencyKey", { outcome: "not_applied" });
  }
  const { queues, ...listed } = bounds;
  if (queues !== undefined && queues !== "keep") {
    const detail = `a deletion with this \`${cause}\` deletes only listed keys, and no queue; remove \`queues\``;
    throw badArgument(detail, "queues", { outcome: "not_applied" });
  }
  const given = Object.fromEntries(names.map((name) => [name, selection[name]]));
  return deleteListed(
    port,
    { ...(queues === "keep" ? withOnlyKeys(listed) : listed), ...given, limit },
    { signal },
  );
}

async function deleteInBounds(
  port: RequestPort,
  selection: DeletionSelection,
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
    if (selection.queues === "delete") {
      const message =
        '`limit` and `queues: "delete"` cannot be combined for a range that spans shards; remove one, or use `shardOf(key)`';
      throw errorWith(error as KvError, { message, field: "limit" });
    }
    const asked = { ...options, ...selection };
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
  { prefix, start, end, queues, limit = 0, signal }: DeletionSelection & DeleteRangeOptions,
): Promise<WholeWrite> {
  const options = { signal };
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
    const listed = { prefix, start, queues, end: `${keys.at(-1)}\u0001` };
    const { deleted, revision } = await split.send((shard) => {
      const count = shards.filter((each) => each === shard).length;
      return count === 0 ? null : deletionOf(listed, count);
    }, options);
    if (keys.length < left || deleted === limit) return { deleted, revision: revision || listedAt };
    // Some listed keys were gone. A caller would take a smaller number for the end of the range.
    left = limit - deleted;
  }
}
