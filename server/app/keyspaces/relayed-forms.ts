/** Converts requests and answers between their forms in the HTTP interface and in the relay. */

import { Buffer } from "node:buffer";
import { isBytes } from "../../../client/wire/realms.ts";
import { HeaderFields } from "../../api/http/head.ts";
import { BodyPieces } from "../../api/http/pieces.ts";
import { shardHeader } from "../../api/operations/keyspace-request.ts";
import type { Arrived, OperationAnswer } from "../../api/operations/operation.ts";
import { nodeId } from "../../raft/entry.ts";
import type { RelayedAnswer, RelayedRequest, RelayResult } from "../../replica/relay/relay.ts";
import type { RelayAttempt } from "../../replica/relay/routing.ts";
import type { Failure } from "../../store/failure.ts";
import { plainTargetOf } from "../../store/format/keyspace-path.ts";
import type { ResponseBudget } from "../../budget/response-budget.ts";
import { hasText } from "../../api/http/problem.ts";

/** Has the failure, as JSON, if the first node has not read the body. Some operations ignore the body. */
const unreadHeader = "x-kv-unread";

/** Says that the first node takes a stream as the answer to any operation. */
const piecesHeader = "kv-relay-pieces";

/** The first node has checked these against its own hosts and origins, or they concern only its connection. */
const ofFirstNode = /^(?:host|origin|sec-|cookie|connection|accept-encoding|x-kv-unread|kv-relay-)/;

export function relayedContentOf({
  head,
  body,
}: Arrived): Pick<RelayedRequest, "headers" | "body"> {
  const given = head.headers as Iterable<[string, string]>;
  const headers = [...given].filter(([name]) => !ofFirstNode.test(name));
  headers.push([piecesHeader, "1"]);
  if (isBytes(body)) return { headers, body };
  return { headers: [...headers, [unreadHeader, JSON.stringify(body)]], body: new Uint8Array() };
}

/** The target of the result has no prefix. */
export function arrivedOf(request: RelayedRequest, signal: AbortSignal, nowMs: number): Arrived {
  const { method, address } = request;
  const headers = new HeaderFields();
  for (const [name, value] of request.headers) headers.add(name, value);
  const unread = headers.get(unreadHeader);
  const body = unread === null ? request.body : (JSON.parse(unread) as Failure);
  const requester = {
    disconnectSignal: () => signal,
    receivedMs: nowMs,
    ...(address !== null && { address }),
  };
  return { head: { method, headers }, target: plainTargetOf(request.target), body, requester };
}

/** Marks an answer after which another replica may get the request. Clients do not see it. */
const unexecutedHeader = "x-kv-unexecuted";

export function relayedAnswerOf(
  answer: OperationAnswer,
  { head }: Arrived,
  responses: ResponseBudget,
): RelayedAnswer {
  const { status } = answer;
  if (answer instanceof Response) {
    return { status, headers: Object.fromEntries(answer.headers), body: answer.body };
  }
  const { headers, body, failure } = answer;
  if (body instanceof BodyPieces) {
    const isStreamed = body.nextPage !== null || head.headers.has(piecesHeader);
    return { status, headers, body: isStreamed ? body.stream(responses) : body.whole() };
  }
  const isUnexecuted = status === 503 && failure !== undefined && failure.outcome !== "unknown";
  return {
    status,
    headers: isUnexecuted ? { ...headers, [unexecutedHeader]: "1" } : headers,
    body: typeof body === "string" ? Buffer.from(body) : body,
  };
}

export function attemptOf(
  result: RelayResult,
  isInsufficient?: (answer: OperationAnswer) => boolean,
): RelayAttempt<OperationAnswer> {
  if (result.kind !== "answered") return result;
  const { status, headers, body } = result.answer;
  if (unexecutedHeader in headers && !(body instanceof ReadableStream)) {
    const { [unexecutedHeader]: _, ...shown } = headers;
    return { kind: "unavailable", answer: { status, headers: shown, body } };
  }
  const shard = headers[shardHeader] ?? headers[shardHeader.toLowerCase()] ?? "";
  const leader = /leader=(\d+)/.exec(shard)?.[1];
  const answer =
    body instanceof ReadableStream
      ? new Response(body, { status, headers })
      : { status, headers, body };
  // A later replica may be a plain node, which knows nothing about the arguments of a method.
  if (isInsufficient?.(answer) === true)
    return { kind: "unavailable", answer, isKept: status === 400 };
  return { kind: "answered", answer, leader: leader === undefined ? null : nodeId(Number(leader)) };
}

/** Whether an answer to `/readyz` says that the node is sick. */
export const saysSick = (answer: OperationAnswer): boolean => hasText(answer, '"sick":true');
