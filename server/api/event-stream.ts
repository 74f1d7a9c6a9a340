/**
 * Answers that stream events: as server-sent events or, with `Accept: application/x-ndjson`, as JSON, one in a line.
 *
 * A stream ends in one of these ways, and the client can tell them apart:
 *
 *   - The client disconnects.
 *   - The node no longer knows a leader. The body ends normally, and the client connects again.
 *   - Anything else, such as a client that falls behind the retained history. The connection is closed before
 *     the end of the body.
 */

import { CutOff, type Failure, type FailureCode } from "../store/failure.ts";
import type { WatchOver } from "../store/watching.ts";
import { accepts } from "./headers.ts";
import { guardedHeaders, unbuffered, type HttpAnswer, type RequestHead } from "./http/answer.ts";
import { problemAnswer } from "./http/problem.ts";

export const isByLine = (head: RequestHead): boolean => accepts(head, "application/x-ndjson");

export function streamed(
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
export function unstreamed(head: RequestHead, failure: Failure): HttpAnswer | Response {
  const takesEvents = accepts(head, eventsType);
  const isEventSource = takesEvents && !isByLine(head);
  if (!isEventSource || !passing.has(failure.code)) return problemAnswer(failure);
  const text = `${retry}: ${failure.code}: ${failure.detail}\n\n`;
  return new Response(text, { headers: headersOf(eventsType) });
}

const eventsType = "text/event-stream";
/** Tells an `EventSource` how many milliseconds to wait before it connects again. */
const retry = "retry: 1000\n";
/** Failures after which a retry may succeed. */
const passing: ReadonlySet<FailureCode> = new Set(["no_leader", "stale", "timeout"]);

const headersOf = (contentType: string): Record<string, string> => ({
  ...guardedHeaders(contentType),
  ...unbuffered,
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
