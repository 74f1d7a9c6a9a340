/**
 * The client without a connection. The requests of `kv/client` go to the routes of the node in this process:
 *
 *   node.kv.put(…) ──► `Client` ─┬─► `LocalRequests` ──► `createDirect` ─┬─► the store of the node
 *                                └─► `localFetch` ─────► `createApp` ────┘
 *
 * `LocalRequests` takes the most frequent requests, without the standard classes `Request` and `Response`.
 * So a program sees one client, with the same results and errors, whether its node is in the process or not.
 */

import type { Fetch, Reply } from "../../client/client.ts";
import { LocalWorkers, type JobGuard } from "../../client/requests/local-workers.ts";
import type { LocalPort } from "../../client/keyspaces/connections.ts";
import type { Exchange } from "../../client/requests/exchange.ts";
import type { PlainRequest } from "../../client/sockets/request.ts";
import { silenceOf, type Silence } from "../../client/sockets/silence.ts";
import type { DirectOptions } from "../../client/sockets/sockets.ts";
import type { HttpAnswer, Requester } from "../../server/api/http/answer.ts";
import { wholeBody } from "../../server/api/http/pieces.ts";
import type { DirectHandler, HttpApp } from "../../server/app/app.ts";
import { withTurns } from "./event-loop-turns.ts";
import { neverAborted } from "../../server/base/never-aborted.ts";

/** The endpoint that the client is given. No request leaves the process. */
export const localOrigin = "http://localhost";

export const localFetch =
  (app: () => HttpApp): Fetch =>
  async (url, init) => {
    const { method = "GET", headers = {}, body = null, signal } = init;
    const request = new Request(url, { method, headers });
    const answer = app().fetch(request, {
      // A URL parser would remove dot segments.
      target: url.slice(localOrigin.length),
      // The client sends only texts and bytes.
      body: bytesOfBody(body as string | Uint8Array | null),
      requester: { disconnectSignal: () => signal ?? neverAborted },
    });
    return signal ? unlessAborted(Promise.resolve(answer), signal) : answer;
  };

export class LocalRequests implements LocalPort {
  readonly workers: LocalWorkers;
  isReplaced = false;
  readonly #handler: () => DirectHandler;

  /** `handler` is called with each request. */
  constructor(handler: () => DirectHandler, guard?: JobGuard) {
    this.workers = new LocalWorkers(guard);
    this.#handler = handler;
  }

  ask(_origin: string, request: PlainRequest, { signal, isHeld }: DirectOptions): Exchange | null {
    const { method, path, headers, body } = request;
    // Only the way over `fetch` has signals and time limits.
    if (signal !== undefined || isHeld === true) return null;
    // The way over `fetch` removes the body of the answer.
    if (method === "HEAD") return null;
    const head = { method, target: path, headers: new LocalHeaders(headers) };
    const requester = new LocalRequester();
    const answer = this.#handler()(head, bytesOfBody(body), requester);
    return answer === null ? null : new LocalExchange(answer, requester);
  }
}

/** Only requests that wait ask for the signal, so it is made on demand. */
class LocalRequester implements Requester {
  #gone: AbortController | null = null;

  disconnectSignal(): AbortSignal {
    return (this.#gone ??= new AbortController()).signal;
  }

  disconnect(): void {
    (this.#gone ??= new AbortController()).abort();
  }
}

class LocalHeaders {
  readonly #fields = new Map<string, string>();

  constructor(fields: PlainRequest["headers"]) {
    for (const [name, value] of Object.entries(fields)) this.#fields.set(name.toLowerCase(), value);
  }

  get(name: string): string | null {
    return this.#fields.get(name.toLowerCase()) ?? null;
  }

  has(name: string): boolean {
    return this.#fields.has(name.toLowerCase());
  }

  [Symbol.iterator](): Iterator<[string, string]> {
    return this.#fields.entries();
  }
}

/** A request that the node has taken. */
class LocalExchange implements Exchange {
  readonly url = localOrigin;
  readonly ended: Promise<Reply | Silence>;
  readonly isAnswering = false;
  readonly mayBeStale = false;
  readonly #given = Promise.withResolvers<Silence>();

  readonly #requester: LocalRequester;

  constructor(answer: HttpAnswer | Promise<HttpAnswer>, requester: LocalRequester) {
    this.#requester = requester;
    const reply = async (): Promise<Reply> => replyOf(await withTurns(answer));
    this.ended = Promise.race([reply(), this.#given.promise]);
  }

  giveUp(): void {
    this.#requester.disconnect();
    this.#given.resolve(silenceOf(new Error("the client has ended the request"), true, true));
  }
}

/** Most callers read single headers with `headerOf`, so the object of all headers is made on demand. */
function replyOf({ status, headers, body }: HttpAnswer): Reply & { header: Headers["get"] } {
  let all: Headers | undefined;
  return {
    status,
    get headers() {
      return (all ??= new Headers(headers));
    },
    header(name) {
      for (const each in headers)
        if (each.length === name.length && each.toLowerCase() === name)
          return headers[each] ?? null;
      return null;
    },
    bytes: bytesOfBody(wholeBody(body)),
  };
}

const encoder = new TextEncoder();

const bytesOfBody = (body: string | Uint8Array | null | undefined): Uint8Array =>
  typeof body === "string" ? encoder.encode(body) : (body ?? new Uint8Array());

/** Rejects when `signal` aborts, as `fetch` does. A body that is still being read then fails, and its source ends. */
async function unlessAborted(answer: Promise<Response>, signal: AbortSignal): Promise<Response> {
  const aborted = Promise.withResolvers<never>();
  const abort = (): void => aborted.reject(signal.reason);
  if (signal.aborted) abort();
  signal.addEventListener("abort", abort);
  try {
    const response = await Promise.race([answer, aborted.promise]);
    return isStream(response) ? endedBy(response, signal) : response;
  } finally {
    signal.removeEventListener("abort", abort);
  }
}

/** Whether the body arrives over time: that of a watch or a backup. */
const isStream = ({ headers }: Response): boolean =>
  /ndjson|event-stream|sqlite|x-tar/.test(headers.get("content-type") ?? "");

function endedBy({ body, status, headers }: Response, signal: AbortSignal): Response {
  const stream = body?.pipeThrough(new TransformStream(), { signal }) ?? null;
  return new Response(stream, { status, headers });
}
