/** Why the HTTP port rejects a request before a route has seen all of it. */

import type { WholeAnswer } from "./answer.ts";
import { isOfKeys } from "../../store/format/key-path.ts";
import { problemAnswer } from "./problem.ts";
import { badRequest, type Failure } from "../../store/failure.ts";

export const overloadedByBodies: Failure = {
  ok: false,
  code: "overloaded",
  detail: "this node receives too many large bodies at the same time; send the request again later",
  outcome: "not_applied",
};

export function bodyTooLarge(bytesMax: number, target: string): Failure {
  const [detail, field] = isOfKeys(target)
    ? [
        `the value is larger than ${bytesMax} bytes; store it in parts, each under its own key`,
        "value",
      ]
    : [`the body is larger than ${bytesMax} bytes; divide it among several requests`, "body"];
  return { ok: false, code: "too_large", detail, field };
}

/** The method may be unknown, so the answer has an outcome in any case. */
export const rejectedRequest = (detail: string, status: number): WholeAnswer =>
  problemAnswer(badRequest(detail), { write: true, status });

/** `status` is not 400 if the request is well-formed, and only uses an option that the server does not support. */
export const malformedRequest = (detail: string, status = 400): WholeAnswer =>
  rejectedRequest(status === 400 ? `the request is malformed: ${detail}` : detail, status);

export const lateRequest = (limitMs: number): WholeAnswer =>
  rejectedRequest(
    `the request did not arrive completely within ${limitMs / 1_000} s; send it again`,
    408,
  );

/** The server has no place for a connection, or for a request on a connection of HTTP/2. */
export const noPlace = (detail: string): WholeAnswer =>
  problemAnswer({ ok: false, code: "overloaded", detail }, { write: true, status: 503 });
