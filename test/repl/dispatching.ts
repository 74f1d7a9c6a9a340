/** Sends the requests of commands to the declared operations, for a store that has no node. */

import { Buffer } from "node:buffer";
import type { HttpAnswer } from "../../server/api/http/answer.ts";
import { wholeBody } from "../../server/api/http/pieces.ts";
import { HttpDispatcher } from "../../server/api/operations/dispatcher.ts";
import type { HttpOptions } from "../../server/api/operations/http-options.ts";
import type { NodeAnswer, SendOptions, SentRequest } from "../../server/store/command-store.ts";
import type { Failure, Result } from "../../server/store/failure.ts";
import { routes } from "../../server/app/app.ts";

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
  node: HttpOptions,
  { method, path: target, body, headers: given, also = [] }: SentRequest,
  { signal = new AbortController().signal, idempotencyKey }: SendOptions,
): Promise<Result<NodeAnswer>> {
  const head = { method, headers: new Headers(given) };
  if (typeof idempotencyKey === "string") head.headers.set("idempotency-key", idempotencyKey);
  const requester = { disconnectSignal: () => signal };
  const call = { head, target, body: bytesOf(body), requester };
  const answer = await new HttpDispatcher(node).answer(routes.resourceOf(target), call);
  const { failure }: Partial<HttpAnswer> = answer instanceof Response ? {} : answer;
  const { status } = answer;
  if (failure !== undefined && !also.includes(status)) return onlyFailure(failure);
  const bytes = answer instanceof Response ? await answer.bytes() : bytesOf(wholeBody(answer.body));
  return { ok: true, status, headers: new Headers(answer.headers), bytes };
}
