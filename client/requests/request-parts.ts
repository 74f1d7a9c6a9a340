/** Builds paths, queries and headers. Rejects what they cannot hold before anything is sent. */

import type { RawRequest, Timing } from "./call.ts";
import { badArgument, clusterHeader, type Outcome } from "../values/error.ts";
import { millisecondsOf, pauseMsOf, type Duration } from "../values/time.ts";
import { base64Of, type Value } from "../values/bytes.ts";
import { checkedText } from "../values/checked-text.ts";
import { valueBytesOf, valueCopyOf } from "../values/value-bytes.ts";
import type { Selection } from "../values/selection.ts";
import type { DeleteOptions, GetOptions, RecencyOptions } from "./options.ts";
import type { PlainRequest } from "../sockets/request.ts";

/** The maximum time for which a node waits until its state is recent enough. */
const recencyMsMax = 60_000;
/** The time for the answer, between the end of a node's wait and the end of the client's. */
const answerMs = 500;

/**
 * The function that sends a request: `fetch`, or one like it. If it rejects with an error that has `sent: false`, the request
 * certainly did not reach a node, and a write can be sent again.
 */
export type Fetch = (url: string, init: FetchInit) => Promise<Response>;

export interface FetchInit extends RequestInit {
  /** Reject if there is no connection after this time. The runtimes' own `fetch` ignores it. */
  readonly connectMs?: number;
  /** An earlier request got no answer, so the connections that are kept may be dead. */
  readonly needsNewConnection?: boolean;
}

/** The headers of every request, over `fetch` and over sockets. `cluster`: the one that the request is for. */
export function requestHeaders(
  own: Readonly<Record<string, string>> | undefined,
  { token, cluster }: { readonly token: string | null; readonly cluster: string | null },
): Readonly<Record<string, string>> {
  return {
    ...own,
    ...(cluster === null ? {} : { [clusterHeader]: cluster }),
    ...(token === null ? {} : { Authorization: `Bearer ${token}` }),
  };
}

export function requestInit(
  { method, headers, body }: Omit<PlainRequest, "path">,
  signal: AbortSignal,
): FetchInit {
  return {
    method,
    headers,
    signal,
    // `rejectingRedirects` rejects the response.
    redirect: "manual",
    cache: "no-store",
    credentials: "omit",
    ...(body === undefined ? {} : { body: body as BodyInit }),
  };
}

export const jsonHeaders = { "Content-Type": "application/json" };

/** A `POST` whose body is JSON. */
export const jsonPost = (
  path: string,
  json: object,
): Pick<RawRequest, "method" | "path" | "headers" | "body"> => ({
  method: "POST",
  path,
  headers: jsonHeaders,
  body: JSON.stringify(json),
});

/**
 * The text of a key, a name or a parameter. A number stands for its digits. Rejects other types, because different callers
 * would share a text such as `undefined` or `[object Object]`. Also rejects half of a surrogate pair.
 */
export function wellFormed(given: unknown, field: string, outcome?: Outcome): string {
  if (typeof given === "string") return checkedText(given, field, outcome);
  if (typeof given === "bigint" || Number.isFinite(given)) return String(given);
  const isObject = Object(given) === given;
  const kind = isObject ? "an object" : String(given);
  throw badArgument(`\`${field}\` is ${kind}; use a string`, field, { outcome });
}

/** Escapes text for a URL, or rejects it as `wellFormed` does. */
export const escaped = (text: string, field: string, outcome?: Outcome): string =>
  encodeURIComponent(wellFormed(text, field, outcome));

export const keyPath = (key: string, outcome?: "not_applied"): string =>
  `/v1/kv/${escaped(key, "key", outcome)}`;

/** A parameter with several values is repeated. */
export function queryText(
  parameters: Readonly<Record<string, string | readonly string[] | undefined>>,
  outcome?: "not_applied",
): string {
  const texts: string[] = [];
  for (const [name, given = []] of Object.entries(parameters)) {
    const values = Array.isArray(given) ? given : [given];
    for (const value of values) texts.push(`${name}=${escaped(value, name, outcome)}`);
  }
  return texts.length === 0 ? "" : `?${texts.join("&")}`;
}

