/**
 * The part of a declaration about keyspaces with several shards. The first node needs only one key of a request to choose a
 * shard, because the store of that shard checks all of them (`server/app/keyspaces/shard-store.ts`).
 */

import { isBytes } from "../../../client/wire/realms.ts";
import type { ShardLayout } from "../../../client/wire/shard-key.ts";
import type { Limits } from "../../limits.ts";
import type { Clock } from "../../ports.ts";
import type { Failure } from "../../store/failure.ts";
import type { RowSelection } from "../../store/options.ts";
import type { ResponseBudget } from "../../budget/response-budget.ts";
import type { Arrived, OperationAnswer } from "./operation.ts";

export type ShardConcern =
  /** A key, or the name of a lock, an election or a series. */
  | { readonly key: string }
  /** Keys that the operation would execute one by one. Unless one shard has all, the request fails as a whole. */
  | { readonly keys: readonly string[] }
  /** Without a whole shard key, it concerns all shards. */
  | { readonly selection: RowSelection }
  /** A revision, or the id of a lease. */
  | { readonly revision: number }
  /** The request has no key, or the operation will reject it. */
  | "any"
  | "all"
  | Failure;

/** The shards of one keyspace, for an operation that merges their answers. */
export interface AllShards {
  readonly keyspace: string;
  readonly layout: ShardLayout;
  readonly clock: Clock;
  readonly limits: Limits;
  readonly responses: ResponseBudget;
  /** See `NodeFacts`. */
  readonly clusterId?: (() => string | null) | undefined;
  /** Answers `call` as below `/keyspaces/NAME/shards/N`, with the rights of its token. Never rejects. */
  ask(shard: number, call: Arrived): Promise<OperationAnswer>;
}

/** `Input` has the values of the path and, for an operation with `run`, those of the query. */
export interface ShardDeclaration<Input> {
  /** Asked if the path names no shard. Without it, such a request is rejected. */
  shardBy?(input: Input, call: Arrived): ShardConcern;
  /** Answers a request that concerns all shards. Without it, the client has to ask each shard. */
  overShards?(shards: AllShards, input: Input, call: Arrived): Promise<OperationAnswer | Failure>;
  /** Returns the failure if no shard can execute the request. Also asked if the path names a shard. */
  unfitForShards?(input: Input, layout: ShardLayout): Failure | null;
}

/** The `shardBy` of an operation whose body has the keys. `firstKeyIn` returns undefined if it has none, or is invalid. */
export const byKeyInBody =
  (firstKeyIn: (body: Uint8Array, call: Arrived) => string | undefined) =>
  (_: unknown, call: Arrived): ShardConcern => {
    const key = isBytes(call.body) ? firstKeyIn(call.body, call) : undefined;
    return key === undefined ? "any" : { key };
  };

export const byKey = ({ key }: { readonly key: string }): ShardConcern => ({ key });

/** The `shardBy` of an operation on a lock or an election. */
export const byName = ({ name }: { readonly name: string }): ShardConcern => ({ key: name });
