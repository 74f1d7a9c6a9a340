/** Why a request has not reached a replica of its keyspace, as clients see it. */

import { staleFailure, type Failure } from "../../store/failure.ts";

export const notOnStandby: Failure = {
  ok: false,
  code: "wrong_host",
  detail: "this node is a standby, which has only the keyspace default; ask a node of its source",
};

/** `why` is the failure of the read of the catalog. */
export const uncertainName = (name: string, why: Failure): Failure => ({
  ...why,
  detail: `this node cannot look up the keyspace ${name}: ${why.detail}`,
});

export const missingKeyspace = (name: string): Failure => ({
  ...staleFailure(
    `the keyspace ${name} is missing, because this cluster was made from the data of another one; fill it with kv keyspace restore ${name}`,
  ),
  retryAfterSeconds: 5,
});

export const unservedKeyspace = (name: string): Failure => ({
  ok: false,
  code: "no_leader",
  detail: `this node reaches no replica of the keyspace ${name} that can serve: most of its nodes must be up; see kv keyspace show ${name}`,
  retryAfterSeconds: 1,
});

export const brokenRelay = (name: string): Failure => ({
  ok: false,
  code: "timeout",
  detail: `the node with the keyspace ${name} did not answer, but the write may still happen: read the key to see`,
  outcome: "unknown",
});
