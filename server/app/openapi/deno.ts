/** The paths of Deno KV databases (`server/features/deno/routes.ts`). */

import { inPath, type Described, type Paths } from "./parts.ts";
import { textSchema } from "./schemas.ts";

const specification = "https://github.com/denoland/denokv/blob/main/proto/kv-connect.md";

const failures = {
  400: { description: "The request is malformed or over a limit. The text says why." },
  401: { description: "The token is not valid, or the client has the metadata of another server." },
  503: { description: "Certainly not executed; repeat the request." },
  default: { description: "Another failure. The text says why." },
};

const metadata = (operationId: string, summary: string): Described => ({
  operationId,
  summary,
  description: `The beginning of KV Connect (${specification}). Clients of Deno KV send this request.`,
  requestBody: {
    content: {
      "application/json": {
        schema: {
          type: "object",
          required: ["supportedVersions"],
          properties: { supportedVersions: { type: "array", items: { type: "integer" } } },
        },
      },
    },
  },
  responses: {
    200: {
      description: "Where the data of the database is, for one day.",
      content: { "application/json": { schema: { type: "object" } } },
    },
    ...failures,
  },
});

const data = (operationId: string, summary: string, type = "application/x-protobuf"): Described => {
  const bytes = { type: "string", format: "binary" };
  return {
    operationId,
    summary,
    description: "For a named database, the path begins with `/deno/NAME`.",
    requestBody: { content: { "application/x-protobuf": { schema: bytes } } },
    responses: {
      200: { description: "A message of KV Connect.", content: { [type]: { schema: bytes } } },
      ...failures,
    },
  };
};

/** Added to the console's path, `/`. */
export const denoMetadata = metadata("denoMetadata", "Opens the Deno KV database without a name");

export const denoPaths: Paths = {
  "/deno/{id}": {
    post: {
      ...metadata("namedDenoMetadata", "Opens a named Deno KV database"),
      parameters: [
        inPath("id", textSchema, "The name: at most 64 letters, digits, `-`, `_`, `.`."),
      ],
    },
  },
  "/v2/snapshot_read": { post: data("denoRead", "Reads rows of a Deno KV database") },
  "/v2/atomic_write": { post: data("denoWrite", "Writes to a Deno KV database, all or nothing") },
  "/v2/watch": {
    post: data("denoWatch", "Follows rows of a Deno KV database", "application/octet-stream"),
  },
};
