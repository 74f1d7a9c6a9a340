/**
 * Finds the place of a signal. Only a worker knows the schema of a wait, and may reject a signal long after it has come. So until
 * the wait is over, the pages also keep the later signals of a name, in the places `at` 1, 2 and so on.
 */

import { stepsBytesMax, type StepRecord } from "../../../../client/wire/step-records.ts";
import type { Index } from "../../../raft/entry.ts";
import type { Rows } from "../../../state/rows/rows.ts";
import { lineOf, type StepPages } from "./step-pages.ts";

/** The `at` of a signal that takes the next place. It needs the feature `release-3`. With 0, a later signal is dropped. */
export const nextPlace = 1_000_000;

/**
 * `first`: the worker has rejected all earlier signals. `kept`: it is stored behind a signal that may count. `full`: it does
 * not fit among the records. `crowded`: the job keeps no more later signals. `dropped`: it never counts.
 */
export type SignalFate = "first" | "kept" | "full" | "crowded" | "dropped";

/** A sender that repeats its signals must not use up the space of the steps. The last signal that is kept may exceed it. */
export const laterSignalBytesMax = 32 << 10;

export function addSignal(
  rows: Rows,
  { pages, signal }: { readonly pages: StepPages; readonly signal: StepRecord },
  revision: Index,
): SignalFate {
  const { name, value, storedMs = 0 } = signal;
  const firstOf = (kind: StepRecord["kind"]) => pages.inPlaceOf(lineOf({ kind, name, at: 0 }));
  const [wait, isLater] = [firstOf("wait"), firstOf("signal") !== null];
  // Only a worker stores the timeout, and none may be running.
  if ((wait?.untilMs ?? Infinity) <= storedMs) return "dropped";
  // A wait from before 2.0.0 has no record of its end.
  if (isLater && (firstOf("end") !== null || (wait !== null && wait.holdMs === undefined)))
    return "dropped";
  const records = isLater ? pages.records : [];
  const own = records.filter((each) => each.kind === "signal" && each.name === name);
  const rejections = records.filter((each) => each.kind === "reject" && each.name === name);
  const open = own.slice(rejections.length);
  if (open.some((each) => each.problem !== undefined || each.value === value)) return "dropped";
  const line = lineOf({ ...signal, at: own.length });
  if (pages.bytes + line.length > stepsBytesMax) return "full";
  const later = records.filter(({ kind, at }) => kind === "signal" && at > 0);
  const laterBytes = later.reduce((sum, each) => sum + lineOf(each).length, 0);
  if (open.length > 0 && laterBytes >= laterSignalBytesMax) return "crowded";
  pages.append(rows, line, revision);
  return open.length === 0 ? "first" : "kept";
}
