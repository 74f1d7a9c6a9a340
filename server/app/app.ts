/**
 * The HTTP interface of a node. This file says which path is answered by which file:
 *
 *     /v1/objects/KIND/ID/METHOD     objects.ts      calls a method of a replicated object
 *     /metrics                       ../metrics/
 *     /                              the console (`console/main.ts`), a web page
 *     /livez, /readyz, /version, /openapi.json    here
 *
 * Before the routes, `server/api/access/` decides whether a request is answered. `gate.ts` checks its token, and gives it a
 * `ClientPort` that allows what the token does: a route has no other way to the store. `web-guard.ts` rejects requests
 * of foreign web pages, and `cluster-guard.ts` rejects requests for another cluster.
 *
 * A route reads the request (`query.ts`, `headers.ts`, `json-request.ts`), calls the `Store`, and turns the
 * result into an answer. `server/app/openapi/` describes all routes to clients.
 */

import type { HttpEnv } from "../api/http/server.ts";
import { type Context, Hono } from "hono";
import { HttpDispatcher, foreignFailure, mayNameAnyHost } from "../api/operations/dispatcher.ts";
import type { HttpOptions } from "../api/operations/http-options.ts";
import { Routes, type Resource } from "../api/operations/routes.ts";
import { declared } from "./operations.ts";
import {
  isWrite,
  responseOf,
  type HttpAnswer,
  type Requester,
  type RequestHead,
} from "../api/http/answer.ts";
import type { ClientPort } from "../api/access/client-port.ts";
import type { GateAnswer } from "../api/access/gate.ts";
import { type Failure, bugFailure } from "../store/failure.ts";
import { namesCluster, otherCluster, withClusterId } from "../api/access/cluster-guard.ts";
import { methodNotAllowed, problemResponse } from "../api/http/problem.ts";
import { answerWebPage } from "../api/http/web-page.ts";
import { pathOf, targetOf } from "../store/format/key-path.ts";
import { metricsContentType } from "../api/metrics/metrics.ts";
import { openApi } from "./openapi.ts";
import { answerObject } from "../features/objects/operations.ts";
import { addCorsHeaders, preflight } from "../api/access/web-guard.ts";

export const routes = new Routes(declared.operations, declared.prefixes);

const isDeclared = ({ metricLabel }: Resource): boolean => metricLabel !== "other";

export type HttpApp = Hono<{ Bindings: HttpEnv }>;

/** `port` allows what the token of the request does. */
type Handler = (
  request: Request,
  env: RequestEnv,
  port: ClientPort,
) => Response | Promise<Response>;

/** Answers a request that needs no token. */
type FreeHandler = (request: Request) => Response | Promise<Response>;

/** The environment of a request, always with its target. */
type RequestEnv = Required<Pick<HttpEnv, "target">> & Pick<HttpEnv, "body" | "requester">;

const notLive: Failure = {
  ok: false,
  code: "internal",
  detail: "this node has stopped working; restart it",
};
const noSuchPath: Failure = {
  ok: false,
  code: "not_found",
  detail: "no such path; keys are under /v1/kv/, and GET /openapi.json describes every path",
};
const noPage: Failure = {
  ok: false,
  code: "not_found",
  detail: "this checkout has no console, because it was not built; run `npm run ready`",
};
const allMethods = "GET, HEAD, PUT, POST, PATCH, DELETE";

function json(value: unknown): Response {
  const headers = { "Content-Type": "application/json", "Cache-Control": "no-store" };
  return new Response(JSON.stringify(value), { headers });
}

function readOnly(answer: Handler): Handler {
  return (request, env, port) => {
    const { method } = request;
    const isRead = method === "GET" || method === "HEAD";
    return isRead ? answer(request, env, port) : responseOf(methodNotAllowed(method, "GET, HEAD"));
  };
}

/** Returns the failure if a request is rejected before its path is looked at, otherwise null. */
function rejectionOf(
  head: RequestHead,
  target: string,
  { options, isTrusted }: { readonly options: HttpOptions; readonly isTrusted: boolean },
): Failure | null {
  return foreignFailure({ head, target }, options, isTrusted);
}

/** Puts the gate and both guards before a route, and answers the preflight requests of browsers. */
function guarded(options: HttpOptions, handler: Handler) {
  const enter = (request: Request, env: RequestEnv, admission: GateAnswer) => {
    const isTrusted = mayNameAnyHost(request, admission);
    const answer: FreeHandler = () => {
      if (!admission.ok)
        return problemResponse(admission, { write: isWrite(request.method, env.target) });
      const rejection = otherCluster(request, options);
      if (rejection === null) return handler(request, env, admission.port);
      return problemResponse(rejection, { write: isWrite(request.method, env.target) });
    };
    const named: FreeHandler = async () => withClusterId(await answer(request), options);
    return unlessForeign(request, env, {
      options,
      isTrusted,
      answer: namesCluster(env.target) ? named : answer,
    });
  };
  return (request: Request, env: RequestEnv): Response | Promise<Response> => {
    const admission = options.gate.admit(request, env.target, env.requester);
    if (!(admission instanceof Promise)) return enter(request, env, admission);
    return admission.then((late) => enter(request, env, late));
  };
}

function unlessForeign(
  request: Request,
  env: RequestEnv,
  about: {
    readonly options: HttpOptions;
    readonly isTrusted: boolean;
    readonly answer: FreeHandler;
  },
): Response | Promise<Response> {
  const rejection = rejectionOf(request, env.target, about);
  if (rejection !== null)
    return problemResponse(rejection, { write: isWrite(request.method, env.target) });
  return request.headers.has("origin") ? answerPage(request, about) : about.answer(request);
}

