/**
 * `/v1/locks/NAME` and `/v1/elections/NAME`. Both are queues of clients: the first client in the queue holds the
 * lock, or is the leader.
 *
 *     POST      enter     joins the queue, and waits until the client is the first
 *     GET       show      the holder or leader; `?watch` streams the leaders
 *     PUT       change    elections only: the leader changes its value
 *     DELETE    leave     releases the lock, or resigns
 *
 * Without a name, GET lists the locks that are held, or the elections that have a leader.
 *
 * A client's place has a token and a lease. The token is the revision at which the client joined, so each holder
 * has a greater one than all before it. Other systems can use it to reject writes of an earlier holder
 * (fencing). If the client stops to keep its lease alive, it loses its place.
 */

import type { HttpAnswer } from "../../api/http/answer.ts";
import type { Store } from "../../store/store.ts";
import { type Result, badRequest } from "../../store/failure.ts";
import { durationForm } from "../../store/format/duration.ts";
import { leaderJson } from "../../store/format/event-json.ts";
import { watchLeaders } from "./leader-stream.ts";
import { Fields, reading } from "../../store/format/json-fields.ts";
import { valueJson } from "../../store/format/json-row.ts";
import { bareIn, jsonAnswer, jsonIn, readAnswer, type JsonCall } from "../../api/json-request.ts";
import { decodedPath, pathOf, queryOf, queuePaths } from "../../store/format/key-path.ts";
import { methodNotAllowed, problemAnswer } from "../../api/http/problem.ts";
import { defaultLimits } from "../../limits.ts";
import {
  cursorIf,
  parseFlag,
  parseQuery,
  partOf,
  type Parameters,
  parseRevision,
} from "../../api/query.ts";
import type { Entering, QueueKind, SessionLists } from "../../store/sessions.ts";
import { queueNameProblem } from "../../store/format/transaction-json.ts";

const asWrite = { write: true };

export interface QueueCall extends JsonCall {
  /** Aborts when the client disconnects. Then it no longer waits in the queue. */
  readonly disconnected: AbortSignal;
}

interface NamedCall extends QueueCall {
  readonly kind: QueueKind;
  readonly name: string;
}

export async function answerQueue(
  call: QueueCall,
  kind: QueueKind,
  store: Store,
): Promise<HttpAnswer | Response> {
  const { method } = call.head;
  const named = nameOf(call.target, kind);
  if (!named.ok) return problemAnswer(named, { write: method !== "GET" && method !== "HEAD" });
  const { name } = named;
  const asked = { ...call, kind, name };
  switch (method) {
    case "GET":
    case "HEAD":
      return show(asked, store);
    case "POST":
      return enter(asked, store);
    case "DELETE":
      return leave(asked, store);
    case "PUT":
      if (kind === "election") return change(asked, store);
      break;
    default:
  }
  const methods = kind === "lock" ? "GET, HEAD, POST, DELETE" : "GET, HEAD, POST, PUT, DELETE";
  return methodNotAllowed(method, methods);
}

/** `GET /v1/locks` and `GET /v1/elections` list those that have a holder or a leader. */
export async function answerQueues(
  { head: { method }, target }: JsonCall,
  kind: QueueKind,
  lists: SessionLists,
): Promise<HttpAnswer> {
  if (method !== "GET" && method !== "HEAD") return methodNotAllowed(method, "GET, HEAD");
  const part = partOf(target, ["prefix", "limit", "cursor"]);
  if (!part.ok) return problemAnswer(part);
  const answer = await lists.queues(kind, part);
  if (!answer.ok) return problemAnswer(answer);
  const { queues, more, revision } = answer;
  const shown = queues.map(({ value, ...state }) =>
    kind === "lock" ? state : { ...state, ...valueJson(value) },
  );
  return readAnswer({ [`${kind}s`]: shown, ...cursorIf(more), revision }, revision);
}

function nameOf(target: string, kind: QueueKind): Result<{ readonly name: string }> {
  const decoded = decodedPath(pathOf(target).slice(queuePaths[kind].length));
  if (!decoded.ok) return { ...decoded, field: "name" };
  const problem = queueNameProblem(decoded.text);
  return problem === null
    ? { ok: true, name: decoded.text }
    : badRequest(`the name of ${withArticle[kind]} ${problem}`, "name");
}

const withArticle: Readonly<Record<QueueKind, string>> = {
  lock: "a lock",
  election: "an election",
};

// ------------------------------------------------------------------ joining

