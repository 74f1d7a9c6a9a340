/**
 * Rejects a request with a part that its operation does not declare, if that part could change the effect of the request. An
 * operation that dropped a condition, a time to live, a lease or a keyspace would change other data than its client means.
 *
 *   headers      Only the headers of kv are checked (`effective-names.ts`), because proxies, browsers and tracers add many others.
 *   parameters   All are checked, unless the operation has `ignoresParameters`.
 *   body         A write takes a body only if it declares one, or has `ignoresUnrelatedJson`. `input.ts` checks the fields of a declared body.
 */

import { isBytes } from "../../../client/wire/realms.ts";
import { defaultKeyspace } from "../../state/catalog/catalog.ts";
import { badRequest, notImplemented, shownName, type Failure } from "../../store/failure.ts";
import { clusterIdHeader } from "../access/cluster-guard.ts";
import type { RequestHead } from "../http/answer.ts";
import { namesLike } from "../http/head.ts";
import { isEffectiveName, isRemark } from "./effective-names.ts";
import { givenQuery } from "./input.ts";
import { keyspaceIdHeader } from "./keyspace-request.ts";
import type { Arrived, HttpOperation } from "./operation.ts";

type Request = Pick<Arrived, "head" | "target" | "body" | "keyspace">;

/** `node`: a node has checked the request before, and may have added `X-KV-` headers of its own. */
export type RequestSource = "client" | "node";

/** Returns the failure for the first undeclared parameter, header or body. Null if the request has no such part. */
export function undeclaredPart(
  operation: HttpOperation,
  request: Request,
  sender: RequestSource,
): Failure | null {
  return (
    undeclaredParameter(operation, request.target) ??
    undeclaredHeader(operation, request, sender) ??
    undeclaredBody(operation, request)
  );
}

const isRead = ({ method }: RequestHead): boolean => method === "GET" || method === "HEAD";

// ------------------------------------------------------------------ parameters

function undeclaredParameter(operation: HttpOperation, target: string): Failure | null {
  // The most frequent requests parse their query only once, in `handle`, which rejects unknown parameters too.
  if (operation.isData === true && operation.handle !== undefined) return null;
  const given = givenQuery(operation, target);
  return given.ok ? null : given;
}

// ------------------------------------------------------------------ headers

/**
 * The forms of headers that could change the effect of a request. RFC 9110 §13.1.3 and §13.1.4 tell a server without modification
 * dates to ignore `If-Modified-Since` and `If-Unmodified-Since`, so they are not here.
 */
const effectiveHeader =
  /^(?:x-(?:kv-|ttl|lease|keyspace|expires-at$|idempotency-key$)|(?:if|if-match|if-none-match|ttl|lease|keyspace|expires-at)$)/;
const headerPrefix = /^x-(?:kv-)?/;

/** The dispatcher obeys these headers for every operation. */
const commonHeaders: ReadonlySet<string> = new Set([
  clusterIdHeader,
  keyspaceIdHeader.toLowerCase(),
]);

/** Headers that other servers support, with what to use instead. */
const unsupportedHeaders: ReadonlyMap<string, string> = new Map([
  ["if", "use `If-Match` or `If-None-Match`"],
  ["ttl", "use `X-TTL`"],
  ["lease", "use `X-Lease`"],
]);

/**
 * A read gives no key a time to live or a lease, and the whole response is always right for a cache that asks with `If-None-Match`.
 * Some clients, such as that of unstorage, send equal headers with reads and writes.
 */
const harmlessInReads: ReadonlySet<string> = new Set([
  ...unsupportedHeaders.keys(),
  "if-none-match",
  "x-ttl",
  "x-lease",
  "x-idempotency-key",
]);

function undeclaredHeader(
  operation: HttpOperation,
  { head, keyspace }: Request,
  sender: RequestSource,
): Failure | null {
  const { headers } = head;
  const names =
    headers.namesLike?.(effectiveHeader) ?? namesLike(headers.keys?.() ?? [], effectiveHeader);
  for (let at = 0; at < names.length; at++) {
    const name = names[at] as string;
    if (commonHeaders.has(name)) continue;
    if (acceptedHeadersOf(operation).has(name)) continue;
    const bareName = name.replace(headerPrefix, "");
    if (isRead(head) ? !isEffectiveName(bareName) : isRemark(bareName)) continue;
    const namesDefault = name.includes("keyspace") && head.headers.get(name) === defaultKeyspace;
    if (namesDefault && keyspace === undefined) continue;
    if (isRead(head) && harmlessInReads.has(name)) continue;
    // Some libraries send the key under both names.
    if (name === "x-idempotency-key" && headers.get(name) === headers.get("idempotency-key"))
      continue;
    if (sender === "node" && name.startsWith("x-kv-")) continue;
    return headerFailure(operation, shownName(name));
  }
  return null;
}

const acceptedHeaders = new WeakMap<HttpOperation, ReadonlySet<string>>();

/** The names are in lower case. */
function acceptedHeadersOf(operation: HttpOperation): ReadonlySet<string> {
  let names = acceptedHeaders.get(operation);
  if (names === undefined) {
    const { headers = {}, otherHeaders = [] } = operation;
    names = new Set([...Object.keys(headers), ...otherHeaders].map((name) => name.toLowerCase()));
    acceptedHeaders.set(operation, names);
  }
  return names;
}

function headerFailure(operation: HttpOperation, name: string): Failure {
  const instead = unsupportedHeaders.get(name);
  return instead === undefined
    ? badRequest(`this request takes no \`${name}\`; ${adviceFor(operation, name)}`, name)
    : notImplemented(`the header \`${name}\` is not supported; ${instead}`, name);
}

function adviceFor({ query = {}, inPlaceOfHeaders }: HttpOperation, name: string): string {
  if (name.includes("keyspace")) return "put /keyspaces/NAME before the path";
  if (name === "x-idempotency-key") return "use `Idempotency-Key`";
  const parameter = name.endsWith("expires-at")
    ? "expiresAt"
    : name.replace(headerPrefix, "").replaceAll("-", "_");
  if (Object.hasOwn(query, parameter)) return `use the parameter \`${parameter}\``;
  return (name.startsWith("x-kv-") ? undefined : inPlaceOfHeaders) ?? "remove the header";
}

// ------------------------------------------------------------------ the body

const takesNoBody = badRequest(
  "this request takes no body; use only the path and the parameters",
  "body",
);

const emptyJson = /^\s*(?:null|"")?\s*$/;
const unrelatedJsonBytesMax = 16_384;

/** Whether the body is empty JSON, or an object with only remarks at every depth. An array or text could be a list of keys. */
function isUnrelatedJson(body: Uint8Array): boolean {
  if (body.byteLength > unrelatedJsonBytesMax) return false;
  const text = new TextDecoder().decode(body);
  if (!text.trimStart().startsWith("{")) return emptyJson.test(text);
  const names: string[] = [];
  try {
    JSON.parse(text, (name) => names.push(name));
  } catch {
    return false;
  }
  // `JSON.parse` ends with a call for the whole object, whose name is empty.
  return names.slice(0, -1).every(isRemark);
}

function undeclaredBody(operation: HttpOperation, { head, body }: Request): Failure | null {
  if (operation.body !== undefined || operation.ownBody !== undefined) return null;
  if (isRead(head) || operation.checksBody === true) return null;
  if (!isBytes(body)) return body;
  const isIgnored =
    body.byteLength === 0 || (operation.ignoresUnrelatedJson && isUnrelatedJson(body));
  return isIgnored === true ? null : takesNoBody;
}