async function answerPage(
  request: Request,
  { options, answer }: { readonly options: HttpOptions; readonly answer: FreeHandler },
): Promise<Response> {
  const asks = request.method === "OPTIONS" && request.headers.has("access-control-request-method");
  const response = asks ? responseOf(preflight(allMethods)) : await answer(request);
  addCorsHeaders(request, response, options);
  return response;
}

/** Hono has no environment if the caller of `fetch` passed none. */
function envOf(c: Context<{ Bindings: HttpEnv }>): RequestEnv {
  const env = c.env as HttpEnv | undefined;
  return { ...env, target: targetOf(c.req.raw, env?.target) };
}

const { signal: never } = new AbortController();
/** The client of a request that did not arrive over a connection. It never disconnects. */
const unknownRequester: Requester = { disconnectSignal: () => never };

/** The maximum length of a body. Most bodies are a value, or shorter. In JSON, a value takes up to six times its size. */
export const bodyBytesMax = (target: string): number => routes.resourceOf(target).bodyBytesMax;

export type DirectHandler = (
  head: RequestHead & { readonly target: string },
  body: Uint8Array | Failure,
  requester: Requester,
) => HttpAnswer | Promise<HttpAnswer> | null;

/**
 * Answers the most frequent requests, those on a single key, batches and transactions, without routing and without the
 * standard classes `Request` and `Response`. The answers are equal to those of `createApp`. Returns null for
 * all other requests, and for requests of web pages.
 */
export function createDirect(options: HttpOptions): DirectHandler {
  const dispatcher = new HttpDispatcher(options);
  return (head, body, requester) => {
    const { target } = head;
    const resource = routes.resourceOf(target);
    if (isDeclared(resource)) {
      const operation = resource.operations.get(head.method);
      if (operation === undefined ? !resource.isData : operation.mayStream === true) return null;
      return dispatcher.answer(resource, {
        head,
        target,
        body,
        requester,
      }) as ReturnType<DirectHandler>;
    }
    return null;
  };
}

/** Answers all requests. Needs only a standard `Request`. */
export function createApp(options: HttpOptions): HttpApp {
  // The path for routing is taken from the target, because a URL parser may change it.
  const app: HttpApp = new Hono<{ Bindings: HttpEnv }>({
    getPath: (request, context) => pathOf(targetOf(request, context?.env?.target)),
  });
  const dispatcher = new HttpDispatcher(options);
  app.use(async (c, next) => {
    const { target, body, requester = unknownRequester } = envOf(c);
    const resource = routes.resourceOf(target);
    const isOfConsole = resource.metricLabel === "/" && !resource.operations.has("GET");
    if (!isDeclared(resource) || (isOfConsole && c.req.method !== "POST")) return next();
    const head = c.req.raw;
    const bytes = body ?? new Uint8Array(await head.arrayBuffer());
    const answer = await dispatcher.answer(resource, { head, target, body: bytes, requester });
    return answer instanceof Response ? answer : responseOf(answer);
  });
  const route = (path: string, handler: Handler) => {
    const answer = guarded(options, handler);
    app.all(path, (c) => answer(c.req.raw, envOf(c)));
  };
  /** Health checks and the console's page need neither a token nor a known host. They say nothing about data. */
  const freeRoute = (path: string, answer: FreeHandler, allowed = "GET, HEAD") =>
    app.all(path, (c) => {
      const request = c.req.raw;
      const isRead = request.method === "GET" || request.method === "HEAD";
      const refused = () => responseOf(methodNotAllowed(request.method, allowed));
      const about = { options, isTrusted: true, answer: isRead ? answer : refused };
      return unlessForeign(request, envOf(c), about);
    });
  route("/v1/objects/*", async (request, { target, body }, { objects }) => {
    const bytes = body ?? new Uint8Array(await request.arrayBuffer());
    return responseOf(await answerObject({ head: request, target, body: bytes }, objects));
  });
  freeRoute(
    "/",
    async (request) => {
      const page = (await options.page?.()) ?? null;
      return page === null ? problemResponse(noPage) : responseOf(answerWebPage(request, page));
    },
    "GET, HEAD, POST",
  );
  freeRoute("/livez", () => (options.live() ? json({ live: true }) : problemResponse(notLive)));
  freeRoute("/readyz", () => {
    const failure = options.notReady();
    return failure === null ? json({ ready: true }) : problemResponse(failure);
  });
  freeRoute("/version", () => json({ version: options.version }));
  route(
    "/metrics",
    readOnly(async (_request, _env, { operations }) => {
      const answer = await operations.metrics();
      if (!answer.ok) return problemResponse(answer);
      const headers = { "Content-Type": metricsContentType, "Cache-Control": "no-store" };
      return new Response(answer.text, { headers });
    }),
  );
  route(
    "/openapi.json",
    readOnly(() => json(openApi(options.version))),
  );
  const otherwise = guarded(options, ({ method }, { target }) =>
    // RFC 9110 §9.3.7: `OPTIONS *` asks about the whole server.
    target === "*"
      ? responseOf(methodNotAllowed(method, allMethods))
      : problemResponse(noSuchPath, { write: isWrite(method, target) }),
  );
  app.notFound((c) => otherwise(c.req.raw, envOf(c)));
  app.onError((error, c) => {
    options.onBug?.(error);
    return problemResponse(bugFailure, { write: isWrite(c.req.method, envOf(c).target) });
  });
  return app;
}
