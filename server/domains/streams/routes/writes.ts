/** `PUT`, `POST` and `DELETE` of a stream. Each is a transaction with one operation. */

import { isBytes } from "../../../../client/wire/realms.ts";
import { idempotencyKeyOf } from "../../../api/headers.ts";
import type { HttpAnswer } from "../../../api/http/answer.ts";
import { problemAnswer } from "../../../api/http/problem.ts";
import { unqueuedBodyBytesMax } from "../../../api/operations/body-queue.ts";
import type { NodeFacts } from "../../../api/operations/http-options.ts";
import type {
  Admitted,
  Answering,
  Arrived,
  OperationAnswer,
} from "../../../api/operations/operation.ts";
import { withHeaders } from "../../../api/operations/with-headers.ts";
import { assert } from "../../../base/assert.ts";
import type { StreamOperation, StreamResult } from "../state/stream.ts";
import { transactionOf } from "../../../state/commands/transaction.ts";
import { defaultStreamType, isJsonStream } from "../state/stream-rows.ts";
import { failedOperationIn } from "../../../store/failure-reason.ts";
import type { Failure } from "../../../store/failure.ts";
import { pathOf } from "../../../store/format/key-path.ts";
import { contentHeaders, offsetHeaders, type HeaderValues } from "./stream-http.ts";
import { noStream } from "../store/stream-reader.ts";
import { requestedOperation } from "./write-request.ts";

const write = { write: true };

export function answerWrite(call: Admitted): Promise<HttpAnswer> {
  const { head, body, node } = call;
  const isLarge = isBytes(body) && body.length > unqueuedBodyBytesMax;
  const waits = isLarge && isJsonStream(head.headers.get("content-type") ?? "");
  return waits && node.bodyQueue ? node.bodyQueue.run(() => writeNow(call)) : writeNow(call);
}

async function writeNow(call: Admitted): Promise<HttpAnswer> {
  const operation = requestedOperation(call);
  if ("ok" in operation) return problemAnswer(operation, write);
  // Headers also decide the effect. So the store hashes the operation, not the body.
  const keyed = idempotencyKeyOf(call.head);
  if (!keyed.ok) return problemAnswer(keyed, write);
  const done = await call.port.store.transact(transactionOf([], operation), keyed.idempotency);
  if (!done.ok) return failureAnswer(done, operation);
  const [result] = done.results;
  assert(result?.op === "stream", "a stream operation has a stream result");
  return resultAnswer(result, operation);
}

function resultAnswer(result: StreamResult, operation: StreamOperation): HttpAnswer {
  const { tail, isCreated, isClosed, repeatedThrough } = result;
  const { action, contentType, producer, value } = operation;
  if (tail === null) return problemAnswer(noStream, write);
  if (action === "delete") return { status: 204, headers: {}, body: null };
  const headers = offsetHeaders(tail, isClosed);
  if (action === "create") {
    Object.assign(headers, contentHeaders(contentType ?? defaultStreamType));
    return { status: isCreated ? 201 : 200, headers, body: "" };
  }
  if (producer === null) return { status: 204, headers, body: null };
  headers["Producer-Epoch"] = String(producer.epoch);
  headers["Producer-Seq"] = String(repeatedThrough ?? producer.seq);
  const isNew = repeatedThrough === null && value.length > 0;
  return isNew ? { status: 200, headers, body: "" } : { status: 204, headers, body: null };
}

const expectedHeader = "Producer-Expected-Seq";

function failureAnswer(failure: Failure, { producer }: StreamOperation): HttpAnswer {
  const { cause = failure, rejection } = failedOperationIn(failure) ?? {};
  const [first = 0, second = 0] = rejection?.numbers.map(Number) ?? [];
  const problem = (more: Partial<Failure>, headers: HeaderValues = {}): HttpAnswer =>
    problemAnswer({ ...cause, ...more }, { write: true, headers });
  switch (rejection?.reason) {
    case "streamUnknown":
      return problemAnswer(noStream, write);
    case "streamType":
      return problem({ field: "content-type" });
    case "streamClosed":
      return problem({}, offsetHeaders({ start: first, at: second }, true));
    case "producerFenced":
      return problem({ code: "forbidden" }, { "Producer-Epoch": String(first) });
    case "epochUnstarted":
      return problem({ code: "bad_request" });
    case "producerGap": {
      const received = String(producer?.seq);
      return problem({}, { [expectedHeader]: String(first), "Producer-Received-Seq": received });
    }
    default:
      return problem({});
  }
}

// ------------------------------------------------------------------ at the node that the client has asked

/** The protocol demands a whole URL, and a relayed request has no `Host`. */
export async function withLocation(
  execute: () => Answering,
  { head, target, keyspace }: Arrived,
  node: NodeFacts,
): Promise<OperationAnswer> {
  const answer = await execute();
  if (answer.status !== 201) return answer;
  const host = head.headers.get("host");
  const origin = host ? `${node.usesHttps?.() === true ? "https" : "http"}://${host}` : "";
  return withHeaders(answer, { Location: origin + (keyspace?.prefix ?? "") + pathOf(target) });
}

const producerAttemptsMax = 4;

/** The protocol's client never retries the append of a producer, and then loses all later appends. A retry stores nothing twice. */
export const retryingProducers = (execute: () => Answering, { head }: Arrived): Answering =>
  head.headers.has("producer-id") ? retried(execute) : execute();

async function retried(execute: () => Answering): Promise<OperationAnswer> {
  let unknown: OperationAnswer | null = null;
  for (let attempt = 1; ; attempt++) {
    const answer = await execute();
    if (answer.status < 300 || expectedHeader in answer.headers) return answer;
    // A later rejection would say `not_applied`, although this attempt may have stored the append.
    if (hasUnknownOutcome(answer)) unknown = answer;
    const lacksLeader = answer.status === 503 || answer.status === 504;
    if (!lacksLeader || attempt === producerAttemptsMax) return unknown ?? answer;
  }
}

/** A relayed response has its failure only as a document. */
function hasUnknownOutcome({ body }: OperationAnswer): boolean {
  const text = isBytes(body) ? new TextDecoder().decode(body) : body;
  return typeof text === "string" && text.includes('"outcome":"unknown"');
}
