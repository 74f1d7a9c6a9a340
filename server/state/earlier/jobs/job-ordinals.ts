/**
 * Gives a new job its place in the queue, so that the log decides the order of jobs (`server/domains/jobs/state/job-rows.ts`).
 *
 * The delay begins at the time of the entry, because the estimates of the nodes differ. Within a millisecond, the job follows
 * the last key. No counter is stored, so the order also holds after jobs that were imported.
 */

import {
  dueKey,
  isWallLane,
  jobToken,
  partsOfToken,
  tokenOf,
  tokenOfDueKey,
  ordinalMax,
  type TokenParts,
} from "../../../domains/jobs/state/job-rows.ts";
import type { KeyRange } from "../../commands/key-range.ts";
import type { Rows } from "../../rows/rows.ts";
import type { QueuedJob } from "../../../domains/jobs/state/job-record.ts";
import type { PutJobOperation } from "../../../domains/jobs/state/job-operations.ts";

/** Maximum number of keys that the search for the last job looks at. A program may have put other keys among the jobs. */
const scannedKeysMax = 16;
const lastKeysFirst = { reverse: true, keysOnly: true, indexOnly: true } as const;

/** The keys of the jobs of a lane that are due in one millisecond. */
function rangeOfMoment(queue: string, lane: string, dueMs: number): KeyRange {
  const start = dueKey(queue, jobToken(dueMs, "", lane));
  // The slash follows the dash and the dot.
  return { start, end: `${start.slice(0, -1)}/` };
}

/** Places successive jobs. Nothing else may add a job between them, because the last job is remembered. */
export class JobOrdinals {
  #last: QueuedJob | null = null;

  /** The token of a job that the caller stores. `asked` has the parts of the token in the operation. */
  next(rows: Rows, { queue, token, placing }: PutJobOperation, asked: TokenParts): string {
    if (placing === undefined) {
      this.#last = null;
      return token;
    }
    const { lane, id } = asked;
    const dueMs = isWallLane(lane) ? asked.dueMs : rows.timeMs + placing.delayMs;
    return tokenOf(this.place(rows, { queue, lane, dueMs, id }));
  }

  /** Gives a job the ordinal after the other jobs of its millisecond. */
  place(rows: Rows, { queue, lane, dueMs, id }: Omit<QueuedJob, "ordinal">): QueuedJob {
    const known = this.#last;
    const isKnown = known?.queue === queue && known.lane === lane && known.dueMs === dueMs;
    const last = isKnown ? known : lastJobIn(rows, queue, rangeOfMoment(queue, lane, dueMs));
    const ordinal = last === null ? 0 : Math.min(ordinalMax, last.ordinal + (id > last.id ? 0 : 1));
    return (this.#last = { queue, lane, dueMs, ordinal, id });
  }
}

function lastJobIn(rows: Rows, queue: string, range: KeyRange): TokenParts | null {
  let count = 0;
  for (const { key } of rows.scan(range, lastKeysFirst)) {
    const parts = partsOfToken(tokenOfDueKey(queue, key));
    if (parts !== null || ++count === scannedKeysMax) return parts;
  }
  return null;
}
