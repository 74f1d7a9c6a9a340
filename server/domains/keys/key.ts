/**
 * `/v1/kv/KEY`: one row as an HTTP resource. The body is its value, the ETag is its revision, and the headers
 * carry everything else. A GET with `?wait=` waits for a change (`server/store/long-poll.ts`). `atomic.ts` has the POST.
 *
 * Most requests are of this kind. So the operations check their requests themselves, and a GET or PUT without options does
 * no more work than it needs.
 */

import * as v from "valibot";
import { isBytes } from "../../../client/wire/realms.ts";
import {
  conditionsOf,
  failedCondition,
  readCondition,
  type Conditions,
  readHeaders,
  idempotencyOf,
} from "../../api/headers.ts";
import type { HttpAnswer, RequestHead } from "../../api/http/answer.ts";
import { problemAnswer } from "../../api/http/problem.ts";
import { anyBytesTypes } from "../../api/operations/byte-types.ts";
import { operation } from "../../api/operations/command.ts";
import { heldAtMost, timeParameter } from "../../api/operations/common-fields.ts";
import { problemTypes } from "../../api/operations/problem-types.ts";
import { queryReader } from "../../api/operations/input.ts";
import type { Admitted, Answering } from "../../api/operations/operation.ts";
import { readOptionsIn, recencyHeaders, revisionField } from "../../api/operations/read-fields.ts";
import { byKey } from "../../api/operations/shard-concern.ts";
import { contentTypeForm, unsupportedContent, valueHeaders } from "../../api/stored-content.ts";
import { defaultLimits } from "../../limits.ts";
import { dateOf } from "../../state/commands/dates.ts";
import { valueBytesMax, type Row } from "../../state/commands/row.ts";
import { type Failure, badRequest } from "../../store/failure.ts";
import { documented, namedObject, natural, optionalField } from "../../store/field.ts";
import { dateText, deadlineOf } from "../../store/format/deadline.ts";
import {
  isPlainKeyPath,
  keyOfPath,
  keyPathPrefix,
  pathOf,
  queryOf,
} from "../../store/format/key-path.ts";
import { getChanged } from "../../store/long-poll.ts";
import {
  type ReadMeta,
  type ReadOptions,
  type WriteOptions,
  isConditional,
} from "../../store/options.ts";
import type { GetAnswer, PutAnswer } from "../../store/store.ts";
import {
  dateBeside,
  dateField,
  putTtlField,
  requestedLease,
  requestedTtl,
} from "../../api/operations/deadline-fields.ts";
import {
  beyondHistory,
  deletedKind,
  keyLeaseField,
  keyReadFields,
  keySegment,
  writtenHeaders,
} from "./fields.ts";
import { addRowHeader } from "../../store/format/row-header.ts";

/** The properties that all operations on one key have in common. */
export const ofOneKey = { path: { key: keySegment }, isData: true, shardBy: byKey };

/** Reads the key of the path for `answer`. */
const withKey =
  (answer: (call: Admitted, key: string, query: string) => Answering, write: boolean) =>
  (call: Admitted): Answering => {
    const { target } = call;
    if (isPlainKeyPath(target)) return answer(call, target.slice(keyPathPrefix.length), "");
    const path = keyOfPath(pathOf(target));
    return path.ok ? answer(call, path.key, queryOf(target)) : problemAnswer(path, { write });
  };

const conditionHeaders = {
  "If-Match": documented(
    v.string(),
    "Writes only if the row has one of these ETags, or exists (`*`).",
  ),
  "If-None-Match": documented(
    v.string(),
    "Writes only if the row has none of these ETags, or does not exist (`*`).",
  ),
};
const conditionFails = { 412: "The condition does not hold. `ETag` is the current one." };

const rowHeaders = {
  ...recencyHeaders,
  ...writtenHeaders,
  "X-KV-Create-Revision": documented(
    natural,
    "The revision that created the key, if it has changed since.",
  ),
  "X-TTL": documented(v.number(), "Seconds until the key expires, if it has a TTL or a date."),
  "X-Expires-At": documented(
    v.string(),
    "The date at which the key expires, if it has one, in ISO 8601.",
  ),
  "X-Lease": documented(keyLeaseField, "The lease with which the key expires, if it has one."),
};

const getQuery = {
  ...keyReadFields,
  wait: optionalField(
    heldAtMost(timeParameter, defaultLimits.changeWaitMsMax),
    "Waits at most this long for a change. 304 if there was none.",
  ),
  after: optionalField(revisionField, "With `wait`: only a change after this revision counts."),
};

