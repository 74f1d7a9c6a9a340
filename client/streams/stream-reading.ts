/**
 * Reads a stream page by page. Each request names the offset after the last page, so any node can continue. At the end of the
 * stream, the requests are long polls. They carry the stored bytes, whereas server-sent events lose carriage returns.
 */

import { abortedBy } from "../requests/limit.ts";
import type { RecencyOptions } from "../requests/options.ts";
import { errorWith, isOutage, KvError } from "../values/error.ts";
import { pause } from "../values/time.ts";
import type { MessageForm } from "./message-form.ts";
import { fetchPage, type StreamPage, type StreamQuery, type StreamSource } from "./stream-pages.ts";

export interface StreamReadOptions extends Omit<RecencyOptions, "minRevision"> {
  /** The `offset` of a batch, or `now`. Default: before the oldest message. */
  readonly after?: string | null | undefined;
  /** With false, the read ends after the last stored message. Default: it waits for messages until the stream is closed. */
  readonly live?: boolean | undefined;
}

export interface StreamBatch<T> {
  /** With `text` or `bytes`, one message may join several appends. Empty only with `isRestart` or `isClosed`. */
  readonly messages: T[];
  /** The `after` with which another read continues after this batch. */
  readonly offset: string;
  /** The stream has begun again. Discard all earlier messages. */
  readonly isRestart: boolean;
  /** The stream is closed, and this batch is its last one. */
  readonly isClosed: boolean;
}

interface Reading {
  readonly offset: string;
  readonly isLive: boolean;
  readonly recency: StreamQuery;
  readonly signal: AbortSignal;
}

/** The average pause before a request is repeated. */
export const retryPauseMs = 200;

export async function* batchesOf<T>(
  source: StreamSource,
  form: MessageForm<T>,
  { offset, isLive, recency, signal }: Reading,
): AsyncGenerator<StreamBatch<T>, void> {
  await source.port.afterWrites(source.name, { signal });
  for (let last: StreamPage | null = null; ;) {
    const waits: boolean = last?.isAtEnd === true;
    const next: Place = { offset: last?.offset ?? offset, waits, recency, signal };
    let page: StreamPage & { readonly isRestart: boolean };
    try {
      page = await pageAfter(source, next);
    } catch (error) {
      if (last === null || !isLive || !isOutage(error)) throw error;
      await pause(retryPauseMs * (0.5 + Math.random()), signal);
      if (signal.aborted) throw abortedBy(signal);
      continue;
    }
    const { isRestart, isClosed } = page;
    const messages = form.decode(source.name, page);
    if (messages.length > 0 || isRestart || isClosed)
      yield { messages, offset: page.offset, isRestart, isClosed };
    if (isClosed || (page.isAtEnd && !isLive)) return;
    last = page;
  }
}

interface Place {
  readonly offset: string;
  readonly waits: boolean;
  readonly recency: StreamQuery;
  readonly signal: AbortSignal;
}

const startOf = (offset: string): string | undefined => offset.split("_")[0];

async function pageAfter(source: StreamSource, { offset, waits, recency, signal }: Place) {
  try {
    const live = waits ? "long-poll" : undefined;
    return { ...(await fetchPage(source, { offset, live, ...recency }, signal)), isRestart: false };
  } catch (error) {
    if (KvError.is(error, "bad_request") && error.field === "offset") {
      const message = "`after` is no offset; use the `offset` of a batch, or `now`";
      throw errorWith(error, { message, field: "after" });
    }
    if (!KvError.is(error, "compacted")) throw error;
    const first = await fetchPage(source, { offset: "-1", ...recency }, signal);
    if (startOf(first.offset) !== startOf(offset)) return { ...first, isRestart: true };
    const message = `the stream ${JSON.stringify(source.name)} no longer has the messages after this offset; read it again without \`after\``;
    throw errorWith(error, { message, field: "after" });
  }
}
