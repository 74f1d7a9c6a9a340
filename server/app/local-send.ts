/** Sends the request of a command to the node in the same process. It passes no gate, because the prompt may do everything. */

import { Buffer } from "node:buffer";
import type { HttpAnswer } from "../api/http/answer.ts";
import { answerAdmitted } from "../api/operations/dispatcher.ts";
import type { Reach } from "../api/operations/operation.ts";
import type { NodeAnswer, SendOptions, SentRequest } from "../store/command-store.ts";
import type { Failure, Result } from "../store/failure.ts";
import { routes } from "./app.ts";

const bytesOf = (body: HttpAnswer["body"] | undefined): Uint8Array =>
  body instanceof Uint8Array ? body : Buffer.from(body ?? "");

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
  const { status } = answer;
  if (status < 300 || also.includes(status)) {
    return { ok: true, status, headers: new Headers(answer.headers), bytes: bytesOf(answer.body) };
  }
  const {
    type: _type,
    title: _title,
    status: _status,
    ...failure
  } = JSON.parse(String(answer.body)) as Record<string, unknown>;
  return { ok: false, ...failure } as Failure;
}
