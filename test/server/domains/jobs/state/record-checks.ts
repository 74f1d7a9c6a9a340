/** The invariants between the rows that store jobs. */

import assert from "node:assert/strict";
import { MapRows } from "../../../../../lab/state/map-rows.ts";
import {
  isInJobGroupLane,
  isWallLane,
  jobOfKey,
  leaseLane,
  tokenOf,
} from "../../../../../server/domains/jobs/state/job-rows.ts";
import type { Row } from "../../../../../server/state/commands/row.ts";
import {
  jobGroupIn,
  jobGroupKeyOf,
  jobGroupPrefix,
  laneOfState,
} from "../../../../../server/domains/jobs/state/job-groups.ts";
import { isMigrating, jobInKeys } from "../../../../../server/domains/jobs/state/job-migration.ts";
import { JobOrder, orderPrefix } from "../../../../../server/domains/jobs/state/job-order.ts";
import {
  inlineBytesMax,
  largeValueKeyOf,
  largeValuePrefix,
  type Job,
} from "../../../../../server/domains/jobs/state/job-record.ts";
import {
  queueListKey,
  queueListPrefix,
} from "../../../../../server/domains/jobs/state/job-table.ts";
import { jobInRow } from "./key-form.ts";
import { checkRecaps } from "./recap-checks.ts";

const everyToken = { start: "", end: "\x7f" };

/** Throws unless the orders, the large values, the groups and the list of queues follow from the jobs. */
export function checkRecords(stored: ReadonlyMap<string, Row>): void {
  checkRecaps(stored);
  const rows = new MapRows(new Map(stored));
  const keysWith = (prefix: string): string[] =>
    [...stored.keys()].filter((key) => key.startsWith(prefix)).sort();
  const records = [...stored.values()].flatMap((row) => jobInRow(row) ?? []);
  const queues = [...new Set(records.map(({ queue }) => queue))];
  assert.deepEqual(keysWith(queueListPrefix), queues.map(queueListKey).sort());
  const ordered = keysWith(orderPrefix).map((key) => key.slice(orderPrefix.length).split("\0")[0]);
  assert.deepEqual(new Set(ordered), new Set(queues));
  for (const queue of queues) {
    const tokens = records
      .filter((job) => job.queue === queue)
      .flatMap(({ token, state }) => (state.isTaken ? [token, leaseLane + token] : token));
    const order = new JobOrder(rows, queue);
    assert.deepEqual(order.first(everyToken, Infinity), tokens.sort());
    assert.equal(order.count(everyToken), tokens.length);
  }
  const large = records.filter(({ valueBytes }) => valueBytes > inlineBytesMax);
  const largeKeys = large.map(({ queue, id }) => largeValueKeyOf(queue, id));
  assert.deepEqual(keysWith(largeValuePrefix), largeKeys.sort());
  const keyed = [...stored.keys()].flatMap((key) => {
    const place = jobOfKey(key);
    return (place && jobInKeys(rows, place.queue, tokenOf(place))) ?? [];
  });
  if (!isMigrating(rows)) assert.deepEqual(keyed, [], "the migration has left jobs as keys");
  const released = keysWith(jobGroupPrefix).map(
    (key) => [key, jobGroupIn(rows.get(key)).released] as const,
  );
  assert.deepEqual(new Map(released), releasedOf([...records, ...keyed]));
  for (const key of keysWith(jobGroupPrefix)) {
    const { front } = jobGroupIn(rows.get(key));
    const isThere = [...records, ...keyed].some(({ token }) => token === front?.to);
    assert.ok(front === undefined || isThere, `the front of ${key} is no job`);
  }
}

/** The number of jobs outside their lane that are not apart, by the key of the group. */
function releasedOf(jobs: readonly Job[]): Map<string, number> {
  const counts = new Map<string, number>();
  for (const { queue, lane, state, stateBytes } of jobs) {
    const isApart = state.suspension?.isApart === true && isWallLane(lane);
    const own = isApart || isInJobGroupLane(lane) ? null : laneOfState(stateBytes);
    const key = own && jobGroupKeyOf(queue, own);
    if (key) counts.set(key, (counts.get(key) ?? 0) + 1);
  }
  return counts;
}