/** The time to live of a write, for a query or JSON. */
export const ttlText = (ttl: Duration | undefined): string | undefined =>
  ttl === undefined ? undefined : `${millisecondsOf(ttl, "ttl", "not_applied")}ms`;

export const selectionParameters = ({ prefix, start, end }: Selection) => ({ prefix, start, end });

export type Recency = Omit<RecencyOptions, "signal">;

export function recencyParameters({ level, minRevision, maxStale }: Recency) {
  return {
    level,
    min_revision: minRevision?.toString(),
    max_stale: maxStale === undefined ? undefined : `${millisecondsOf(maxStale, "maxStale")}ms`,
  };
}

/** The parameters of a read of keys. */
export const readParameters = (options: GetOptions) => ({
  ...recencyParameters(options),
  revision: options.revision?.toString(),
});

/**
 * Tells each node how long it may wait. A node that is not recent enough then says so before the client asks the
 * next one. A node that waits for a change of a key waits only for the rest of the call's `wait`.
 */
export function timingOf(
  path: string,
  { minRevision, maxStale }: Recency,
  isWaiting = false,
): ((times: Timing) => string) | undefined {
  const isBounded = minRevision !== undefined || maxStale !== undefined;
  if (!isBounded && !isWaiting) return undefined;
  return ({ shareMs, waitMs }) => {
    const boundMs = Math.min(recencyMsMax, shareMs - Math.min(answerMs, shareMs / 2));
    const times = [
      ...(isBounded ? [`timeout=${Math.max(1, Math.floor(boundMs))}ms`] : []),
      ...(isWaiting ? [`wait=${Math.max(1, Math.ceil(waitMs))}ms`] : []),
    ];
    return `${path.includes("?") ? "&" : "?"}${times.join("&")}`;
  };
}

export type Matches = Pick<DeleteOptions, "ifMatch" | "ifNoneMatch">;

export function matchHeaders({ ifMatch, ifNoneMatch }: Matches): Record<string, string> {
  const tag = (match: number | "*"): string => (match === "*" ? "*" : `"${match}"`);
  return {
    ...(ifMatch === undefined ? {} : { "If-Match": tag(ifMatch) }),
    ...(ifNoneMatch === undefined ? {} : { "If-None-Match": tag(ifNoneMatch) }),
  };
}

/** Checks the text for a header of a write. A wrong one would otherwise look like a lost connection. */
export function headerText(text: string, field: string): string {
  if (/^[ -~]{1,255}$/.test(text)) return text;
  const detail = `\`${field}\` has to be 1 to 255 printable ASCII characters`;
  throw badArgument(detail, field, { outcome: "not_applied" });
}

/** A request as it is now. The program may change or reuse its headers and its bytes as soon as a call returns. */
export function requestAtCall(request: RawRequest): RawRequest {
  const { headers, body } = request;
  if (typeof body === "string") checkedText(body, "body", "not_applied");
  return {
    ...request,
    ...(headers === undefined ? {} : { headers: { ...headers } }),
    ...(ArrayBuffer.isView(body) ? { body: valueCopyOf(body) } : {}),
  };
}

/** Rejects what cannot be sent. It would otherwise look like a lost connection, until the call times out. */
export function checkRequest(
  { path, headers = {} }: Pick<RawRequest, "path" | "headers">,
  outcome?: Outcome,
): void {
  if (typeof path !== "string" || !path.startsWith("/")) {
    throw badArgument("`path` begins with a slash, as in /v1/status", "path", { outcome });
  }
  for (const [name, value] of Object.entries<unknown>(headers)) {
    if (/^[\w!#$%&'*+.^`|~-]+$/.test(name) && /^[\t -~\x80-\xff]*$/.test(String(value).trim()))
      continue;
    const shown = JSON.stringify(name);
    const detail = `the header ${shown} contains a control character, or one that is not Latin-1`;
    throw badArgument(detail, name, { outcome });
  }
}

/** A delay or a pause for a request. */
export function pauseJson(pause: Duration, field: string): string | 0 {
  const ms = pauseMsOf(pause, field, "not_applied");
  return ms === 0 ? 0 : `${ms}ms`;
}

export const jsonOfValue = (value: Value): object =>
  typeof value === "string"
    ? { value: checkedText(value, "value", "not_applied") }
    : { valueBase64: base64Of(valueBytesOf(value)) };
