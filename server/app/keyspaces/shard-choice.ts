/** Finds the shard of a request in a keyspace with several shards, by the declaration of its operation (`shard-concern.ts`). */

import {
  shardOfKey,
  shardOfRevision,
  shardOfSelection,
  type ShardLayout,
} from "../../../client/wire/shard-key.ts";
import { targetValues } from "../../api/operations/input.ts";
import type { KeyspaceRequest } from "../../api/operations/keyspace-request.ts";
import type { HttpOperation, OperationAnswer } from "../../api/operations/operation.ts";
import type { AllShards, ShardConcern } from "../../api/operations/shard-concern.ts";
import type { ShardPlace } from "../../state/catalog/catalog-table.ts";
import type { Failure } from "../../store/failure.ts";
import { forEachShard } from "./keyspace-failures.ts";
import { ShardRules } from "./shard-rules.ts";

/** Answers a request from the answers of all shards. */
export type Merging = (shards: AllShards) => Promise<OperationAnswer | Failure>;

/** A number is that of a shard. */
export type ShardChoice = number | "any" | Merging | Failure;

export function chooseShard(
  operation: HttpOperation,
  { call, path }: Pick<KeyspaceRequest, "call" | "path">,
  layout: ShardLayout,
): ShardChoice {
  const named = path.shard === null ? null : Number(path.shard);
  if (named !== null && operation.unfitForShards === undefined) return named;
  const input = targetValues(operation, call.target);
  if (!input.ok) return input;
  const { values } = input;
  const chosen =
    operation.unfitForShards?.(values, layout) ??
    named ??
    shardOfConcern(operation.shardBy?.(values, call) ?? "all", { ...layout, keyspace: path.name });
  if (chosen !== "all") return chosen;
  const merge = operation.overShards?.bind(operation);
  return merge ? (shards) => merge(shards, values, call) : forEachShard(path.name, layout);
}

function shardOfConcern(concern: ShardConcern, layout: Omit<ShardPlace, "shard">) {
  if (typeof concern === "string" || "ok" in concern) return concern;
  if ("key" in concern) return shardOfKey(concern.key, layout);
  if ("keys" in concern) {
    const [first] = concern.keys;
    if (first === undefined) return "any";
    const shard = shardOfKey(first, layout);
    return new ShardRules({ ...layout, shard }).keys(concern.keys) ?? shard;
  }
  if ("selection" in concern) return shardOfSelection(concern.selection, layout) ?? "all";
  const shard = shardOfRevision(concern.revision);
  // Every shard says that it has no such lease or revision.
  return shard < layout.shards ? shard : "any";
}
