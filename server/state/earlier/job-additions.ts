/**
 * Reads the stored results of requests that added jobs before the feature `job-turns`. A job without options was two puts then.
 * A request that is repeated after an upgrade gets such a result.
 */

import { jobToken, partsOfToken } from "../../domains/jobs/state/job-rows.ts";

/**
 * The tokens of jobs that were added together. They follow from the token of the first job, so the stored result has only
 * that one. The ids of the others end with their position.
 */
export function tokensFrom(first: string, jobs: readonly { readonly delayMs: number }[]): string[] {
  const { dueMs, id } = partsOfToken(first) ?? { dueMs: 0, id: "" };
  const addedMs = dueMs - (jobs[0]?.delayMs ?? 0);
  return jobs.map(({ delayMs }, at) =>
    at === 0 ? first : jobToken(addedMs + delayMs, id + at.toString(16).padStart(2, "0")),
  );
}

/** One result for each operation that a transaction has requested. It leaves out the second put of each job. */
export function oneResultEach<Result>(
  requested: readonly { readonly op: string; readonly options?: unknown }[],
  results: readonly Result[],
): readonly Result[] {
  if (results.length === requested.length) return results;
  const isFirst = requested.flatMap(({ op, options }) =>
    op === "addJob" && options === undefined ? [true, false] : true,
  );
  return results.filter((_, at) => isFirst[at]);
}
