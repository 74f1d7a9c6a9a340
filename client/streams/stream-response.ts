/**
 * Passes the reads of the Durable Streams protocol from a route of the application to the nodes. The browser chooses only the
 * place and the kind of its read. It gets only the headers of the protocol, and no message that names a stream or a node.
 *
 * Server-sent events come in pairs: `data`, and then `control` with the offset after that data. Only whole pairs are passed on.
 * So if a node dies, the next one continues after the last `control`, and the browser sees no gap and no repeat.
 *
 * If the stream has a schema, each message is decoded and written again. Otherwise the stored bytes pass unchanged.
 */

import type { Reply } from "../requests/call.ts";
import { bytesOf } from "../values/bytes.ts";
import { isOutage, KvError, objectIn } from "../values/error.ts";
import { after, pause, untilSilent } from "../values/time.ts";
import { isJsonType } from "./message-form.ts";
import { bodyOf, checkIsRequest, guardHeaders, problem, problemOf } from "./route-responses.ts";
import {
  callOf,
  fetchPage,
  type StreamQuery,
  type StreamSource,
  type TypedSource,
} from "./stream-pages.ts";
import { retryPauseMs } from "./stream-reading.ts";

/** Nodes send a comment at least every five seconds. After this time without one, the connection is lost. */
const silenceMs = 15_000;

/** A long poll ends after this time, because `Bun.serve` closes a request that has been idle for 10 s. */
const pollMs = 7_000;

function passedHeaders(ofNode: Headers): Headers {
  const headers = new Headers(guardHeaders);
  ofNode.forEach((value, name) => {
    if (/^(?:stream-.*|content-type|x-accel-buffering)$/.test(name)) headers.set(name, value);
  });
  return headers;
}

export async function responseTo(source: TypedSource, request: Request): Promise<Response> {
  checkIsRequest(request);
  const { name, form, port } = source;
  const { method, signal } = request;
  if (method !== "GET" && method !== "HEAD") return problem(405, request);
  const query = method === "GET" ? queryOf(request) : {};
  try {
    await port.afterWrites(name, { signal });
    if (query.live === "sse") return await eventResponse(source, query, signal);
    const { status, headers, bytes } = await (query.live === "long-poll"
      ? poll(source, query, signal)
      : port.requests.ask({ ...pageCall(source, query, signal), method }));
    if (status === 404 || status === 410) return problem(status, request);
    const init = { status, headers: passedHeaders(headers) };
    if (status === 204 || method === "HEAD") return new Response(null, init);
    if (!form.hasSchema) return new Response(bytes as BodyInit, init);
    const contentType = headers.get("content-type") ?? "";
    return new Response(form.shownPage(name, { contentType, bytes }), init);
  } catch (error) {
    return problemOf(error, request);
  }
}

const pageCall = (source: StreamSource, query: StreamQuery, signal: AbortSignal) => ({
  ...callOf(source, query, signal),
  also: [404, 410],
});

/** Ends the longer poll of the node after `pollMs`. A read that does not wait then gives the response. */
async function poll(source: StreamSource, query: StreamQuery, signal: AbortSignal): Promise<Reply> {
  const { requests } = source.port;
  const elapsed = new AbortController();
  const cancelTimer = after(pollMs, () => elapsed.abort());
  let { offset } = query;
  try {
    // Both reads must begin at the same place.
    if (offset === "now") ({ offset } = await fetchPage(source, { offset }, signal));
    const ending = AbortSignal.any([signal, elapsed.signal]);
    return await requests.ask(pageCall(source, { ...query, offset }, ending));
  } catch (error) {
    if (!elapsed.signal.aborted || !KvError.is(error, "aborted")) throw error;
  } finally {
    cancelTimer();
  }
  const reply = await requests.ask(pageCall(source, { offset }, signal));
  const { status, bytes } = reply;
  const headers = new Headers(reply.headers);
  // The protocol demands a cursor above that of the request.
  const cursor = /^\d{1,15}$/.test(query.cursor ?? "") ? Number(query.cursor) : 0;
  if (!headers.has("stream-closed")) headers.set("stream-cursor", String(cursor + 1));
  const emptyLength = isJsonType(headers.get("content-type") ?? "") ? "[]".length : 0;
  return { status: status === 200 && bytes.length <= emptyLength ? 204 : status, headers, bytes };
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
  source: TypedSource,
  query: StreamQuery,
  signal: AbortSignal,
): Promise<Response> {
  const cancelled = new AbortController();
  const ending = AbortSignal.any([signal, cancelled.signal, source.port.closing]);
  const first = await connect(source, query, ending);
  const body = await bodyOf(eventTexts(source, { first, query, ending }), cancelled);
  return new Response(body, { headers: passedHeaders(first.response.headers) });
}

