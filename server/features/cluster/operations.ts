/**
 * `/v1/members`, `/v1/transfer`, `/v1/compact` and `/v1/trace`: the operation of the cluster.
 *
 * The list of members is one resource with one ETag. A change must name the ETag that it is based on. If the
 * members have changed since, the request fails, because its sender decided by an outdated list.
 */

import { parseJson } from "../../store/format/json-fields.ts";
import { isAddressText } from "../../socket/address.ts";
import type { HttpAnswer, RequestHead } from "../../api/http/answer.ts";
import type { Store } from "../../store/store.ts";
import {
  type Failure,
  type Result,
  badRequest,
  invalidValue,
  shownName,
} from "../../store/failure.ts";
import type { MembersAnswer, MemberChange } from "../../store/cluster.ts";
import { pathOf } from "../../store/format/key-path.ts";
import { revisionMismatch, matchOf, readCondition, invalidTags } from "../../api/headers.ts";
import { methodNotAllowed, problemAnswer } from "../../api/http/problem.ts";
import { parseMemberId } from "../../store/format/member-text.ts";
import { nodeId, isNodeId } from "../../raft/entry.ts";

export interface ClusterCall {
  readonly head: RequestHead;
  readonly target: string;
  readonly body: Uint8Array | Failure;
}

const nodeIdForm = "the id of a node, a number from 1 on";
/** No valid body is longer. */
const bodyBytesMax = 4_096;

/** `/v1/members`: `GET` lists the members, `POST` adds a learner. */
export function answerMembers(call: ClusterCall, store: Store): Promise<HttpAnswer> | HttpAnswer {
  switch (call.head.method) {
    case "GET":
    case "HEAD":
      return store.members().then((answer) => membersRead(call.head, answer));
    case "POST": {
      const found = fieldsIn(call, ["id", "raft", "http"]);
      if (!found.ok) return problemAnswer(found, asWrite);
      const { fields } = found;
      const { id } = fields;
      if (!isNodeId(id)) return problemAnswer(invalidValue("id", id, nodeIdForm), asWrite);
      const place = placeIn(fields);
      if ("ok" in place) return problemAnswer(place, asWrite);
      return change(call, { kind: "add", id: nodeId(id), ...place }, { store, status: 201 });
    }
    default:
      return methodNotAllowed(call.head.method, "GET, HEAD, POST");
  }
}

/** `/v1/members/ID`: `DELETE` removes, `PUT` replaces, `PATCH` changes addresses, `POST …/promote` promotes. */
export function answerMember(call: ClusterCall, store: Store): Promise<HttpAnswer> | HttpAnswer {
  const [text = "", action, ...rest] = pathOf(call.target).slice("/v1/members/".length).split("/");
  const id = parseMemberId(text);
  if (id === null || rest.length > 0 || (action !== undefined && action !== "promote")) {
    const detail =
      "no such path; use /v1/members/ID or /v1/members/ID/promote, where ID is a number";
    return problemAnswer({ ok: false, code: "not_found", detail }, asWrite);
  }
  const { method } = call.head;
  const to = { store, status: 200 };
  if (action === "promote") {
    if (method !== "POST") return methodNotAllowed(method, "POST");
    return change(call, { kind: "promote", id }, to);
  }
  if (method === "DELETE") return change(call, { kind: "remove", id }, to);
  if (method !== "PUT" && method !== "PATCH") {
    return methodNotAllowed(method, "PUT, PATCH, DELETE");
  }
  const found = fieldsIn(call, ["raft", "http"]);
  if (!found.ok) return problemAnswer(found, asWrite);
  const place = placeIn(found.fields);
  if ("ok" in place) return problemAnswer(place, asWrite);
  return change(call, { kind: method === "PUT" ? "replace" : "update", id, ...place }, to);
}

/** `POST /v1/transfer` with `{to}`: answered when that node is the leader. */
export function answerTransfer(call: ClusterCall, store: Store): Promise<HttpAnswer> | HttpAnswer {
  if (call.head.method !== "POST") return methodNotAllowed(call.head.method, "POST");
  if (call.head.headers.has("idempotency-key")) return problemAnswer(needless, asWrite);
  const found = fieldsIn(call, ["to"]);
  if (!found.ok) return problemAnswer(found, asWrite);
  const { to } = found.fields;
  if (!isNodeId(to)) return problemAnswer(invalidValue("to", to, nodeIdForm), asWrite);
  return store.transferLeadership(nodeId(to)).then((answer) => {
    if (!answer.ok) return problemAnswer(answer, asWrite);
    return json(200, { leader: answer.leader }, {});
  });
}

/** `POST /v1/compact`, with `{revision}` or without a body: answered with what the node has kept. */
export function answerCompact(call: ClusterCall, store: Store): Promise<HttpAnswer> | HttpAnswer {
  if (call.head.method !== "POST") return methodNotAllowed(call.head.method, "POST");
  if (call.head.headers.has("idempotency-key")) return problemAnswer(needless, asWrite);
  const isBare = call.body instanceof Uint8Array && call.body.byteLength === 0;
  const found = isBare ? { ok: true as const, fields: {} } : fieldsIn(call, [], ["revision"]);
  if (!found.ok) return problemAnswer(found, asWrite);
  const { revision }: Record<string, unknown> = found.fields;
  if (revision !== undefined && !(Number.isSafeInteger(revision) && Number(revision) >= 1)) {
    return problemAnswer(invalidValue("revision", revision, "a number from 1 on"), asWrite);
  }
  return store.compact(revision as number | undefined).then((answer) => {
    return answer.ok ? json(200, answer.compacted, {}) : problemAnswer(answer, asWrite);
  });
}

