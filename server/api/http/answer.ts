/**
 * Requests and answers as plain objects. For a small request, the standard classes `Request` and `Response`
 * cost more than all other work, so requests on a single key do without them.
 */

import type { Failure } from "../../store/failure.ts";
import { pathOf } from "../../store/format/key-path.ts";
import { plainTargetOf } from "../../store/format/keyspace-path.ts";
import type { ResponseBudget } from "../../budget/response-budget.ts";
import { BodyPieces } from "./pieces.ts";

/** The part of a request that a route reads. A standard `Request` has this form too. */
export interface RequestHead {
  readonly method: string;
  /** Only a standard `Request` has a URL. */
  readonly url?: string;
  readonly headers: {
    /** Names are case-insensitive. The values of a repeated header are joined by commas. */
    get(name: string): string | null;
    has(name: string): boolean;
    /** The names in lower case. The check for undeclared headers needs them. */
    keys?(): Iterable<string>;
    /** The names that match. It remembers its result. */
    namesLike?(form: RegExp): readonly string[];
    /** Yields names in lower case. The relay needs it. */
    [Symbol.iterator]?(): Iterator<[name: string, value: string]>;
  };
}

/** The client of one request. */
export interface Requester {
  /** Aborts when the client closes the connection, or its direction of the connection. */
  disconnectSignal(): AbortSignal;
  /** The IP address of the other side of the connection, or of the client that a trusted proxy names. */
  readonly address?: string;
  /** When the request was complete, by the monotonic clock. */
  readonly receivedMs?: number;
}

/** Requests that are a POST only because what they read is in the body: a query, batches of reads and of queries, and reads of Deno KV. */
const readPaths =
  /^(?:\/v1\/(?:batch\/(?:read|queries)|query)|(?:\/deno\/[^/]+)?\/v2\/(?:snapshot_read|watch))$/;

/** Whether a request can change something. If it cannot, a node may relay it again after a broken relay. */
export function isWrite(method: string, target: string): boolean {
  if (method === "POST") return !readPaths.test(pathOf(plainTargetOf(target)));
  return method !== "GET" && method !== "HEAD" && method !== "OPTIONS";
}

export interface HttpAnswer {
  readonly status: number;
  readonly headers: Record<string, string>;
  readonly body: string | Uint8Array | BodyPieces | null;
  /** The failure as the store has reported it, for the code that routes the request. It is not sent. */
  readonly failure?: Failure;
}

/** An answer whose body is encoded. */
export interface WholeAnswer extends HttpAnswer {
  readonly body: string | Uint8Array | null;
}

export const isEncoded = (answer: HttpAnswer): answer is WholeAnswer =>
  !(answer.body instanceof BodyPieces);

/** Keeps browsers from guessing the type of an answer, and pages of other sites from embedding it. */
export const guardedHeaders = (contentType: string, cacheControl = "no-store") => ({
  "Content-Type": contentType,
  "X-Content-Type-Options": "nosniff",
  "Cross-Origin-Resource-Policy": "same-origin",
  "Cache-Control": cacheControl,
});

/** Headers of an answer that arrives over time. Proxies such as nginx would otherwise collect it in a buffer. */
export const unbuffered = { "Cache-Control": "no-store", "X-Accel-Buffering": "no" } as const;

export function responseOf(
  { status, headers, body }: HttpAnswer,
  responses: ResponseBudget,
): Response {
  const sent = body instanceof BodyPieces ? body.stream(responses) : (body as BodyInit | null);
  return new Response(sent, { status, headers });
}
