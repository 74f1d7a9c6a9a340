/** `GET` and `HEAD` of a stream: a page at once, a long poll, or server-sent events. */

import { Buffer } from "node:buffer";
import * as v from "valibot";
import { unstreamed } from "../../../api/event-stream.ts";
import { readHeaders } from "../../../api/headers.ts";
import { unbuffered, type HttpAnswer, type RequestHead } from "../../../api/http/answer.ts";
import { parseEntityTags } from "../../../api/http/entity-tags.ts";
import { problemAnswer } from "../../../api/http/problem.ts";
import { isEffectiveName } from "../../../api/operations/effective-names.ts";
import { queryReader } from "../../../api/operations/input.ts";
import type { Admitted, OperationAnswer } from "../../../api/operations/operation.ts";
import { readOptionsIn, recencyFields } from "../../../api/operations/read-fields.ts";
import { defaultLimits } from "../../../limits.ts";
import { dateOf } from "../../../state/commands/dates.ts";
import { hexOf, offsetOfText, offsetText } from "../state/stream.ts";
import { isTextStream } from "../state/stream-rows.ts";
import { badRequest, invalidValue, type Failure, type Result } from "../../../store/failure.ts";
import { optionalField } from "../../../store/field.ts";
import { dateText } from "../../../store/format/deadline.ts";
import { pathOf, queryOf } from "../../../store/format/key-path.ts";
import type { ReadOptions } from "../../../store/options.ts";
import { bodyOfPage, eventsOfPage } from "./page-forms.ts";
import { contentHeaders, nameOfPath, offsetHeaders } from "./stream-http.ts";
import {
  findStream,
  StreamReader,
  type StartOffset,
  type StreamPage,
} from "../store/stream-reader.ts";

const { streamPageBytesMax, streamPollMs } = defaultLimits;
/** The events of a page stay in memory until the client has read them, and base64 makes them larger. */
const eventPageBytesMax = streamPageBytesMax / 4;

export const readQuery = {
  offset: optionalField(
    v.string(),
    "Reads after this offset. `-1`, the default, is the oldest message, and `now` is the end.",
  ),
  live: optionalField(
    v.picklist(["long-poll", "sse"], "`long-poll` or `sse`"),
    `Needs \`offset\`. A long poll waits at most ${streamPollMs / 1_000} s for a message. \`sse\` sends events until the stream is closed.`,
  ),
  cursor: optionalField(
    v.string(),
    "`Stream-Cursor` of the last response. It makes the URL differ for caches.",
  ),
  level: recencyFields.level,
  max_stale: recencyFields.max_stale,
};

const readValues = queryReader(readQuery);

/** Whether the response may be events. An escape may hide the word. */
export const mayAskForEvents = (target: string): boolean => /sse|%/.test(queryOf(target));

interface StreamRead {
  readonly name: string;
  readonly offset: StartOffset;
  readonly live: "long-poll" | "sse" | undefined;
  readonly cursor: string | undefined;
  readonly recency: ReadOptions;
}

/** The protocol ignores unknown parameters. But without `offset`, one may be that name misspelled, and kv gives others a meaning. */
function withoutForeignParameters(query: string): string {
  const pairs = query.split("&");
  if (!pairs.some((pair) => pair.startsWith("offset="))) return query;
  const isKept = (name: string): boolean =>
    name.includes("%") || Object.hasOwn(readQuery, name) || isEffectiveName(name);
  return pairs.filter((pair) => isKept(pair.split("=", 1)[0] ?? "")).join("&");
}

function readIn({ head, target }: Admitted): Result<StreamRead> {
  const name = nameOfPath(pathOf(target));
  if (!name.ok) return name;
  const parsed = readValues(withoutForeignParameters(queryOf(target)));
  if (!parsed.ok) return parsed;
  const { live, cursor } = parsed.values;
  // An `EventSource` repeats its first URL, so its header is newer.
  const id = (live === "sse" && head.headers.get("last-event-id")) || null;
  const given = id ?? parsed.values.offset;
  if (given === undefined && live !== undefined)
    return badRequest("`live` needs `offset`; add an offset from a response, -1 or now", "offset");
  const text = given ?? "-1";
  const offset = text === "-1" || text === "now" ? text : offsetOfText(text);
  const recency = readOptionsIn(parsed.values);
  if (offset !== null) return { ok: true, name: name.value, offset, live, cursor, recency };
  const field = id === null ? "offset" : "last-event-id";
  return invalidValue(field, text, "an offset from a response, -1 or now");
}

export async function answerRead(call: Admitted): Promise<OperationAnswer> {
  const read = readIn(call);
  if (!read.ok) return problemAnswer(read);
  if (call.head.method === "HEAD") return describeStream(call, read);
  const { name, offset, live, recency } = read;
  const pageBytesMax = live === "sse" ? eventPageBytesMax : streamPageBytesMax;
  const reader = new StreamReader(call.port.store, { name, offset, pageBytesMax, recency });
  if (live === "sse") return answerWithEvents(call, reader, read);
  const page = live === undefined ? await reader.read() : await poll(call, reader);
  if (!page.ok) return problemAnswer(page);
  const answer = pageAnswer(call, page, read);
  return { ...answer, headers: { ...answer.headers, ...readHeaders(reader.lastRead, recency) } };
}