interface Following {
  readonly first: Connection;
  readonly query: StreamQuery;
  readonly ending: AbortSignal;
}

/** Throws only if its first page breaks the schema. After any other error it ends, and the next request of the browser gets that error. */
async function* eventTexts(
  source: TypedSource,
  { first, query, ending }: Following,
): AsyncGenerator<string, void> {
  let { offset } = query;
  let hasBegun = false;
  for (let open: Connection | null = first; !ending.aborted; open = null) {
    try {
      open ??= await connect(source, { ...query, offset }, ending);
      for await (const { events, control } of wholeEvents(open)) {
        yield events.map((event) => `${shownEvent(source, event)}\n\n`).join("");
        hasBegun = true;
        if (control?.["streamClosed"] === true) return;
        if (control !== null) offset = String(control["streamNextOffset"]);
      }
    } catch (error) {
      if (open === first && !hasBegun && KvError.is(error, "undecodable")) throw error;
      // An `EventSource` would otherwise wait for seconds before it learns of a restart.
      if (KvError.is(error) && !isOutage(error)) return yield `retry: ${retryPauseMs}\n\n`;
      if (open === null) yield ":\n\n";
    } finally {
      open?.given.abort();
    }
    await pause(retryPauseMs * (0.5 + Math.random()), ending);
  }
}

/** Stored text has `data:` before each of its lines, so it cannot pass for another field. */
function shownEvent({ name, form }: TypedSource, event: string): string {
  if (!form.hasSchema) return event;
  const lines = event.split("\n");
  if (!lines.some((line) => /^event: ?data$/.test(line))) return event;
  const isData = (line: string): boolean => line.startsWith("data:");
  const stored = lines.filter(isData).map((line) => line.slice("data:".length));
  const page = { contentType: form.contentType, bytes: bytesOf(stored.join("\n")) };
  const shown = form.shownPage(name, page).replaceAll(/\r\n?|\n/g, "\ndata:");
  const others = lines.filter((line) => !isData(line));
  return others.toSpliced(1, 0, `data:${shown}`).join("\n");
}

/** Yields each `control` event together with the events before it, and each comment between such pairs. */
async function* wholeEvents({ response, given }: Connection) {
  const chunks = response.body?.pipeThrough(new TextDecoderStream());
  if (chunks === undefined) return;
  let [held, rest] = [[] as string[], ""];
  for await (const chunk of untilSilent(chunks, silenceMs, given)) {
    const events = (rest + chunk).split("\n\n");
    rest = events.pop() ?? "";
    for (const event of events) {
      const isComment = held.length === 0 && event.startsWith(":");
      held.push(event);
      // Stored text has `data:` before each of its lines. The flag `m` would also take U+2028 for the end of a line.
      const isControl = /(?:^|\n)event: ?control(?:\n|$)/.test(event);
      if (!isControl && !isComment) continue;
      const control = isControl ? objectIn(/(?:^|\n)data:([^\n]*)/.exec(event)?.[1] ?? "") : null;
      yield { events: held, control };
      held = [];
    }
  }
}
