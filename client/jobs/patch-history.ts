/**
 * Reads from the records of a job whether it has passed the point of a `job.patched`, and whether it needs code with that call.
 * It does no I/O.
 *
 * The first `patch` record of a name has the answer. A second record says that `job.retirePatch` has run.
 */

import { shardHash } from "../wire/shard-key.ts";
import type { StepRecord } from "../wire/step-records.ts";
import type { StepHistory } from "./step-history.ts";

/** The name of a patch among the calls, because a step may have the name of a patch. */
export const callOfPatch = (name: string): string => `kv: the patch ${shardHash(name)}`;

export const callOfRecord = ({ kind, name }: StepRecord): string =>
  kind === "patch" ? callOfPatch(name) : name;

/** Whether the record shows that the handler itself has made a call. */
function isOfCall({ kind, problem, order }: StepRecord): boolean {
  if (order === "none" || (kind === "signal" && problem === undefined)) return false;
  return kind !== "child" && kind !== "skip" && kind !== "reopen";
}

/** How far the handler of this run has got. */
export interface Progress {
  readonly made: ReadonlySet<string>;
  /** The calls that have ended, and that an earlier run has made too. */
  readonly replayed: ReadonlySet<string>;
}

/** The calls with one of the first `count` records, if they have ended in this run. */
export function replayedCalls(
  history: StepHistory,
  count: number,
  hasEnded: (name: string) => boolean,
): Set<string> {
  const earlier = history.all().slice(0, count).filter(isOfCall);
  return new Set(earlier.map(callOfRecord).filter(hasEnded));
}

/**
 * The records of the calls that the handler has yet to reach. New code has removed the other calls that it has not made: they
 * have ended before a call that it has replayed. A handler that is `isLate` may still make such a call, if a replay waits for it.
 */
export function recordsAhead(
  history: StepHistory,
  { made, replayed }: Progress,
  isLate = false,
): StepRecord[] {
  const records = history.all().filter(isOfCall);
  const last = records.findLastIndex(({ kind, name }) => kind !== "patch" && replayed.has(name));
  const isOpen = ({ kind, name, holdMs }: StepRecord): boolean =>
    kind !== "patch" && kind !== "begin" && holdMs !== undefined && !history.endOf(name);
  const isHeld = ({ kind, holdMs = 0 }: StepRecord): boolean => kind !== "patch" && holdMs > 0;
  return records.filter(
    (record, at) =>
      !made.has(callOfRecord(record)) &&
      (at > last || isOpen(record) || (isLate && isHeld(record))),
  );
}

/** The pause of a job that code without its patch gives back. */
export const otherCodeDelay = "2s";

/**
 * The record of a patch that is true and not retired, if this run must make its call before it begins the call `next`.
 * Without `next`, the run is about to finish or fail the job.
 *
 * Only a call with a record before the patch may begin. Any other call may be the old path, even if the run has yet to make
 * earlier calls, because the deployment of the patch may have inserted those calls.
 */
export function missingPatch(
  history: StepHistory,
  made: ReadonlySet<string>,
  next?: string,
): StepRecord | undefined {
  for (const [name, [patch, retirement]] of history.patches) {
    if (patch?.value !== "true" || retirement || made.has(callOfPatch(name))) continue;
    if (hasLostCause(history, patch)) continue;
    const records = history.all();
    const before = records.slice(0, records.indexOf(patch));
    if (!before.some((each) => each.kind !== "patch" && each.name === next && isOfCall(each)))
      return patch;
  }
  return undefined;
}

/** Whether a step had failed for good before the patch, and has been retried since. The question may be in its `catch`. */
function hasLostCause(history: StepHistory, patch: StepRecord): boolean {
  const records = history.all();
  const at = records.indexOf(patch);
  const isRetried = (name: string): boolean =>
    history.endOf(name)?.record.kind !== "try" &&
    records.slice(at).some((each) => each.kind === "reopen" && each.name === name);
  return records
    .slice(0, at)
    .some(({ kind, name, untilMs }) => kind === "try" && untilMs === undefined && isRetried(name));
}
