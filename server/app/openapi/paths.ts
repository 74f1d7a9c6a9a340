/**
 * `/openapi.json`: describes every route of `server/routes/` to clients, as OpenAPI 3.1.
 *
 *     openapi.ts     the paths, and the document
 *     objects.ts     the path of replicated objects
 *     nodes.ts       the path of the console
 *     schemas.ts     the JSON of requests and answers
 *     parts.ts       types and helpers
 *
 * A test asks each route for what is described here, so a route that changes must change here too.
 */

import { textSchema } from "./schemas.ts";
import { answer, refusals, type Described, type PathItem, type Paths } from "./parts.ts";
import { objectPaths } from "./objects.ts";
import { nodePaths } from "./nodes.ts";

function simple(operationId: string, summary: string, name: string, schema: object) {
  const body = { type: "object", required: [name], properties: { [name]: schema } };
  return {
    get: { operationId, summary, responses: { 200: answer(summary, body), ...refusals() } },
  };
}

export const paths: Paths = {
  ...objectPaths,
  ...nodePaths,
  "/livez": simple("live", "Whether the process works", "live", { const: true }),
  "/readyz": simple("ready", "Whether the node has caught up with a leader; 503 if not", "ready", {
    const: true,
  }),
  "/version": simple("version", "The version of the program", "version", textSchema),
  "/metrics": {
    get: {
      operationId: "metrics",
      summary: "Metrics for Prometheus",
      responses: {
        200: {
          description: "Text, version 0.0.4.",
          content: { "text/plain": { schema: textSchema } },
        },
        ...refusals(),
      },
    },
  },
  "/openapi.json": {
    get: {
      operationId: "describe",
      summary: "This document",
      responses: { 200: answer("OpenAPI 3.1.", { type: "object" }), ...refusals() },
    },
  },
};

/** Paths without HEAD, because their headers say nothing about the data. */
const headless: ReadonlySet<string> = new Set([...["/v1/backup", "/v1/log", "/v1/log/copy"]]);

/** Adds the HEAD of each GET: the answer is equal, but has no body. */
function withHead(path: string, item: PathItem): PathItem {
  const { get } = item;
  if (get === undefined || headless.has(path)) return item;
  const responses = Object.entries(get.responses).map(([status, response]) => {
    const { content: _, ...rest } = response as { readonly content?: object };
    return [status, rest] as const;
  });
  const head: Described = {
    ...get,
    operationId: `${get.operationId}Head`,
    summary: `${get.summary}: the headers alone`,
    responses: Object.fromEntries(responses),
  };
  return { ...item, head };
}

export const served: Paths = Object.fromEntries(
  Object.entries(paths).map(([path, item]) => [path, withHead(path, item)]),
);
