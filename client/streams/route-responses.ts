/** The parts of the responses that a route of the application gives to a browser. No error names a stream or a node. */

import { bytesOf } from "../values/bytes.ts";
import { badArgument, isOutage, KvError } from "../values/error.ts";

/** Stored text runs no script with the origin of the application, and no cache or other site gets it. */
export const guardHeaders = {
  "Cache-Control": "no-store, no-transform",
  "Content-Security-Policy": "default-src 'none'; sandbox",
  "Cross-Origin-Resource-Policy": "same-origin",
  "X-Content-Type-Options": "nosniff",
};

const problems = {
  400: ["bad_request", "`offset`, `live` or `cursor` is invalid"],
  404: ["not_found", "there is no such stream"],
  405: ["method_not_allowed", "this route only reads; use GET or HEAD"],
  410: ["compacted", "the stream does not have this offset; read it again from -1"],
  503: ["unreachable", "the stream cannot be read at the moment; retry"],
} as const;

export function problem(status: keyof typeof problems, { method }: Request): Response {
  const [code, detail] = problems[status];
  const headers = {
    ...guardHeaders,
    "Content-Type": "application/problem+json",
    ...(status === 405 && { Allow: "GET, HEAD" }),
    ...(status === 503 && { "Retry-After": "1" }),
  };
  const body = method === "HEAD" ? null : JSON.stringify({ status, code, detail });
  return new Response(body, { status, headers });
}

/** The response for an error that concerns the browser. Throws all other errors, because they concern the application. */
export function problemOf(error: unknown, request: Request): Response {
  if (isOutage(error) || KvError.is(error, "aborted")) return problem(503, request);
  if (KvError.is(error, "bad_request")) return problem(400, request);
  if (KvError.is(error, "not_found")) return problem(404, request);
  if (KvError.is(error, "compacted")) return problem(410, request);
  throw error;
}

export function checkIsRequest(request: Request): void {
  if (typeof (request as Partial<Request> | null)?.headers?.get === "function") return;
  throw badArgument("`request` is not a `Request` of `fetch`; in Hono, use `c.req.raw`", "request");
}

/**
 * Waits for the first text, so that its error can decide the status. Takes each further text when the browser has room for it.
 * Aborts `cancelled` if the browser leaves.
 */
export async function bodyOf(
  texts: AsyncGenerator<string, void>,
  cancelled: AbortController,
): Promise<ReadableStream<Uint8Array>> {
  let first: IteratorResult<string, void> | null = await texts.next();
  return new ReadableStream<Uint8Array>(
    {
      async pull(controller) {
        const { done, value } = first ?? (await texts.next());
        first = null;
        if (cancelled.signal.aborted) return;
        if (done === true) controller.close();
        else controller.enqueue(bytesOf(value));
      },
      cancel: () => cancelled.abort(),
    },
    { highWaterMark: 0 },
  );
}
