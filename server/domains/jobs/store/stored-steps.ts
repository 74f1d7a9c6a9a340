/** Reads the pages of a job, and their records (`../state/step-pages.ts`). */

import * as v from "valibot";
import {
  stepKinds,
  stepOrders,
  stepProblems,
  type StepRecord,
} from "../../../../client/wire/step-records.ts";
import { transactionOf } from "../../../state/commands/transaction.ts";
import { pagesMax, rangeOfPages, recordIn } from "../state/step-pages.ts";
import { failedOperationIn } from "../../../store/failure-reason.ts";
import type { Failure } from "../../../store/failure.ts";
import { documented, namedObject, natural, optionalField } from "../../../store/field.ts";
import type { Store } from "../../../store/store.ts";
import { contentProperties } from "./job-info.ts";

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

export const stepRecord = namedObject("StepRecord", {
  kind: v.picklist(stepKinds),
  name: v.string(),
  at: documented(
    natural,
    "The position of a signal or a child, or of the first child that a record has added.",
  ),
  storedMs: optionalField(natural, "The wall time at which the record was stored."),
  untilMs: optionalField(natural, "The wall time at which a sleep or a wait ends."),
  ...contentProperties,
  problem: optionalField(v.picklist(stepProblems), "Why a wait or a child has no value."),
  error: optionalField(
    v.string(),
    "The error of a `try` or a `reject`, or the last error of a child that has failed.",
  ),
  count: optionalField(natural, "The number of children that this record has added."),
  total: optionalField(natural, "The number of all children with this name."),
  hash: optionalField(natural, "A hash of the values of all children with this name."),
  link: v.optional(v.string()),
  queue: optionalField(v.string(), "The queue of the children that this record has added."),
  ids: optionalField(v.array(v.string()), "The ids of the children that this record has added."),
  holdMs: optionalField(natural, "How long a replay waits here for the call."),
  nth: v.optional(natural),
  order: v.optional(v.picklist(stepOrders)),
});

/** A program may have written anything to the address of a page. */
const isRecord = (record: StepRecord | null): record is StepRecord => v.is(stepRecord, record);

export const recordsIn = (lines: readonly Uint8Array[]): StepRecord[] =>
  lines.map(recordIn).filter(isRecord);
