/**
 * Renders the answers of the store as text. There is one function for each kind of answer. The other files
 * of this room are:
 *
 * - `reply-forms.ts` chooses between text, table and JSON.
 * - `text.ts` escapes keys and values. Nothing that a client has stored reaches a terminal unescaped.
 * - `table.ts` and `display.ts` fit text into the columns of a terminal.
 *
 * Programs should use JSON (`-o json`, `.mode json`), because these texts may change.
 */

import { counted } from "../../server/store/format/counted.ts";
import type {
  AtomicAnswer,
  CountAnswer,
  DeleteAnswer,
  DeleteRangeAnswer,
  GetAnswer,
  ListAnswer,
  PutAnswer,
  TransactionAnswer,
} from "../../server/store/store.ts";
import type { Failure } from "../../server/store/failure.ts";
import { unreachable } from "../../server/raft/assert.ts";
import type { Row } from "../../server/state/commands/row.ts";
import type { TransactionOperationResult } from "../../server/state/commands/transaction.ts";
import type { WatchEvent } from "../../server/store/watching.ts";
import { shortenedTo } from "./display.ts";
import {
  renderKey,
  renderLine,
  renderListedValue,
  renderValue,
} from "../../server/store/format/terminal-text.ts";

export function renderPut(answer: PutAnswer): string {
  if (!answer.ok) return renderFailure(answer);
  return `${answer.created ? "created" : "replaced"}, revision ${answer.revision}`;
}

export function renderDelete(answer: DeleteAnswer): string {
  if (!answer.ok) return renderFailure(answer);
  return answer.deleted === 1 ? `deleted, revision ${answer.revision}` : "not found";
}

export function renderDeleteRange(answer: DeleteRangeAnswer): string {
  if (!answer.ok) return renderFailure(answer);
  return `deleted ${answer.deleted}, revision ${answer.revision}`;
}

export function renderAtomic(answer: AtomicAnswer): string {
  if (!answer.ok) return renderFailure(answer);
  return renderResult(answer.result);
}

/** The branch that was executed, then one result for each of its operations. */
export function renderTransaction(answer: TransactionAnswer): string {
  if (!answer.ok) return renderFailure(answer);
  const { succeeded, results, revision } = answer;
  const side = succeeded ? "then" : "else";
  return [`${side}, revision ${revision}`, ...results.map(renderResult)].join("\n");
}

function renderResult(result: TransactionOperationResult): string {
  switch (result.op) {
    case "put":
      return "put";
    case "delete":
    case "deleteRange":
      return `deleted ${result.deleted}`;
    case "get":
    case "getdel":
    case "touch":
      return result.row === null ? "not found" : renderValue(result.row.value);
    case "range": {
      const rows = result.rows.map((row) => renderRow(row));
      return [...rows, `(${rows.length}${result.more ? ", incomplete" : ""})`].join("\n");
    }
    case "incr":
    case "max":
    case "min":
      return result.value.toString();
    case "append":
      return renderValue(result.value);
    case "revision":
    case "setValue":
      return String(result.revision);
    case "leaseGrant":
    case "leaseRenew":
    case "leaseRevoke":
    case "join":
    case "leave":
      return result.op;
    default:
      return unreachable(result);
  }
}

const renderRow = (row: Row, shownKey = renderKey): string =>
  `${shownKey(row.key)} = ${renderListedValue(row.value)}`;

export function renderGet(answer: GetAnswer): string {
  if (!answer.ok) return renderFailure(answer);
  return answer.row === null ? "not found" : renderValue(answer.row.value);
}

/** One line for a change; null for an event without a change. */
export function renderEvent(event: WatchEvent): string | null {
  if (event.type === "progress") return null;
  const { type, key, row, revision, before } = event;
  const value = row === null ? "" : ` = ${renderListedValue(row.value)}`;
  const was = before === null ? "" : ` (was ${renderListedValue(before.value)})`;
  return `${revision} ${type} ${renderKey(key)}${value}${was}`;
}

/** The minimum width of a key in a listing, even on a narrow terminal. */
const keyColumnsMin = 20;

export interface ListForm {
  /** The width of the terminal. A key takes at most half of it. Null prints keys in full. */
  readonly columns: number | null;
  readonly keysOnly?: boolean;
  /** The output is for a program: a prefix has no mark after it. */
  readonly isData?: boolean;
}

/** One line for each prefix, then one for each row. Null if there are none. */
export function renderList(
  { rows, prefixes }: Listed,
  { columns, keysOnly = false, isData = false }: ListForm,
): string | null {
  const keyColumns = columns === null ? null : Math.max(keyColumnsMin, Math.floor(columns / 2));
  const shownKey = (key: string): string => {
    const text = renderKey(key);
    return keyColumns === null ? text : shortenedTo(text, keyColumns);
  };
  const lines = [
    ...prefixes.map((prefix) => shownKey(prefix) + (isData ? "" : " …")),
    ...rows.map((row) => (keysOnly ? shownKey(row.key) : renderRow(row, shownKey))),
  ];
  return lines.length === 0 ? null : lines.join("\n");
}

type Listed = Pick<Extract<ListAnswer, { readonly ok: true }>, "rows" | "prefixes">;

/** The number of listed keys, and the flag that continues an incomplete listing. */
export function renderCounts(listed: {
  readonly rows: number;
  readonly prefixes: number;
  /** The last key or prefix that was listed; null if the listing is complete. */
  readonly after: string | null;
}): string {
  const { rows, prefixes, after } = listed;
  const also = prefixes === 0 ? "" : `, ${counted(prefixes, "prefix", "prefixes")}`;
  const more = after === null ? "" : `; continue with --after ${renderKey(after)}`;
  return `(${counted(rows, "key", "keys")}${also}${more})`;
}

export function renderCount(answer: CountAnswer): string {
  return answer.ok ? String(answer.count) : renderFailure(answer);
}

/** The subject of the failed request. It decides the advice for an unknown outcome. */
export type FailureOf = "key" | "cluster" | "session";

/** One line: `error: what failed, and what to do; the outcome`. */
export function renderFailure(failure: Failure, of: FailureOf = "key"): string {
  const detail = renderLine(failure.detail).replace(/\.$/, "");
  return `error: ${detail}${renderOutcome(failure, of)}`;
}

const unknownOutcomes: Readonly<Record<FailureOf, string>> = {
  key: "; the write may have happened",
  cluster: "; it may have happened: check with member list or status",
  session: "; it may have happened",
};

function renderOutcome(failure: Failure, of: FailureOf): string {
  switch (failure.outcome) {
    case "not_applied":
      // The detail of this failure describes the outcome itself.
      if (failure.code === "idempotency_mismatch") return "";
      return of === "key" ? "; nothing was written" : "; nothing was changed";
    case "unknown":
      return unknownOutcomes[of];
    case undefined:
      return "";
    default:
      return failure.outcome satisfies never;
  }
}
