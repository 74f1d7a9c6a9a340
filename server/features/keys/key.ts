/**
 * `/v1/kv/KEY`: one row as an HTTP resource. The body is its value, the ETag is its revision, and the headers
 * carry everything else.
 *
 *     GET, HEAD    get         with `?wait=`, waits for a change (`server/store/long-poll.ts`)
 *     PUT          put
 *     DELETE       remove
 *     POST         post        changes the value in place (`atomic.ts`)
 *
 * `answerKey` is the entry. Most requests are of this kind, so a GET or PUT without options does no more work
 * than it needs.
 */

import type { HttpAnswer, Requester, RequestHead } from "../../api/http/answer.ts";
import type { Store, GetAnswer, PutAnswer } from "../../store/store.ts";
import { type Failure, type Result, badRequest, invalidValue } from "../../store/failure.ts";
import {
  type ReadMeta,
  type ReadOptions,
  type WriteOptions,
  isConditional,
} from "../../store/options.ts";
import { answerAtomic } from "./atomic.ts";
import {
  conditionsOf,
  failedCondition,
  readCondition,
  type Conditions,
  readHeaders,
  unsupportedHeader,
  idempotencyOf,
  refusedConditions,
} from "../../api/headers.ts";
import { keyOfPath, pathOf, queryOf } from "../../store/format/key-path.ts";
import { defaultLimits } from "../../limits.ts";
import { getChanged, type Wait } from "../../store/long-poll.ts";
import { problemAnswer, methodNotAllowed } from "../../api/http/problem.ts";
import {
  type Parameters,
  parseLease,
  parseQuery,
  parseTtl,
  parseRevision,
  parseTime,
  readOptionsOf,
  readParameters,
} from "../../api/query.ts";
import { contentTypeBytesMax, type Row } from "../../state/commands/row.ts";

const putParameters = ["ttl", "lease"];
const getParameters = [...readParameters, "wait", "after"];

const contentTypeDefault = "application/octet-stream";
/** Printable ASCII only, because a GET returns the type in a header. */
const contentTypeForm = /^[ -~]+$/;

/**
 * A value may be a web page that an attacker has stored. These headers make a browser show it without scripts
 * and without an origin, and keep pages of other sites from embedding it.
 */
const valueHeaders = {
  "Content-Security-Policy": "default-src 'none'; sandbox",
  "X-Content-Type-Options": "nosniff",
  "Cross-Origin-Resource-Policy": "same-origin",
  "Cache-Control": "no-cache",
};

const keyMethods = "GET, HEAD, PUT, DELETE, POST";

export interface KeyRequest {
  readonly head: RequestHead;
  readonly target: string;
  /** The body, or why it was not read. */
  readonly body: Uint8Array | Failure;
  readonly requester: Requester;
}

/** Answers all methods on the key that `target` names. */
export function answerKey(request: KeyRequest, store: Store): HttpAnswer | Promise<HttpAnswer> {
  const { head, target, body, requester } = request;
  const { method } = head;
  const write = method !== "GET" && method !== "HEAD";
  const path = keyOfPath(pathOf(target));
  if (!path.ok) return problemAnswer(path, { write });
  const call: KeyCall = { head, target, body, requester, key: path.key, query: queryOf(target) };
  switch (method) {
    case "GET":
    case "HEAD":
      return get(call, store);
    case "PUT":
      return put(call, store);
    case "DELETE":
      return remove(call, store);
    case "POST":
      return post(call, store);
    default:
      return methodNotAllowed(method, keyMethods);
  }
}

interface KeyCall extends KeyRequest {
  readonly key: string;
  readonly query: string;
}

function put(
  { head, target, body, key, query }: KeyCall,
  store: Store,
): HttpAnswer | Promise<HttpAnswer> {
  const parsed = parseQuery(query, putParameters);
  if (!parsed.ok) return problemAnswer(parsed, { write: true });
  const contentType = head.headers.get("content-type");
  const unsupported = unsupportedHeader(head) ?? unsupportedContent(head, contentType);
  if (unsupported !== null) return problemAnswer(unsupported, { write: true });
  if (!(body instanceof Uint8Array)) return problemAnswer(body, { write: true });
  const asked = conditionsOf(head);
  if (!asked.ok) return problemAnswer(asked, { write: true });
  const repeated = idempotencyOf(head, { target, body });
  if (!repeated.ok) return problemAnswer(repeated, { write: true });
  const ttl = parseTtl(head, parsed.parameters);
  if (!ttl.ok) return problemAnswer(ttl, { write: true });
  const leased = parseLease(head, parsed.parameters);
  if (!leased.ok) return problemAnswer(leased, { write: true });
  const { ttlMs } = ttl;
  const { lease } = leased;
  if (ttlMs !== undefined && lease !== undefined) return problemAnswer(bothTimes, { write: true });
  // Most puts have no further options.
  const options: WriteOptions = { contentType };
  if (isConditional(asked.conditions)) Object.assign(options, asked.conditions);
  if (repeated.idempotency.idempotencyKey !== undefined) {
    Object.assign(options, repeated.idempotency);
  }
  if (ttlMs !== undefined) Object.assign(options, { ttlMs });
  if (lease !== undefined) Object.assign(options, { lease });
  return store.put(key, body, options).then((answer) => putAnswer(key, answer, options));
}

