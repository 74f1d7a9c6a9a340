/**
 * Executes commands on keys. The result depends only on the rows, the stored requests and the log entry.
 *
 * A domain that must follow the changes of an entry, whichever operation makes them, declares a *layer*. The layers lie on the rows
 * in the order of the list of domains, and the command runs on the topmost one:
 *
 *   command ─► last layer ─► … ─► first layer ─► watchers ─► rows
 *
 * So a layer also sees the changes that the layers above it make. After the command, the layers finish from the top down.
 * A layer may write rows of its own, reject values (`Rows.checks`), and offer a table to operations (`Rows.tableOf`).
 */

import { assert, must } from "../../base/assert.ts";
import type { LogEntry, Index } from "../../raft/entry.ts";
import {
  batchResultBytesMax,
  type BatchCommand,
  type BatchedResult,
  type BatchResult,
} from "../commands/batch.ts";
import { linkOf, type CommandCodec } from "../commands/command-codec.ts";
import type {
  Command,
  CommandResult,
  OnceCommand,
  PlainCommand,
  PutCommand,
} from "../commands/command.ts";
import { expire } from "./expire.ts";
import { findRequest } from "./joined-results.ts";
import { decodeResult } from "../commands/result-codec.ts";
import { executeOnce, onceResultBytesMax } from "./once.ts";
import type { Rows } from "../rows/rows.ts";
import type { Rules } from "./newest-rules.ts";
import type { RequestStore } from "../port/stored-requests.ts";
import { failureByGuards, transact } from "./transact.ts";
import { resultBytesMax, transactionOf, type FailedResult } from "../commands/transaction.ts";
import { domainTable } from "../../base/domain-tables.ts";
import type { Names, NeedList } from "./declared-needs.ts";
import { isGuarded } from "./log-operation.ts";

export interface Execution {
  readonly command: Command;
  /** The log entry of the command. */
  readonly entry: Pick<LogEntry, "index" | "timeMs">;
  readonly rules: Rules;
  /** The rows below the watchers. Default: the rows of the command. */
  readonly unwatched?: Rows;
}

/** The rows of one entry, above the rows that `DeclaresLayer.layer` was given. Most layers extend `RowsLayer`. */
export interface EntryLayer extends Rows {
  /** Called after the last change of the command. */
  finish(revision: Index): void;
}

/** Null if the entry cannot concern the layer. Every write calls it, so that case must be quick and allocate nothing. */
export type OpenLayer = (rows: Rows, execution: Execution, unwatched: Rows) => EntryLayer | null;

export interface DeclaresLayer {
  readonly layer?: OpenLayer;
}

const layers = domainTable((domains: readonly DeclaresLayer[]) =>
  domains.flatMap(({ layer }) => layer ?? []),
);

/**
 * A whole command that a domain adds to the machine of the keys. It runs on the layers, and may have an idempotency key. Prefer an
 * operation of a transaction, because that can commit together with other operations.
 */
export interface DeclaredCommand<
  Own extends PlainCommand = PlainCommand,
> extends CommandCodec<Own> {
  /** The domain declares the stored form of the result too (`../commands/result-codec.ts`). */
  run(rows: Rows, command: Own, revision: Index): CommandResult;
  /** See `WorkNeeds`. A command has no `keys`, so it must state its names. */
  names(command: Own, names: Names): void;
  others?(command: Own, list: NeedList): void;
  /**
   * The keys of its conditions, and the most bytes that it would have added but has not (`write-effect.ts`).
   * `result` is null if the command was not executed.
   */
  tried(
    command: Own,
    result: CommandResult | null,
  ): { conditionKeys: string[]; skippedBytes: number };
}

export interface DeclaresCommands {
  readonly commands?: readonly DeclaredCommand[];
}

const commands = domainTable(
  (domains: readonly DeclaresCommands[]) =>
    new Map(domains.flatMap((each) => each.commands ?? []).map((each) => [each.op, each])),
);

export const declarationOfCommand = ({ op }: PlainCommand): DeclaredCommand =>
  must(commands().get(op), "a domain declares the command");

/** Runs a command through all layers, on any rows. */
export function execute(rows: Rows, requests: RequestStore, execution: Execution): CommandResult {
  rows.deadlines.countMax = execution.rules.deadlinesMax;
  return executeFrom(0, rows, execution.unwatched ?? rows, requests, execution);
}

/** Opens the layers from position `first` on. An options object would cost an allocation for each write. */
function executeFrom(
  first: number,
  rows: Rows,
  unwatched: Rows,
  requests: RequestStore,
  execution: Execution,
): CommandResult {
  const all = layers();
  for (let at = first; at < all.length; at++) {
    const layer = (all[at] as OpenLayer)(rows, execution, unwatched);
    if (layer === null) continue;
    const result = executeFrom(at + 1, layer, unwatched, requests, execution);
    layer.finish(execution.entry.index);
    return result;
  }
  return executeOn(rows, requests, execution);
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

/** A put can fail under the checks of a layer, and with a time to live if `Rules.deadlinesMax` is finite. */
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
  if ((command.op === "put" || command.op === "delete") && isGuarded(command.key)) {
    const failed = failureByGuards({ rows, rules, conditions: [], operations: [command] });
    if (failed !== null) return failed;
  }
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
    default:
      return declarationOfCommand(command).run(rows, command, revision);
  }
}
