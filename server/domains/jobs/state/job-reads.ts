/** Chooses the queries that see jobs in their key form (`job-view.ts`) and parts at their addresses, and counts jobs without reading their records. */

import type { View } from "../../../state/declared/view.ts";
import type { CountQuery, CountResult, Query } from "../../../state/commands/command.ts";
import { count } from "../../../state/keys/listing.ts";
import { isHidden } from "../../../state/rows/hidden-rows.ts";
import { RedirectedReads } from "../../../state/rows/rows-layer.ts";
import type { RowReader } from "../../../state/rows/rows.ts";
import { JobListing } from "./job-listing.ts";
import { isMigrating } from "./job-migration.ts";
import { recordPrefix } from "./job-record.ts";
import { duePrefixOf, jobOfKey, jobOfValueKey, mayBeOfJob, isJobToken } from "./job-rows.ts";
import { JobView } from "./job-view.ts";
import { hasOrphans } from "./orphans.ts";
import { isAddress, namesParts } from "./part-addresses.ts";
import { QueueParts } from "./queue-parts.ts";

export const listsJobs = (query: Query): boolean =>
  query.type === "list" && query.withAddresses === true;

export const jobReads: View = {
  concerns(query) {
    if (query.type === "get") return mayBeOfJob(query.key) || isAddress(query.key);
    if (query.type !== "list" && query.type !== "count") return query.type === "transaction";
    if (query.onlyKeys === true) return false;
    if (query.withAddresses === true || (query.type === "count" && query.onlyAddresses === true))
      return true;
    const { range } = query;
    // No listing may keep records, because their changes are not reported.
    return isHidden(range.start)
      ? range.start.startsWith(recordPrefix)
      : duePrefixOf(range) !== null || namesParts(range);
  },
  over(stored, query) {
    const rows = new QueueParts(stored);
    if (listsJobs(query)) return new RedirectedReads(rows, new JobListing(rows));
    return query.type === "count" && query.withAddresses !== true ? rows : new JobView(rows);
  },
  // An import would run such jobs. Any queue may have descendants of the jobs that a row of orphans names.
  whyUnsettled: ({ keysOnly }, { rows }, stored) =>
    !keysOnly && hasOrphans(stored) && rows.some(({ key }) => jobOfKey(key) ?? jobOfValueKey(key))
      ? "the nodes are still cancelling the descendants of a job; try again"
      : null,
  count(query, { shown, stored }) {
    const { range, onlyAddresses = false, withAddresses = false } = query;
    const keys = onlyAddresses ? countKeyedJobs(shown, query) : count(shown, query);
    if ((withAddresses && !onlyAddresses) || duePrefixOf(range) === null) return keys;
    // Adds the records in the part of the range that the count of keys has covered.
    const counted = { start: range.start, end: keys.rest?.start ?? range.end };
    return { ...keys, count: keys.count + new JobView(stored).countJobs(counted) };
  },
};

/** Counts the jobs that are still stored as keys. It reads no values, so it also counts a plain key whose name ends in a token. */
function countKeyedJobs(rows: RowReader, query: CountQuery): CountResult {
  if (!isMigrating(rows)) return { type: "count", count: 0, rest: null };
  const tokenAt = duePrefixOf(query.range)?.length;
  return count(rows, query, (key) => isJobToken(key.slice(tokenAt)));
}
