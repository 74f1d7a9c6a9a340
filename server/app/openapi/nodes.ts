/** Describes the console. */

import { header, refusals, type Paths } from "./parts.ts";
import { textSchema } from "./schemas.ts";

const tag = { ETag: { schema: textSchema, description: "Identifies the version of the page." } };

export const nodePaths: Paths = {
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
  },
};
