/** Sends a question to the store, and prepares the answer for every output format. */

import type {
  AtomicAnswer,
  DeleteRangeAnswer,
  GetAnswer,
  ListAnswer,
  TransactionAnswer,
} from "../../server/store/store.ts";
import type {
  AtomicOperation,
  DeleteRowsOptions,
  ReadOptions,
  RowSelection,
  WriteOptions,
} from "../../server/store/options.ts";
import type { Failure } from "../../server/store/failure.ts";
import { deleteInSteps } from "../../server/store/delete-steps.ts";
import type { CommandStore } from "../../server/store/command-store.ts";
import { getChanged, type Wait } from "../../server/store/long-poll.ts";
import { keyJson, rowJson, valueJson } from "../../server/store/format/json-row.ts";
import { assert, unreachable } from "../../server/raft/assert.ts";
import type { Row } from "../../server/state/commands/row.ts";
import { resultJson } from "../../server/store/format/transaction-json.ts";
import {
  renderAtomic,
  renderCount,
  renderDelete,
  renderDeleteRange,
  renderGet,
  renderCounts,
  renderList,
  renderPut,
  renderTransaction,
} from "../render/answers.ts";
import type { Question } from "../parse/question.ts";
import { renderKey, renderListedValue } from "../../server/store/format/terminal-text.ts";
import { renderTime } from "../../server/store/format/time-text.ts";
import { nothing, reply, type ReplyForms } from "../../server/store/format/reply-forms.ts";
import type { Table } from "../../server/store/format/reply-forms.ts";

type Good<T extends { readonly ok: boolean }> = Extract<T, { readonly ok: true }>;

/** Returns the answer of the store. Aborting `signal` ends the wait. */
export async function ask(
  store: CommandStore,
  question: Question,
  signal?: AbortSignal,
): Promise<ReplyForms | Failure> {
  const until = signal === undefined ? {} : { signal };
  switch (question.name) {
    case "put": {
      const { key, value, options } = question;
      const answer = await store.put(key, value, { ...options, ...until });
      if (!answer.ok) return withCondition(answer, options);
      const { created, revision } = answer;
      return reply(() => renderPut(answer), { key, created, revision });
    }
    case "get": {
      const { key, wait } = question;
      const options = { ...question.options, ...until };
      if (wait !== undefined) return askWaiting(store, key, { wait, options });
      const answer = await store.get(key, options);
      return answer.ok ? getReply(key, answer) : answer;
    }
    case "del": {
      const { key, options } = question;
      const answer = await store.delete(key, { ...options, ...until });
      if (!answer.ok) return withCondition(answer, options);
      const { deleted, revision } = answer;
      if (deleted === 0) return notFound(key);
      return reply(() => renderDelete(answer), { key, deleted, revision });
    }
    case "list": {
      const answer = await store.list({ ...question.options, ...until });
      return answer.ok ? listReply(question.options, answer) : answer;
    }
    case "count": {
      const answer = await store.count({ ...question.options, ...until });
      if (!answer.ok) return answer;
      const { count, revision } = answer;
      return reply(() => renderCount(answer), { count, revision });
    }
    case "delrange": {
      const { selection, options } = question;
      const answer = await deleteAll(store, selection, { ...options, ...until });
      if (!answer.ok) return answer;
      const { deleted, revision } = answer;
      return reply(() => renderDeleteRange(answer), { deleted, revision });
    }
    case "atomic": {
      const { operation, options } = question;
      const answer = await store.atomic(operation, { ...options, ...until });
      return answer.ok ? atomicReply(operation, answer) : answer;
    }
    case "txn": {
      const answer = await store.transact(question.transaction, { ...question.options, ...until });
      return answer.ok ? transactionReply(answer) : answer;
    }
    case "declared":
      assert(question.command.run !== undefined, "a command has `run` or `follow`");
      return question.command.run(store, question.values, signal);
    default:
      return unreachable(question);
  }
}

/**
 * Deletes the keys in one transaction or, if there are too many for it, in several. A `limit` is that of one transaction, and an idempotency key belongs to one request.
 */
async function deleteAll(
  store: CommandStore,
  selection: RowSelection,
  options: DeleteRowsOptions,
): Promise<DeleteRangeAnswer> {
  const whole = await store.deleteRange(selection, options);
  const isOne = options.limit !== undefined || options.idempotencyKey !== undefined;
  if (whole.ok || whole.code !== "too_large" || isOne) return whole;
  const { answer, before } = await deleteInSteps(store, selection, options);
  if (answer.ok || before === 0) return answer;
  const { outcome: _, detail, ...failure } = answer;
  return { ...failure, detail: `${detail}; ${before} keys were deleted before` };
}

const notFound = (key: string): ReplyForms => nothing("not found", { key, found: false });

