/**
 * Reads a stream page by page. Each request names the offset after the last page, so any node can continue. At the end of the
 * stream, the requests are long polls. They carry the stored bytes, whereas server-sent events lose carriage returns.
 *
 * The nodes have no offset between the messages of one append. If a message breaks the schema, the read needs such a place.
 * It writes `OFFSET.N`, which is N messages after OFFSET.
 */

import { abortedBy } from "../requests/limit.ts";
import type { RecencyOptions } from "../requests/options.ts";
import { errorWith, isOutage, KvError, reasonIn } from "../values/error.ts";
import { pause } from "../values/time.ts";
import {
  fetchPage,
  firstPosition,
  startOf,
  type StreamPage,
  type StreamQuery,
  type StreamSource,
  type TypedSource,
} from "./stream-pages.ts";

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
  /** The stream has begun again. Discard all earlier messages. If a program never looks at this field, a restart throws instead. */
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

/** Passes `batches` on, but throws at a restart if the caller has earlier messages and has never looked at `isRestart`. */
export async function* guardingRestarts<T>(
  batches: AsyncIterable<StreamBatch<T>>,
  { name, after }: { readonly name: string; readonly after: string },
): AsyncGenerator<StreamBatch<T>, void> {
  let hasLooked = false;
  const watched = ({ messages, offset, isRestart, isClosed }: StreamBatch<T>): StreamBatch<T> => ({
    messages,
    offset,
    get isRestart() {
      hasLooked = true;
      return isRestart;
    },
    isClosed,
  });
  let hasMessages = after !== "-1" && after !== "now" && !after.endsWith(`_${firstPosition}`);
  let isFirst = true;
  for await (const batch of batches) {
    if (batch.isRestart && hasMessages) {
      // The caller has had no batch to look at. This batch keeps the old offset, so that a saved offset cannot skip the restart.
      if (isFirst) yield watched({ messages: [], offset: after, isRestart: true, isClosed: false });
      if (!hasLooked) throw ignoredRestart(name);
    }
    hasMessages ||= batch.messages.length > 0;
    isFirst = false;
    yield watched(batch);
  }
}

function ignoredRestart(name: string): KvError {
  const detail = `the stream ${JSON.stringify(name)} has begun again, so its earlier messages no longer count; look at \`isRestart\` in each batch and discard them if it is true, or read again without \`after\``;
  return new KvError("compacted", detail);
}

/** `decode` takes a result of `form.split`. If it throws, the messages before that one are yielded first. */
export async function* batchesOf<T>(
  source: TypedSource,
  decode: (stored: Uint8Array) => T,
  reading: Reading,
): AsyncGenerator<StreamBatch<T>, void> {
  const { name, form } = source;
  const inner = form.isJson ? /^(\w+_\w+)\.(\d{1,9})$/.exec(reading.offset) : null;
  let skipsLeft = Number(inner?.[2] ?? 0);
  for await (const page of pagesOf(source, { ...reading, offset: inner?.[1] ?? reading.offset })) {
    const { from, offset, isRestart, isClosed } = page;
    const stored = form.split(name, page);
    if (isRestart) skipsLeft = 0;
    const skips = Math.min(skipsLeft, stored.length);
    skipsLeft -= skips;
    const messages: T[] = [];
    try {
      for (const each of stored.slice(skips)) messages.push(decode(each));
    } catch (cause) {
      const count = skips + messages.length;
      const before = count === 0 ? from : `${from}.${count}`;
      if (messages.length > 0 || isRestart)
        yield { messages, offset: before, isRestart, isClosed: false };
      throw undecodable(name, {
        before,
        next: form.isJson ? `${from}.${count + 1}` : undefined,
        cause,
      });
    }
    if (messages.length > 0 || isRestart || isClosed)
      yield { messages, offset, isRestart, isClosed };
  }
}

interface BadMessage {
  /** The offsets around the message. Text and bytes have no border after it. */
  readonly before: string;
  readonly next: string | undefined;
  readonly cause: unknown;
}

function undecodable(name: string, { before, next, cause }: BadMessage): KvError {
  const advice =
    next === undefined ? "" : `; correct the schema, or skip it with \`after: "${next}"\``;
  const detail = `the message after ${before} in the stream ${JSON.stringify(name)} cannot be decoded${reasonIn(cause)}${advice}`;
  return new KvError("undecodable", detail, { key: name, offset: next, cause });
}

type FollowedPage = StreamPage & { readonly isRestart: boolean };

async function* pagesOf(
  source: StreamSource,
  { offset, isLive, recency, signal }: Reading,
): AsyncGenerator<FollowedPage, void> {
  await source.port.afterWrites(source.name, { signal });
  for (let last: StreamPage | null = null; ;) {
    const waits: boolean = last?.isAtEnd === true;
    const next: Place = { offset: last?.offset ?? offset, waits, recency, signal };
    let page: FollowedPage;
    try {
      page = await pageAfter(source, next);
    } catch (error) {
      if (last === null || !isLive || !isOutage(error)) throw error;
      await pause(retryPauseMs * (0.5 + Math.random()), signal);
      if (signal.aborted) throw abortedBy(signal);
      continue;
    }
    yield page;
    if (page.isClosed || (page.isAtEnd && !isLive)) return;
    last = page;
  }
}

interface Place {
  readonly offset: string;
  readonly waits: boolean;
  readonly recency: StreamQuery;
  readonly signal: AbortSignal;
}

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
