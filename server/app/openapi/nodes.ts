/** Describes the figures of all nodes, and the console that shows them. */

import { denoMetadata } from "./deno.ts";
import { answer, header, refusals, type Paths } from "./parts.ts";
import { ref, textSchema } from "./schemas.ts";

const tag = { ETag: { schema: textSchema, description: "Identifies the version of the page." } };

export const nodePaths: Paths = {
  "/v1/nodes": {
    get: {
      operationId: "nodes",
      summary: "Shows role, load, disk and memory of the nodes",
      description: "Counts are totals since the start of each node.",
      responses: { 200: answer("The nodes.", ref("Nodes")), ...refusals() },
    },
  },
  "/": {
    get: {
      operationId: "console",
      summary: "The console, a web page",
      parameters: [header("If-None-Match", "304 if the page still has one of these ETags.")],
      responses: {
        200: {
          description: "The page, without any data.",
          headers: tag,
          content: { "text/html": { schema: textSchema } },
        },
        304: { description: "The page has not changed.", headers: tag },
        ...refusals(),
      },
    },
    post: denoMetadata,
  },
};
