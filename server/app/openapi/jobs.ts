/** Describes jobs (`server/features/jobs/operations.ts`). */

import { queueNameBytesMax } from "../../state/commands/transaction.ts";
import {
  answer,
  bodyOf,
  inPath,
  mediaType,
  mismatch,
  once,
  query,
  refusals,
  revisionHeader,
  type Paths,
} from "./parts.ts";
import { duration, ref, textSchema } from "./schemas.ts";

const queue = inPath(
  "queue",
  { type: "string", minLength: 1, maxLength: queueNameBytesMax },
  "The name of the queue, percent-encoded: %2F for each slash.",
);
const token = inPath("token", textSchema, "The `token` of the job, from the last answer about it.");
const written = { "X-KV-Revision": revisionHeader };
const read = { ...written, "X-KV-Level": { schema: { const: "linearizable" } } };
const lost = [409, "The job has another token now, or is finished."] as const;

export const jobPaths: Paths = {
  "/v1/jobs/{queue}": {
    get: {
      operationId: "jobs",
      summary: "Counts the jobs of a queue",
      parameters: [queue],
      responses: { 200: answer("The numbers.", ref("JobCounts"), read), ...refusals() },
    },
    post: {
      operationId: "addJob",
      summary: "Adds a job",
      description:
        "The job is given to one taker at a time until one of them finishes it. `retry` has the pauses between the " +
        "tries. After the last one, the value goes to the keys in `keysIfFailed`, or the job to the queue `QUEUE/failed`.",
      parameters: [queue, once],
      requestBody: bodyOf("NewJob"),
      responses: {
        201: answer("The job is added.", ref("MovedJob"), written),
        ...refusals([413, "The value is too large."], mediaType, mismatch),
      },
    },
  },
  "/v1/jobs/{queue}/due": {
    get: {
      operationId: "awaitJob",
      summary: "Waits until a job can be taken, without taking it",
      parameters: [queue, query("wait", duration, "Maximum time to wait. Default: not at all.")],
      responses: { 200: answer("Whether a job is due.", ref("DueJob")), ...refusals() },
    },
  },
  "/v1/jobs/{queue}/take": {
    post: {
      operationId: "takeJob",
      summary: "Takes the job that is due first, or waits for one",
      description: "The job returns to the queue after `ttl`, unless it is renewed or finished.",
      parameters: [queue],
      requestBody: bodyOf("Take"),
      responses: {
        200: answer("The job, or `null` if there is none in time.", ref("TakenJob")),
        ...refusals(mediaType),
      },
    },
  },
  "/v1/jobs/{queue}/{token}": {
    delete: {
      operationId: "finishJob",
      summary: "Finishes a job, or cancels one that no client has taken",
      parameters: [queue, token, once],
      responses: {
        200: answer("The job is gone.", ref("FinishedJob"), written),
        ...refusals(lost, mismatch),
      },
    },
  },
  "/v1/jobs/{queue}/{token}/renew": {
    post: {
      operationId: "renewJob",
      summary: "Renews the lease of a job, which gets another token",
      parameters: [queue, token, once],
      requestBody: { ...bodyOf("Renew"), required: false },
      responses: {
        200: answer("The new token.", ref("MovedJob"), written),
        ...refusals(lost, mediaType, mismatch),
      },
    },
  },
  "/v1/jobs/{queue}/{token}/back": {
    post: {
      operationId: "giveJobBack",
      summary: "Gives a job back, for another try after `delay`",
      parameters: [queue, token, once],
      requestBody: { ...bodyOf("Back"), required: false },
      responses: {
        200: answer("The new token, or `null` if the job has failed.", ref("MovedJob"), written),
        ...refusals(lost, mediaType, mismatch),
      },
    },
  },
};
