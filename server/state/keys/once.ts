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
 * A key with a short life is deleted after `shortRequestKeptMs`. Until then the request gets its result.
 *
 * Keys and results are part of the replicated state (`server/state/port/stored-requests.ts`), so they are equal on all nodes and
 * survive what the rows survive. Only time deletes a key. A small result is stored with its key. Large results are
 * stored apart, and the oldest are deleted early if they have too many bytes. The key then still tells the
 * revision at which the request was executed. The results of a batch are always stored with its key, because each of
 * them is small. The entries of a chain share records (`joined-results.ts`).
 */

import { must } from "../../base/assert.ts";
import type { Index } from "../../raft/entry.ts";
import type { CommandResult, LargeResult, OnceCommand } from "../commands/command.ts";
import { decodeResult, encodeResult } from "../commands/result-codec.ts";
import { areEqualBytes } from "../commands/row.ts";
import { isReadOperation, type TransactionCommandResult } from "../commands/transaction.ts";
import { findRequest, joinResult, recordBefore } from "./joined-results.ts";
import type { Rules } from "./newest-rules.ts";
import {
  dayLife,
  numberAtIndex,
  requestBytes,
  requestKeptMs,
  requestKnownMs,
  requestQueues,
  shortLife,
  type RequestLife,
  type RequestPosition,
  type RequestQueue,
  type RequestRecord,
  type RequestStore,
  type ResultLimits,
} from "../port/stored-requests.ts";

/** Maximum bytes of the large results of one life. */
export const requestsBytesMax: number = 64 << 20;
/** Maximum bytes of a result that is stored with its key. A larger result of a transaction is stored apart. */
export const smallResultBytesMax: number = 4 << 10;
export const resultLimits: ResultLimits = { smallResultBytesMax, requestsBytesMax };
/** Maximum bytes of keys and values in the results of an idempotent transaction, because they are stored. */
export const onceResultBytesMax: number = 2 << 20;

// No entry may take long, so each one deletes a limited number of outdated records.

/** Maximum for a request. It is more than one, so that records are deleted faster than they are added. */
const outdatedPerRequest = 2;
/** Maximum for an `expire` command. */
const outdatedPerSweep = 200;

export interface OnceExecution<Inner> {
  /** Index and log time of the entry. */
  readonly index: Index;
  readonly timeMs: number;
  readonly rules: Rules;
  /** Executes the inner command. */
  readonly run: (command: Inner) => CommandResult;
  /** The key of an earlier part of this request. The command is executed only after that part. Default: none. */
  readonly after?: string | null;
}

export type NewRecord = Pick<RequestRecord, "key" | "fingerprint" | "timeMs" | "answer">;

export function executeOnce<Inner>(
  requests: RequestStore,
  { requestKey: key, fingerprint, command, isShortLived }: OnceCommand<Inner>,
  { index, timeMs, rules, run, after = null }: OnceExecution<Inner>,
): CommandResult {
  const life = isShortLived ? shortLife : dayLife;
  const before = after === null ? null : recordBefore(requests, life.keys, { key, after, timeMs });
  const isNew = before !== null && requests.find(key) === null;
  const known = isNew ? null : findRequest(requests, key, timeMs);
  const ageMs = timeMs - (known?.timeMs ?? -Infinity);
  if (known !== null && ageMs < requestKnownMs) {
    if (!areEqualBytes(known.fingerprint, fingerprint))
      return { op: "mismatch", why: "other request" };
    if (ageMs >= requestKeptMs) return { op: "mismatch", why: "expired" };
    return storedResult(requests, known);
  }
  if (
    after !== null &&
    !isResultKept(before ?? findRequest(requests, after, timeMs), fingerprint, timeMs)
  ) {
    // Nothing is stored, so that a repeated request executes this part.
    return { op: "mismatch", why: "out of order" };
  }
  const result = run(command);
  const request = { key, fingerprint, timeMs, answer: encodeResult(result) };
  rules.remember(requests, request, { index, result, life, before });
  return result;
}

const storedResults = new WeakSet<object>();

