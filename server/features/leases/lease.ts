/**
 * `/v1/leases`: a lease is a TTL that many keys share. Its owner keeps it alive while it works. If the owner
 * stops, the lease expires, and all its keys are deleted together.
 */

import type { HttpAnswer } from "../../api/http/answer.ts";
import type { ClientPort } from "../../api/access/client-port.ts";
import type { SessionLists } from "../../store/sessions.ts";
import type { Store } from "../../store/store.ts";
import { durationForm } from "../../store/format/duration.ts";
import { Fields, reading } from "../../store/format/json-fields.ts";
import { bareIn, jsonAnswer, jsonIn, readAnswer, type JsonCall } from "../../api/json-request.ts";
import { pathOf, queryOf } from "../../store/format/key-path.ts";
import { methodNotAllowed, problemAnswer } from "../../api/http/problem.ts";
import { cursorIf, parseQuery, partOf } from "../../api/query.ts";

const asWrite = { write: true };
const prefix = "/v1/leases/";

/** `POST /v1/leases` with `{ttl}` grants a lease: 201 with `{id, ttlMs}`. `GET` lists the leases. */
export async function answerLeases(
  call: JsonCall,
  store: Store,
  { lists }: Pick<ClientPort, "lists">,
): Promise<HttpAnswer> {
  const { method } = call.head;
  if (method === "GET" || method === "HEAD") return list(call, lists);
  if (method !== "POST") return methodNotAllowed(method, "GET, HEAD, POST");
  const read = jsonIn(call);
  if (!read.ok) return problemAnswer(read, asWrite);
  const asked = reading(() => {
    const fields = new Fields(read.value, "");
    const ttlMs = fields.duration("ttl") ?? fields.wrong("ttl", durationForm);
    fields.end();
    return ttlMs;
  });
  if (!asked.ok) return problemAnswer(asked, asWrite);
  const ttlMs = asked.value;
  const done = await store.sessions.grantLease(ttlMs, read.idempotency);
  if (!done.ok) return problemAnswer(done, asWrite);
  const { revision } = done;
  return jsonAnswer(201, { id: revision, ttlMs }, { "X-KV-Revision": String(revision) });
}

async function list({ target }: JsonCall, lists: SessionLists): Promise<HttpAnswer> {
  const part = partOf(target, ["limit", "cursor"]);
  if (!part.ok) return problemAnswer(part);
  const answer = await lists.leases(part);
  if (!answer.ok) return problemAnswer(answer);
  const { leases, more, revision } = answer;
  return readAnswer({ leases, ...cursorIf(more), revision }, revision);
}

/** `GET /v1/leases/ID` shows a lease, `DELETE` revokes it, and `POST …/keepalive` renews it. */
export async function answerLease(call: JsonCall, store: Store): Promise<HttpAnswer> {
  const { head, target } = call;
  const [text = "", action, ...rest] = pathOf(target).slice(prefix.length).split("/");
  const lease = /^[1-9]\d{0,15}$/.test(text) ? Number(text) : NaN;
  const isPath = rest.length === 0 && (action === undefined || action === "keepalive");
  if (!Number.isSafeInteger(lease) || !isPath) {
    const detail =
      "no such path; use /v1/leases/ID or /v1/leases/ID/keepalive, where ID is a number";
    const write = head.method !== "GET" && head.method !== "HEAD";
    return problemAnswer({ ok: false, code: "not_found", detail }, { write });
  }
  if (action === "keepalive") {
    if (head.method !== "POST") return methodNotAllowed(head.method, "POST");
    return keepAlive(call, lease, store);
  }
  switch (head.method) {
    case "GET":
    case "HEAD":
      return show(call, lease, store);
    case "DELETE":
      return revoke(call, lease, store);
    default:
      return methodNotAllowed(head.method, "GET, HEAD, DELETE");
  }
}

async function show({ target }: JsonCall, lease: number, store: Store): Promise<HttpAnswer> {
  const parsed = parseQuery(queryOf(target), []);
  if (!parsed.ok) return problemAnswer(parsed);
  const answer = await store.sessions.lease(lease);
  if (!answer.ok) return problemAnswer(answer);
  const { ttlMs, remainingMs, revision } = answer;
  return readAnswer({ id: lease, ttlMs, remainingMs }, revision);
}

async function keepAlive(call: JsonCall, lease: number, store: Store): Promise<HttpAnswer> {
  const read = bareIn(call);
  if (!read.ok) return problemAnswer(read, asWrite);
  const done = await store.sessions.keepLeaseAlive(lease, read.idempotency);
  if (!done.ok) return problemAnswer(done, asWrite);
  const { ttlMs, revision } = done;
  return jsonAnswer(200, { id: lease, ttlMs }, { "X-KV-Revision": String(revision) });
}

async function revoke(call: JsonCall, lease: number, store: Store): Promise<HttpAnswer> {
  const read = bareIn(call);
  if (!read.ok) return problemAnswer(read, asWrite);
  const done = await store.sessions.revokeLease(lease, read.idempotency);
  if (!done.ok) return problemAnswer(done, asWrite);
  const { deleted, revision } = done;
  return jsonAnswer(200, { deleted, revision }, { "X-KV-Revision": String(revision) });
}
