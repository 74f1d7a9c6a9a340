/**
 * The form of `POST /v1/batch/requests`: small writes that each have an idempotency key of their own. The body is that of every
 * batch (`batch-body.ts`). Each item is a whole HTTP request, and the answer has the body of each answer:
 *
 *     requests   [["PUT","/v1/kv/a?ttl=30s",5,{"Idempotency-Key":"k1"}],["DELETE","/v1/kv/c",0,{"Idempotency-Key":"k2"}]]⏎hello
 *     answer     [{"key":"a","revision":12},{"deleted":1,"revision":13}]⏎
 *
 * A key is stored with a fingerprint of the method, the target and the body of its request, and a log entry has one key. So
 * each item goes to the operation that would get it alone, and becomes its own entry. An equal request is then a repeat,
 * whether it comes alone or in any batch, and to a node of any version.
 *
 * Only writes whose results have no values are allowed, so that the answer is small.
 */

import { isBytes } from "../../../client/wire/realms.ts";
import type { HttpAnswer, RequestHead } from "../../api/http/answer.ts";
import { problemAnswer } from "../../api/http/problem.ts";
import { runOperation, targetValues } from "../../api/operations/input.ts";
import type {
  Admitted,
  Arrived,
  DeclaresBatchedRoutes,
  HttpOperation,
} from "../../api/operations/operation.ts";
import { isForLog } from "../../api/operations/requested-transaction.ts";
import type { ShardConcern } from "../../api/operations/shard-concern.ts";
import { undeclaredPart } from "../../api/operations/undeclared-parts.ts";
import { assert } from "../../base/assert.ts";
import { batchPartsMax, fitsInBatch } from "../../state/commands/batch.ts";
import type { TransactionOperation } from "../../state/commands/transaction.ts";
import { badRequest, invalidValue, type Failure, type Result } from "../../store/failure.ts";
import { keyPathPrefix, queryOf } from "../../store/format/key-path.ts";
import { changeOperation } from "./atomic.ts";
import { batchItemsIn } from "./batch-body.ts";
import { deleteOperation, putOperation } from "./key.ts";
import { transactionIn, transactOperation } from "./transaction.ts";
import { isCount } from "../../base/json.ts";
import { domainTable } from "../../base/domain-tables.ts";

export interface BatchedRequest {
  readonly operation: HttpOperation;
  readonly head: RequestHead;
  readonly target: string;
  readonly body: Uint8Array;
}

export const requestForm = "`[METHOD, TARGET, BYTES, HEADERS]`";

const headerNames = ["idempotency-key", "content-type", "if-match", "if-none-match"];
/** HTTP removes the spaces around the value of a header. The later entries of a chain rely on that (`batch-chain.ts`). */
const headerValueForm = /^[!-~](?:[ -~]{0,253}[!-~])?$/;

const withoutValues: ReadonlySet<TransactionOperation["op"]> = new Set([
  ...(["put", "delete", "incr", "max", "min"] as const),
]);

const batchedRoutes = domainTable((domains: readonly DeclaresBatchedRoutes[]) =>
  domains.flatMap((domain) => domain.batchedRoutes ?? []),
);

/** Reads a batch of requests. Their bodies are views of `body`. */
export function requestsInBatch(
  body: Uint8Array,
): Result<{ readonly requests: readonly BatchedRequest[] }> {
  const batch = batchItemsIn(body, requestOf);
  return batch.ok ? { ok: true, requests: batch.items } : batch;
}

/** `name` is the path to the item. */
function requestOf(
  item: unknown,
  name: string,
  nextBody: (bytes: number) => Uint8Array,
): BatchedRequest | Failure {
  const parts: readonly unknown[] = Array.isArray(item) && item.length === 4 ? item : [];
  const [method, target, bytes, given] = parts;
  if (typeof method !== "string" || typeof target !== "string" || !isCount(bytes)) {
    return invalidValue(name, item, requestForm);
  }
  const headers = headersOf(given);
  if (headers === null) {
    const others = headerNames.slice(1).join(", ");
    const form = `an object with an idempotency-key and perhaps ${others}, each 1 to 255 printable ASCII characters without spaces around them`;
    return invalidValue(`${name}[3]`, given, form);
  }
  const operation = operationOf(method, target);
  if (operation === null) {
    const problem = "is not a put, a delete, an `incr`, a transaction or a new job; send it alone";
    return badRequest(`\`${name}\` ${problem}`, name);
  }
  const request = { operation, head: { method, headers }, target, body: nextBody(bytes) };
  if (operation !== transactOperation || isSmallTransaction(request)) return request;
  const problem = `returns values, adds a job, or has a range or more than ${batchPartsMax} conditions and operations`;
  return badRequest(`\`${name}\` ${problem}; send it to /v1/txn`, name);
}