/** Whether the result of an operation of a transaction is from an earlier entry with the same idempotency key. */
export const wasStored = (result: object): boolean => storedResults.has(result);

/** Whether `record` belongs to the request with this fingerprint, and still gives its result. */
const isResultKept = (
  record: RequestRecord | null,
  fingerprint: Uint8Array,
  timeMs: number,
): boolean =>
  record !== null &&
  areEqualBytes(record.fingerprint, fingerprint) &&
  timeMs - record.timeMs < requestKeptMs;

/** Returns a `LargeResult` if the result itself was deleted. */
function storedResult(requests: RequestStore, { answer }: RequestRecord): CommandResult {
  const result = must(decodeResult(answer), "a stored result can be decoded");
  if (result.op === "transaction") for (const each of result.results) storedResults.add(each);
  const large = result.op === "large" ? requests.at(result.number) : null;
  return large === null ? result : storedResult(requests, large);
}

/** Deletes some of the records whose life has ended, and returns their number. */
export function sweepRequests(requests: RequestStore, timeMs: number): number {
  let count = 0;
  for (const queue of requestQueues) {
    count += dropOutdated(requests, queue, { timeMs, countMax: outdatedPerSweep - count });
  }
  return count;
}

export function dropOutdated(
  requests: RequestStore,
  queue: RequestQueue,
  { timeMs, countMax }: { readonly timeMs: number; readonly countMax: number },
): number {
  let count = 0;
  for (; count < countMax; count++) {
    const oldest = requests.oldest(queue);
    if (oldest === null || timeMs - oldest.timeMs < queue.lifeMs) break;
    requests.dropOldest(queue);
  }
  return count;
}

interface Executed {
  readonly index: Index;
  readonly result: CommandResult;
  readonly life: RequestLife;
  /** The record that may take the result too. */
  readonly before: RequestRecord | null;
}

export function remember(requests: RequestStore, request: NewRecord, executed: Executed): void {
  const { index, result, life, before } = executed;
  const { keys, results } = life;
  const append = (queue: RequestQueue, record: NewRecord): number =>
    // An entry adds at most one record to a queue. So this number is above all that an empty queue has had.
    addAfter(requests, requests.newest(queue) ?? emptyAt(numberAtIndex(queue, index)), record);
  dropOutdated(requests, keys, { timeMs: request.timeMs, countMax: outdatedPerRequest });
  if (before !== null && joinResult(requests, before, request.answer)) return;
  if (
    request.answer.byteLength <= requests.limits.smallResultBytesMax ||
    result.op !== "transaction"
  ) {
    append(keys, request);
    return;
  }
  const large = { ...request, key: "" };
  const roomBytes = requests.limits.requestsBytesMax - requestBytes(large);
  while (exceeds(requests, results, roomBytes)) requests.dropOldest(results);
  append(keys, { ...request, answer: encodeResult(summaryOf(result, append(results, large))) });
}

function summaryOf(result: TransactionCommandResult, number: number): LargeResult {
  const { revision, succeeded, results } = result;
  return { op: "large", revision, succeeded, hasWrites: !results.every(isReadOperation), number };
}

type Predecessor = Pick<RequestPosition, "number" | "bytesEver">;

export const emptyAt = (number: number): Predecessor => ({ number, bytesEver: 0 });

/** Returns the number of the new record. */
export function addAfter(requests: RequestStore, before: Predecessor, record: NewRecord): number {
  const { key, fingerprint, timeMs, answer } = record;
  const number = before.number + 1;
  const bytesEver = before.bytesEver + requestBytes(record);
  requests.add({ number, timeMs, bytesEver, key, fingerprint, answer });
  return number;
}

/** Whether the queue has more than `bytes`. False if it is empty. */
export function exceeds(requests: RequestStore, queue: RequestQueue, bytes: number): boolean {
  const [oldest, newest] = [requests.oldest(queue), requests.newest(queue)];
  if (oldest === null || newest === null) return false;
  // The bytes of the oldest record are missing in the difference. The limit does not need to be exact.
  return newest.bytesEver - oldest.bytesEver > bytes;
}
