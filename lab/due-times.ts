/** Finds the times at which the data of a replica makes something happen: expiry, pending calls of objects, jobs, schedules and rate limits. */

import { placeOfIndexKey } from "../client/objects/call-rows.ts";
import { leadMsOf, nowMsOf } from "../node/service/runner/runner-shard.ts";
import { JobGate, pausedKey, queueOfGateRow } from "../server/domains/jobs/state/job-gate.ts";
import { jobInRecord, recordPrefix } from "../server/domains/jobs/state/job-record.ts";
import { jobStateIn } from "../server/domains/jobs/state/job-state.ts";
import { isDate, msSince } from "../server/state/commands/dates.ts";
import { dueInMsOf, isInJobGroupLane, jobOfKey } from "../server/domains/jobs/state/job-rows.ts";
import type { Row } from "../server/state/commands/row.ts";
import { heldDatesKey, leaseOfKey } from "../server/state/rows/hidden-rows.ts";
import { addressOf } from "../server/state/rows/addressed-rows.ts";

export interface DueTime {
  /** Milliseconds from now. Negative if the time has passed. */
  readonly inMs: number;
  /** A client may renew a `lease` or a `takenJob` before this time. */
  readonly of: "key" | "lease" | "call" | "job" | "takenJob";
}

/** The clocks of a replica. */
interface Clocks {
  /** The agreed time of day. */
  readonly wallMs: number;
  readonly logTimeMs: number;
}

const queueOfRecord = (key: string): string =>
  key.slice(recordPrefix.length, key.lastIndexOf("\0"));

export function* dueTimesIn(rows: Iterable<Row>, clocks: Clocks): Generator<DueTime> {
  const jobClocks = { logMs: clocks.logTimeMs, wallMs: clocks.wallMs };
  const gateRows = new Map<string, Row>();
  const limitedQueues = new Set<string>();
  const now = { timeMs: clocks.logTimeMs, wallMs: clocks.wallMs };
  const dates: DueTime[] = [];
  let areDatesHeld = false;
  for (const row of rows) {
    const { key, value, expiresMs } = row;
    areDatesHeld ||= key === heldDatesKey;
    if (expiresMs !== undefined) {
      const inMs = -msSince(expiresMs, now);
      if (isDate(expiresMs)) dates.push({ inMs, of: "key" });
      else yield { inMs, of: leaseOfKey(key) === null ? "key" : "lease" };
    }
    const call = key.includes("///due.") ? placeOfIndexKey(key) : null;
    if (call !== null) yield { inMs: call.at - nowMsOf(clocks), of: "call" };
    // The index key does not say whether the call is a date.
    if (call?.type === "alarm" && leadMsOf(clocks) > 0)
      yield { inMs: call.at - clocks.wallMs, of: "call" };
    const record = key.startsWith(recordPrefix) ? jobInRecord(queueOfRecord(key), row) : null;
    const job = record ?? jobOfKey(key);
    if (job !== null && !isInJobGroupLane(job.lane))
      yield {
        inMs: dueInMsOf(job, jobClocks),
        of: (record?.state ?? jobStateIn(value)).isTaken ? "takenJob" : "job",
      };
    const address = addressOf(key);
    const queue = queueOfGateRow(address);
    if (queue === null || address === pausedKey(queue)) continue;
    gateRows.set(address, row);
    limitedQueues.add(queue);
  }
  if (!areDatesHeld) yield* dates;
  // Jobs that are due wait until the rate limit has room again.
  for (const queue of limitedQueues) {
    const { room, openMs } = new JobGate(
      queue,
      (key) => gateRows.get(key) ?? null,
      jobClocks.logMs,
    );
    if (room === 0) yield { inMs: openMs - jobClocks.logMs, of: "job" };
  }
}