/** The detail of the failure if `If-Match` has only weak ETags, or ETags of another server. */
const noStrongTag = (revision: number): string =>
  `\`If-Match\` has no ETag that can match; use a strong one, without W/: the current ETag is "${revision}"`;

/** Names the header of the condition that does not hold. */
function writeFailure(failure: Failure, options: Conditions): HttpAnswer {
  if (failure.code !== "condition_failed") return problemAnswer(failure, { write: true });
  const { revision } = failure;
  const field = failedCondition(options, revision);
  const isHopeless = Array.isArray(options.ifMatch) && options.ifMatch.length === 0;
  const detail = isHopeless && revision !== undefined ? noStrongTag(revision) : failure.detail;
  const named = field === undefined ? failure : { ...failure, field, detail };
  return problemAnswer(named, { write: true });
}

function putAnswer(key: string, answer: PutAnswer, options: WriteOptions): HttpAnswer {
  if (!answer.ok) return writeFailure(answer, options);
  const { revision, created } = answer;
  return {
    status: created ? 201 : 200,
    headers: {
      "Content-Type": "application/json",
      ETag: `"${revision}"`,
      "X-KV-Revision": String(revision),
    },
    body: `{"key":${JSON.stringify(key)},"revision":${revision}}`,
  };
}

const bothTimes = badRequest(
  "there are a lease and a TTL; give one of them, because the lease has its own TTL",
  "lease",
);

async function remove(
  { head, target, body, key, query }: KeyCall,
  store: Store,
): Promise<HttpAnswer> {
  const parsed = parseQuery(query, []);
  if (!parsed.ok) return problemAnswer(parsed, { write: true });
  const unsupported = unsupportedHeader(head);
  if (unsupported !== null) return problemAnswer(unsupported, { write: true });
  const asked = conditionsOf(head);
  if (!asked.ok) return problemAnswer(asked, { write: true });
  for (const name of ["x-ttl", "x-lease"]) {
    if (!head.headers.has(name)) continue;
    const failure = badRequest(`a DELETE takes no \`${name}\`; remove the header`, name);
    return problemAnswer(failure, { write: true });
  }
  if (!(body instanceof Uint8Array)) return problemAnswer(body, { write: true });
  const repeated = idempotencyOf(head, { target, body });
  if (!repeated.ok) return problemAnswer(repeated, { write: true });
  const answer = await store.delete(key, { ...asked.conditions, ...repeated.idempotency });
  if (!answer.ok) return writeFailure(answer, asked.conditions);
  return {
    status: 200,
    headers: { "Content-Type": "application/json", "X-KV-Revision": String(answer.revision) },
    body: `{"deleted":${answer.deleted},"revision":${answer.revision}}`,
  };
}

/** The options of a read without parameters. */
const linearizable: ReadOptions = {};

function get(call: KeyCall, store: Store): HttpAnswer | Promise<HttpAnswer> {
  const { head, key, query } = call;
  if (query !== "") return getWithParameters(call, store);
  return store.get(key, linearizable).then((answer) => getAnswer(head, answer, linearizable));
}

async function getWithParameters(
  { head, key, query, requester }: KeyCall,
  store: Store,
): Promise<HttpAnswer> {
  const parsed = parseQuery(query, getParameters);
  if (!parsed.ok) return problemAnswer(parsed);
  const { parameters } = parsed;
  const recent = readOptionsOf(parameters);
  if (!recent.ok) return problemAnswer(recent);
  const { options } = recent;
  if (!parameters.has("wait")) {
    if (parameters.has("after")) {
      return problemAnswer(badRequest("`after` has no effect without `wait`; add `wait`", "after"));
    }
    return getAnswer(head, await store.get(key, options), options);
  }
  const wait = waitOf(parameters);
  if (!wait.ok) return problemAnswer(wait);
  const watched = { ...options, signal: requester.disconnectSignal() };
  const found = await getChanged(store, key, { wait: wait.wait, options: watched });
  if (found.kind === "unchanged") return unchanged(found.answer, options);
  return getAnswer(head, found.answer, options);
}

function getAnswer(head: RequestHead, answer: GetAnswer, asked: ReadOptions): HttpAnswer {
  if (!answer.ok) return problemAnswer(answer);
  const { row } = answer;
  if (row === null) return problemAnswer(notFound, { headers: absentHeaders(answer, asked) });
  const condition = readCondition(head, row.revision);
  if (condition === "unchanged") return unchanged(answer, asked);
  if (condition !== null) return problemAnswer(condition, { headers: readHeaders(answer, asked) });
  return rowAnswer(head, row, { read: answer, asked });
}

