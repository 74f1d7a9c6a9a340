/**
 * Finds a schedule that a wrong wall clock has moved far into the future. Such a schedule would add no job until that time.
 *
 * Each move of a schedule stores a *stamp* with both clocks of its node. A stamp from the future shows that one of two wall
 * clocks is wrong. The other node then waits until the occurrence is overdue by the clock of the log, which is never fast. So
 * two nodes that disagree move a schedule at most once in each period.
 */

import * as v from "valibot";
import { decodeJson } from "../../base/json.ts";
import { jobOfKey, scheduleLane, type JobClocks } from "../../state/commands/job-rows.ts";
import type { Row } from "../../state/commands/row.ts";
import { natural, type ValueOf } from "../../store/field.ts";

/** `lastMs` is the last occurrence that has become a job. */
export const stampField = v.object({
  wallMs: natural,
  logMs: natural,
  lastMs: v.optional(natural),
});
export type Stamp = ValueOf<typeof stampField>;

const stamped = v.object({ stamp: stampField });

/** A smaller error only delays the next occurrence. */
const clockErrorMsMax = 3_600_000;
/** The node with the other clock has this time to add the occurrence itself. */
const graceMs = 5_000;

/** The clock of the log is never ahead of the true time, so it corrects a wall clock that is behind. */
const nowOf = ({ wallMs, logMs }: JobClocks): number => Math.max(wallMs, logMs);

/** The log time from which this node corrects the schedule in the row. Infinity for all other rows. */
export function correctionMsOf(
  { key, value }: Pick<Row, "key" | "value">,
  clocks: JobClocks,
): number {
  const job = jobOfKey(key);
  const read = job?.lane === scheduleLane ? v.safeParse(stamped, decodeJson(value)) : null;
  if (job === null || read?.success !== true) return Infinity;
  const { wallMs, logMs } = read.output.stamp;
  return wallMs > nowOf(clocks) + clockErrorMsMax
    ? logMs + (job.dueMs - wallMs) + graceMs
    : Infinity;
}

/** The occurrence that the node of the stamp would have chosen with a right clock. `after` is the calendar. */
export function correctedOccurrence(
  { logMs, lastMs }: Stamp,
  clocks: JobClocks,
  after: (wallMs: number) => number | null,
): number | null {
  const nextMs = after(nowOf(clocks) - Math.max(0, clocks.logMs - logMs));
  return nextMs !== null && nextMs === lastMs ? after(nextMs) : nextMs;
}
