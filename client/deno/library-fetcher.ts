/** Sends the requests of the library `@deno/kv` through the client, for programs that open a database with the library. */

import type { RawRequest } from "../requests/call.ts";
import { isOutage } from "../values/error.ts";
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
      const stream = await watchOf(kv, call);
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

/**
 * Never fails, because the library reads a watch in a task whose error would end the program. If the stream ends, the
 * library opens another watch. After an error that another try would get too, the stream stays silent.
 */
async function watchOf(kv: DenoClient, call: RawRequest): Promise<ReadableStream<Uint8Array>> {
  const cancelled = new AbortController();
  let response: Response | null = null;
  try {
    response = await kv.open(call, { signal: cancelled.signal });
  } catch (error) {
    if (!isOutage(error)) {
      console.error("kv: a watch of Deno KV reports no more changes", error);
      return new ReadableStream();
    }
  }
  const chunks = chunksIn(response);
  return new ReadableStream({
    async pull(stream) {
      const { value } = await chunks.next();
      if (value === undefined) stream.close();
      else stream.enqueue(value);
    },
    cancel: () => cancelled.abort(),
  });
}
