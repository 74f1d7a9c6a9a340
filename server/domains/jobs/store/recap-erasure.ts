/** Erases recaps. The node finds their sheets, and each entry erases the recaps of one page (`../state/recap-sheets.ts`). */

import { transactionOf } from "../../../state/commands/transaction.ts";
import type { Result } from "../../../store/failure.ts";
import { failedQueue } from "../state/job-rows.ts";
import { erasedSheetsMax, recapsFeature } from "../state/recap-operations.ts";
import { isRecapOf } from "../state/recaps.ts";
import { placeIn, revisionText, sheetIn } from "../state/sheet-codec.ts";
import type { QueueAccess } from "./queue-access.ts";
import { afterSheets, nameOfSheet, sheetsBefore } from "./recap-lookup.ts";

/** Without `id` and `group`, all recaps are erased. */
export interface Erasure {
  readonly id?: string | undefined;
  readonly group?: string | undefined;
  /** The jobs that have ended after this entry keep their recaps. Default: after the call has begun. */
  readonly revision?: number | undefined;
  /** The call stops with `more` after this number of entries. Default: no limit. */
  readonly entriesMax?: number;
}

/** Erases in the queue, and in its queue of failed jobs. A cancellation leaves a recap, so call it after the last one. It may be repeated. */
export async function eraseRecaps(
  access: QueueAccess,
  { id, group, revision, entriesMax = Infinity }: Erasure,
): Promise<Result<{ readonly erased: number; readonly more: boolean }>> {
  const filter = { id: id ?? null, group: group ?? null };
  let [erased, entries] = [0, 0];
  if (!access.node.replica.hasFeature(recapsFeature.feature))
    return { ok: true, erased, more: false };
  for (const queue of [access.queue, failedQueue(access.queue)]) {
    let end = afterSheets(revision === undefined ? "" : revisionText(revision));
    for (let hasMore = true; hasMore;) {
      const listed = await sheetsBefore({ ...access, queue }, end, erasedSheetsMax);
      if (!listed.ok) return listed;
      const names = listed.rows.map(nameOfSheet);
      const sheets = listed.rows
        .filter((row) => sheetIn(row).recaps.some((recap) => isRecapOf(filter, recap)))
        .map(nameOfSheet);
      if (sheets.length === 0) {
        [end, hasMore] = [placeIn(names.at(-1) ?? ""), listed.more];
        continue;
      }
      if (entries++ === entriesMax) return { ok: true, erased, more: true };
      const erasure = transactionOf([], { op: "eraseRecaps", queue, ...filter, sheets });
      const done = await access.store.transact(erasure);
      if (!done.ok) return done;
      erased += done.results[0]?.op === "eraseRecaps" ? done.results[0].erased : 0;
      // The page is read again, because another erasure may have given a sheet another size, and so another name.
      end = afterSheets(placeIn(sheets[0] ?? ""));
    }
  }
  return { ok: true, erased, more: false };
}
