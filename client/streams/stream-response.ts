/**
 * Passes the reads of the Durable Streams protocol from a route of the application to the nodes. The browser chooses only the
 * place and the kind of its read. It gets only the headers of the protocol, and no message that names a stream or a node.
 *
 * Server-sent events come in pairs: `data`, and then `control` with the offset after that data. Only whole pairs are passed on.
 * So if a node dies, the next one continues after the last `control`, and the browser sees no gap and no repeat.
 */

import { bytesOf } from "../values/bytes.ts";
import { badArgument, isOutage, KvError, objectIn } from "../values/error.ts";
import { pause, untilSilent } from "../values/time.ts";
import { callOf, type StreamQuery, type StreamSource } from "./stream-pages.ts";
import { retryPauseMs } from "./stream-reading.ts";

/** Nodes send a comment at least every five seconds. After this time without one, the connection is lost. */
const silenceMs = 15_000;

/** Stored text runs no script with the origin of the application, and no cache or other site gets it. */
const guardHeaders = {
  "Cache-Control": "no-store, no-transform",
  "Content-Security-Policy": "default-src 'none'; sandbox",
  "Cross-Origin-Resource-Policy": "same-origin",
  "X-Content-Type-Options": "nosniff",
};

const problems = {
  400: ["bad_request", "`offset`, `live` or `cursor` is invalid"],
  404: ["not_found", "there is no such stream"],
  405: ["method_not_allowed", "this route only reads; use GET or HEAD"],
  410: ["compacted", "the stream does not have this offset; read it again from -1"],
  503: ["unreachable", "the stream cannot be read at the moment; retry"],
} as const;

function problem(status: keyof typeof problems, { method }: Request): Response {
  const [code, detail] = problems[status];
  const headers = {
    ...guardHeaders,
    "Content-Type": "application/problem+json",
    ...(status === 405 && { Allow: "GET, HEAD" }),
    ...(status === 503 && { "Retry-After": "1" }),
  };
  const body = method === "HEAD" ? null : JSON.stringify({ status, code, detail });
  return new Response(body, { status, headers });
}

function passedHeaders(ofNode: Headers): Headers {
  const headers = new Headers(guardHeaders);
  ofNode.forEach((value, name) => {
    if (/^(?:stream-.*|content-type|x-accel-buffering)$/.test(name)) headers.set(name, value);
  });
  return headers;
}

export async function responseTo(source: StreamSource, request: Request): Promise<Response> {
  if (typeof (request as Partial<Request> | null)?.headers?.get !== "function")
    throw badArgument(
      "`request` is not a `Request` of `fetch`; in Hono, use `c.req.raw`",
      "request",
    );
  const { method, signal } = request;
  if (method !== "GET" && method !== "HEAD") return problem(405, request);
  const query = method === "GET" ? queryOf(request) : {};
  try {
    await source.port.afterWrites(source.name, { signal });
    if (query.live === "sse") return await eventResponse(source, query, signal);
    const call = { ...callOf(source, query, signal), method, also: [404, 410] } as const;
    const ask = () => source.port.requests.ask(call);
    // If a node dies late in a long poll, the next node lacks the time for a whole one.
    const { status, headers, bytes } = await ask().catch((error: unknown) =>
      call.waitMs !== undefined && KvError.is(error, "timeout") ? ask() : Promise.reject(error),
    );
    if (status === 404 || status === 410) return problem(status, request);
    const body = status === 204 || method === "HEAD" ? null : (bytes as BodyInit);
    return new Response(body, { status, headers: passedHeaders(headers) });
  } catch (error) {
    if (isOutage(error) || KvError.is(error, "aborted")) return problem(503, request);
    if (KvError.is(error, "bad_request")) return problem(400, request);
    if (KvError.is(error, "not_found")) return problem(404, request);
    if (KvError.is(error, "compacted")) return problem(410, request);
    throw error;
  }
}

/** An `EventSource` needs no parameters. */
function queryOf({ url, headers }: Request): StreamQuery {
  const given = new URL(url).searchParams;
  const [offset, live, cursor] = ["offset", "live", "cursor"].map(
    (name) => given.get(name) ?? undefined,
  );
  const isSse = live ? live === "sse" : headers.get("accept") === "text/event-stream";
  if (!isSse) return { offset, live, cursor };
  return { offset: headers.get("last-event-id") || (offset ?? "-1"), live: "sse", cursor };
}

interface Connection {
  readonly response: Response;
  readonly given: AbortController;
}

async function connect(
  source: StreamSource,
  query: StreamQuery,
  ending: AbortSignal,
): Promise<Connection> {
  const given = new AbortController();
  const call = callOf(source, query, AbortSignal.any([ending, given.signal]));
  try {
    const { response } = await source.port.requests.open({ ...call, isResumable: true });
    return { response, given };
  } catch (error) {
    given.abort();
    throw error;
  }
}

async function eventResponse(
  source: StreamSource,
  query: StreamQuery,
  signal: AbortSignal,
): Promise<Response> {
  const cancelled = new AbortController();
  const ending = AbortSignal.any([signal, cancelled.signal, source.port.closing]);
  const first = await connect(source, query, ending);
  const texts = eventTexts(source, { first, query, ending });
  const body = new ReadableStream<Uint8Array>(
    {
      async pull(controller) {
        const { done, value } = await texts.next();
        if (cancelled.signal.aborted) return;
        if (done === true) controller.close();
        else controller.enqueue(bytesOf(value));
      },
      cancel: () => cancelled.abort(),
    },
    { highWaterMark: 0 },
  );
  return new Response(body, { headers: passedHeaders(first.response.headers) });
}

interface Following {
  readonly first: Connection;
  readonly query: StreamQuery;
  readonly ending: AbortSignal;
}

/** Never throws. After an error it ends, and the next request of the browser gets the status of that error. */
async function* eventTexts(
  source: StreamSource,
  { first, query, ending }: Following,
): AsyncGenerator<string, void> {
  let { offset } = query;
  for (let open: Connection | null = first; !ending.aborted; open = null) {
    try {
      open ??= await connect(source, { ...query, offset }, ending);
      for await (const { text, control } of wholeEvents(open)) {
        yield text;
        if (control?.["streamClosed"] === true) return;
        if (control !== null) offset = String(control["streamNextOffset"]);
      }
    } catch (error) {
      // An `EventSource` would otherwise wait for seconds before it learns of a restart.
      if (KvError.is(error) && !isOutage(error)) return yield `retry: ${retryPauseMs}\n\n`;
      if (open === null) yield ":\n\n";
    } finally {
      open?.given.abort();
    }
    await pause(retryPauseMs * (0.5 + Math.random()), ending);
  }
}

/** Yields each `control` event together with the events before it, and each comment between such pairs. */
async function* wholeEvents({ response, given }: Connection) {
  const chunks = response.body?.pipeThrough(new TextDecoderStream());
  if (chunks === undefined) return;
  let [held, rest] = ["", ""];
  for await (const chunk of untilSilent(chunks, silenceMs, given)) {
    const events = (rest + chunk).split("\n\n");
    rest = events.pop() ?? "";
    for (const event of events) {
      const isComment = held === "" && event.startsWith(":");
      held += `${event}\n\n`;
      // Stored text has `data:` before each of its lines. The flag `m` would also take U+2028 for the end of a line.
      const isControl = /(?:^|\n)event: ?control(?:\n|$)/.test(event);
      if (!isControl && !isComment) continue;
      const control = isControl ? objectIn(/(?:^|\n)data:([^\n]*)/.exec(event)?.[1] ?? "") : null;
      yield { text: held, control };
      held = "";
    }
  }
}