export const tracePathPrefix = "/v1/trace/";

/** `GET /v1/trace/REVISION`: the way of a write through the cluster. */
export function answerTrace(call: ClusterCall, store: Store): Promise<HttpAnswer> | HttpAnswer {
  const { method } = call.head;
  if (method !== "GET" && method !== "HEAD") return methodNotAllowed(method, "GET, HEAD");
  const text = pathOf(call.target).slice(tracePathPrefix.length);
  const revision = /^[1-9]\d{0,15}$/.test(text) ? Number(text) : NaN;
  if (!Number.isSafeInteger(revision)) {
    return problemAnswer(invalidValue("revision", text, "a number from 1 on"));
  }
  return store.trace(revision).then((answer) => {
    return answer.ok ? json(200, answer.trace, {}) : problemAnswer(answer);
  });
}

const asWrite = { write: true };

async function change(
  { head }: ClusterCall,
  what: MemberChange,
  to: { readonly store: Store; readonly status: number },
): Promise<HttpAnswer> {
  if (head.headers.has("idempotency-key")) return problemAnswer(conditional, asWrite);
  const condition = head.headers.get("if-match");
  if (condition === null) return problemAnswer(conditionRequired, asWrite);
  const match = matchOf(condition, "strong");
  if (match === null) return problemAnswer(invalidTags("if-match"), asWrite);
  const { store, status } = to;
  if (typeof match !== "object") {
    const based = match === "*" ? undefined : match;
    return membersAnswer(await store.changeMembers(what, based), status, true);
  }
  const now = await store.members();
  if (!now.ok) return problemAnswer({ ...now, outcome: "not_applied" }, asWrite);
  const { revision } = now;
  if (!match.includes(revision)) return problemAnswer(revisionMismatch(revision), asWrite);
  return membersAnswer(await store.changeMembers(what, revision), status, true);
}

function membersRead(head: RequestHead, answer: MembersAnswer): HttpAnswer {
  const condition = answer.ok ? readCondition(head, answer.revision) : null;
  if (condition === null || !answer.ok) return membersAnswer(answer, 200, false);
  if (condition !== "unchanged") return problemAnswer(condition);
  const headers = { ETag: `"${answer.revision}"`, "Cache-Control": "no-store" };
  return { status: 304, headers, body: null };
}

function membersAnswer(answer: MembersAnswer, status: number, write: boolean): HttpAnswer {
  if (!answer.ok) return problemAnswer(answer, { write });
  const { members, revision } = answer;
  return json(status, { members, revision }, { ETag: `"${revision}"` });
}

function json(status: number, value: unknown, headers: Record<string, string>): HttpAnswer {
  return {
    status,
    headers: { "Content-Type": "application/json", "Cache-Control": "no-store", ...headers },
    body: JSON.stringify(value),
  };
}

/** Reads the JSON object in the body. It must have the fields `names`, and may have those in `optional`. */
function fieldsIn(
  { head, body }: ClusterCall,
  names: readonly string[],
  optional: readonly string[] = [],
): Result<{ readonly fields: Record<string, unknown> }> {
  if (!(body instanceof Uint8Array)) return body;
  const type = head.headers.get("content-type") ?? "";
  if (!/^application\/json\s*(;|$)/i.test(type)) return notJson;
  const known = [...names, ...optional].join(", ");
  if (body.byteLength > bodyBytesMax) {
    return badRequest(`the body is longer than ${bodyBytesMax} bytes; send only ${known}`, "body");
  }
  const parsed = parseJson(body);
  if (!parsed.ok) return parsed;
  const { value } = parsed;
  if (typeof value !== "object" || value === null || Array.isArray(value)) {
    return badRequest(`the body is not a JSON object; send one with ${known}`, "body");
  }
  const fields = value as Record<string, unknown>;
  const unknown = Object.keys(fields).find(
    (name) => !names.includes(name) && !optional.includes(name),
  );
  if (unknown !== undefined) {
    const name = shownName(unknown);
    return badRequest(`there is no field \`${name}\` here; the fields are ${known}`, name);
  }
  const missing = names.find((name) => !Object.hasOwn(fields, name));
  return missing === undefined
    ? { ok: true, fields }
    : badRequest(`\`${missing}\` is missing; the fields are ${known}`, missing);
}

function placeIn(fields: Record<string, unknown>): { raft: string; http: string } | Failure {
  const { raft, http } = fields;
  if (typeof raft !== "string" || !isAddressText(raft)) return badAddress("raft", raft);
  if (typeof http !== "string" || !isAddressText(http)) return badAddress("http", http);
  return { raft, http };
}

const badAddress = (field: string, value: unknown): Failure =>
  invalidValue(field, value, "HOST:PORT, such as 10.0.0.4:63001");

const notJson: Failure = {
  ok: false,
  code: "unsupported_media_type",
  detail: "the body is not declared as JSON; send JSON with `Content-Type: application/json`",
  field: "content-type",
};

const conditionRequired: Failure = {
  ok: false,
  code: "condition_required",
  detail: "`If-Match` is missing; read GET /v1/members, and send its `ETag` as `If-Match`",
  field: "if-match",
};

/** Idempotency keys are remembered with the data, and a change of members is no change of data. */
const conditional = badRequest(
  "a change of members takes no `Idempotency-Key`; remove it, because `If-Match` keeps it from happening twice",
  "idempotency-key",
);
const needless = badRequest(
  "this request takes no `Idempotency-Key`; remove it, because a repeated request has no further effect",
  "idempotency-key",
);
