/**
 * Rejects requests of foreign web pages. Any page that a user visits can make the browser send requests to a
 * node in the user's network. Three headers give such a page away, and pages cannot change them:
 *
 *   - `Origin` names the page. It must be this server, or one of the allowed origins (CORS).
 *   - `Host` names the server that the page believes to ask. With DNS rebinding, that is a name of the page's
 *     own domain, which its DNS server resolves to the address of this node. It must be an allowed name.
 *   - `Sec-Fetch-Site` says that a page of another site embeds the answer, for example as an image.
 */

import { shownValue, type Failure } from "../../store/failure.ts";
import type { HttpAnswer, RequestHead } from "../http/answer.ts";
import { parseHost } from "../http/host.ts";

export interface WebGuardOptions {
  /**
   * Names that are allowed in `Host`, in lower case: `name:port`, or `name` for every port. IPv6 addresses are
   * in brackets.
   */
  readonly hosts: ReadonlySet<string>;
  /** Origins of other servers with pages that may use the store, in the form of the `Origin` header. */
  readonly origins: ReadonlySet<string>;
}

function authorityOf(url: string): string {
  const start = url.indexOf("://") + 3;
  const end = url.indexOf("/", start);
  return end < 0 ? url.slice(start) : url.slice(start, end);
}

function isHostOf(origin: string, host: string): boolean {
  const start = origin.startsWith("http://") ? 7 : origin.startsWith("https://") ? 8 : -1;
  return start > 0 && origin.slice(start).toLowerCase() === host.toLowerCase();
}

/**
 * Whether a request for `host` may be answered. DNS rebinding needs a name, which a foreign DNS server
 * resolves to the address of this node. So an IP address is allowed. An empty host is allowed too,
 * because browsers always name one.
 */
function isAllowedHost(host: string, { hosts }: WebGuardOptions): boolean {
  const parsed = parseHost(host);
  if (parsed !== null && (parsed.isAddress || hosts.has(parsed.name))) return true;
  return host === "" || hosts.has(host) || hosts.has(host.toLowerCase());
}

function wrongHost(host: string): Failure {
  const name = parseHost(host)?.name ?? "NAME";
  const advice = `send a valid token, or start the node with --allowed-hosts ${name}`;
  return {
    ok: false,
    code: "wrong_host",
    detail: `the host \`${host}\` is not one of this node; ${advice}`,
  };
}

/**
 * An image or a script of another site's page. The browser sends no `Origin` with it, and the page cannot read the
 * answer, but the request itself costs: a page could make the node build a backup.
 */
const isEmbedded = ({ headers }: RequestHead): boolean =>
  headers.get("sec-fetch-site") === "cross-site" && headers.get("sec-fetch-mode") !== "navigate";

const embedded: Failure = {
  ok: false,
  code: "forbidden",
  detail: "pages of other sites may not embed answers of this store; open the address itself",
};

/**
 * Null if the request is for this server, and does not come from a foreign page. `isTrusted`: any host is allowed,
 * because the request has a valid token, which no foreign page can send, or because its answer is public.
 */
export function foreignRequest(
  request: RequestHead,
  options: WebGuardOptions,
  isTrusted = false,
): Failure | null {
  const host = request.headers.get("host") ?? authorityOf(request.url ?? "");
  if (!isTrusted && !isAllowedHost(host, options)) return wrongHost(host);
  const origin = request.headers.get("origin");
  if (origin === null) return isEmbedded(request) ? embedded : null;
  if (options.origins.has(origin) || isHostOf(origin, host)) return null;
  return {
    ok: false,
    code: "forbidden",
    detail: `web pages of ${shownValue(origin)} may not use this store; to allow them, start the node with --allowed-origins`,
  };
}

/** The headers of streams that are in requests and in responses. */
const streamHeaders =
  "KV-Keep, Producer-Epoch, Producer-Seq, Stream-Closed, Stream-Expires-At, Stream-TTL";

const exposedHeaders =
  "ETag, X-KV-Revision, X-KV-Revisions, X-KV-Create-Revision, X-KV-Level, X-KV-Age, X-KV-Min-Revision, X-KV-Cluster, X-KV-Keyspace, X-KV-Shard, X-KV-Shards, X-KV-Outcome, X-KV-Timed-Keys, X-KV-Jobs-Max, X-TTL, X-Expires-At, X-Lease, Location, Retry-After, " +
  `${streamHeaders}, Producer-Expected-Seq, Producer-Received-Seq, Stream-Cursor, Stream-Next-Offset, Stream-SSE-Data-Encoding, Stream-Up-To-Date`;

/** The headers that let a page of an allowed origin read an answer. Null for all other requests. */
export function corsHeaders(request: RequestHead, { origins }: WebGuardOptions) {
  const origin = request.headers.get("origin");
  if (origin === null || !origins.has(origin)) return null;
  return {
    "Access-Control-Allow-Origin": origin,
    "Access-Control-Expose-Headers": exposedHeaders,
    Vary: "Origin",
  };
}

/** Lets a page of an allowed origin read an answer that the server has made without a route. */
export function withCorsHeaders(
  request: RequestHead,
  answer: HttpAnswer,
  options: WebGuardOptions,
): HttpAnswer {
  const cors = corsHeaders(request, options);
  if (cors === null) return answer;
  return { ...answer, headers: { ...answer.headers, ...cors } };
}

const allowedHeaders =
  "Authorization, Content-Type, Idempotency-Key, If-Match, If-None-Match, Last-Event-ID, " +
  "KV-Resent, KV-Steps, KV-Take, KV-Wait, X-KV-Cluster, X-KV-Keyspace, X-Lease, X-TTL, " +
  `${streamHeaders}, Producer-Id, Stream-Seq`;

/** The answer to a preflight request: which methods and headers a page may use. */
export function preflight(methods: string): HttpAnswer {
  const headers = {
    "Access-Control-Allow-Methods": methods,
    "Access-Control-Allow-Headers": allowedHeaders,
    "Access-Control-Max-Age": "600",
  };
  return { status: 204, headers, body: null };
}
