/**
 * Gives the rows of an answer the time that they have left now. The state machine counts from its last entry, which may be a
 * minute old, and it knows no time of day.
 *
 * An estimate never gives 0, because the adapters take such a row for missing, and the leader may still keep it.
 */

import type { BatchedResult } from "../../state/commands/batch.ts";
import { isDate, msSince, type Moment } from "../../state/commands/dates.ts";
import type { Row } from "../../state/commands/row.ts";
import type { TransactionOperationResult } from "../../state/commands/transaction.ts";
import type {
  AtomicAnswer,
  GetAnswer,
  GetManyAnswer,
  KeyHistoryAnswer,
  ListAnswer,
  TransactEachAnswer,
  TransactionAnswer,
} from "../../store/store.ts";

const expires = (row: Row | null): row is Row & { readonly expiresMs: number } =>
  row?.expiresMs !== undefined;

const hasExpiring = (result: TransactionOperationResult): boolean =>
  result.op === "range" ? result.rows.some(expires) : "row" in result && expires(result.row);

/** Most rows have no deadline. Their answers are returned as they are, and no clock is read. */
export class TimeLeft {
  readonly #now: () => Moment;

  /** A log time of 0 changes only dated rows. The result of a write has the exact time to live at its entry. */
  constructor(now: () => Moment) {
    this.#now = now;
  }

  readonly inGet = (answer: GetAnswer): GetAnswer =>
    answer.ok && expires(answer.row) ? { ...answer, row: rowAt(answer.row, this.#now()) } : answer;

  readonly inRows = <Answer extends GetManyAnswer | ListAnswer>(answer: Answer): Answer => {
    if (!answer.ok || !answer.rows.some(expires)) return answer;
    const now = this.#now();
    return { ...answer, rows: answer.rows.map((row) => row && rowAt(row, now)) };
  };

  readonly inHistory = (answer: KeyHistoryAnswer): KeyHistoryAnswer => {
    if (!answer.ok) return answer;
    const now = this.#now();
    const versions = answer.versions.map((each) => ({
      ...each,
      row: each.row && rowAt(each.row, now),
    }));
    return { ...answer, versions };
  };

  inAtomic(answer: AtomicAnswer): AtomicAnswer {
    if (!answer.ok || !hasExpiring(answer.result)) return answer;
    return { ...answer, result: resultAt(answer.result, this.#now()) };
  }

  readonly inTransaction = <Answer extends TransactionAnswer | BatchedResult>(
    answer: Answer,
  ): Answer => {
    if (!("results" in answer) || !answer.results.some(hasExpiring)) return answer;
    const now = this.#now();
    return { ...answer, results: answer.results.map((result) => resultAt(result, now)) };
  };

  readonly inEach = (answer: TransactEachAnswer): TransactEachAnswer =>
    answer.ok ? { ok: true, results: answer.results.map(this.inTransaction) } : answer;
}

function resultAt(result: TransactionOperationResult, now: Moment): TransactionOperationResult {
  if (result.op === "range") return { ...result, rows: result.rows.map((row) => rowAt(row, now)) };
  return "row" in result && result.row !== null
    ? { ...result, row: rowAt(result.row, now) }
    : result;
}

export function rowAt(row: Row, now: Moment): Row {
  if (!expires(row)) return row;
  const leftMs = Math.max(1, -msSince(row.expiresMs, now));
  return { ...row, ttlMs: isDate(row.expiresMs) ? leftMs : Math.min(leftMs, row.ttlMs ?? leftMs) };
}
