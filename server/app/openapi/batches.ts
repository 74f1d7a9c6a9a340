/** The paths of batches (`server/features/keys/`). */

import { defaultLimits } from "../../limits.ts";
import { mismatch, once, refusals, type Paths } from "./parts.ts";

const { batchOperationsMax, batchBytesMax, batchReadBytesMax } = defaultLimits;

const body = (description: string): object => ({
  description,
  content: { "application/vnd.kv.batch": { schema: {} } },
});

const tooLarge = [
  413,
  `There are more than ${batchOperationsMax} items or ${batchBytesMax} bytes.`,
] as const;

export const batchPaths: Paths = {
  "/v1/batch": {
    post: {
      operationId: "writeBatch",
      summary: "Executes many plain puts and deletes together, in one log entry",
      description:
        "For client libraries. Each item is on another key. An error concerns the whole batch: nothing was executed, " +
        "or with the outcome `unknown` everything may have been.",
      parameters: [once],
      requestBody: {
        required: true,
        ...body(
          "A line of JSON, and then the bytes of all values, one after the other. Items of the line: " +
            '`["put", KEY, BYTES]` and `["delete", KEY]`.',
        ),
      },
      responses: {
        200: body(
          "A line of JSON: `[REVISION]` for each put, `[REVISION, DELETED]` for each delete.",
        ),
        ...refusals(tooLarge, mismatch, [507, "A disk is full, and the batch has a put."]),
      },
    },
  },
  "/v1/batch/read": {
    post: {
      operationId: "readBatch",
      summary: "Reads many keys",
      description: "For client libraries.",
      requestBody: { required: true, ...body("A line of JSON: an array of different keys.") },
      responses: {
        200: body(
          "A line of JSON, and then the bytes of all values, one after the other. Items of the line: " +
            "`[REVISION, CREATE_REVISION, BYTES, CONTENT_TYPE?, TTL_MS?]`, where a create revision of 0 stands for " +
            "the revision; `null` if the key does not exist; `0` if the answer already has " +
            `${batchReadBytesMax} bytes of values: read this key again.`,
        ),
        ...refusals(tooLarge),
      },
    },
  },
};
