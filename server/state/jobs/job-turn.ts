/**
 * Gives a new job its place in the queue, so that the log decides the order of jobs (`commands/job-rows.ts`).
 *
 * The delay begins at the time of the entry, because the estimates of the nodes differ. Within a millisecond, the job follows
 * the last key. No counter is stored, so the order also holds after jobs that were imported, or added by an older version.
 */

import {
  dueKey,
  isWallLane,
  jobToken,
  partsOfToken,
  tokenOf,
  tokenOfDueKey,
  turnMax,
  type TokenParts,
} from "../commands/job-rows.ts";
import type { KeyRange } from "../commands/key-range.ts";
import type { PutJobOperation } from "../commands/transaction.ts";
import type { Rows } from "../rows/rows.ts";

/** Maximum number of keys that the search for the last job looks at. A program may have put other keys among the jobs. */
const scannedKeysMax = 16;
const lastKeysFirst = { reverse: true, keysOnly: true, indexOnly: true } as const;

/** The keys of the jobs of a lane that are due in one millisecond. */
function rangeOfMoment(queue: string, lane: string, dueMs: number): KeyRange {
  const start = dueKey(queue, jobToken(dueMs, "", lane));
  // The slash follows the dash and the dot.
  return { start, end: `${start.slice(0, -1)}/` };
}

/** Places the jobs of successive operations. No other operation may run between them, because the last job is remembered. */
export class JobTurns {
  #last: (TokenParts & { readonly queue: string }) | null = null;

  /** The token of a job that the caller stores. `asked` has the parts of the token in the operation. */
  next(rows: Rows, { queue, token, placing }: PutJobOperation, asked: TokenParts): string {
    const known = this.#last;
    this.#last = null;
    if (placing === undefined) return token;
    const { lane, id } = asked;
    const dueMs = isWallLane(lane) ? asked.dueMs : rows.timeMs + placing.delayMs;
    const isKnown = known?.queue === queue && known.lane === lane && known.dueMs === dueMs;
    const last = isKnown ? known : lastJobIn(rows, queue, rangeOfMoment(queue, lane, dueMs));
    const turn = last === null ? 0 : Math.min(turnMax, last.turn + (id > last.id ? 0 : 1));
    this.#last = { queue, lane, dueMs, turn, id };
    return tokenOf(this.#last);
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