export const getOperation = operation({
  id: "get",
  summary: "Reads the value of a key",
  route: "GET /v1/kv/{key}",
  ...ofOneKey,
  query: getQuery,
  headers: {
    "If-Match": documented(v.string(), "412 if the row has none of these ETags."),
    "If-None-Match": documented(v.string(), "304 if the row still has one of these ETags."),
  },
  ownAnswers: {
    200: {
      description: "The value, with the content type that it was stored with.",
      types: anyBytesTypes,
      headers: rowHeaders,
    },
    304: {
      description:
        "The row has not changed, or with `wait` still does not exist. Then there is no ETag.",
      headers: rowHeaders,
    },
    404: {
      description: "The key does not exist. `X-KV-Revision` is the revision of the data.",
      types: problemTypes,
      headers: recencyHeaders,
    },
  },
  errors: { ...beyondHistory, ...conditionFails },
  handle: withKey(get, false),
  readsHistory: true,
});

const putQuery = {
  ttl: optionalField(
    putTtlField,
    "The key expires after this time. With `keep`, it keeps its deadline or lease. `X-TTL` is equivalent.",
  ),
  lease: optionalField(keyLeaseField, "The key expires with this lease. `X-Lease` is equivalent."),
  expiresAt: optionalField(
    dateField,
    "The key expires at this date: ISO 8601 with a zone, or milliseconds since 1970. A past date deletes the key. A write with `X-Expires-At` is rejected.",
  ),
};

const written = {
  types: {
    "application/json": namedObject("Written", { key: v.string(), revision: natural }),
  },
  headers: writtenHeaders,
};

export const putOperation = operation({
  id: "put",
  summary: "Stores a value",
  route: "PUT /v1/kv/{key}",
  ...ofOneKey,
  query: putQuery,
  headers: {
    "Content-Type": documented(
      v.string(),
      "Any type. It is stored with the value, and returned with it.",
    ),
    "X-TTL": documented(putTtlField, "Equivalent to `ttl`."),
    "X-Lease": documented(keyLeaseField, "Equivalent to `lease`."),
    ...conditionHeaders,
  },
  ownBody: { description: `The value, at most ${valueBytesMax} bytes.`, types: anyBytesTypes },
  ownAnswers: {
    200: { description: "The value is replaced.", ...written },
    201: { description: "The key is created.", ...written },
  },
  errors: {
    ...conditionFails,
    404: "There is no such lease.",
    413: "The value is too large.",
    507: "A disk is full, or the data is above its quota.",
  },
  handle: withKey(put, true),
});

export const deleteOperation = operation({
  id: "delete",
  summary: "Deletes a key",
  route: "DELETE /v1/kv/{key}",
  ...ofOneKey,
  headers: conditionHeaders,
  ignoresUnrelatedJson: true,
  answer: deletedKind,
  errors: conditionFails,
  handle: withKey(remove, true),
});

const getValues = queryReader(getQuery);
const putValues = queryReader(putQuery);
const deleteValues = queryReader({});

const contentTypeDefault = "application/octet-stream";

