/** Answers queries from the rows. Nothing changes, and there is no log entry. */

import { duePrefixOf, mayBeOfJob, partsOfToken } from "../domains/jobs/state/job-rows.ts";
import type { KeyRange } from "./commands/key-range.ts";
import { JobListing } from "../domains/jobs/state/job-listing.ts";
import { isMigrating } from "../domains/jobs/state/job-migration.ts";
import { JobView } from "../domains/jobs/state/job-view.ts";
import type { CountQuery, CountResult, Query, QueryResult } from "./commands/command.ts";
import { resultBytesMax } from "./commands/transaction.ts";
import type { Index } from "../raft/entry.ts";
import { count, list } from "./keys/listing.ts";
import { rowsShownBy } from "./rows/past-dates.ts";
import { Overlay, type ReadTimer, type Rows } from "./rows/rows.ts";
import { transact } from "./keys/transact.ts";
import { newestRules } from "./keys/newest-rules.ts";
import { seriesNamesIn } from "../domains/series/state/series-names.ts";
import { lookUpSeries } from "../domains/series/state/series-reading.ts";
import { IndexView, readsIndex } from "../domains/indexes/state/index-view.ts";

export const listsJobs = (query: Query): boolean =>
  query.type === "list" && query.withJobs === true;

/** Whether the query may read the key form of a job. */
export function readsJobs(query: Query): boolean {
  if (listsJobs(query)) return true;
  if (query.type === "list" || query.type === "count") return duePrefixOf(query.range) !== null;
  return query.type === "get" ? mayBeOfJob(query.key) : query.type === "transaction";
}

/** Adds the jobs in the part of the range that `counted` covers. */
function withJobs(counted: CountResult, rows: Rows, { start, end }: KeyRange): CountResult {
  if (duePrefixOf({ start, end }) === null) return counted;
  const jobs = new JobView(rows).countJobs({ start, end: counted.rest?.start ?? end });
  return { ...counted, count: counted.count + jobs };
}

/** Counts the jobs that are still stored as keys. It reads no values, so it also counts a plain key whose name ends in a token. */
function countKeyedJobs(rows: Rows, query: CountQuery): CountResult {
  if (!isMigrating(rows)) return { type: "count", count: 0, rest: null };
  const tokenAt = duePrefixOf(query.range)?.length;
  return count(rows, query, (key) => partsOfToken(key.slice(tokenAt)) !== null);
}

/** `revision` is that of the rows. */
export function answerQuery(
  stored: Rows,
  query: Query,
  revision: Index,
  timer?: ReadTimer,
): QueryResult {
  const hasView =
    query.type === "count" ? query.withJobs === true : readsJobs(query) && !listsJobs(query);
  const jobs = hasView ? new JobView(stored) : stored;
  const state = readsIndex(query) ? new IndexView(stored) : jobs;
  const shown = rowsShownBy(query, listsJobs(query) ? new JobListing(stored) : state);
  const reader = timer?.timed(shown) ?? shown;
  // An empty overlay has the other parts of `Rows`, which a transaction needs.
  const rows = reader === state ? state : Object.assign(new Overlay(state), reader);
  switch (query.type) {
    case "get":
      return { type: "get", row: rows.get(query.key) };
    case "list":
      return list(rows, query);
    case "count":
      if (query.onlyJobs === true)
        return withJobs(countKeyedJobs(rows, query), stored, query.range);
      return hasView ? count(rows, query) : withJobs(count(rows, query), stored, query.range);
    case "series":
      return lookUpSeries(rows, query);
    case "series-names":
      return { type: "series-names", names: seriesNamesIn(rows, query.range, query.limit) };
    case "transaction": {
      const { bytesMax } = query;
      const options = {
        revision,
        resultBytesMax: bytesMax ?? resultBytesMax,
        countsKeys: bytesMax !== undefined,
        // No feature changes the result of a read.
        rules: newestRules(),
      };
      return { type: "transaction", result: transact(rows, query.reads, options) };
    }
    default:
      return query satisfies never;
  }
}
