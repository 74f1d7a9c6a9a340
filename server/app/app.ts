/**
 * The HTTP interface of a node: all declared operations behind one dispatcher (`server/api/operations/operation.ts`).
 * There are two ways in, with equal answers. `createDirect` takes the plain objects of the node's own server. `createApp` takes
 * a standard `Request`, and can also answer with a stream.
 */

import { Hono } from "hono";
import {
  responseOf,
  type HttpAnswer,
  type Requester,
  type RequestHead,
} from "../api/http/answer.ts";
import type { HttpEnv } from "../api/http/server.ts";
import { bugAnswer, HttpDispatcher } from "../api/operations/dispatcher.ts";
import type { HttpOptions } from "../api/operations/http-options.ts";
import { mayStream } from "../api/operations/operation.ts";
import { Routes } from "../api/operations/routes.ts";
import type { Failure } from "../store/failure.ts";
import { targetOf } from "../store/format/key-path.ts";
import { servedOperations } from "./openapi.ts";
import { declared } from "./operations.ts";
import { neverAborted } from "../base/never-aborted.ts";

export const routes = new Routes(servedOperations, declared.prefixes);

export const bodyBytesMax = (target: string): number => routes.resourceOf(target).bodyBytesMax;

export type DirectHandler = (
  head: RequestHead & { readonly target: string },
  body: Uint8Array | Failure,
  requester: Requester,
) => HttpAnswer | Promise<HttpAnswer> | null;

/** The handler returns null if the answer may be a stream, and for most requests that have no operation. `mayThrow`: its caller responds to exceptions. */
export function createDirect(options: HttpOptions, { mayThrow = false } = {}): DirectHandler {
  const dispatcher = new HttpDispatcher(options);
  return (head, body, requester) => {
    const { target } = head;
    const resource = routes.resourceOfHead(head);
    const operation = resource.operations.get(head.method);
    if (operation === undefined ? !resource.isData : mayStream(operation, target)) return null;
    const call = { head, target, body, requester };
    const answer = mayThrow
      ? dispatcher.answerOrThrow(resource, call)
      : dispatcher.answer(resource, call);
    return answer as HttpAnswer | Promise<HttpAnswer>;
  };
}

export type HttpApp = Hono<{ Bindings: HttpEnv }>;

/** The client of a request that did not arrive over a connection. It never disconnects. */
const unknownRequester: Requester = { disconnectSignal: () => neverAborted };

export function createApp(options: HttpOptions): HttpApp {
  const dispatcher = new HttpDispatcher(options);
  // The dispatcher routes by the target, because a URL parser may change the path.
  return new Hono<{ Bindings: HttpEnv }>({ getPath: () => "/" }).all("/", async (context) => {
    const head = context.req.raw;
    // Hono has no environment if the caller of `fetch` passed none.
    const given = (context.env as HttpEnv | undefined) ?? {};
    const target = targetOf(head, given.target);
    try {
      const body = given.body ?? new Uint8Array(await head.arrayBuffer());
      const call = { head, target, body, requester: given.requester ?? unknownRequester };
      const answer = await dispatcher.answer(routes.resourceOf(target), call);
      const response = answer instanceof Response ? answer : responseOf(answer, options.responses);
      // Hono drops the body of the answer to a HEAD, and its source would keep its memory.
      if (head.method === "HEAD") await response.body?.cancel();
      return response;
    } catch (error) {
      return responseOf(bugAnswer({ head, target }, error, options), options.responses);
    }
  });
}
