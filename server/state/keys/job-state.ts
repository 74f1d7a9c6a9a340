/**
 * Reads and changes the state of a job. Its row is an ordinary key, so a program may have written anything there.
 *
 * The state machine uses `jobStateIn`, `takenState` and `isUsedUp` (`next-jobs.ts`). So another result of one of them needs
 * a new feature.
 */

import { partsOfToken, tokenOfDueKey, type JobState } from "../commands/job-rows.ts";
import type { Row } from "../commands/row.ts";
import { decodeJson, isCount } from "../../base/json.ts";

const isKey = (value: unknown): value is string =>
  typeof value === "string" && value !== "" && value.isWellFormed() && !value.includes("\0");

const listOf = <T>(
  value: unknown,
  isItem: (item: unknown) => item is T,
): readonly T[] | undefined => (Array.isArray(value) && value.every(isItem) ? value : undefined);

/** Fields that are missing or invalid are left out. */
export function jobStateIn(bytes: Uint8Array): JobState {
  const json = decodeJson(bytes);
  if (typeof json !== "object" || json === null) return { attempt: 0 };
  const fields = json as Readonly<Record<string, unknown>>;
  const retryMs = listOf(fields["retryMs"], isCount);
  const keysIfFailed = listOf(fields["keysIfFailed"], isKey);
  return {
    attempt: isCount(fields["attempt"]) ? fields["attempt"] : 0,
    ...(fields["isTaken"] === true ? { isTaken: true } : {}),
    ...(retryMs === undefined ? {} : { retryMs }),
    ...(keysIfFailed === undefined ? {} : { keysIfFailed }),
  };
}

/** The state of a job that a taker gets. */
export const takenState = (state: JobState): JobState => ({
  ...state,
  attempt: state.attempt + 1,
  isTaken: true,
});

/** The state of a job that its taker has tried and gives back. */
export const triedState = (state: JobState): JobState => ({ ...state, isTaken: undefined });

/** The state of a job before it was taken. */
export const untriedState = (state: JobState): JobState => ({
  ...triedState(state),
  attempt: Math.max(0, state.attempt - 1),
});

/** Whether the job has failed for good if its taker does not finish it. */
export const isUsedUp = ({ attempt, retryMs }: JobState): boolean =>
  retryMs !== undefined && attempt > retryMs.length;

/**
 * Whether a due job may be killing its takers: its lease has run out, and that was not its first try, or only one try is left. After a
 * first try, the usual cause is a lost machine, whose jobs must not slow down the other workers.
 */
export const isSuspect = (state: JobState): boolean =>
  state.isTaken === true && (state.attempt > 1 || isUsedUp(takenState(state)));

/** Infinity for keys that are not those of jobs. */
export const dueMsOf = (queue: string, key: string): number =>
  partsOfToken(tokenOfDueKey(queue, key))?.dueMs ?? Infinity;

/** The listed jobs that a taker may choose: they are due, and no other taker of this node is claiming them. */
export const freeJobs = (
  queue: string,
  rows: readonly Row[],
  { nowMs, claiming }: { readonly nowMs: number; readonly claiming: ReadonlySet<string> },
): Row[] => rows.filter(({ key }) => !claiming.has(key) && dueMsOf(queue, key) <= nowMs);
