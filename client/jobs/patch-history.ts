/**
 * Reads from the records of a job whether it has passed the point of a `job.patched`, and whether other code has stored its
 * calls. It does no I/O.
 *
 * The first `patch` record of a name has the answer. If that is true, a further record notes each change between code with the
 * call (the value `true`) and code without it (no value).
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
  return records.filter(
    (record, at) =>
      !made.has(callOfRecord(record)) &&
      (at > last || isOpen(record) || (isLate && (record.holdMs ?? 0) > 0)),
  );
}

/** A patch that is true, and whose call only one of two runs makes: this run, and the run that has continued the job last. */
export interface Turnover {
  readonly name: string;
  /** The `at` of its next record. */
  readonly at: number;
  /** Whether this run has made the call. */
  readonly isMade: boolean;
  /** The records that code of the other kind has stored since the patch, and whose calls this run has not made. */
  readonly foreign: readonly StepRecord[];
}

/** Null if this run may begin a new call. */
export function turnoverOf(
  history: StepHistory,
  run: { readonly made: ReadonlySet<string>; readonly progress: () => Progress },
): Turnover | null {
  for (const [name, own] of history.patches) {
    if (own[0]?.value !== "true") continue;
    const isMade = run.made.has(callOfPatch(name));
    if (isMade === (own.at(-1)?.value === "true")) continue;
    const ahead = new Set(recordsAhead(history, run.progress()));
    const foreign: StepRecord[] = [];
    /** Null before the patch. */
    let hadCall: boolean | null = null;
    let isReached = true;
    for (const record of history.all().filter(isOfCall)) {
      if (record.kind === "patch") {
        if (record.name === name) hadCall = record.value === "true";
      } else if (hadCall === null) isReached &&= isMade || !ahead.has(record);
      else if (hadCall !== isMade && record.kind !== "begin" && !run.made.has(record.name))
        foreign.push(record);
    }
    if (isReached) return { name, at: own.length, isMade, foreign };
  }
  return null;
}
