/** Executes commands. The result depends only on the rows, the stored requests and the log entry. */

import { assert, unreachable } from "../../base/assert.ts";
import type { LogEntry, Index } from "../../raft/entry.ts";
import {
  batchResultBytesMax,
  type BatchCommand,
  type BatchedResult,
  type BatchResult,
} from "../commands/batch.ts";
import { linkOf } from "../commands/command-codec.ts";
import type {
  Command,
  CommandResult,
  OnceCommand,
  PlainCommand,
  PutCommand,
} from "../commands/command.ts";
import { writeDeno } from "../../domains/deno/state/deno-execution.ts";
import { expire } from "./expire.ts";
import { mayBeOfJob } from "../../domains/jobs/state/job-rows.ts";
import { findRequest } from "./joined-results.ts";
import { decodeResult } from "../commands/result-codec.ts";
import { executeOnce, onceResultBytesMax } from "./once.ts";
import type { Rows } from "../rows/rows.ts";
import type { Rules } from "./newest-rules.ts";
import type { RequestStore } from "../port/stored-requests.ts";
import { transact } from "./transact.ts";
import { resultBytesMax, transactionOf, type FailedResult } from "../commands/transaction.ts";

export interface Execution {
  readonly command: Command;
  /** The log entry of the command. */
  readonly entry: Pick<LogEntry, "index" | "timeMs">;
  readonly rules: Rules;
  /** The rows below the watchers. Default: the rows of the command. */
  readonly unwatched?: Rows;
}

export function execute(rows: Rows, requests: RequestStore, execution: Execution): CommandResult {
  const { command, rules, unwatched = rows } = execution;
  const revision = execution.entry.index;
  rows.deadlines.countMax = rules.deadlinesMax;
  const layer = mayChangeJobs(command) ? rules.jobs.layerOf(rows, { revision, unwatched }) : null;
  const result = executeOn(layer ?? rows, requests, execution);
  layer?.finish(revision);
  return result;
}

function mayChangeJobs(command: Command): boolean {
  const plain = command.op === "once" ? command.command : command;
  return (plain.op !== "put" && plain.op !== "delete") || mayBeOfJob(plain.key);
}

function executeOn(
  rows: Rows,
  requests: RequestStore,
  { command, entry, rules }: Execution,
): CommandResult {
  const { index: revision, timeMs } = entry;
  rows.timeMs = timeMs;
  if (command.op === "expire") {
    const swept = command.keys === undefined ? rules.sweepRequests(requests, timeMs) : 0;
    const expired = expire(rows, command, { revision, rules });
    return swept === 0 ? expired : { ...expired, requests: swept };
  }
  if (command.op === "once") return executeKeyed(rows, requests, { command, entry, rules });
  return executePlain(rows, command, { revision, isOnce: false, rules });
}

function executeKeyed(
  rows: Rows,
  requests: RequestStore,
  { command, entry, rules }: Execution & { readonly command: OnceCommand },
): CommandResult {
  const { index: revision, timeMs } = entry;
  const run = (plain: PlainCommand): CommandResult => {
    const result =
      failedAfterLarge(requests, plain, timeMs) ??
      executePlain(rows, plain, { revision, isOnce: true, rules });
    return rules.storedForm(result);
  };
  const after = linkOf(command.command)?.after ?? null;
  return executeOnce(requests, command, { index: revision, timeMs, rules, run, after });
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

/** A put can fail under a strict index, and with a time to live if `Rules.deadlinesMax` is finite. */
function putInTransaction(
  rows: Rows,
  command: PutCommand,
  execution: PlainExecution,
): CommandResult {
  const { revision, rules } = execution;
  const done = transact(rows, transactionOf([], command), {
    revision,
    resultBytesMax,
    countsKeys: false,
    rules,
  });
  if (done.op === "failed") return done;
  const [put] = done.results;
  assert(put?.op === "put", "a put has the result of a put");
  return { op: "put", created: put.created, revision };
}

interface PlainExecution {
  readonly revision: Index;
  readonly isOnce: boolean;
  readonly rules: Rules;
}

function executeBatch(
  rows: Rows,
  { transactions }: BatchCommand,
  { revision, rules }: PlainExecution,
): BatchResult {
  const options = { revision, resultBytesMax: batchResultBytesMax, countsKeys: true, rules };
  return { op: "batch", results: transactions.map((each) => transact(rows, each, options)) };
}

export function executePlain(
  rows: Rows,
  command: PlainCommand,
  execution: PlainExecution,
): CommandResult {
  const { revision, isOnce, rules } = execution;
  switch (command.op) {
    case "put":
      if (command.ttlMs !== undefined || rows.checks?.covers(command.key) === true)
        return putInTransaction(rows, command, execution);
      return { op: "put", created: rows.put(command, revision) === null, revision };
    case "delete":
      return { op: "delete", deleted: rows.remove(command.key) === null ? 0 : 1, revision };
    case "transaction":
      return transact(rows, command, {
        revision,
        resultBytesMax: isOnce ? onceResultBytesMax : resultBytesMax,
        countsKeys: isOnce,
        rules,
      });
    case "batch":
      return executeBatch(rows, command, execution);
    case "deno":
      return writeDeno(rows, command, revision);
    default:
      return unreachable(command);
  }
}
