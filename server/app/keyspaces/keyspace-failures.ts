/** Why a request has not reached a replica of its keyspace, as clients see it. */

import { missingAdvice } from "../../domains/keyspaces/placement/phrases.ts";
import type { ShardLayout } from "../../../client/wire/shard-key.ts";
import type { ShardPlace } from "../../state/catalog/catalog-table.ts";
import { mayStillHappen, staleFailure, type Failure } from "../../store/failure.ts";

export const notOnStandby = (name: string): Failure => ({
  ok: false,
  code: "wrong_host",
  detail: `this node is a standby that lacks data of the keyspace ${name}; ask a node of its source, and see kv standby`,
});

/** `why` is the failure of the read of the catalog. */
export const uncertainName = (name: string, why: Failure): Failure => ({
  ...why,
  detail: `this node cannot look up the keyspace ${name}: ${why.detail}`,
});

/** A keyspace with one shard is named as a whole. */
export const subjectOf = ({ keyspace, shard, shards }: ShardPlace): string =>
  shards > 1 ? `shard ${shard} of the keyspace ${keyspace}` : `the keyspace ${keyspace}`;

/** Adds the number of the shard, if there are several. */
export const ofShard = ({ shard, shards }: ShardPlace, failure: Failure): Failure =>
  shards > 1 ? { ...failure, shard } : failure;

export const missingShard = (place: ShardPlace): Failure =>
  ofShard(place, {
    ...staleFailure(
      `${subjectOf(place)} is missing in this cluster; ${missingAdvice} ${place.keyspace}`,
    ),
    retryAfterSeconds: 5,
  });

export const unservedShard = (place: ShardPlace): Failure =>
  ofShard(place, {
    ok: false,
    code: "no_leader",
    detail: `this node reaches no replica of ${subjectOf(place)} that can serve: most of its nodes must be up; see kv keyspace show ${place.keyspace}`,
    retryAfterSeconds: 1,
  });

export const brokenRelay = (place: ShardPlace): Failure =>
  ofShard(place, {
    ok: false,
    code: "timeout",
    detail: `the node with ${subjectOf(place)} did not answer, but the write ${mayStillHappen}`,
    outcome: "unknown",
  });

export const crossShard = (detail: string, field?: string): Failure => ({
  ok: false,
  code: "cross_shard",
  detail,
  ...(field !== undefined && { field }),
});

export const forEachShard = (name: string, { shards }: ShardLayout): Failure =>
  crossShard(
    `this request concerns all ${shards} shards of the keyspace ${name}, which cannot execute it together; send it to each ` +
      `of /keyspaces/${name}/shards/0 to ${shards - 1}, or give it a prefix with a whole shard key if it takes one`,
  );