/** It does not renew a sliding time to live. */
async function describeStream(
  { port }: Admitted,
  { name, recency }: StreamRead,
): Promise<HttpAnswer> {
  const found = await findStream(port.store, name, recency);
  if (!found.ok) return problemAnswer(found);
  const { type, tail, isClosed = false, idleMs, keepMs } = found.head;
  const headers = { ...contentHeaders(type), ...offsetHeaders(tail, isClosed) };
  Object.assign(headers, readHeaders(found.read, recency));
  const dateMs = dateOf(found.row.expiresMs);
  if (idleMs !== undefined) headers["Stream-TTL"] = String(Math.ceil(idleMs / 1_000));
  if (dateMs !== undefined) headers["Stream-Expires-At"] = dateText(dateMs);
  if (keepMs !== undefined) headers["KV-Keep"] = String(keepMs / 1_000);
  return { status: 200, headers, body: null };
}

/** The protocol counts intervals of 20 s from this day. */
const [cursorEpochMs, cursorIntervalMs] = [Date.UTC(2024, 9, 9), 20_000];

/** The number of the current interval. It is always above the cursor of the client, so that no cache repeats a response. */
function cursorAfter(given: string | undefined, wallMs: number): string {
  const current = Math.floor((wallMs - cursorEpochMs) / cursorIntervalMs);
  const isNumber = given !== undefined && /^\d{1,15}$/.test(given);
  return String(Math.max(current, isNumber ? Number(given) + 1 : 0));
}

/** Returns the function that closes the reader. A client that disconnects frees its place at once. */
function closerOf({ requester }: Admitted, reader: StreamReader): () => void {
  const signal = requester.disconnectSignal();
  const close = (): void => {
    signal.removeEventListener("abort", close);
    reader.close();
  };
  signal.addEventListener("abort", close);
  if (signal.aborted) close();
  return close;
}

// ------------------------------------------------------------------ one page

async function poll(call: Admitted, reader: StreamReader): Promise<StreamPage | Failure> {
  const first = await reader.read();
  if (!first.ok || first.appends.length > 0 || first.isLast) return first;
  const close = closerOf(call, reader);
  try {
    let found: StreamPage | Failure | null = await reader.listen(streamPollMs);
    do found ??= await reader.next();
    while (found === null && reader.isListening);
    return found ?? first;
  } finally {
    close();
  }
}

function pageAnswer({ head, node }: Admitted, page: StreamPage, read: StreamRead): HttpAnswer {
  const { from, next, isUpToDate, isLast } = page;
  const isLive = read.live !== undefined;
  const headers = { ...contentHeaders(page.head.type), ...offsetHeaders(next, isLast) };
  if (isUpToDate) headers["Stream-Up-To-Date"] = "true";
  if (isLive && !isLast) headers["Stream-Cursor"] = cursorAfter(read.cursor, node.wallMs());
  if (isLive && page.appends.length === 0) return { status: 204, headers, body: null };
  if (read.offset === "now") return { status: 200, headers, body: bodyOfPage(page) };
  const tag = `${hexOf(from)}:${offsetText(next)}${isLast ? ":c" : isUpToDate ? ":u" : ""}`;
  // A shared cache would serve the page without a token.
  Object.assign(headers, { ETag: `"${tag}"`, "Cache-Control": "private, no-cache" });
  if (hasTag(head, tag)) return { status: 304, headers, body: null };
  return { status: 200, headers, body: bodyOfPage(page) };
}

function hasTag({ headers }: RequestHead, tag: string): boolean {
  const given = headers.get("if-none-match");
  const tags = given === null ? null : parseEntityTags(given, "weak");
  return tags === "*" || tags?.includes(tag) === true;
}

// ------------------------------------------------------------------ events

const keepAlive = Buffer.from(":\n\n");

async function answerWithEvents(
  call: Admitted,
  reader: StreamReader,
  read: StreamRead,
): Promise<OperationAnswer> {
  const first = await reader.read();
  if (!first.ok) return unstreamed(call.head, first);
  const failure = first.isLast ? null : await reader.listen();
  if (failure !== null) return unstreamed(call.head, failure);
  const headers = { ...unbuffered, ...contentHeaders("text/event-stream", "no-cache, no-store") };
  const encoding = isTextStream(first.head.type) ? {} : { "Stream-SSE-Data-Encoding": "base64" };
  const { node } = call;
  const cursor = (): string => cursorAfter(read.cursor, node.wallMs());
  const source = new PageEvents({ reader, cursor, close: closerOf(call, reader) }, first);
  const body = new ReadableStream(source, { highWaterMark: 0 });
  return new Response(body, { headers: { ...headers, ...encoding } });
}

interface EventsOptions {
  readonly reader: StreamReader;
  readonly cursor: () => string;
  readonly close: () => void;
}

/**
 * Reads a page only when the client has room for it, and keeps no page. After a failure the body ends normally: the client connects
 * again at its offset, and that response has the failure as its status.
 */
class PageEvents {
  readonly #options: EventsOptions;
  #first: StreamPage | null;
  #isCancelled = false;

  constructor(options: EventsOptions, first: StreamPage) {
    this.#options = options;
    this.#first = first;
  }

  async pull(controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> {
    const { reader, cursor, close } = this.#options;
    try {
      const page = this.#first ?? (await this.#next());
      this.#first = null;
      if (this.#isCancelled) return;
      if (page === null && reader.isListening) return controller.enqueue(keepAlive);
      if (page?.ok === true) {
        controller.enqueue(eventsOfPage(page, cursor()));
        if (!page.isLast) return;
      }
      close();
      controller.close();
    } catch (error) {
      close();
      throw error;
    }
  }

  #next(): Promise<StreamPage | Failure | null> {
    const { reader } = this.#options;
    if (reader.isListening) return reader.next();
    return reader.listen().then((failure) => failure ?? reader.next());
  }

  cancel(): void {
    this.#isCancelled = true;
    this.#options.close();
  }
}
