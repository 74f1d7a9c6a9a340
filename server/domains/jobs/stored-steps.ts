/** Reads the pages of a job (`state/jobs/step-pages.ts`). */

import { transactionOf } from "../../state/commands/transaction.ts";
import { pagesMax, rangeOfPages } from "../../state/jobs/step-pages.ts";
import { failedOperationIn } from "../../store/failure-reason.ts";
import type { Failure } from "../../store/failure.ts";
import type { Store } from "../../store/store.ts";

/** `id` is the id in the keys of the job. */
export async function readPages(
  store: Store,
  queue: string,
  id: string,
): Promise<Uint8Array[] | Failure> {
  const range = { op: "range", range: rangeOfPages(queue, id), limit: pagesMax } as const;
  const read = await store.transact(transactionOf([], range));
  if (!read.ok) return failedOperationIn(read)?.cause ?? read;
  const [pages] = read.results;
  return pages?.op === "range" ? pages.rows.map(({ value }) => value) : [];
}
