/** Shows parts at a revision, and jobs in a listing at a revision, which is how an export reads its later pages (`../state/job-history.ts`). */

import { PastUnknown, type PastView } from "../../../replica/requests/past-reads.ts";
import { badRequest, shownValue, type Failure } from "../../../store/failure.ts";
import { areJobsKnownAt } from "../state/job-history.ts";
import { JobListing } from "../state/job-listing.ts";
import { listsJobs } from "../state/job-reads.ts";
import { hasOrphans } from "../state/orphans.ts";
import { PartReader } from "../state/queue-parts.ts";

export const pastJobs: PastView = (stored, query, { newest, revision }) => {
  if ("onlyKeys" in query && query.onlyKeys === true) return stored;
  const past = new PartReader(stored);
  if (!listsJobs(query)) return past;
  return new JobListing(past, (queue) => {
    // Any queue may have descendants of the jobs that such a row names.
    if (hasOrphans(past)) throw new PastUnknown(stillCancelling(revision));
    if (!areJobsKnownAt(newest, queue, revision))
      throw new PastUnknown(unknownJobs(queue, revision));
  });
};

const stillCancelling = (revision: number): Failure =>
  badRequest(
    `at revision ${revision} the nodes were still cancelling the descendants of a job, and an import would run them; ` +
      "wait a moment; export again from the start",
    "jobs",
  );

const unknownJobs = (queue: string, revision: number): Failure =>
  badRequest(
    `the jobs of the queue ${shownValue(queue)} have changed since revision ${revision}, and the history does not have them; ` +
      "this export cannot continue; export again from the start, with kv 2.0 or later",
    "jobs",
  );
