/**
 * Rejects requests on data when the node is overloaded, and tells their clients when to retry.
 *
 *   1. `requestClassOf` selects a *request class*: reads and writes have limits of their own, because a slow disk delays only
 *      writes. Requests that keep the cluster and its clients alive have no class and are always admitted.
 *   2. The `AdmissionLimit` of the class decides, as soon as the head of the request is there. Each keyspace has its own two
 *      limits, so an overloaded keyspace takes no places of the others.
 *   3. `RejectionPace` decides how long the client of a rejected request has to rest.
 */

import { isWrite, type HttpAnswer, type RequestHead } from "./answer.ts";
import { defaultKeyspace } from "../../state/catalog/catalog.ts";
import { AdmissionLimit, type AdmissionLimits } from "./admission-limit.ts";
import type { Failure } from "../../store/failure.ts";
import { keyspacePathOf, plainTargetOf } from "../../store/format/keyspace-path.ts";
import { problemAnswer } from "./problem.ts";

export type RequestClass = "read" | "write";

const denoDataPath = /^(?:\/deno\/[^/]+)?\/v2\/(?:snapshot_read|atomic_write)$/;

/** Parameters with which the client itself says how long the request may wait. */
const waits = /[?&](?:wait|live|min_revision|max_stale)=/;

const failure: Failure = {
  ok: false,
  code: "overloaded",
  detail:
    "this node is overloaded and did not execute the request; retry after the time in Retry-After",
};

/**
 * The longest time in which the server reads nothing from a rejected client, even if `Retry-After` is longer:
 * the client may use the connection for requests that are always admitted, such as keeping a lease alive.
 */
const restMsMax = 500;

export interface OverloadRejection {
  readonly answer: HttpAnswer;
  /** The server reads nothing from this client until then. */
  readonly untilMs: number;
}

type Asked = { readonly method: string; readonly target: string };

/**
 * The class of a request, or null if it is always admitted. Health, status, metrics, members, leases, locks and
 * watches must work under load, or the load would cost clients their leases. They have limits of their own.
 */
export function requestClassOf({ method, target }: Asked, isData: boolean): RequestClass | null {
  // If a browser's preflight request is rejected, the page learns nothing, not even when to retry.
  if (!isData || method === "OPTIONS") return null;
  if (target.includes("?") && waits.test(target)) return null;
  return isWrite(method, target) ? "write" : "read";
}

/**
 * Whether the delay of a request says how long the queue is. Local reads do not wait in the queue, and
 * listings are slow without one, so reads with parameters are not measured. A large response may have waited for memory.
 */
function isMeasured({ target }: Asked, { requestClass, status, isLarge }: EndedRequest): boolean {
  if (isLarge) return false;
  if (requestClass === "write") return status < 300;
  return (status < 400 || status === 404) && !target.includes("?");
}

interface EndedRequest {
  readonly requestClass: RequestClass;
  readonly status: number;
  /** Its response is not small. */
  readonly isLarge: boolean;
  readonly nowMs: number;
  /** The time since the request was complete. */
  readonly ms: number;
}

/** Tells which paths are those of data. */
interface DataPaths {
  resourceOf(target: string): { readonly isData: boolean };
}

export type ClassLimits = Readonly<Record<RequestClass, AdmissionLimit>>;

/**
 * Returns the id of the keyspace with this name. Null if there is none, or if the client has no access. Such requests share
 * their limits, so a client can neither make limits nor learn a name from a rejection.
 */
export type KeyspaceOfLimits = (name: string, head: RequestHead) => number | null;

/** Maximum number of keyspaces with limits. A further one replaces the keyspace that got its limits first. */
export const limitedKeyspacesMax = 4_096;

export class Admission {
  readonly #limits: AdmissionLimits;
  readonly #classLimits: ClassLimits;
  readonly #ofKeyspaces = new Map<number | null, ClassLimits>();
  readonly #keyspaceOf: KeyspaceOfLimits;
  /** The rejections of limits that were replaced. */
  readonly #rejectedBefore = { read: 0, write: 0 };
  readonly #pace: RejectionPace;
  /** Made once for each number of seconds, because an overloaded node must reject cheaply. */
  readonly #answers = new Map<string, HttpAnswer>();

  readonly #paths: DataPaths;

  constructor(
    limits: AdmissionLimits,
    nowMs: number,
    paths: DataPaths,
    keyspaceOf: KeyspaceOfLimits = () => null,
  ) {
    this.#limits = limits;
    this.#paths = paths;
    this.#keyspaceOf = keyspaceOf;
    this.#classLimits = newClassLimits(limits, nowMs);
    this.#pace = new RejectionPace(nowMs);
  }

  /** The limits of `default`. */
  get classLimits(): ClassLimits {
    return this.#classLimits;
  }

