/**
 * Serves a stream to the AI SDK's `useChat`, in its UI message stream protocol: one event for each chunk, and then `[DONE]`.
 *
 * The SDK's protocol has no offsets. A page that resumes sends a `GET`, and gets the reply from its beginning, or 204 if there is none.
 * The SDK takes the end of a response for the end of the reply, so every failure is sent as an `error` chunk.
 */

import { decoded, KvError } from "../values/error.ts";
import { after } from "../values/time.ts";
import { parseExactJson, stringifyJson } from "../wire/users-json.ts";
import { ChatChunks, isStart, restartedText } from "./chat-chunks.ts";
import { bodyOf, checkIsRequest, guardHeaders, problemOf } from "./route-responses.ts";
import { fetchPage, type StreamPage, type TypedSource } from "./stream-pages.ts";
import { batchesOf } from "./stream-reading.ts";

/** A silent response gets a comment after this time, so that no server or proxy closes it. */
const silenceMsMax = 5_000;
const comment = ":\n\n";

const headers = {
  ...guardHeaders,
  "Content-Type": "text/event-stream",
  "X-Accel-Buffering": "no",
  "X-Vercel-AI-UI-Message-Stream": "v1",
};

export async function chatResponseTo(source: TypedSource, request: Request): Promise<Response> {
  checkIsRequest(request);
  const { name, form, port } = source;
  const { method, signal } = request;
  const isResuming = method === "GET";
  const noReply = () => new Response(null, { status: 204, headers: guardHeaders });
  try {
    await port.afterWrites(name, { signal });
    const { contentType, isClosed } = await fetchPage(source, { offset: "now" }, signal);
    form.checkType(name, contentType);
    // The page may have loaded a finished reply with its other messages. Only an id makes the replay replace that message.
    if (isResuming && isClosed && !hasId(source, await fetchPage(source, { offset: "-1" }, signal)))
      return noReply();
  } catch (error) {
    return isResuming && KvError.is(error, "not_found") ? noReply() : problemOf(error, request);
  }
  if (method === "HEAD") return new Response(null, { headers });
  const cancelled = new AbortController();
  const texts = eventTexts(source, AbortSignal.any([signal, cancelled.signal]));
  return new Response(await bodyOf(withComments(texts), cancelled), { headers });
}

const messageOf = ({ form }: TypedSource, stored: Uint8Array): unknown =>
  parseExactJson(form.shown(stored));

function hasId(source: TypedSource, page: StreamPage): boolean {
  return source.form.split(source.name, page).some((stored) => {
    const chunk = decoded(source.name, () => messageOf(source, stored));
    return isStart(chunk) && chunk.messageId !== undefined;
  });
}

const eventsOf = (chunks: readonly unknown[]): string =>
  chunks.map((chunk) => `data: ${stringifyJson(chunk)}\n\n`).join("");

const errorChunk = (errorText: string) => ({ type: "error", errorText });

/** Never throws. */
async function* eventTexts(source: TypedSource, signal: AbortSignal): AsyncGenerator<string, void> {
  const chunks = new ChatChunks();
  const reading = { offset: "-1", isLive: true, recency: {}, signal };
  const batches = batchesOf(source, (stored) => messageOf(source, stored), reading);
  try {
    for await (const { messages, isRestart } of batches) {
      if (isRestart && !chunks.canRestart) return yield eventsOf([errorChunk(restartedText)]);
      const reset = isRestart ? chunks.restart() : [];
      yield eventsOf([...reset, ...chunks.of(messages)]) || comment;
    }
    yield `${eventsOf(chunks.end())}data: [DONE]\n\n`;
  } catch (error) {
    if (KvError.is(error, "not_found"))
      yield eventsOf([...chunks.restart(), errorChunk("The reply has failed.")]);
    else {
      const code = KvError.is(error) ? error.code : "internal";
      yield eventsOf([errorChunk(`The reply cannot be read (${code}).`)]);
    }
  }
}

/** The first comment makes a server send the headers at once. */
async function* withComments(texts: AsyncIterator<string, void>): AsyncGenerator<string, void> {
  yield comment;
  for (let next = texts.next(); ;) {
    const silence = Promise.withResolvers<null>();
    const cancelTimer = after(silenceMsMax, () => silence.resolve(null));
    const result = await Promise.race([next, silence.promise]).finally(cancelTimer);
    if (result?.done === true) return;
    yield result?.value ?? comment;
    if (result !== null) next = texts.next();
  }
}
