/** Servers in this process, for what real ones do too seldom or at no chosen moment. */

import { connect, type Client } from "../../client/client.ts";
import type { ConnectOptions } from "../../client/client.ts";

// Node.js loads its `fetch` at the first use, which takes longer than some of the time limits here.
void new Response();

export interface FakeRequest {
  readonly origin: string;
  readonly method: string;
  readonly path: string;
  readonly headers: Headers;
  /** Of a text; empty where there is none. */
  readonly body: string;
}

export type Handler = (
  asked: FakeRequest,
  nth: number,
  init?: RequestInit,
) => Response | Promise<Response> | "refused";

/**
 * A client of `handler`, which stands for all endpoints, and everything that was asked. `probed` gets the probes for the leader
 * instead, because their number depends on the time.
 */
export function fakeClient(
  handler: Handler,
  options: ConnectOptions = {},
  probed: (origin: string) => Response | Promise<Response> = () => new Response("{}"),
): { readonly kv: Client; readonly asked: readonly FakeRequest[] } {
  const asked: FakeRequest[] = [];
  const kv = connect(["one:1", "two:2"], {
    timeout: 3_000,
    ...options,
    fetch: async (url, init) => {
      const { origin, pathname, search } = new URL(url);
      if (pathname === "/v1/status") return new Response("{}");
      if (search === "?leader=true") return Promise.race([probed(origin), aborted(init.signal)]);
      const method = init.method ?? "GET";
      const question = {
        origin,
        method,
        path: pathname + search,
        headers: new Headers(init.headers),
        body: typeof init.body === "string" ? init.body : "",
      };
      asked.push(question);
      const answer = await Promise.race([
        handler(question, asked.length, init),
        aborted(init.signal),
      ]);
      if (answer !== "refused") return answer;
      throw new TypeError("fetch failed", { cause: new Error("connect ECONNREFUSED") });
    },
  });
  return { kv, asked };
}

/** Rejects when the client gives up the request, as `fetch` does. */
export const aborted = (signal: AbortSignal | null | undefined): Promise<never> =>
  new Promise((_, reject) => {
    signal?.addEventListener("abort", () => reject(new DOMException("aborted", "AbortError")));
  });

export function problem(status: number, code: string, more: object = {}): Response {
  const body = JSON.stringify({ status, code, detail: `this is ${code}`, ...more });
  return new Response(body, { status, headers: { "Content-Type": "application/problem+json" } });
}

export const written = (revision: number): Response =>
  new Response(`{"key":"k","revision":${revision}}`, {
    headers: { "X-KV-Revision": String(revision) },
  });

/** Ends after the lines, as a connection that was lost. */
export function lines(...objects: readonly object[]): Response {
  return new Response(objects.map((each) => `${JSON.stringify(each)}\n`).join(""));
}
