/**
 * Takes the keys that are past their date out of a page. Like a get, it has them deleted through the log first
 * (`overdue-reads.ts`). So they never return, and a watch or a transaction that builds on the page agrees with it.
 * A key past its time to live stays until the sweep, because a time to live may end late.
 */

import { assert } from "../../base/assert.ts";
import type { Query } from "../../state/commands/command.ts";
import { isDate, isOverdue } from "../../state/commands/dates.ts";
import type { Row } from "../../state/commands/row.ts";
import {
  transactionOf,
  type TransactionOperation,
  type TransactionCommand,
} from "../../state/commands/transaction.ts";
import { needsOfQuery } from "../../state/needs.ts";
import type { Failure } from "../../store/failure.ts";
import type { PageOfRows, ReadOptions } from "../../store/options.ts";
import type { Store } from "../../store/store.ts";
import type { ReplicaReads } from "./replica-reads.ts";

/** Whether the key still exists, and was not created again. */
function lifeQueryOf({ key, createRevision: revision }: Row): Query {
  const isSame = { kind: "createRevision", key, revision, not: false } as const;
  return { type: "transaction", reads: transactionOf([isSame], { op: "revision", key }) };
}

/** The page may become empty. `wallMs` only selects the rows to check. If the time of day is unknown, the leader checks each date. */
export async function withLiveRows<Page extends PageOfRows>(
  page: Page,
  { level, hidesPastDates }: ReadOptions,
  { reads, wallMs }: { readonly reads: ReplicaReads; readonly wallMs: () => number | undefined },
): Promise<Page | Failure> {
  if (hidesPastDates !== true || level === "local") return page;
  const dated = page.rows.filter(({ expiresMs = 0 }) => isDate(expiresMs));
  if (dated.length === 0) return page;
  const now = { timeMs: 0, wallMs: wallMs() ?? Infinity };
  const due = dated.filter(({ expiresMs }) => isOverdue(expiresMs, now));
  if (due.length === 0) return page;
  const checked = await reads.readNow((look) => {
    const gone = new Set<Row | undefined>();
    for (const row of due) {
      const found = look(lifeQueryOf(row));
      if (!found.ok) return found;
      assert(found.answer.type === "transaction", "a transaction has a transaction result");
      const { result } = found.answer;
      if (result.op === "transaction" && !result.succeeded) gone.add(row);
    }
    return { ok: true, gone } as const;
  }, due.map(lifeQueryOf).flatMap(needsOfQuery));
  if (!checked.ok) return checked;
  const isLive = (_: unknown, at: number): boolean => !checked.gone.has(page.rows[at]);
  const places = page.places && { places: page.places.filter(isLive) };
  return { ...page, rows: page.rows.filter(isLive), ...places };
}

const isRange = (operation: TransactionOperation) => operation.op === "range";

export const readsRange = ({ then, otherwise }: TransactionCommand): boolean =>
  then.some(isRange) || otherwise.some(isRange);

/** The state machine reads no clock. So the keys past their date are deleted before a transaction reads its ranges. */
export async function expireInRanges(
  { then, otherwise }: TransactionCommand,
  store: Pick<Store, "list">,
): Promise<Failure | null> {
  const shape = { keysOnly: true, hidesPastDates: true, earlyEnd: "anywhere" } as const;
  for (const { range, limit } of [...then, ...otherwise].filter(isRange)) {
    let after: string | null = null;
    for (let left = limit; left > 0;) {
      const page = await store.list({ ...range, ...shape, after });
      if (!page.ok) return page;
      left = page.more ? left - page.rows.length : 0;
      after = page.last;
    }
  }
  return null;
}
