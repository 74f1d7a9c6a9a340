/**
 * The progress of a job outlasts the job, and does not name its group. So that the deletion of a group finds it, a job of a group
 * that ends with progress leaves the row `QUEUE/due/_progress.HASH.ID`. The row has the program's id, and expires with the progress.
 */

import { progressPrefix, progressType } from "../../../../client/wire/job-progress.ts";
import type { Index } from "../../../raft/entry.ts";
import { prefixRange } from "../../../state/commands/key-range.ts";
import type { Rows } from "../../../state/rows/rows.ts";
import { hashOfLane } from "./group-gates.ts";
import { laneOfJobGroup } from "./job-groups.ts";
import type { Job } from "./job-record.ts";
import { dueKey } from "./job-rows.ts";
import { QueueParts } from "./queue-parts.ts";

export const leftProgressPrefix = (queue: string, group: string): string =>
  dueKey(queue, `_progress.${hashOfLane(laneOfJobGroup(group))}.`);

const encoder = new TextEncoder();

/** `ended` are the jobs of groups that have left their queues in one entry. A queue without progress costs no read for each job. */
export function noteLeftProgress(rows: Rows, ended: readonly Job[], revision: Index): void {
  for (const [queue, jobs] of Map.groupBy(ended, (job) => job.queue)) {
    const prefix = progressPrefix(queue);
    const [any] = rows.scan(prefixRange(prefix), {
      reverse: false,
      keysOnly: true,
      withAddresses: true,
    });
    if (any === undefined) continue;
    for (const { id: own, state } of jobs) {
      const { id = own, group = "" } = state;
      const progress = rows.get(prefix + id);
      if (progress?.contentType !== progressType) continue;
      // Progress that a later slice moves would be newer than this row, like that of a later job.
      if (rows instanceof QueueParts) rows.hide(progress.key, revision);
      const [key, { expiresMs }] = [leftProgressPrefix(queue, group) + own, progress];
      rows.put({ key, value: encoder.encode(id), contentType: null, expiresMs }, revision);
    }
  }
}
