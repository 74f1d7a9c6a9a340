/**
 * Failures as problem documents (RFC 9457). Programs read `code`, and people read `detail`. The HTTP status
 * follows from the code, and the title is the standard phrase of the status.
 */

import type { WholeAnswer } from "./answer.ts";
import { reasonPhrase } from "./reason-phrase.ts";
import { withoutTokens, httpStatusOf, type Failure } from "../../store/failure.ts";
import { isBytes } from "../../../client/wire/realms.ts";

/** `Retry-After` for failures that do not name a time. */
const retryAfterSecondsDefault = 1;

export interface ProblemOptions {
  /** The request would have changed something. Then the document always has an `outcome`. */
  readonly write?: boolean;
  /** Replaces the status of the code. For failures that HTTP has a more precise status for. */
  readonly status?: number;
  /** Additional headers, such as `Allow` with status 405. */
  readonly headers?: Readonly<Record<string, string>>;
  /** Additional fields of the document. */
  readonly fields?: Readonly<Record<string, unknown>>;
}

function outcomeOf(failure: Failure, write: boolean): Failure["outcome"] {
  if (failure.outcome !== undefined || !write) return failure.outcome;
  // All other codes are reported before the write is proposed.
  return failure.code === "timeout" || failure.code === "internal" ? "unknown" : "not_applied";
}

/** The answer for `failure`. It has a `Retry-After`, in whole seconds, with status 429 and 503, and for a conflict that ends by itself. */
export function problemAnswer(failure: Failure, options: ProblemOptions = {}): WholeAnswer {
  const status = options.status ?? httpStatusOf(failure.code);
  const headers: Record<string, string> = {
    "Content-Type": "application/problem+json",
    "X-Content-Type-Options": "nosniff",
    "Cache-Control": "no-store",
    ...(failure.revision === undefined ? {} : { ETag: `"${failure.revision}"` }),
    ...options.headers,
  };
  if (status === 401) headers["WWW-Authenticate"] = "Bearer";
  const passes = status === 409 && failure.retryAfterSeconds !== undefined;
  if (status === 503 || status === 429 || passes) {
    const seconds = failure.retryAfterSeconds ?? retryAfterSecondsDefault;
    headers["Retry-After"] = String(Math.max(1, Math.ceil(seconds)));
  }
  const outcome = outcomeOf(failure, options.write ?? false);
  const body = JSON.stringify({
    type: "about:blank",
    title: reasonPhrase(status),
    status,
    code: failure.code,
    detail: withoutTokens(failure.detail),
    outcome,
    field: failure.field,
    revision: failure.revision,
    succeeded: failure.succeeded,
    oldestRevision: failure.oldestRevision,
    leader: failure.leader,
    keys: failure.keys?.map(withoutTokens),
    shard: failure.shard,
    duplicate: failure.duplicate,
    refusal: failure.refusal,
    ...options.fields,
  });
  return { status, headers, body, failure: outcome ? { ...failure, outcome } : failure };
}

/** The answer for `failure` as a standard `Response`. */
export function problemResponse(failure: Failure, options: ProblemOptions = {}): Response {
  const { status, headers, body } = problemAnswer(failure, options);
  return new Response(body as string, { status, headers });
}

/** The answer if a path does not support `method`. `OPTIONS` asks which methods it supports. */
export function methodNotAllowed(method: string, allowed: string): WholeAnswer {
  if (method === "OPTIONS") return { status: 204, headers: { Allow: allowed }, body: null };
  const detail = `this path does not support ${method}; use ${allowed}`;
  const write = method !== "GET" && method !== "HEAD";
  return problemAnswer(
    { ok: false, code: "method_not_allowed", detail },
    { write, headers: { Allow: allowed } },
  );
}

/** Whether the problem document of an answer has this code. The answer may come from another node. */
export const hasCode = (answer: { readonly body: unknown }, code: Failure["code"]): boolean =>
  hasText(answer, `"code":"${code}"`);

/** False for a body that arrives over time. */
export function hasText({ body }: { readonly body: unknown }, part: string): boolean {
  const text = isBytes(body) ? new TextDecoder().decode(body) : body;
  return typeof text === "string" && text.includes(part);
}
