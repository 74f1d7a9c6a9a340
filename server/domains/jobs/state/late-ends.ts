/**
 * Reports a child whose handler may return its result after the finish (`client/wire/pending-result.ts`).
 * The worker treats the placeholder as that of any other job.
 *
 *   1. The finish reports nothing. It stores the placeholder, and a *debt*: the row `ID.parent`, which has the last state of the
 *      child, and expires when the result counts as lost.
 *   2. Each renewal of the placeholder extends the debt.
 *   3. When the placeholder is replaced or deleted, the parent gets that result. If the debt goes first, it gets `unstored`.
 */

import { pendingMsIn } from "../../../../client/wire/pending-result.ts";
import type { Index } from "../../../raft/entry.ts";
import { jobParentKey, jobResultKey } from "./job-rows.ts";
import type { Row } from "../../../state/commands/row.ts";
import type { NewRow, Rows } from "../../../state/rows/rows.ts";
import { jobStateIn } from "./job-state.ts";
import { endWithResult, reportToParent, type ChildEnd } from "./step-records.ts";

const keyForm = /^(.+)\/job\/([\w-]{1,64})\.(?:parent|result)$/s;

/** Any program may write a placeholder, and its time must give a valid deadline. */
const pendingMsMax = 365 * 86_400_000;

function pendingMsOf(row: Pick<Row, "contentType"> | null): number | null {
  const ms = pendingMsIn(row?.contentType);
  return ms === null ? null : Math.min(Math.max(0, Math.ceil(ms)), pendingMsMax);
}

interface FinishedChild {
  readonly queue: string;
  readonly id: string;
  readonly state: Uint8Array;
  readonly result: Pick<Row, "value" | "contentType"> | null;
}

/** Step 1. Returns false, and does nothing, unless the result is a placeholder. */
export function deferReport(
  rows: Rows,
  { queue, id, state, result }: FinishedChild,
  revision: Index,
): boolean {
  const ms = pendingMsOf(result);
  if (result === null || ms === null) return false;
  const debt = { key: jobParentKey(queue, id), value: state, contentType: result.contentType };
  rows.put({ ...debt, expiresMs: rows.timeMs + ms }, revision);
  rows.put({ key: jobResultKey(queue, id), ...result }, revision);
  return true;
}

interface Change {
  readonly queue: string;
  readonly id: string;
  /** As it was before the change. */
  readonly debt: Row;
  hasExpired: boolean;
}

/** Does steps 2 and 3 for one entry. */
export class LateEnds {
  readonly #rows: Rows;
  #changes: Map<string, Change> | null = null;

  constructor(rows: Rows) {
    this.#rows = rows;
  }

  /** Call it for a row that is not the state of a job. */
  beforeChange(key: string, why?: "delete" | "expire"): void {
    if (!key.endsWith(".result") && !key.endsWith(".parent")) return;
    const [, queue, id] = keyForm.exec(key) ?? [];
    if (queue === undefined || id === undefined) return;
    const debt = this.#rows.get(jobParentKey(queue, id));
    if (debt === null || pendingMsOf(debt) === null) return;
    const change = this.#changes?.get(debt.key) ?? { queue, id, debt, hasExpired: false };
    change.hasExpired ||= why === "expire";
    (this.#changes ??= new Map()).set(debt.key, change);
  }

  /** Call it after the last change of the command, and before the parents wake. */
  finish(revision: Index): void {
    const rows = this.#rows;
    // The changes below are noted too, and need no upkeep.
    const changes = this.#changes;
    this.#changes = null;
    for (const { queue, id, debt, hasExpired } of changes?.values() ?? []) {
      const { parent, keepResultMs } = jobStateIn(debt.value);
      if (parent === undefined) continue;
      const present = hasExpired ? null : rows.get(debt.key);
      const result = rows.get(jobResultKey(queue, id));
      if (present !== null && result !== null && pendingMsOf(result) !== null) {
        rows.put(extended(present, result, rows.timeMs), revision);
        continue;
      }
      const end: ChildEnd = present === null ? { problem: "unstored" } : endWithResult(result);
      reportToParent(rows, parent, { end, revision });
      rows.remove(debt.key);
      if (!keepResultMs) rows.remove(jobResultKey(queue, id));
    }
  }
}

/** Both content types count from the finish. */
function extended(debt: Row, placeholder: Row, timeMs: number): NewRow {
  const { key, value, expiresMs = timeMs } = debt;
  const addedMs = (pendingMsOf(placeholder) ?? 0) - (pendingMsOf(debt) ?? 0);
  if (addedMs <= 0) return { key, value, contentType: debt.contentType, expiresMs };
  return { key, value, contentType: placeholder.contentType, expiresMs: expiresMs + addedMs };
}