function put({ head, target, body, port }: Admitted, key: string, query: string): Answering {
  const parsed = putValues(query);
  if (!parsed.ok) return problemAnswer(parsed, { write: true });
  const contentType = head.headers.get("content-type");
  const unsupported = unsupportedContent(head, contentType);
  if (unsupported !== null) return problemAnswer(unsupported, { write: true });
  if (!isBytes(body)) return problemAnswer(body, { write: true });
  const asked = conditionsOf(head);
  if (!asked.ok) return problemAnswer(asked, { write: true });
  const repeated = idempotencyOf(head, { target, body });
  if (!repeated.ok) return problemAnswer(repeated, { write: true });
  const ttl = requestedTtl(head, putTtlField, parsed.values.ttl);
  if (!ttl.ok) return problemAnswer(ttl, { write: true });
  const leased = requestedLease(head, keyLeaseField, parsed.values.lease);
  if (!leased.ok) return problemAnswer(leased, { write: true });
  const { expiresAt } = parsed.values;
  const lease = leased.value;
  if (ttl.value !== undefined && lease !== undefined)
    return problemAnswer(bothTimes, { write: true });
  if (expiresAt !== undefined && (ttl.value ?? lease) !== undefined) {
    return problemAnswer(dateBeside(lease === undefined ? "TTL" : "lease"), { write: true });
  }
  // Most puts have no further options.
  const options: WriteOptions = { contentType };
  if (isConditional(asked.conditions)) Object.assign(options, asked.conditions);
  if (repeated.idempotency.idempotencyKey !== undefined) {
    Object.assign(options, repeated.idempotency);
  }
  if ((ttl.value ?? expiresAt) !== undefined) {
    Object.assign(options, deadlineOf(ttl.value, expiresAt));
  }
  if (lease !== undefined) Object.assign(options, { lease });
  return port.store.put(key, body, options).then((answer) => putAnswer(key, answer, options));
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

export function putAnswer(key: string, answer: PutAnswer, options: WriteOptions): HttpAnswer {
  if (!answer.ok) return writeFailure(answer, options);
  const revision = String(answer.revision);
  return {
    status: answer.created ? 201 : 200,
    headers: {
      "Content-Type": "application/json",
      ETag: `"${revision}"`,
      "X-KV-Revision": revision,
    },
    body: `{"key":${JSON.stringify(key)},"revision":${revision}}`,
  };
}

const bothTimes = badRequest(
  "there are a lease and a TTL; give one of them, because the lease has its own TTL",
  "lease",
);

async function remove({ head, target, body, port }: Admitted, key: string): Promise<HttpAnswer> {
  const parsed = deleteValues(queryOf(target));
  if (!parsed.ok) return problemAnswer(parsed, { write: true });
  const asked = conditionsOf(head);
  if (!asked.ok) return problemAnswer(asked, { write: true });
  if (!isBytes(body)) return problemAnswer(body, { write: true });
  const repeated = idempotencyOf(head, { target, body });
  if (!repeated.ok) return problemAnswer(repeated, { write: true });
  const answer = await port.store.delete(key, { ...asked.conditions, ...repeated.idempotency });
  return answer.ok ? deletedAnswer(answer) : writeFailure(answer, asked.conditions);
}

export const deletedAnswer = (answer: {
  readonly deleted: number;
  readonly revision: number;
}): HttpAnswer => ({
  status: 200,
  headers: { "Content-Type": "application/json", "X-KV-Revision": String(answer.revision) },
  body: `{"deleted":${answer.deleted},"revision":${answer.revision}}`,
});

/** The options of a read without parameters. */
export const linearizable: ReadOptions = {};
/** A read by the lease is so short that parsing its parameter would be a large part of it. */
const leased = { query: "level=lease", options: { level: "lease" } } as const;

function get(call: Admitted, key: string, query: string): Answering {
  const { head, port } = call;
  if (query !== "" && query !== leased.query) return getWithParameters(call, key);
  const options = query === "" ? linearizable : leased.options;
  return port.store.get(key, options).then((answer) => getAnswer(head, answer, options));
}

async function getWithParameters(
  { head, target, requester, port: { store } }: Admitted,
  key: string,
): Promise<HttpAnswer> {
  const parsed = getValues(queryOf(target));
  if (!parsed.ok) return problemAnswer(parsed);
  const options = readOptionsIn(parsed.values);
  const { wait: ms, after } = parsed.values;
  if (ms === undefined) {
    if (after === undefined) return getAnswer(head, await store.get(key, options), options);
    return problemAnswer(badRequest("`after` has no effect without `wait`; add `wait`", "after"));
  }
  if (options.revision !== undefined) return problemAnswer(waitInPast);
  const watched = { ...options, signal: requester.disconnectSignal() };
  const found = await getChanged(store, key, { wait: { ms, after }, options: watched });
  if (found.kind === "unchanged") return unchanged(found.answer, options);
  return getAnswer(head, found.answer, options);
}

const waitInPast = badRequest(
  "`wait` cannot be combined with `revision`, because the past does not change; to wait for a change after a revision, use `after`",
  "wait",
);

export function getAnswer(head: RequestHead, answer: GetAnswer, asked: ReadOptions): HttpAnswer {
  if (!answer.ok) return problemAnswer(answer);
  const { row } = answer;
  if (row === null)
    return problemAnswer(notFoundIn(asked), { headers: absentHeaders(answer, asked) });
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

const notFound: Failure = {
  ok: false,
  code: "not_found",
  detail: "the key does not exist; keys are case-sensitive, and slashes are part of them",
};

const notFoundIn = ({ revision }: ReadOptions): Failure =>
  revision === undefined
    ? notFound
    : { ...notFound, detail: `the key did not exist at revision ${revision}` };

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
  addRowHeader(headers, row, head.headers);
  return { status: 200, headers, body: head.method === "HEAD" ? null : row.value };
}

/** Adds the headers that only some rows have. */
function addLifetime(headers: Record<string, string>, row: Row): void {
  if (row.createRevision !== row.revision) {
    headers["X-KV-Create-Revision"] = String(row.createRevision);
  }
  if (row.ttlMs !== undefined) {
    headers["X-TTL"] = String(row.ttlMs / 1000);
    const dateMs = dateOf(row.expiresMs);
    if (dateMs !== undefined) headers["X-Expires-At"] = dateText(dateMs);
  }
  if (row.lease !== undefined) headers["X-Lease"] = String(row.lease);
}

/** The answer to `getdel`: the value without headers about the row, which is deleted. */
export function deletedValueAnswer(row: Row, revision: number, head: RequestHead): HttpAnswer {
  const about = {
    "Content-Type": contentTypeOf(row),
    "Content-Length": String(row.value.length),
    "X-KV-Revision": String(revision),
  };
  addRowHeader(about, row, head.headers);
  return { status: 200, headers: { ...valueHeaders, ...about }, body: row.value };
}

/** A type that was stored without HTTP may contain characters that a header cannot have. */
export function contentTypeOf(row: Pick<Row, "contentType">): string {
  const type = row.contentType;
  return type !== null && contentTypeForm.test(type) ? type : contentTypeDefault;
}
