/**
 * `GET /v1/watch`: streams changes as server-sent events or, with `Accept: application/x-ndjson`, as JSON, one
 * in a line. `GET /v1/elections/NAME?watch` streams the leaders of an election in the same two forms.
 *
 * A stream ends in one of these ways, and the client can tell them apart:
 *
 *   - The client disconnects.
 *   - The node no longer knows a leader. The body ends normally, and the client connects again.
 *   - Anything else, such as a client that falls behind the retained history. The connection is closed before
 *     the end of the body.
 */

import { Buffer } from "node:buffer";
import { responseOf, type RequestHead } from "../http/answer.ts";
import type { Store } from "../store/store.ts";
import {
  CutOff,
  type Failure,
  type FailureCode,
  type Result,
  badRequest,
  invalidValue,
} from "../store/failure.ts";
import { keyBytesMax } from "../commands/row.ts";
import { methodNotAllowed, problemResponse } from "../http/problem.ts";
import { accepts } from "./headers.ts";
import {
  parseFlag,
  parseQuery,
  type Parameters,
  selectionOf,
  parseRevision,
  selectionParameterNames,
} from "./query.ts";
import { revisionOfText } from "../commands/integer.ts";
import {
  eventLines,
  serverSentEvents,
  leaderEventFields,
  leaderEventJson,
} from "../format/event-json.ts";
import type { WatchBatches, WatchEvent, WatchOptions, WatchOver } from "../store/watching.ts";
import type { LeaderEvent, LeaderEvents, SessionPort } from "../store/sessions.ts";

/** `token` was read by the gate (`server/access/gate.ts`). */
const watchParameters = ["key", ...selectionParameterNames, "since", "prev", "token"];

export async function answerWatch(
  head: RequestHead,
  query: string,
  store: Store,
): Promise<Response> {
  // The headers of a stream say nothing about the data, so HEAD is not supported.
  if (head.method !== "GET") return responseOf(methodNotAllowed(head.method, "GET"));
  const parsed = parseQuery(query, watchParameters);
  if (!parsed.ok) return problemResponse(parsed);
  const asked = optionsOf(parsed.parameters, head);
  if (!asked.ok) return problemResponse(asked);
  const given = new AbortController();
  const answer = await store.watch({ ...asked.options, signal: given.signal });
  if (!answer.ok) return unstreamed(head, withField(answer, head));
  const withBefore = asked.options.before === true;
  const encode = isByLine(head) ? eventLines : serverSentEvents;
  const batches = changeTexts(answer.batches, (events) => encode(events, withBefore));
  return streamed(head, batches, given);
}

/** `Last-Event-ID` takes precedence over `since`. Then a failure must name the header. */
const withField = (failure: Failure, { headers }: RequestHead): Failure =>
  failure.field === "since" && isResumed(headers.get(lastEventId))
    ? { ...failure, field: lastEventId }
    : failure;

const lastEventId = "last-event-id";
const isResumed = (id: string | null): id is string => id !== null && id !== "";

const isByLine = (head: RequestHead): boolean => accepts(head, "application/x-ndjson");

async function* changeTexts(
  batches: WatchBatches,
  encode: (events: readonly WatchEvent[]) => string,
): AsyncGenerator<string | WatchOver> {
  for await (const batch of batches) {
    const [first] = batch;
    if (first?.type === "over") yield first;
    else yield encode(batch as readonly WatchEvent[]);
  }
}

function streamed(
  head: RequestHead,
  texts: AsyncGenerator<string | WatchOver>,
  given: AbortController,
): Response {
  const isLines = isByLine(head);
  const type = isLines ? "application/x-ndjson" : eventsType;
  return new Response(bodyOf(texts, given, isLines ? "" : retry), { headers: headersOf(type) });
}

/**
 * The answer if there is no stream. An `EventSource` connects again after each stream that ends. After an error
 * status it never does, and does not tell its page why (HTML §9.2.2). So if a retry may succeed, it gets a
 * stream that ends at once.
 */
function unstreamed(head: RequestHead, failure: Failure): Response {
  const takesEvents = accepts(head, eventsType);
  const isEventSource = takesEvents && !isByLine(head);
  if (!isEventSource || !passing.has(failure.code)) return problemResponse(failure);
  const text = `${retry}: ${failure.code}: ${failure.detail}\n\n`;
  return new Response(text, { headers: headersOf(eventsType) });
}