async function enter(call: NamedCall, store: Store): Promise<HttpAnswer> {
  const read = jsonIn(call);
  if (!read.ok) return problemAnswer(read, asWrite);
  const asked = reading(() => enteringIn(new Fields(read.value, ""), call.kind));
  if (!asked.ok) return problemAnswer(asked, asWrite);
  const { disconnected: signal, kind, name } = call;
  const options = { ...read.idempotency, signal };
  const entered = await store.sessions.enter({ kind, name }, asked.value, options);
  if (!entered.ok) return problemAnswer(entered, asWrite);
  const { token, lease, isWaiting = false } = entered;
  return jsonAnswer(
    isWaiting ? 202 : 200,
    { name, token, lease },
    { "X-KV-Revision": String(token) },
  );
}

function enteringIn(fields: Fields, kind: QueueKind): Entering {
  const max = Number.MAX_SAFE_INTEGER;
  const lease = fields.has("lease") ? fields.count("lease", { min: 1, max }) : null;
  const ttlMs = fields.duration("ttl");
  if (ttlMs === undefined && lease === null) fields.wrong("ttl", durationForm);
  const waitMs = fields.get("wait") === 0 ? 0 : (fields.duration("wait") ?? 0);
  const most = defaultLimits.changeWaitMsMax;
  if (waitMs > most) fields.wrong("wait", `at most ${most / 1_000}s`);
  const keepsPlace = fields.boolean("keepPlace", false);
  const value = kind === "election" ? fields.value() : new Uint8Array();
  fields.end();
  return { value, lease, ttlMs: ttlMs ?? 1, waitMs, keepsPlace };
}

// ------------------------------------------------------------------ reading

async function show(call: NamedCall, store: Store): Promise<HttpAnswer | Response> {
  const isElection = call.kind === "election";
  const parsed = parseQuery(queryOf(call.target), isElection ? ["watch"] : []);
  if (!parsed.ok) return problemAnswer(parsed);
  const watch = parseFlag(parsed.parameters, "watch");
  if (!watch.ok) return problemAnswer(watch);
  if (watch.flag && call.head.method === "GET") return watchLeaders(call, store.sessions);
  if (isElection) {
    const answer = await store.sessions.leader(call.name);
    if (!answer.ok) return problemAnswer(answer);
    return readAnswer({ leader: leaderJson(answer.leader) }, answer.revision);
  }
  const answer = await store.sessions.lockHolder(call.name);
  if (!answer.ok) return problemAnswer(answer);
  const { holder, waiting, revision } = answer;
  return readAnswer({ name: call.name, holder, waiting }, revision);
}

// ------------------------------------------------------------------ leaving and changing

async function leave(call: NamedCall, store: Store): Promise<HttpAnswer> {
  const read = bareIn(call, ["token"]);
  if (!read.ok) return problemAnswer(read, asWrite);
  const token = tokenIn(read.parameters);
  if (!token.ok) return problemAnswer(token, asWrite);
  const { kind, name } = call;
  const done = await store.sessions.leave({ kind, name }, token.token, read.idempotency);
  if (!done.ok) return problemAnswer(done, asWrite);
  const { revision } = done;
  return jsonAnswer(200, { released: true, revision }, { "X-KV-Revision": String(revision) });
}

async function change(call: NamedCall, store: Store): Promise<HttpAnswer> {
  const read = jsonIn(call, ["token"]);
  if (!read.ok) return problemAnswer(read, asWrite);
  const token = tokenIn(read.parameters);
  if (!token.ok) return problemAnswer(token, asWrite);
  const asked = reading(() => {
    const fields = new Fields(read.value, "");
    const value = fields.value();
    fields.end();
    return value;
  });
  if (!asked.ok) return problemAnswer(asked, asWrite);
  const about = { token: token.token, value: asked.value };
  const done = await store.sessions.proclaim(call.name, about, read.idempotency);
  if (!done.ok) return problemAnswer(done, asWrite);
  const { name } = call;
  const { revision } = done;
  const headers = { "X-KV-Revision": String(revision) };
  return jsonAnswer(200, { name, token: token.token, revision }, headers);
}

function tokenIn(parameters: Parameters): Result<{ readonly token: number }> {
  const read = parseRevision(parameters, "token");
  if (!read.ok) return read;
  const { revision: token = 0 } = read;
  if (token > 0) return { ok: true, token };
  return badRequest("`token` is missing or 0; use the `token` that POST has returned", "token");
}
