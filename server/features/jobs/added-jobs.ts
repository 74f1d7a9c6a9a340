/** Reads the tokens and ids of new jobs from the result of their transaction. */

import { jobToken, partsOfToken } from "../../state/commands/job-rows.ts";
import { failedOperationIn } from "../../store/failure-reason.ts";
import type { AddedAnswer, NewJob } from "../../store/jobs.ts";
import { idOfJob } from "../../store/new-jobs.ts";
import type { TransactionAnswer } from "../../store/store.ts";
import { tokenInResults } from "./job-moves.ts";

export function addedAnswer(
  queue: string,
  jobs: readonly NewJob[],
  done: TransactionAnswer,
): AddedAnswer {
  if (!done.ok) return failedOperationIn(done)?.cause ?? done;
  // A repeated request gets the results of its first try, which may have had the other form.
  const first = tokenInResults(queue, done.results);
  const results =
    first === null
      ? done.results.filter((result) => result.op === "putJob")
      : tokensFrom(first, jobs).map((token) => ({ token, isAdded: true }));
  const added = results.map(({ token, isAdded }, at) => ({
    token: isAdded ? token : null,
    id: idOfJob(token, jobs[at]?.options),
    uniqueId: jobs[at]?.options?.idUntil && idOfJob(token),
  }));
  return { ok: true, jobs: added, revision: done.revision };
}

/**
 * The tokens of jobs that are added together. They follow from the token of the first job, so the stored result of the
 * request needs only that one. The ids of the others end with their position.
 */
export function tokensFrom(first: string, jobs: readonly NewJob[]): string[] {
  const { dueMs, id } = partsOfToken(first) ?? { dueMs: 0, id: "" };
  const addedMs = dueMs - (jobs[0]?.delayMs ?? 0);
  return jobs.map(({ delayMs }, at) =>
    at === 0 ? first : jobToken(addedMs + delayMs, id + at.toString(16).padStart(2, "0")),
  );
}
