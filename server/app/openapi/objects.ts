/** The path of replicated objects (`node/service/`). */

import {
  answer,
  inPath,
  mediaType,
  mismatch,
  once,
  refusals,
  revisionHeader,
  type Paths,
} from "./parts.ts";
import { textSchema } from "./schemas.ts";

const idBytesMax = 512;

export const objectPaths: Paths = {
  "/v1/objects/{kind}/{id}/{method}": {
    post: {
      operationId: "call",
      summary: "Calls a method of a replicated object",
      description: "Only nodes inside a service have the methods.",
      parameters: [
        inPath("kind", textSchema, "Such as `counter`."),
        inPath(
          "id",
          { type: "string", minLength: 1, maxLength: idBytesMax },
          "The name of the object, percent-encoded.",
        ),
        inPath("method", textSchema, "Such as `add`."),
        once,
      ],
      requestBody: {
        description: "The arguments. Without a body there are none.",
        content: { "application/json": { schema: { type: "array" } } },
      },
      responses: {
        200: answer(
          "What the method returned, or `null`.",
          {},
          { "X-KV-Revision": revisionHeader },
        ),
        ...refusals(
          [404, "This node has no objects of this kind, or they have no such method."],
          [409, "The method has refused the call."],
          [413, "The object would be too large."],
          mismatch,
          mediaType,
        ),
      },
    },
  },
};