  /** The number of rejected requests for other keyspaces than `default`. */
  rejectedInKeyspaces(requestClass: RequestClass): number {
    const all = [...this.#ofKeyspaces.values()];
    return all.reduce(
      (sum, classLimits) => sum + classLimits[requestClass].rejectedTotal,
      this.#rejectedBefore[requestClass],
    );
  }

  requestClassOf(asked: Asked): RequestClass | null {
    return requestClassOf(asked, this.#paths.resourceOf(asked.target).isData);
  }

  /** The limit that a request counts against. It follows from the head alone, before the body arrives. */
  limitOf(
    requestClass: RequestClass,
    head: Asked & RequestHead,
    clock: { nowMs(): number },
  ): AdmissionLimit {
    const name = keyspacePathOf(head.target)?.name ?? defaultKeyspace;
    if (name === defaultKeyspace) return this.#classLimits[requestClass];
    const id = this.#keyspaceOf(name, head);
    return (this.#ofKeyspaces.get(id) ?? this.#addClassLimits(id, clock.nowMs()))[requestClass];
  }

  #addClassLimits(id: number | null, nowMs: number): ClassLimits {
    for (const [oldest, { read, write }] of this.#ofKeyspaces) {
      if (this.#ofKeyspaces.size < limitedKeyspacesMax) break;
      this.#ofKeyspaces.delete(oldest);
      this.#rejectedBefore.read += read.rejectedTotal;
      this.#rejectedBefore.write += write.rejectedTotal;
    }
    const classLimits = newClassLimits(this.#limits, nowMs);
    this.#ofKeyspaces.set(id, classLimits);
    return classLimits;
  }

  rejection(requestClass: RequestClass, { target }: Asked, nowMs: number): OverloadRejection {
    const untilMs = this.#pace.rejected(nowMs);
    const seconds = Math.max(1, Math.ceil((untilMs - nowMs) / 1_000));
    // The clients of Deno KV repeat a request after 503, and fail after 429.
    const status = denoDataPath.test(plainTargetOf(target)) ? 503 : 429;
    const kind = `${requestClass} ${status} ${seconds}`;
    let answer = this.#answers.get(kind);
    if (answer === undefined) {
      answer = problemAnswer(
        { ...failure, retryAfterSeconds: seconds },
        { write: requestClass === "write", status },
      );
      this.#answers.set(kind, answer);
    }
    return { answer, untilMs: Math.min(untilMs, nowMs + restMsMax) };
  }

  /** A request has ended for which `limit.began` was called. */
  ended(limit: AdmissionLimit, asked: Asked, request: EndedRequest) {
    const { nowMs, ms } = request;
    this.#pace.answered(nowMs);
    limit.ended(nowMs, isMeasured(asked, request) ? ms : null);
  }
}

const newClassLimits = (limits: AdmissionLimits, nowMs: number): ClassLimits => ({
  read: new AdmissionLimit(limits, nowMs),
  write: new AdmissionLimit(limits, nowMs),
});

/** Rejections for each answer. Limits the share of the node's work that rejections take. */
const rejectionsPerAnswer = 1 / 8;
/** Rejections a second that are allowed even if the node answers little. */
const rejectionsPerSecondMin = 100;
const paceMsMax = 10_000;
/** Minimum time over which the rate of answers is measured. */
const rateMs = 250;

/**
 * How long the client of a rejected request rests. A rejection costs a good part of what the execution would
 * cost, so clients that retry at once could occupy the node with rejections alone.
 *
 * Each rejected client gets the next free slot in a sequence of slots. The distance between two slots follows
 * from the rate of answers. So a few clients may retry at once, and many wait long. A client that waits as
 * long as `Retry-After` says does not notice its rest.
 */
export class RejectionPace {
  #answers = 0;
  #sinceMs: number;
  #gapMs = 1_000 / rejectionsPerSecondMin;
  #lastMs = -Infinity;

  constructor(nowMs: number) {
    this.#sinceMs = nowMs;
  }

  /** A request was executed. */
  answered(nowMs: number): void {
    this.#answers++;
    const elapsedMs = nowMs - this.#sinceMs;
    if (elapsedMs < rateMs) return;
    const perSecond = (1_000 * this.#answers * rejectionsPerAnswer) / elapsedMs;
    this.#gapMs = 1_000 / Math.max(rejectionsPerSecondMin, perSecond);
    this.#answers = 0;
    this.#sinceMs = nowMs;
  }

  /** Returns when the rest of a rejected client ends: never before those of earlier rejections. */
  rejected(nowMs: number): number {
    const dueMs = Math.max(nowMs, this.#lastMs + this.#gapMs);
    this.#lastMs = Math.min(dueMs, nowMs + paceMsMax);
    return this.#lastMs;
  }
}
