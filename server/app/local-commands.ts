/**
 * The keyspace `default` for the prompt of a node. Its requests take the way of all others, from the dispatcher on. They skip
 * the client library, because the prompt prints more of a row than the headers of a response have.
 */

import { Buffer } from "node:buffer";
import type { ClientPort } from "../api/access/client-port.ts";
import type { HttpAnswer } from "../api/http/answer.ts";
import { wholeBody } from "../api/http/pieces.ts";
import { HttpDispatcher } from "../api/operations/dispatcher.ts";
import type { HttpOptions } from "../api/operations/http-options.ts";
import { jobsOf } from "../features/jobs/job-queues.ts";
import type { CommandStore, NodeAnswer, SendOptions, SentRequest } from "../store/command-store.ts";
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

/** The gate of `node` must give every request `port`. */
export function localCommands(
  { port, node }: { readonly port: ClientPort; readonly node: HttpOptions },
  signalAfter: CommandStore["signalAfter"],
): CommandStore {
  const { store } = port;
  return {
    put: (key, value, options) => store.put(key, value, options),
    get: (key, options) => store.get(key, options),
    delete: (key, options) => store.delete(key, options),
    list: (options) => store.list(options),
    watch: (options) => store.watch(options),
    status: () => store.status(),
    sessions: store.sessions,
    random: node.jobs.random,
    signalAfter,
    send: (request, options) => sendLocally(node, request, options),
    takeJob: (queue, asked) => jobsOf({ port, node }).take(queue, asked),
  };
}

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
  const { failure, row }: Partial<HttpAnswer> = answer instanceof Response ? {} : answer;
  const { status } = answer;
  if (failure !== undefined && !also.includes(status)) return onlyFailure(failure);
  const bytes = answer instanceof Response ? await answer.bytes() : bytesOf(wholeBody(answer.body));
  return { ok: true, status, headers: new Headers(answer.headers), bytes, ...(row && { row }) };
}