function headersOf(given: unknown): RequestHead["headers"] | null {
  const values = new Map<string, string>();
  for (const [name, value] of Object.entries(typeof given === "object" ? (given ?? {}) : {})) {
    const known = name.toLowerCase();
    const isValid = typeof value === "string" && headerValueForm.test(value);
    if (!isValid || !headerNames.includes(known) || values.has(known)) return null;
    values.set(known, value);
  }
  if (!values.has("idempotency-key")) return null;
  return {
    get: (name) => values.get(name.toLowerCase()) ?? null,
    has: (name) => values.has(name.toLowerCase()),
    keys: () => values.keys(),
  };
}

/** Null if a batch may not have the request. */
function operationOf(method: string, target: string): HttpOperation | null {
  if (target === "/v1/txn") return method === "POST" ? transactOperation : null;
  if (!target.startsWith(keyPathPrefix)) {
    const route = batchedRoutes().find(
      (each) => each.method === method && each.target.test(target),
    );
    return route?.operation ?? null;
  }
  if (method === "PUT") return putOperation;
  if (method === "DELETE") return deleteOperation;
  return method === "POST" && /^op=incr(?:&|$)/.test(queryOf(target)) ? changeOperation : null;
}

/** True for an invalid transaction too, which fails by itself. */
function isSmallTransaction({ head, body }: BatchedRequest): boolean {
  const read = transactionIn(head, body);
  if (!read.ok) return true;
  if (!isForLog(read.value)) return false;
  const { then, otherwise } = read.value;
  return (
    fitsInBatch(read.value) && [...then, ...otherwise].every(({ op }) => withoutValues.has(op))
  );
}

/** A client that knows no shards sends the items of a rejected batch alone, but not an item that has failed in it. */
export function concernOfRequests({ body, requester }: Arrived): ShardConcern {
  const batch = isBytes(body) ? requestsInBatch(body) : body;
  const keys: string[] = [];
  for (const { operation, ...item } of batch.ok ? batch.requests : []) {
    const input = targetValues(operation, item.target);
    const concern = input.ok && operation.shardBy?.(input.values, { ...item, requester });
    if (typeof concern === "object" && "key" in concern) keys.push(concern.key);
  }
  return { keys };
}

/** Answers an item with the rights of its batch. */
export async function answerOfItem(
  { operation, head, target, body }: BatchedRequest,
  { requester, port, node }: Admitted,
): Promise<HttpAnswer> {
  const call = { head, target, body, requester, port, node };
  const dropped = undeclaredPart(operation, call, "client");
  if (dropped !== null) return problemAnswer(dropped, { write: true });
  const answer = await (operation.handle?.(call) ?? runOperation(operation, call));
  assert(!(answer instanceof Response) && typeof answer.body === "string", "the answer is JSON");
  return answer;
}

/** After these, a client sends the request again: to another node, later, or with another token. */
const repeatedStatuses: ReadonlySet<number> = new Set([401, 429, 503, 504]);

/**
 * The failure of the whole batch: if all items are forbidden, or if one has a failure after which a client tries again. The
 * other items then get their stored results. The outcome is `not_applied` only if that is true of all items.
 */
export function failureOfAll(answers: readonly HttpAnswer[]): Failure | null {
  const isForbidden = answers.every(({ status }) => status === 403);
  const failure = answers.find(
    ({ status }) => isForbidden || repeatedStatuses.has(status),
  )?.failure;
  if (failure === undefined) return null;
  const isUntouched = answers.every((each) => each.failure?.outcome === "not_applied");
  return isUntouched ? failure : { ...failure, outcome: "unknown" };
}
