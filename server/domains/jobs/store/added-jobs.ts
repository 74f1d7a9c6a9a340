/** Reads the tokens and ids of new jobs from the result of their transaction. */

import { tokensFrom } from "../../../state/earlier/job-additions.ts";
import { reusedIdIn } from "../state/reused-ids.ts";
import { failedOperationIn } from "../../../store/failure-reason.ts";
import type { AddedAnswer, NewJob } from "./job-port.ts";
import { idOfJob } from "./new-jobs.ts";
import type { TransactionAnswer } from "../../../store/store.ts";
import { tokenInResults } from "./job-moves.ts";

export function addedAnswer(
  queue: string,
  jobs: readonly NewJob[],
  done: TransactionAnswer,
): AddedAnswer {
  if (!done.ok) return failedOperationIn(done)?.cause ?? done;
  // A repeated request gets the results of its first try, which may be from before an upgrade.
  const first = tokenInResults(queue, done.results);
  const results =
    first === null
      ? done.results.filter((result) => result.op === "putJob")
      : tokensFrom(first, jobs).map((token) => ({ token, isAdded: true }));
  const added = results.map(({ token, isAdded }, at) => ({
    token: isAdded ? token : null,
    id: idOfJob(token, jobs[at]?.options),
    uniqueId: jobs[at]?.options?.idUntil && (reusedIdIn(idOfJob(token)) ?? undefined),
  }));
  return { ok: true, jobs: added, revision: done.revision };
}
