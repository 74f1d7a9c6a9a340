/** Reads a stream for `stream read` and `stream follow`, as a client of `/v1/stream/NAME` does. Each page is a request, so any node can serve the next one. */

import { parseExactJson } from "../../../../client/wire/users-json.ts";
import type { StreamLine } from "../../../api/operations/command.ts";
import { foreignAnswer, sendOperation } from "../../../api/operations/sending.ts";
import { defaultLimits } from "../../../limits.ts";
import { offsetOfText } from "../state/stream.ts";
import { isJsonStream } from "../state/stream-rows.ts";
import type { CommandStore } from "../../../store/command-store.ts";
import type { Failure, Result } from "../../../store/failure.ts";
import { valueJson } from "../../../store/format/json-row.ts";
import { pathOfName } from "../../../store/format/key-path.ts";
import { jsonLine, renderText } from "../../../store/format/terminal-text.ts";
import type { ReadLevel } from "../../../store/options.ts";
import type { WatchOver } from "../../../store/watching.ts";
import { listStreams } from "./listing.ts";

export const pathOfStream = (name: string): string => `/v1/stream/${pathOfName(name)}`;

/** The offset that stands for the oldest kept message. */
const oldest = "-1";
const retryPauseMs = 250;
/** Failures that pass when the cluster has a leader again. */
const passing = new Set(["no_leader", "stale", "timeout", "unreachable", "overloaded"]);

/** The advice of a node is for programs that use HTTP. */
const ownDetails: Partial<Record<Failure["code"], string>> = {
  not_found: "the stream does not exist, was deleted or has expired",
  compacted:
    "the stream has restarted, or no longer has the messages after the offset; read it again without --after",
};

export interface Reading {
  readonly name: string;
  /** Default: the oldest kept message. */
  readonly after: string | undefined;
  readonly level?: ReadLevel | undefined;
  readonly signal: AbortSignal | undefined;
}

export interface Page {
  readonly contentType: string;
  readonly bytes: Uint8Array;
  readonly offset: string;
  readonly isLast: boolean;
  readonly isClosed: boolean;
}

export async function readPage(
  store: CommandStore,
  { name, after = oldest, level, signal }: Reading,
  waits = false,
): Promise<Result<Page>> {
  const more = (waits ? "&live=long-poll" : "") + (level === undefined ? "" : `&level=${level}`);
  const path = `${pathOfStream(name)}?offset=${after}${more}`;
  const sent = await store.send(
    { method: "GET", path, ...(waits && { waitMs: defaultLimits.streamPollMs }) },
    { signal },
  );
  if (!sent.ok) return { ...sent, detail: ownDetails[sent.code] ?? sent.detail };
  const { headers, bytes } = sent;
  const offset = headers.get("stream-next-offset");
  if (offset === null) return foreignAnswer;
  const isClosed = headers.get("stream-closed") === "true";
  const isLast = isClosed || headers.get("stream-up-to-date") === "true";
  const contentType = headers.get("content-type") ?? "";
  return { ok: true, contentType, bytes, offset, isLast, isClosed };
}

/** Each message of JSON is a line. Other streams have no boundaries between their messages. */
export function pageLine({ contentType, bytes, offset, isClosed }: Page): StreamLine {
  const place = { offset, closed: isClosed };
  if (!isJsonStream(contentType)) {
    const text = bytes.length === 0 ? null : renderText(bytes);
    return { type: "line", text, bytes, json: { ...valueJson(bytes), ...place } };
  }
  const messages = parseExactJson(new TextDecoder().decode(bytes) || "[]") as unknown[];
  const text = messages.map((message) => jsonLine(message)).join("\n") || null;
  return { type: "line", text, json: { messages, ...place } };
}

export const endRemark = ({ offset, isClosed }: Page): string =>
  `(${isClosed ? "closed, " : ""}offset ${offset})`;

type Batch = readonly (StreamLine | WatchOver)[];

const over = (failure: Failure): Batch => [{ type: "over", failure }];

/** Ends at the last message. */
export async function* storedLines(store: CommandStore, reading: Reading): AsyncGenerator<Batch> {
  for (let { after } = reading; ;) {
    const page = await readPage(store, { ...reading, after });
    if (!page.ok) return yield over(page);
    if (page.isLast) return yield [{ ...pageLine(page), remark: endRemark(page) }];
    yield [pageLine(page)];
    after = page.offset;
  }
}

const restartLine: StreamLine = {
  type: "line",
  text: null,
  remark: "(the stream has restarted; its earlier messages no longer count)",
  json: { restart: true },
  voidsEarlier: {
    ok: false,
    code: "compacted",
    detail:
      "the stream has restarted, so the output so far no longer counts; run the command again without --after, or use -o json, which marks a restart",
  },
};

/** Ends when the stream is closed, or when the signal aborts. After the first response, it outlasts any outage. */
export async function* liveLines(store: CommandStore, reading: Reading): AsyncGenerator<Batch> {
  let [after, hasAnswered, waits] = [reading.after, false, false];
  let hasMessages = (offsetOfText(after ?? "")?.at ?? 0) > 0;
  for (;;) {
    const read: Result<Page> = await readPage(store, { ...reading, after }, waits);
    const isGone = !read.ok && read.code === "compacted";
    const page = isGone ? await unlessRestarted(store, { ...reading, after }, read) : read;
    if (reading.signal?.aborted === true) return;
    if (page === null) {
      yield [hasMessages ? restartLine : { ...restartLine, voidsEarlier: undefined }];
      [after, waits] = [undefined, false];
    } else if (page.ok) {
      if (page.isClosed) return yield [{ ...pageLine(page), remark: endRemark(page) }];
      const line = pageLine(page);
      if (page.offset !== after) yield [line];
      hasMessages ||= line.text !== null;
      [after, hasAnswered, waits] = [page.offset, true, page.isLast];
    } else if (hasAnswered && passing.has(page.code)) {
      const pause = store.signalAfter(retryPauseMs);
      await new Promise((resolve) => pause.addEventListener("abort", resolve));
    } else return yield over(page);
  }
}

/** Null if the offset belongs to an earlier stream of this name. An offset of the same stream was trimmed or undone. */
async function unlessRestarted(
  store: CommandStore,
  { name, after = "", level, signal }: Reading,
  gone: Failure,
): Promise<Failure | null> {
  const found = await sendOperation(store, listStreams, { name, level }, { signal });
  if (!found.ok) return found;
  const [now, before] = [found.answer.streams[0]?.offset ?? "", after].map(offsetOfText);
  return now && before && now.start !== before.start ? null : gone;
}