/** Names the flag whose condition did not hold, and the revision of the key. */
function withCondition(failure: Failure, { ifMatch, ifNoneMatch }: WriteOptions): Failure {
  if (failure.code !== "condition_failed") return failure;
  const { revision } = failure;
  const matches = ifMatch === "*" ? revision !== undefined : revision === ifMatch;
  const isMatchAsked = ifMatch !== undefined && !matches;
  const [flag, given] = isMatchAsked ? ["--if-match", ifMatch] : ["--if-none-match", ifNoneMatch];
  const is = revision === undefined ? "the key does not exist" : `the key has revision ${revision}`;
  return { ...failure, detail: `${flag} ${[given].flat().join()} does not hold: ${is}` };
}

async function askWaiting(
  store: CommandStore,
  key: string,
  { wait, options }: { readonly wait: Wait; readonly options: ReadOptions },
): Promise<ReplyForms | Failure> {
  const over = AbortSignal.timeout(wait.ms);
  const { after } = wait;
  const before = after === undefined ? await store.get(key, options) : null;
  if (before !== null && !before.ok) return before;
  const found = await getChanged(store, key, { wait, options });
  const unchanged = nothing("unchanged", { key, changed: false });
  if (found.kind === "unchanged") return unchanged;
  if (found.answer.ok) return getReply(key, found.answer);
  if (!over.aborted) return found.answer;
  // The watch did not start in time. The current value shows whether the key has changed.
  const now = await store.get(key, options);
  if (!now.ok) return now;
  const revision = now.row?.revision ?? 0;
  // It is not known whether the key existed at `after`. A key that is missing now counts as changed.
  const isNew =
    before === null
      ? now.row === null || revision > (after ?? 0)
      : revision !== (before.row?.revision ?? 0);
  return isNew ? getReply(key, now) : unchanged;
}

function getReply(key: string, answer: Good<GetAnswer>): ReplyForms {
  const { row } = answer;
  if (row === null) return notFound(key);
  const { ttlMs } = row;
  // A program that reads the output would take the time for a part of the value.
  const expiry = ttlMs === undefined ? "" : `\n(expires in ${renderTime(ttlMs)})`;
  const text: ReplyForms["text"] = (columns) =>
    renderGet(answer) + (columns === null ? "" : expiry);
  return reply(text, rowJson(row), {
    table: () => tableOf([row]),
    bytes: row.value,
  });
}

function listReply(
  { keysOnly = false, delimiter }: { readonly keysOnly?: boolean; readonly delimiter?: string },
  answer: Good<ListAnswer>,
): ReplyForms {
  const { rows, prefixes, more, last, revision } = answer;
  const json = {
    rows: rows.map(keysOnly ? keyJson : rowJson),
    ...(delimiter === undefined ? {} : { prefixes }),
    more,
    // The value for `--after` of the next command.
    ...(more && last !== null ? { after: last } : {}),
    revision,
  };
  const shown = { rows: rows.length, prefixes: prefixes.length, after: more ? last : null };
  return reply((columns) => renderList(answer, { columns, keysOnly }), json, {
    table: () => tableOf(rows, { keysOnly, prefixes }),
    remark: renderCounts(shown),
  });
}

export function tableOf(
  rows: readonly Row[],
  {
    keysOnly = false,
    prefixes = [],
    hasTimes = false,
  }: {
    readonly keysOnly?: boolean;
    readonly prefixes?: readonly string[];
    /** Adds a column for times to live even if no row has one. */
    readonly hasTimes?: boolean;
  } = {},
): Table {
  const isAnyLeaving = hasTimes || rows.some(({ ttlMs }) => ttlMs !== undefined);
  const header = [
    "key",
    ...(keysOnly ? [] : ["value"]),
    "revision",
    ...(isAnyLeaving ? ["expires in"] : []),
  ];
  const cells = rows.map(({ key, value, revision, ttlMs }) => [
    renderKey(key),
    ...(keysOnly ? [] : [renderListedValue(value)]),
    String(revision),
    ...(ttlMs === undefined ? [] : [renderTime(ttlMs)]),
  ]);
  return { header, rows: [...prefixes.map((prefix) => [renderKey(prefix)]), ...cells] };
}

function atomicReply(operation: AtomicOperation, answer: Good<AtomicAnswer>): ReplyForms {
  const { key } = operation;
  const { result, revision } = answer;
  if (operation.op === "touch" && result.op === "touch") {
    if (result.row === null) return notFound(key);
    const { ttlMs } = operation;
    return reply(() => `expires in ${renderTime(ttlMs)}`, {
      key,
      revision: result.row.revision,
      ttlMs,
    });
  }
  if (result.op === "getdel") {
    const { row } = result;
    if (row === null) return notFound(key);
    const contentType = row.contentType ?? undefined;
    const json = { key, ...valueJson(row.value), contentType, deleted: 1, revision };
    return reply(() => renderAtomic(answer), json, {
      table: () => tableOf([row]),
      bytes: row.value,
    });
  }
  const json = { key, ...(resultJson(result) as object), revision };
  return reply(() => renderAtomic(answer), json);
}

function transactionReply(answer: Good<TransactionAnswer>): ReplyForms {
  const { succeeded, results, revision } = answer;
  const json = { succeeded, results: results.map(resultJson), revision };
  // A script can branch on the exit code, as for a missing key.
  return reply(() => renderTransaction(answer), json, { isNo: !succeeded });
}
