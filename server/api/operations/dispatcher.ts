/**
 * Answers a request, with plain objects:
 *
 *   1. `routes.ts` finds the resource of the path.
 *   2. The gate checks the token, and gives the request a port that allows what the token does (`access/gate.ts`).
 *   3. The guards reject requests of foreign web pages, and requests for another cluster.
 *   4. The operation of the method runs (`input.ts`). An exception in it ends only this request.
 */

import { badRequest, bugFailure, type Failure } from "../../store/failure.ts";
import { pathOf } from "../../store/format/key-path.ts";
import { clusterHeaders, namesCluster, otherCluster } from "../access/cluster-guard.ts";
import type { GateAnswer } from "../access/gate.ts";
import { corsHeaders, foreignRequest, preflight } from "../access/web-guard.ts";
import { isWrite, type HttpAnswer, type RequestHead } from "../http/answer.ts";
import { methodNotAllowed, problemAnswer } from "../http/problem.ts";
import type { HttpOptions } from "./http-options.ts";
import { pathValues, runOperation } from "./input.ts";
import type { Admitted, Answering, OperationAnswer, Arrived } from "./operation.ts";
import type { Resource } from "./routes.ts";

const allMethods = "GET, HEAD, PUT, POST, PATCH, DELETE";
const notOriginForm = badRequest("the request target is not a path; it must begin with `/`");

/**
 * No foreign page has a valid token. A token that is not valid is refused in any case, and the answer has to say so: a
 * program behind a proxy sends its next token then.
 */
export const mayNameAnyHost = ({ headers }: RequestHead, admission: GateAnswer): boolean =>
  admission.ok ? admission.hasToken : headers.has("authorization");

/** Returns the failure if a request is rejected before its path is looked at, otherwise null. */
export function foreignFailure(
  { head, target }: Asked,
  options: HttpOptions,
  isTrusted: boolean,
): Failure | null {
  const isPath = target.startsWith("/") || (target === "*" && head.method === "OPTIONS");
  return foreignRequest(head, options, isTrusted) ?? (isPath ? null : notOriginForm);
}

type Asked = Pick<Arrived, "head" | "target">;

const refusal = ({ head, target }: Asked, failure: Failure): HttpAnswer =>
  problemAnswer(failure, { write: isWrite(head.method, target) });

/** Reports an exception, and returns the answer to its request. */
export function bugAnswer(call: Asked, error: unknown, options: HttpOptions): HttpAnswer {
  options.onBug?.(error);
  return refusal(call, bugFailure);
}

/** Answers a request that has passed the gate. The prompt of a node sends its requests here. */
export function answerAdmitted(resource: Resource, call: Admitted): Answering {
  const operation = resource.operations.get(call.head.method);
  if (operation === undefined) return withoutOperation(resource, call);
  return operation.handle === undefined ? runOperation(operation, call) : operation.handle(call);
}

function withoutOperation({ operations, failure, prefix }: Resource, call: Arrived): HttpAnswer {
  const { method } = call.head;
  // RFC 9110 §9.3.7: `OPTIONS *` asks about the whole server.
  if (call.target === "*") return methodNotAllowed(method, allMethods);
  if (failure !== null && prefix === undefined) return refusal(call, failure);
  const [first = prefix?.checkedAs] = operations.values();
  const path = first && pathValues(first, call.target, true);
  const wrong = path?.ok === false ? path : failure;
  if (wrong !== null) return problemAnswer(wrong, { write: method !== "GET" && method !== "HEAD" });
  return methodNotAllowed(method, [...operations.keys()].join(", "));
}

async function withHeaders(
  answering: Answering,
  more: Record<string, string>,
): Promise<OperationAnswer> {
  const answer = await answering;
  if (!(answer instanceof Response)) return { ...answer, headers: { ...answer.headers, ...more } };
  for (const [name, value] of Object.entries(more)) answer.headers.append(name, value);
  return answer;
}

export class HttpDispatcher {
  readonly #options: HttpOptions;

  constructor(options: HttpOptions) {
    this.#options = options;
  }

  answer(resource: Resource, call: Arrived): Answering {
    try {
      const answer = this.#enter(resource, call);
      if (!(answer instanceof Promise)) return answer;
      return answer.catch((error) => bugAnswer(call, error, this.#options));
    } catch (error) {
      return bugAnswer(call, error, this.#options);
    }
  }

  #enter(resource: Resource, call: Arrived): Answering {
    const { operations, prefix } = resource;
    if (prefix?.isUnguarded === true) return problemAnswer(prefix.failure);
    // A method that the path does not support is treated like the first one that it does.
    const { access } = operations.get(call.head.method) ?? operations.values().next().value ?? {};
    if (access === "own") return this.#served(resource, call);
    if (access === "public") return this.#unlessForeign(resource, call, null);
    const admission = this.#options.gate.admit(call.head, call.target, call.requester);
    if (!(admission instanceof Promise)) return this.#unlessForeign(resource, call, admission);
    return admission.then((late) => this.#unlessForeign(resource, call, late));
  }

  #served(resource: Resource, call: Arrived): Answering {
    const operation = resource.operations.get(call.head.method);
    return operation?.serve?.(call, this.#options) ?? withoutOperation(resource, call);
  }

  /** `admission` is null for a public path. */
  #unlessForeign(resource: Resource, call: Arrived, admission: GateAnswer | null): Answering {
    const { head } = call;
    const isTrusted = admission === null || mayNameAnyHost(head, admission);
    const foreign = foreignFailure(call, this.#options, isTrusted);
    if (foreign !== null) return refusal(call, foreign);
    if (!head.headers.has("origin")) return this.#named(resource, call, admission);
    const asks = head.method === "OPTIONS" && head.headers.has("access-control-request-method");
    const answer = asks ? preflight(allMethods) : this.#named(resource, call, admission);
    return withHeaders(answer, corsHeaders(head, this.#options) ?? {});
  }

  #named(resource: Resource, call: Arrived, admission: GateAnswer | null): Answering {
    if (admission === null) return this.#served(resource, call);
    const answer = this.#admitted(resource, call, admission);
    if (!namesCluster(call.target)) return answer;
    // The cluster may form while the request waits.
    return Promise.resolve(answer).then((late) => withHeaders(late, clusterHeaders(this.#options)));
  }

  #admitted(resource: Resource, call: Arrived, admission: GateAnswer): Answering {
    if (!admission.ok) return this.#unauthorized(call, admission);
    const { head, target, body, requester } = call;
    const node = this.#options;
    const other = otherCluster(head, node);
    if (other !== null) return refusal(call, other);
    return answerAdmitted(resource, { head, target, body, requester, port: admission.port, node });
  }

  /**
   * The answer to a request without the right token. A client that has learned the address of this node from another one
   * does not send its token before the node has named its cluster.
   */
  #unauthorized(call: Arrived, failure: Failure): HttpAnswer {
    const { nodeId, clusterId } = this.#options;
    const isStatus = failure.code === "unauthorized" && pathOf(call.target) === "/v1/status";
    if (!isStatus || clusterId === undefined) return refusal(call, failure);
    const fields = { nodeId, clusterId: clusterId(), checksCluster: true };
    return problemAnswer(failure, { write: isWrite(call.head.method, call.target), fields });
  }
}
