/**
 * Executes idempotent requests at most once. A client that got no answer sends its request again, with the
 * same idempotency key, and gets the result of the first execution.
 *
 * A repeated request is treated by its age, in log time:
 *
 * - up to `requestKeptMs`: it gets the stored result.
 * - up to `requestKnownMs`: it is rejected, because its result is no longer available.
 * - older: it is executed as a new request.
 *
 * The results are part of the replicated state, so they are equal on all nodes and survive what the rows
 * survive. Their number is limited. If there are too many, the oldest is deleted early.
 */

import { assert, must } from "../../raft/assert.ts";
import type { CommandResult, OnceCommand } from "../commands/command.ts";
import { decodeResult, encodeResult } from "../commands/result-codec.ts";

/** Maximum number of stored requests. */
export const requestsMax = 250_000;
/** Maximum bytes of all stored requests. */
export const requestsBytesMax: number = 64 << 20;
export const requestKeptMs: number = 24 * 60 * 60 * 1000;
export const requestKnownMs: number = 2 * requestKeptMs;
/** Maximum bytes of keys and values in the results of an idempotent transaction, because they are stored. */
export const onceResultBytesMax: number = 2 << 20;

/** Bytes that a stored request counts besides its key and its result. */
const requestOverheadBytes = 128;
/** Maximum number of outdated requests that one entry deletes, so that no entry takes long. */
const outdatedPerEntry = 64;

export interface RequestMark {
  /** Consecutive number, 1 for the first request that was ever stored. */
  readonly number: number;
  /** Log time of the request's entry. */
  readonly timeMs: number;
  /** Sum of the bytes of this request and all earlier ones, including deleted ones. */
  readonly bytesEver: number;
}

export interface RequestRecord extends RequestMark {
  readonly key: string;
  /** Hash of the request. It detects another request with an equal key. */
  readonly fingerprint: Uint8Array;
  /** The result, as `encodeResult` writes it. */
  readonly answer: Uint8Array;
}

export interface RequestStore {
  /** Null if no request is stored. */
  readonly oldest: RequestMark | null;
  readonly newest: RequestMark | null;
  /** The newest request with this key. */
  find(key: string): RequestRecord | null;
  /** `record` must have the next number. */
  add(record: RequestRecord): void;
  dropOldest(): void;
}

/** Bytes that a stored request counts towards `requestsBytesMax`. */
export const requestBytes = ({ key, answer }: Pick<RequestRecord, "key" | "answer">): number =>
  // A key is ASCII.
  key.length + answer.byteLength + requestOverheadBytes;

/** `timeMs` is the log time of the entry. `run` executes the inner command. */
export function executeOnce<Inner>(
  requests: RequestStore,
  { requestKey: key, fingerprint, command }: OnceCommand<Inner>,
  { timeMs, run }: { timeMs: number; run: (command: Inner) => CommandResult },
): CommandResult {
  const known = requests.find(key);
  const ageMs = timeMs - (known?.timeMs ?? -Infinity);
  if (known !== null && ageMs < requestKnownMs) {
    if (!areEqual(known.fingerprint, fingerprint)) return { op: "mismatch", why: "other request" };
    if (ageMs >= requestKeptMs) return { op: "mismatch", why: "expired" };
    return must(decodeResult(known.answer), "a stored result can be decoded");
  }
  const result = run(command);
  remember(requests, { key, fingerprint, timeMs, answer: encodeResult(result) });
  return result;
}

function remember(
  requests: RequestStore,
  request: Pick<RequestRecord, "key" | "fingerprint" | "timeMs" | "answer">,
): void {
  const bytes = requestBytes(request);
  makeRoom(requests, bytes, request.timeMs);
  const { number = 0, bytesEver = 0 } = requests.newest ?? {};
  const { key, fingerprint, timeMs, answer } = request;
  const mark = { number: number + 1, timeMs, bytesEver: bytesEver + bytes };
  requests.add({ ...mark, key, fingerprint, answer });
}

function makeRoom(requests: RequestStore, bytes: number, timeMs: number): void {
  let outdated = 0;
  for (;;) {
    const { oldest, newest } = requests;
    if (oldest === null || newest === null) return;
    assert(oldest.number <= newest.number, "the oldest request comes before the newest");
    const isOutdated = timeMs - oldest.timeMs >= requestKnownMs && outdated < outdatedPerEntry;
    const count = newest.number - oldest.number + 1;
    // The bytes of the oldest request are missing in the difference. The limit does not need to be exact.
    const isFull =
      count >= requestsMax || newest.bytesEver - oldest.bytesEver + bytes > requestsBytesMax;
    if (!isOutdated && !isFull) return;
    if (isOutdated) outdated++;
    requests.dropOldest();
  }
}

function areEqual(a: Uint8Array, b: Uint8Array): boolean {
  return a.byteLength === b.byteLength && a.every((byte, at) => byte === b[at]);
}
