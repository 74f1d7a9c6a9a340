/** Recognizes how older nodes reject the newer requests about jobs and indexes. Their own errors would blame the caller. */

import { KvError } from "../values/error.ts";

/** A path such as `QUEUE/status` looks like `QUEUE/TOKEN` to these nodes. Released versions send these texts. */
const olderTexts = [
  /^there is no parameter `(?:id|name|running|finished|token|after)` here/,
  /^the path does not name a job/,
  /^`(?:\w+\[\d+\]\.)?(?:id|priority|at|keepId|keepResult|error|retry)` is not a known field here; the fields are (?:delay, tried|(?:op, queue, )?value, contentType, delay, retry, keysIfFailed$)/,
  /^`\w+\[\d+\]\.op` is "finishJob"; use one of/,
  /^`(?:\w+\[\d+\]\.)?(?:overlap|idUntil|group|groupMax)` is not a known field here/,
];

/** The options that nodes of 1.1.0 reject too. */
const newestOptions = /\b(?:overlap|idUntil|running|finished|group|groupMax)$/;

const isOfOlderNode = (error: KvError): boolean =>
  error.code === "method_not_allowed" ||
  (error.code === "bad_request" && olderTexts.some((text) => text.test(error.message)));

/** Returns `not_implemented` in place of the error of an older node. `subject` is the feature that the program has used. */
export function withOlderNodes(error: unknown, subject: string): unknown {
  if (!KvError.is(error) || !isOfOlderNode(error)) return error;
  const option = newestOptions.exec(error.field ?? "")?.[0];
  const what = option === undefined ? subject : `\`${option}\``;
  const earlier = option !== undefined || what === "jobs.concurrency" ? "1.2.0" : "1.1.0";
  const version = /^(?:`group|job\.step|jobs\.signal)/.test(what) ? "1.4.0" : earlier;
  const detail = `${what} needs nodes of version ${version} or later; upgrade the nodes`;
  const { status, outcome } = error;
  return new KvError("not_implemented", detail, { status, outcome, cause: error });
}

/** For `catch`: does what `withOlderNodes` does. */
export const explainOlderNodes =
  (subject: string) =>
  (error: unknown): never => {
    throw withOlderNodes(error, subject);
  };

/** For `catch` of a request about indexes, whose paths older nodes do not know. */
export function explainMissingIndexes(error: unknown): never {
  if (!KvError.is(error, "not_found") || error.field !== undefined) throw error;
  const detail = "indexes need nodes of version 1.2.0 or later; upgrade the nodes";
  const { status, outcome } = error;
  throw new KvError("not_implemented", detail, { status, outcome, cause: error });
}
