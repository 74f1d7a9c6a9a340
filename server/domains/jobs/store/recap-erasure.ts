/** Erases recaps. The node finds their sheets, and each entry erases the recaps of one page (`../state/recap-sheets.ts`). */

import { transactionOf } from "../../../state/commands/transaction.ts";
import type { Result } from "../../../store/failure.ts";
import { erasedLineagesMax } from "../state/group-operations.ts";
import { failedQueue } from "../state/job-rows.ts";
import { jobStateIn } from "../state/job-state.ts";
import { erasedSheetsMax, recapsFeature } from "../state/recap-operations.ts";
import { isRecapOf, lineageIn, type Recap } from "../state/recaps.ts";
import { placeIn, revisionText, sheetIn } from "../state/sheet-codec.ts";
import type { QueueAccess } from "./queue-access.ts";
import { afterSheets, nameOfSheet, sheetsBefore } from "./recap-lookup.ts";

/** Without `id`, `group` and `lineages`, all recaps are erased. */
export interface Erasure {
  readonly id?: string | undefined;
  readonly group?: string | undefined;
  /** In place of `id` and `group`. The result does not count these recaps. */
  readonly lineages?: ReadonlySet<string>;
  /** The jobs that have ended after this entry keep their recaps. Default: after the call has begun. */
  readonly revision?: number | undefined;
  /** The call stops with `more` after this number of entries. Default: no limit. */
  readonly entriesMax?: number;
}

/** Erases in the queue, and in its queue of failed jobs. A cancellation leaves a recap, so call it after the last one. It may be repeated. */
export async function eraseRecaps(
  access: QueueAccess,
  { id, group, lineages, revision, entriesMax = Infinity }: Erasure,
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
      const found = new Set<string>();
      const matches = (recap: Recap): boolean => {
        if (lineages === undefined) return isRecapOf(filter, recap);
        const lineage = lineageIn(jobStateIn(recap.state));
        if (lineages.has(lineage) && found.size < erasedLineagesMax) found.add(lineage);
        return lineages.has(lineage);
      };
      const sheets = listed.rows
        .filter((row) => sheetIn(row).recaps.map(matches).includes(true))
        .map(nameOfSheet);
      if (sheets.length === 0) {
        [end, hasMore] = [placeIn(names.at(-1) ?? ""), listed.more];
        continue;
      }
      if (entries++ === entriesMax) return { ok: true, erased, more: true };
      const erasure = transactionOf(
        [],
        lineages === undefined
          ? { op: "eraseRecaps", queue, ...filter, sheets }
          : { op: "eraseChildRecaps", queue, lineages: [...found], sheets },
      );
      const done = await access.store.transact(erasure);
      if (!done.ok) return done;
      erased += done.results[0]?.op === "eraseRecaps" ? done.results[0].erased : 0;
      // The page is read again, because another erasure may have given a sheet another size, and so another name.
      end = afterSheets(placeIn(sheets[0] ?? ""));
    }
  }
  return { ok: true, erased, more: false };
}
