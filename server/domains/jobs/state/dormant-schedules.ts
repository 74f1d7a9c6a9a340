/**
 * A *dormant* schedule waits until its last occurrence has left the queue, or until there is space. Its key has a later time than
 * its next occurrence. So it is not due, and costs exchanges and waiting workers nothing.
 *
 * A node makes a schedule dormant (`server/domains/jobs/store/schedules.ts`). The state machine releases it in the entry that removes the
 * last occurrence, whichever command that is.
 */

import { createHash } from "node:crypto";
import { decodeJson, isCount } from "../../../base/json.ts";
import type { Index } from "../../../raft/entry.ts";
import { dueKey, jobOfKey, jobToken, jobValueKey, neverMs, scheduleLane } from "./job-rows.ts";
import type { Row } from "../../../state/commands/row.ts";
import type { TransactionOperation } from "../../../state/commands/transaction.ts";
import { jobStateIn } from "./job-state.ts";
import type { RowReader, Rows } from "../../../state/rows/rows.ts";
import type { QueuedJob } from "./job-record.ts";

/** The id in the keys of a schedule. */
export const scheduleIdOf = (name: string): string =>
  `_${createHash("sha256").update(`schedule ${name}`).digest("base64url")}`;

/** The fields in the state of a schedule that change with its occurrences. */
export interface ScheduleProgress {
  /** The id in the keys of the last occurrence. A stored schedule may lack it. */
  readonly lastId?: string | undefined;
  /** The wall time of the next occurrence, if the schedule is or was dormant. */
  readonly heldMs?: number | undefined;
}

export function progressIn(state: Uint8Array): ScheduleProgress {
  const { lastId, heldMs } = (decodeJson(state) ?? {}) as Record<string, unknown>;
  return {
    lastId: typeof lastId === "string" && /^[\w-]{1,64}$/.test(lastId) ? lastId : undefined,
    heldMs: isCount(heldMs) && heldMs < neverMs ? heldMs : undefined,
  };
}

/** Whether the operations move a schedule and add its occurrence, after its last occurrence has left the queue. */
export function addsSoleOccurrence(
  rows: RowReader,
  [from, to, job, further]: readonly TransactionOperation[],
): boolean {
  if (from?.op !== "delete" || to?.op !== "put" || job?.op !== "putJob" || further) return false;
  const isMove = [from, to].every(({ key }) => jobOfKey(key)?.lane === scheduleLane);
  const state = isMove ? rows.get(from.key) : null;
  if (state === null) return false;
  const { lastId } = progressIn(state.value);
  return lastId === undefined || rows.revisions(jobValueKey(job.queue, lastId)) === null;
}

type IndexedRows = Rows & { stateOf(queue: string, id: string): Row | null };

/** Collects the schedules that one entry may release. */
export class DormantSchedules {
  readonly #rows: IndexedRows;
  readonly #touched: Pick<QueuedJob, "queue" | "id">[] = [];

  constructor(rows: IndexedRows) {
    this.#rows = rows;
  }

  /** The last occurrence may have ended since the node has read it, or an import may lack it. */
  afterPut(job: QueuedJob): void {
    if (job.lane === scheduleLane && job.dueMs === neverMs) this.#touched.push(job);
  }

  /** `state` is the old state. */
  afterRemoval({ queue, id, lane }: QueuedJob, state: Uint8Array): void {
    // The id of an occurrence is always a hash.
    const name =
      id.startsWith("_") && lane !== scheduleLane ? jobStateIn(state).schedule : undefined;
    if (name !== undefined) this.#touched.push({ queue, id: scheduleIdOf(name) });
  }

  /** Call it after the last change of the command. */
  release(revision: Index): void {
    const rows = this.#rows;
    for (const { queue, id } of this.#touched) {
      const state = rows.stateOf(queue, id);
      if (state === null) continue;
      const { lastId = "", heldMs } = progressIn(state.value);
      if (heldMs === undefined) continue;
      const last = rows.stateOf(queue, lastId);
      if (last !== null && jobStateIn(last.value).schedule !== undefined) continue;
      const key = dueKey(queue, jobToken(heldMs, id, scheduleLane));
      if (key === state.key) continue;
      rows.remove(state.key);
      rows.put({ key, value: state.value, contentType: state.contentType }, revision);
    }
  }
}
