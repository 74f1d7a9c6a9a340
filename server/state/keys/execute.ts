/** Executes commands. The result depends only on the rows, the stored requests and the log entry. */

import { assert, unreachable } from "../../base/assert.ts";
import type { LogEntry, Index } from "../../raft/entry.ts";
import { batchResultBytesMax, type BatchedResult, type BatchResult } from "../commands/batch.ts";
import { linkOf } from "../commands/command-codec.ts";
import type { Command, CommandResult, PlainCommand, PutCommand } from "../commands/command.ts";
import { writeDeno } from "./deno-execution.ts";
import { expire } from "./expire.ts";
import { IndexedJobs } from "../jobs/job-index.ts";
import { findRequest } from "./joined-results.ts";
import { rejectionCode } from "../commands/rejection.ts";
import { decodeResult } from "../commands/result-codec.ts";
import { releasedSentence } from "./released-sentences.ts";
import { executeOnce, onceResultBytesMax, sweepRequests } from "./once.ts";
import type { Rows } from "../rows/rows.ts";
import type { RequestStore } from "./stored-requests.ts";
import { transact } from "./transact.ts";
import { resultBytesMax, transactionOf, type FailedResult } from "../commands/transaction.ts";

export interface Execution {
  readonly command: Command;
  /** The log entry of the command. */
  readonly entry: Pick<LogEntry, "index" | "timeMs">;
  /** The feature `result-codes` is in force: results are stored with codes instead of sentences. */
  readonly remembersCodes: boolean;
  /** The feature `lasting-requests` is in force: only time deletes an idempotency key. Default: false. */
  readonly keepsKeys?: boolean;
  /** The feature `exact-lease-counts` is in force. Default: false. */
  readonly hasExactLeases?: boolean;
  /** The feature `joined-results` is in force. Default: false. */
  readonly joinsResults?: boolean;
  /** The feature `job-options` is in force. Default: false. */
  readonly hasJobOptions?: boolean;
  /** The feature `job-turns` is in force. Default: false. */
  readonly hasJobTurns?: boolean;
}

export function execute(rows: Rows, requests: RequestStore, execution: Execution): CommandResult {
  const indexed =
    execution.hasJobOptions === true ? new IndexedJobs(rows, execution.hasJobTurns === true) : null;
  const result = executeOn(indexed ?? rows, requests, execution);
  indexed?.finish(execution.entry.index);
  return result;
}

function executeOn(
  rows: Rows,
  requests: RequestStore,
  {
    command,
    entry,
    remembersCodes,
    keepsKeys = false,
    hasExactLeases = false,
    joinsResults = false,
    hasJobOptions = false,
    hasJobTurns = false,
  }: Execution,
): CommandResult {
  const { index: revision, timeMs } = entry;
  rows.timeMs = timeMs;
  if (command.op === "expire") {
    const swept = keepsKeys && command.keys === undefined ? sweepRequests(requests, timeMs) : 0;
    const expired = expire(rows, command);
    return swept === 0 ? expired : { ...expired, requests: swept };
  }
  if (command.op !== "once")
    return executePlain(rows, command, {
      revision,
      isOnce: false,
      hasExactLeases,
      hasJobOptions,
      hasJobTurns,
    });
  const run = (plain: PlainCommand): CommandResult => {
    const result =
      failedAfterLarge(requests, plain, timeMs) ??
      executePlain(rows, plain, {
        revision,
        isOnce: true,
        hasExactLeases,
        hasJobOptions,
        hasJobTurns,
      });
    return remembersCodes ? result : withSentence(result);
  };
  const after = linkOf(command.command)?.after ?? null;
  return executeOnce(requests, command, {
    index: revision,
    timeMs,
    keepsKeys,
    joinsResults,
    run,
    after,
  });
}

/** The result of a batch that fails because of the entry before it. It is stored, so a retry does not execute the batch either. */
function failedAfterLarge(
  requests: RequestStore,
  command: PlainCommand,
  timeMs: number,
): BatchResult | null {
  if (command.op !== "batch" || command.failsAfterLarge !== true) return null;
  const record = command.after === null ? null : findRequest(requests, command.after, timeMs);
  const before = record === null ? null : decodeResult(record.answer);
  const large = before?.op === "batch" ? before.results.find(isTooLarge) : undefined;
  if (large === undefined) return null;
  return { op: "batch", results: command.transactions.map(() => ({ ...large, position: 0 })) };
}

const isTooLarge = (result: BatchedResult): result is FailedResult =>
  result.op === "failed" && "reason" in result.why && result.why.reason === "resultsTooLarge";

/** Converts a rejection to the form that is stored, so that a repeated request gets an equal answer. */
function withSentence(result: CommandResult): CommandResult {
  if (result.op !== "failed" || "sentence" in result.why) return result;
  const code = rejectionCode(result.why.reason);
  return { ...result, why: { code, sentence: releasedSentence(result.why) } };
}

/** A put with a time to live can fail while the number of deadlines is limited. */
function putWithTtl(rows: Rows, command: PutCommand, revision: Index): CommandResult {
  const done = transact(rows, transactionOf([], command), {
    revision,
    resultBytesMax,
    countsKeys: false,
  });
  if (done.op === "failed") return done;
  const [put] = done.results;
  assert(put?.op === "put", "a put has the result of a put");
  return { op: "put", created: put.created, revision };
}

interface PlainExecution {
  readonly revision: Index;
  readonly isOnce: boolean;
  readonly hasExactLeases: boolean;
  readonly hasJobOptions: boolean;
  readonly hasJobTurns: boolean;
}

export function executePlain(
  rows: Rows,
  command: PlainCommand,
  { revision, isOnce, hasExactLeases, hasJobOptions, hasJobTurns }: PlainExecution,
): CommandResult {
  switch (command.op) {
    case "put":
      if (command.ttlMs !== undefined) return putWithTtl(rows, command, revision);
      return { op: "put", created: rows.put(command, revision) === null, revision };
    case "delete":
      return { op: "delete", deleted: rows.remove(command.key) === null ? 0 : 1, revision };
    case "transaction":
      return transact(rows, command, {
        revision,
        resultBytesMax: isOnce ? onceResultBytesMax : resultBytesMax,
        countsKeys: isOnce,
        hasExactLeases,
        hasJobOptions,
        hasJobTurns,
      });
    case "batch": {
      const options = {
        revision,
        resultBytesMax: batchResultBytesMax,
        countsKeys: true,
        hasExactLeases,
        hasJobOptions,
        hasJobTurns,
      };
      const results = command.transactions.map((each) => transact(rows, each, options));
      return { op: "batch", results };
    }
    case "deno":
      return writeDeno(rows, command, revision);
    default:
      return unreachable(command);
  }
}
