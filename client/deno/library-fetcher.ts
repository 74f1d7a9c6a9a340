/** Sends the requests of the library `@deno/kv` through the client, for programs that open a database with the library. */

import type { RawRequest } from "../requests/call.ts";
import { isOutage, KvError } from "../values/error.ts";
import { pause } from "../values/time.ts";
import type { DenoClient } from "./connection.ts";
import { chunksIn } from "./watch.ts";

type Fetcher = (url: string, init: RequestInit) => Promise<Response>;

/** The option `fetcher` of `@deno/kv`: sends the requests of the library to a node that answers. */
export function fetcherOf(kv: DenoClient): Fetcher {
  return async (url, { body, headers }) => {
    const { pathname } = new URL(url);
    const given = new Headers(headers);
    given.delete("authorization");
    const call = {
      method: "POST",
      path: pathname,
      headers: Object.fromEntries(given),
      body: body as Uint8Array | string,
    } as const;
    if (pathname.endsWith("/v2/watch")) {
      const stream = watchOf(kv, call);
      return new Response(stream, { headers: { "content-type": "application/octet-stream" } });
    }
    // The library shows the text of these answers.
    const reply = await kv.request({ ...call, also: [400, 413] });
    const type = reply.headers.get("content-type") ?? "";
    const answer = { status: reply.status, headers: { "content-type": type } };
    const response = new Response(reply.bytes as BodyInit, answer);
    return Object.defineProperty(response, "url", { value: url });
  };
}

/** The average pause between two tries to open a watch. */
const pauseMs = 1_000;

/**
 * Never fails, because the library reads a watch in a task whose error would end the program. The library passes no end on to
 * its reader either: if the stream ends, it opens another watch.
 */
function watchOf(kv: DenoClient, call: RawRequest): ReadableStream<Uint8Array> {
  const cancelled = new AbortController();
  const opening = openWatch(kv, call, cancelled.signal).then((open) => open && chunksIn(open));
  return new ReadableStream({
    async pull(stream) {
      const chunks = await opening;
      if (chunks === null) return;
      const { value } = await chunks.next();
      if (value === undefined) stream.close();
      else stream.enqueue(value);
    },
    async cancel() {
      cancelled.abort();
      // The library drops its reader after this call. Its task must have seen the end by then, or it throws.
      await new Promise((resolve) => setTimeout(resolve));
    },
  });
}

/**
 * Tries until a node accepts the watch, which then begins with the current entries. Null if the watch is cancelled or the client
 * is closed. The library's own tries would go on after both.
 */
async function openWatch(
  kv: DenoClient,
  call: RawRequest,
  signal: AbortSignal,
): Promise<Response | null> {
  let isPrinted = false;
  while (!signal.aborted) {
    try {
      return await kv.open(call, { signal });
    } catch (error) {
      if (KvError.is(error, "aborted")) {
        if (!signal.aborted) console.error("kv: a watch of Deno KV reports no more changes", error);
        break;
      }
      if (!isOutage(error) && !isPrinted) {
        isPrinted = true;
        console.error("kv: a watch of Deno KV has failed, and tries again", error);
      }
    }
    await pause(pauseMs * (0.5 + Math.random()), signal);
  }
  return null;
}
