/** Finds the times at which the data of a replica makes something happen: expiry, pending calls of objects, and jobs. */

import { placeOfIndexKey } from "../client/objects/call-rows.ts";
import { nowMsOf } from "../node/service/runner/runner-shard.ts";
import { jobStateIn } from "../server/state/keys/job-state.ts";
import { partsOfToken } from "../server/state/commands/job-rows.ts";
import type { Row } from "../server/state/commands/row.ts";
import { leaseOfKey } from "../server/state/keys/hidden-rows.ts";

export interface DueTime {
  /** Milliseconds from now. Negative if the time has passed. */
  readonly inMs: number;
  /** A client may renew a `lease` or a `takenJob` before this time. */
  readonly of: "key" | "lease" | "call" | "job" | "takenJob";
}

/** The clocks of a replica. */
interface Clocks {
  readonly wallMs: number;
  readonly logTimeMs: number;
}

export function* dueTimesIn(rows: Iterable<Row>, clocks: Clocks): Generator<DueTime> {
  for (const { key, value, expiresMs } of rows) {
    if (expiresMs !== undefined)
      yield { inMs: expiresMs - clocks.logTimeMs, of: leaseOfKey(key) === null ? "key" : "lease" };
    const call = key.includes("///due.") ? placeOfIndexKey(key) : null;
    if (call !== null) yield { inMs: call.at - nowMsOf(clocks), of: "call" };
    const job = partsOfToken(/\/due\/([^/]+)$/.exec(key)?.[1] ?? "");
    if (job !== null)
      yield {
        inMs: job.dueMs - clocks.logTimeMs,
        of: jobStateIn(value).isTaken ? "takenJob" : "job",
      };
  }
}