const eventsType = "text/event-stream";
/** Tells an `EventSource` how many milliseconds to wait before it connects again. */
const retry = "retry: 1000\n";
/** Failures after which a retry may succeed. */
const passing: ReadonlySet<FailureCode> = new Set(["no_leader", "stale", "timeout"]);

const headersOf = (contentType: string): Record<string, string> => ({
  "Content-Type": contentType,
  "X-Content-Type-Options": "nosniff",
  "Cross-Origin-Resource-Policy": "same-origin",
  "Cache-Control": "no-store",
  // Tells proxies not to buffer the answer.
  "X-Accel-Buffering": "no",
});

/** Puts `opening` before the first text. Reads `source` only as fast as the client reads the answer. */
function bodyOf(
  source: AsyncGenerator<string | WatchOver>,
  given: AbortController,
  opening: string,
): ReadableStream {
  const encoder = new TextEncoder();
  let before = opening;
  return new ReadableStream(
    {
      async pull(controller) {
        const { value, done } = await source.next();
        if (done === true) controller.close();
        else if (typeof value === "string") {
          controller.enqueue(encoder.encode(before + value));
          before = "";
        } else if (value.failure.code === "no_leader") controller.close();
        // An error closes the connection, so that the client notices that changes are missing.
        else controller.error(new CutOff(value.failure.detail));
      },
      cancel() {
        given.abort();
      },
    },
    { highWaterMark: 0 },
  );
}

function optionsOf(
  parameters: Parameters,
  { headers }: RequestHead,
): Result<{ readonly options: WatchOptions }> {
  const selection = selectionOf(parameters);
  if (!selection.ok) return selection;
  const key = parameters.get("key");
  if (key !== undefined) {
    const other = selectionParameterNames.find((name) => parameters.has(name));
    if (other !== undefined) {
      return badRequest(`there are \`key\` and \`${other}\`; give one of them`, other);
    }
    const bytes = Buffer.byteLength(key);
    if (bytes < 1 || bytes > keyBytesMax || key.includes("\0")) {
      return badRequest(
        `\`key\` is not a valid key; use 1 to ${keyBytesMax} bytes without NUL`,
        "key",
      );
    }
  }
  const prev = parseFlag(parameters, "prev");
  if (!prev.ok) return prev;
  const since = sinceOf(parameters, headers.get(lastEventId));
  if (!since.ok) return since;
  const options = {
    ...selection.selection,
    ...(key === undefined ? {} : { key }),
    ...(since.revision === undefined ? {} : { since: since.revision }),
    before: prev.flag,
  };
  return { ok: true, options };
}

/** When an `EventSource` connects again, `since` is that of its first request, and `Last-Event-ID` is newer. */
function sinceOf(
  parameters: Parameters,
  id: string | null,
): Result<{ readonly revision: number | undefined }> {
  if (!isResumed(id)) return parseRevision(parameters, "since");
  const revision = revisionOfText(id);
  if (revision !== null) return { ok: true, revision };
  return invalidValue(lastEventId, id, "the `id` of an event, which is a revision");
}

export async function watchLeaders(
  { head, name }: { readonly head: RequestHead; readonly name: string },
  sessions: SessionPort,
): Promise<Response> {
  const given = new AbortController();
  const watch = await sessions.watchLeaders(name, { signal: given.signal });
  if (!watch.ok) return unstreamed(head, watch);
  const encode = isByLine(head) ? leaderLine : serverSentEvent;
  return streamed(head, leaderTexts(watch.events, encode), given);
}

async function* leaderTexts(
  events: LeaderEvents,
  encode: (event: LeaderEvent) => string,
): AsyncGenerator<string | WatchOver> {
  for await (const event of events) yield event.type === "over" ? event : encode(event);
}

const leaderLine = (event: LeaderEvent): string => `${JSON.stringify(leaderEventJson(event))}\n`;

const serverSentEvent = (event: LeaderEvent): string =>
  `id: ${event.revision}\nevent: ${event.type}\ndata: ${JSON.stringify(leaderEventFields(event))}\n\n`;
