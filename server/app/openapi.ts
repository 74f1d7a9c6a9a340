/** `/openapi.json`: describes every operation to clients, as OpenAPI 3.1. */

import * as v from "valibot";
import { plainJson, plainKind } from "../api/operations/answer-kinds.ts";
import { operation } from "../api/operations/command.ts";
import { describeOperations } from "../api/operations/description.ts";
import type { HttpOperation } from "../api/operations/operation.ts";
import { declared } from "./operations.ts";

const describeApi = operation({
  id: "describe",
  summary: "This document",
  route: "GET /openapi.json",
  ignoresParameters: "all",
  answer: plainKind("OpenAPI 3.1.", v.looseObject({})),
  handle: ({ node }) => plainJson(openApi(node.version)),
});

export const servedOperations: readonly HttpOperation[] = [...declared.operations, describeApi];

const description =
  "A strongly consistent, replicated key-value store. Every node answers every request: a follower asks the " +
  "leader. A revision is the number of the log entry that made a change. `X-KV-Cluster` names the cluster " +
  "that a request is meant for, by the `clusterId` of the status. Nodes of other clusters reject the request. " +
  "Lists, watches, reads that wait, leases, locks and elections name their cluster in this header of the answer.\n\n" +
  "An operation with `x-kv-scope: keyspace` also exists below `/keyspaces/NAME` and `/keyspaces/NAME/shards/N`, and one " +
  "with `x-kv-scope: shard` only below the latter. Answers there have the id of the keyspace in `X-KV-Keyspace`, and " +
  "`X-KV-Shard: NUMBER; leader=NODE`. If the keyspace does not exist, or if a request has another id in " +
  "`X-KV-Keyspace`, the answer is 404 `no_keyspace`.\n\n" +
  "Answers of a keyspace with several shards have `X-KV-Shards: COUNT; depth=SEGMENTS`. The node finds the shard of a request " +
  "by its key, name or lease. A transaction needs one shard key, and a batch one shard; otherwise the answer is 400 `cross_shard`.";

const servers = [
  { url: "/" },
  {
    url: "/keyspaces/{keyspace}",
    description: "One keyspace, for the operations with `x-kv-scope: keyspace`.",
    variables: { keyspace: { default: "default" } },
  },
];

/** It is made once, because that takes many milliseconds of the node's only thread. */
let described: ReturnType<typeof describeOperations> | undefined;

export function openApi(version: string): object {
  const { paths, schemas, responses } = (described ??= describeOperations(servedOperations));
  return {
    openapi: "3.1.0",
    info: { title: "kv", version, description, license: { name: "MIT", identifier: "MIT" } },
    servers,
    // An empty requirement: without tokens, the cluster is open.
    security: [{ token: [] }, {}],
    paths,
    components: {
      schemas,
      securitySchemes: { token: { type: "http", scheme: "bearer" } },
      responses,
    },
  };
}