type Got = Extract<GetAnswer, { readonly ok: true }>;

/** The headers if the key does not exist. A client can wait for the key after the revision in `X-KV-Revision`. */
function absentHeaders(answer: Got, asked: ReadOptions): Record<string, string> {
  const headers = readHeaders(answer, asked);
  if (answer.revision !== undefined) headers["X-KV-Revision"] = String(answer.revision);
  return headers;
}

function unchanged(answer: Got, asked: ReadOptions): HttpAnswer {
  const { row } = answer;
  if (row === null) {
    const headers = { ...absentHeaders(answer, asked), "Cache-Control": "no-cache" };
    return { status: 304, headers, body: null };
  }
  const revision = String(row.revision);
  const about = { ETag: `"${revision}"`, "X-KV-Revision": revision, ...readHeaders(answer, asked) };
  const headers: Record<string, string> = { ...about, ...valueHeaders };
  addLifetime(headers, row);
  return { status: 304, headers, body: null };
}

function waitOf(parameters: Parameters): Result<{ readonly wait: Wait }> {
  const time = parseTime(parameters, "wait", defaultLimits.changeWaitMsMax);
  if (!time.ok) return time;
  const after = parseRevision(parameters, "after");
  if (!after.ok) return after;
  return { ok: true, wait: { ms: time.ms ?? 0, after: after.revision } };
}

async function post(
  { head, target, key, query, body }: KeyCall,
  store: Store,
): Promise<HttpAnswer> {
  const unsupported =
    refusedConditions(head, "for a condition use PUT, DELETE or /v1/txn") ??
    unsupportedHeader(head);
  if (unsupported !== null) return problemAnswer(unsupported, { write: true });
  return answerAtomic({ head, target, key, query, body, rowAnswer: valueAnswer }, store);
}

const notFound: Failure = {
  ok: false,
  code: "not_found",
  detail: "the key does not exist; keys are case-sensitive, and slashes are part of them",
};

function rowAnswer(
  head: RequestHead,
  row: Row,
  { read, asked }: { readonly read: ReadMeta; readonly asked: ReadOptions },
): HttpAnswer {
  const revision = String(row.revision);
  // One literal is faster than several that are merged, and every read makes this object.
  const headers: Record<string, string> = {
    ETag: `"${revision}"`,
    "X-KV-Revision": revision,
    "X-KV-Level": read.level,
    "Content-Security-Policy": valueHeaders["Content-Security-Policy"],
    "X-Content-Type-Options": valueHeaders["X-Content-Type-Options"],
    "Cross-Origin-Resource-Policy": valueHeaders["Cross-Origin-Resource-Policy"],
    "Cache-Control": valueHeaders["Cache-Control"],
    "Content-Type": contentTypeOf(row),
    "Content-Length": String(row.value.length),
  };
  if (asked !== linearizable) Object.assign(headers, readHeaders(read, asked));
  addLifetime(headers, row);
  return { status: 200, headers, body: head.method === "HEAD" ? null : row.value };
}

/** Adds the headers that only some rows have. */
function addLifetime(headers: Record<string, string>, row: Row): void {
  if (row.createRevision !== row.revision) {
    headers["X-KV-Create-Revision"] = String(row.createRevision);
  }
  if (row.ttlMs !== undefined) headers["X-TTL"] = String(row.ttlMs / 1000);
  if (row.lease !== undefined) headers["X-Lease"] = String(row.lease);
}

/** The answer to `getdel`: the value without headers about the row, which is deleted. */
function valueAnswer(row: Row): HttpAnswer {
  const about = {
    "Content-Type": contentTypeOf(row),
    "Content-Length": String(row.value.length),
  };
  return { status: 200, headers: { ...valueHeaders, ...about }, body: row.value };
}

/** A type that was stored without HTTP may contain characters that a header cannot have. */
function contentTypeOf(row: Row): string {
  const type = row.contentType;
  return type !== null && contentTypeForm.test(type) ? type : contentTypeDefault;
}

/**
 * Null if the body can be stored as it is. RFC 9110 §9.3.4: a server must not store a part of a value as the
 * whole. A content encoding is not stored, so a reader could not decode the value.
 */
function unsupportedContent({ headers }: RequestHead, contentType: string | null): Failure | null {
  if (contentType !== null) {
    if (contentType.length > contentTypeBytesMax || !contentTypeForm.test(contentType)) {
      const form = `1 to ${contentTypeBytesMax} printable ASCII characters`;
      return invalidValue("content-type", contentType, form);
    }
  }
  if (headers.has("content-range")) {
    return badRequest(
      "a PUT cannot store a part of a value; send the whole value, without `Content-Range`",
      "content-range",
    );
  }
  const coding = headers.get("content-encoding");
  if (coding === null || coding.toLowerCase() === "identity") return null;
  return {
    ok: false,
    code: "unsupported_media_type",
    detail:
      "`Content-Encoding` is not stored; send the value without it, and describe it in Content-Type",
    field: "content-encoding",
  };
}
