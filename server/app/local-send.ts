/** Sends the request of a command to the node in the same process. It passes no gate, because the prompt may do everything. */

import { Buffer } from "node:buffer";
import type { HttpAnswer } from "../api/http/answer.ts";
import { wholeBody } from "../api/http/pieces.ts";
import { answerAdmitted } from "../api/operations/dispatcher.ts";
import type { Reach } from "../api/operations/operation.ts";
import type { NodeAnswer, SendOptions, SentRequest } from "../store/command-store.ts";
import type { Failure, Result } from "../store/failure.ts";
import { routes } from "./app.ts";

const bytesOf = (body: string | Uint8Array | null | undefined): Uint8Array =>
  body instanceof Uint8Array ? body : Buffer.from(body ?? "");

const failureField =
  /^(?:ok|code|detail|outcome|field|retryAfterSeconds|revision|oldestRevision|leader|keys|shard)$/;

/** An operation may add the fields of its answer to a result without checking that it is no failure. */
const onlyFailure = (failure: Failure) =>
  Object.fromEntries(
    Object.entries(failure).filter(([name]) => failureField.test(name)),
  ) as unknown as Failure;

export async function sendLocally(
  reach: Reach,
  { method, path: target, body, headers: given, also = [] }: SentRequest,
  { signal = new AbortController().signal, idempotencyKey }: SendOptions,
): Promise<Result<NodeAnswer>> {
  const head = { method, headers: new Headers(given) };
  if (typeof idempotencyKey === "string") head.headers.set("idempotency-key", idempotencyKey);
  const requester = { disconnectSignal: () => signal };
  const call = { ...reach, head, target, body: bytesOf(body), requester };
  // Commands open streams by the methods of the store.
  const answer = (await answerAdmitted(routes.resourceOf(target), call)) as HttpAnswer;
  const { status, failure, row } = answer;
  if (failure !== undefined && !also.includes(status)) return onlyFailure(failure);
  const headers = new Headers(answer.headers);
  return { ok: true, status, headers, bytes: bytesOf(wholeBody(answer.body)), ...(row && { row }) };
}
