/**
 * `/v1/jobs/QUEUE`: jobs that one program adds and another one does (`server/features/jobs/job-queues.ts`).
 *
 *     POST    /v1/jobs/QUEUE                adds a job
 *     GET     /v1/jobs/QUEUE                how many jobs are due, and how many later
 *     GET     /v1/jobs/QUEUE/due            waits until a job can be taken, without taking it
 *     POST    /v1/jobs/QUEUE/take           takes the job that is due first, or waits for one
 *     POST    /v1/jobs/QUEUE/TOKEN/renew    renews the lease of a job
 *     POST    /v1/jobs/QUEUE/TOKEN/back     gives a job back, for another try
 *     DELETE  /v1/jobs/QUEUE/TOKEN          finishes a job, or cancels it
 */

import { Buffer } from "node:buffer";
import {
  isOfQueue,
  jobLeaseMsDefault,
  partsOfToken,
  retriesMax,
  retryMsDefault,
} from "../../state/commands/job-rows.ts";
import { keyBytesMax, valueBytesMax } from "../../state/commands/row.ts";
import { waitMsMax } from "../../state/commands/command.ts";
import { Fields, reading } from "../../store/format/json-fields.ts";
import { durationOfJson, parsePause, pauseForm } from "../../store/format/duration.ts";
import { valueJson } from "../../store/format/json-row.ts";
import { decodedPath, jobPathPrefix, pathOf, queryOf } from "../../store/format/key-path.ts";
import { queueNameProblem } from "../../store/format/transaction-json.ts";
import type { HttpAnswer } from "../../api/http/answer.ts";
import { methodNotAllowed, problemAnswer } from "../../api/http/problem.ts";
import type { JobQueues } from "./job-queues.ts";
import { badRequest, type Failure, type Result } from "../../store/failure.ts";
import type { MovedAnswer, NewJob } from "../../store/jobs.ts";
import { bareIn, jsonAnswer, jsonIn, readAnswer, type JsonCall } from "../../api/json-request.ts";
import { parseQuery, parseTime } from "../../api/query.ts";

const asWrite = { write: true };

export interface JobCall extends JsonCall {
  /** Aborts when the client disconnects. */
  readonly disconnected: AbortSignal;
}

/** Maximum number of keys that get the value of a failed job. */
const failedKeysMax = 16;

const noSuchPath: Failure = {
  ok: false,
  code: "not_found",
  detail:
    "no such path; use /v1/jobs/QUEUE, QUEUE/due, QUEUE/take, QUEUE/TOKEN, QUEUE/TOKEN/renew or QUEUE/TOKEN/back, with %2F for each slash in the name of the queue",
};

export async function answerJobs(call: JobCall, queues: JobQueues): Promise<HttpAnswer> {
  const { method } = call.head;
  const [raw = "", token, action, ...rest] = pathOf(call.target)
    .slice(jobPathPrefix.length)
    .split("/");
  const named = queueIn(raw);
  const write = method !== "GET" && method !== "HEAD";
  if (!named.ok) return problemAnswer(named, { write });
  const { queue } = named;
  if (token === undefined) {
    if (method === "POST") return add(call, queue, queues);
    if (method === "GET" || method === "HEAD") return show(call, queue, queues);
    return methodNotAllowed(method, "GET, HEAD, POST");
  }
  if (token === "due" && action === undefined) {
    return write ? methodNotAllowed(method, "GET, HEAD") : awaitDue(call, queue, queues);
  }
  if (token === "take" && action === undefined) {
    return method === "POST" ? take(call, queue, queues) : methodNotAllowed(method, "POST");
  }
  const isPath = action === undefined || action === "renew" || action === "back";
  if (!isPath || rest.length > 0) return problemAnswer(noSuchPath, { write });
  const allowed = action === undefined ? "DELETE" : "POST";
  if (method !== allowed) return methodNotAllowed(method, allowed);
  if (partsOfToken(token) === null) {
    const detail = "the path does not name a job; use the `token` that POST has returned";
    return problemAnswer(badRequest(detail, "token"), asWrite);
  }
  if (action === undefined) return finish(call, { queue, token }, queues);
  return action === "renew"
    ? renew(call, { queue, token }, queues)
    : giveBack(call, { queue, token }, queues);
}

function queueIn(raw: string): Result<{ readonly queue: string }> {
  const decoded = decodedPath(raw);
  if (!decoded.ok) return { ...decoded, field: "queue" };
  const problem = queueNameProblem(decoded.text);
  return problem === null
    ? { ok: true, queue: decoded.text }
    : badRequest(`the name of a queue ${problem}`, "queue");
}

// ------------------------------------------------------------------ adding and counting

async function add(call: JobCall, queue: string, queues: JobQueues): Promise<HttpAnswer> {
  const read = jsonIn(call);
  if (!read.ok) return problemAnswer(read, asWrite);
  const asked = reading(() => newJobIn(new Fields(read.value, ""), queue));
  if (!asked.ok) return problemAnswer(asked, asWrite);
  return movedAnswer(await queues.add(queue, asked.value, read.idempotency), 201);
}

function newJobIn(fields: Fields, queue: string): NewJob {
  const value = fields.value();
  const contentType = fields.contentType();
  const delayMs = pauseIn(fields, "delay") ?? 0;
  const pauses = fields.list("retry", retriesMax).map((pause) => durationOfJson(pause, parsePause));
  if (!pauses.every((ms) => ms !== null)) return fields.wrong("retry", pausesForm);
  const retryMs = fields.has("retry") ? pauses : retryMsDefault;
  const isOwn = (key: unknown): key is string => isKey(key) && isOfQueue(queue, key);
  const keysIfFailed = fields.list("keysIfFailed", failedKeysMax);
  if (!keysIfFailed.every(isOwn)) {
    return fields.wrong("keysIfFailed", `a JSON array of keys that begin with ${queue}/`);
  }
  fields.end();
  if (value.byteLength * keysIfFailed.length > valueBytesMax) {
    const detail = `are too many for this value: together they would get more than ${valueBytesMax} bytes`;
    fields.fail("keysIfFailed", detail, "too_large");
  }
  return { value, contentType, delayMs, retryMs, keysIfFailed };
}

