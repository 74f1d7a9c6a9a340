/** `/openapi.json`: describes every operation to clients, as OpenAPI 3.1. */

import { describeOperations } from "../api/operations/description.ts";
import { served } from "./openapi/paths.ts";
import { declared } from "./operations.ts";

export function openApi(version: string): object {
  const described = describeOperations(declared.operations);
  const description =
    "A strongly consistent, replicated key-value store. Every node answers every request: a follower asks the " +
    "leader. A revision is the number of the log entry that made a change. `X-KV-Cluster` names the cluster " +
    "that a request is meant for, by the `clusterId` of the status. Nodes of other clusters reject the request. " +
    "Lists, watches, reads that wait, leases, locks and elections name their cluster in this header of the answer.";
  return {
    openapi: "3.1.0",
    info: { title: "kv", version, description, license: { name: "MIT", identifier: "MIT" } },
    servers: [{ url: "/" }],
    // An empty requirement: without tokens, the cluster is open.
    security: [{ token: [] }, {}],
    paths: { ...served, ...described.paths, "/": { ...served["/"], ...described.paths["/"] } },
    components: {
      schemas: described.schemas,
      securitySchemes: { token: { type: "http", scheme: "bearer" } },
      responses: described.responses,
    },
  };
}