const pausesForm = `a JSON array; each element is ${pauseForm}`;

function pauseIn(fields: Fields, name: string): number | undefined {
  const value = fields.get(name);
  if (value === undefined) return undefined;
  return durationOfJson(value, parsePause) ?? fields.wrong(name, pauseForm);
}

const isKey = (value: unknown): value is string =>
  typeof value === "string" &&
  value.isWellFormed() &&
  !value.includes("\0") &&
  Buffer.byteLength(value) <= keyBytesMax;

async function show({ target }: JobCall, queue: string, queues: JobQueues): Promise<HttpAnswer> {
  const parsed = parseQuery(queryOf(target), []);
  if (!parsed.ok) return problemAnswer(parsed);
  const counted = await queues.count(queue);
  if (!counted.ok) return problemAnswer(counted);
  const { due, later, timeMs, revision } = counted;
  return readAnswer({ queue, due, later, timeMs }, revision);
}

// ------------------------------------------------------------------ taking

async function awaitDue(call: JobCall, queue: string, queues: JobQueues): Promise<HttpAnswer> {
  const parsed = parseQuery(queryOf(call.target), ["wait"]);
  if (!parsed.ok) return problemAnswer(parsed);
  const wait = parseTime(parsed.parameters, "wait", waitMsMax);
  if (!wait.ok) return problemAnswer(wait);
  const found = await queues.awaitDue(queue, { waitMs: wait.ms ?? 0, gone: call.disconnected });
  return found.ok ? jsonAnswer(200, { isDue: found.isDue }) : problemAnswer(found);
}

async function take(call: JobCall, queue: string, queues: JobQueues): Promise<HttpAnswer> {
  const read = jsonIn(call);
  if (!read.ok) return problemAnswer(read, asWrite);
  if (read.idempotency.idempotencyKey !== undefined) {
    const detail =
      "this request takes no idempotency key; without an answer, the job returns after its lease";
    return problemAnswer(badRequest(detail, "idempotency-key"), asWrite);
  }
  const asked = reading(() => {
    const fields = new Fields(read.value, "");
    const leaseMs = fields.duration("ttl") ?? jobLeaseMsDefault;
    const waitMs = pauseIn(fields, "wait") ?? 0;
    if (waitMs > waitMsMax) fields.wrong("wait", `at most ${waitMsMax / 1_000}s`);
    fields.end();
    return { leaseMs, waitMs };
  });
  if (!asked.ok) return problemAnswer(asked, asWrite);
  const taken = await queues.take(queue, { ...asked.value, gone: call.disconnected });
  if (!taken.ok) return problemAnswer(taken, asWrite);
  if (taken.job === null) return jsonAnswer(200, { job: null });
  const { token, attempt, value } = taken.job;
  const contentType = value.contentType ?? undefined;
  return jsonAnswer(200, { job: { token, attempt, ...valueJson(value.value), contentType } });
}

// ------------------------------------------------------------------ what a taker does with its job

interface Held {
  readonly queue: string;
  readonly token: string;
}

async function renew(
  call: JobCall,
  { queue, token }: Held,
  queues: JobQueues,
): Promise<HttpAnswer> {
  const read = optionalBodyIn(call, (fields) => fields.duration("ttl"));
  if (!read.ok) return problemAnswer(read, asWrite);
  const { value: ms = jobLeaseMsDefault, idempotency } = read;
  return movedAnswer(await queues.renew(queue, token, ms, idempotency));
}

async function giveBack(
  call: JobCall,
  { queue, token }: Held,
  queues: JobQueues,
): Promise<HttpAnswer> {
  const read = optionalBodyIn(call, (fields) => ({
    delayMs: pauseIn(fields, "delay"),
    wasTried: fields.boolean("tried", true),
  }));
  if (!read.ok) return problemAnswer(read, asWrite);
  const asked = { ...read.value, once: read.idempotency };
  return movedAnswer(await queues.giveBack(queue, token, asked));
}

async function finish(call: JobCall, { queue, token }: Held, queues: JobQueues) {
  const read = bareIn(call);
  if (!read.ok) return problemAnswer(read, asWrite);
  const done = await queues.finish(queue, token, read.idempotency);
  if (!done.ok) return problemAnswer(done, asWrite);
  const { revision } = done;
  return jsonAnswer(200, { finished: true, revision }, { "X-KV-Revision": String(revision) });
}

/** Reads a body whose fields are all optional. The body may be missing. */
function optionalBodyIn<T>(call: JobCall, fieldsIn: (fields: Fields) => T) {
  const isBare = call.body instanceof Uint8Array && call.body.byteLength === 0;
  const read = isBare ? bareIn(call) : jsonIn(call);
  if (!read.ok) return read;
  const asked = reading(() => {
    const fields = new Fields("value" in read ? read.value : {}, "");
    const value = fieldsIn(fields);
    fields.end();
    return value;
  });
  return asked.ok ? { ...asked, idempotency: read.idempotency } : asked;
}

/** `token` is null if the job has failed for good. */
function movedAnswer(moved: MovedAnswer, status = 200): HttpAnswer {
  if (!moved.ok) return problemAnswer(moved, asWrite);
  const { token, revision } = moved;
  return jsonAnswer(status, { token, revision }, { "X-KV-Revision": String(revision) });
}
