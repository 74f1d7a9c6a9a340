/** The rows that takes, groups and steps need, and that no operation names (`../needs.ts`). */

import {
  dueKey,
  jobOfKey,
  jobValueKey,
  partsOfToken,
  rangesOfLane,
  valueKeyOfJob,
} from "../commands/job-rows.ts";
import type { AppendStepOperation } from "../commands/transaction.ts";
import { prefixRange } from "../commands/key-range.ts";
import type { KeyNeed, PlainNeed, PlannedRow, Stages, StagesNeed } from "../port/prefetch.ts";
import { firstKeysIn, type RowReader } from "../rows/rows.ts";
import { jobGroupKeyOf, laneOfState } from "../jobs/job-groups.ts";
import { recordKeyOf } from "../jobs/job-record.ts";
import { jobStateIn } from "../jobs/job-state.ts";
import { pagesMax, rangeOfPages } from "../jobs/step-pages.ts";
import { stepsCountKey } from "../jobs/step-upkeep.ts";

const hiddenRow: PlannedRow = { valueBytes: 20 };

/** The value of a job and its row in the index are sorted by the id, so they may be far from the rows of the next job. */
export function needsOfTakenJob(key: string): KeyNeed[] {
  const job = jobOfKey(key);
  if (job === null) return [];
  return [
    { kind: "key", key: jobValueKey(job.queue, job.id), use: "read" },
    { kind: "key", key: recordKeyOf(job.queue, job.id), use: hiddenRow },
  ];
}

/** The rows that release the first `count` jobs of a group. A release also looks at the next job. */
export const needsOfLane = (queue: string, lane: string, count = 1): PlainNeed[] => [
  { kind: "key", key: jobGroupKeyOf(queue, lane), use: hiddenRow },
  {
    kind: "range",
    range: prefixRange(dueKey(queue, lane)),
    limit: count + 1,
    use: "delete",
    related: needsOfTakenJob,
  },
];

/** The pages of a job, and its row in the index, which leads to a state that may have to wake. */
const needsOfPages = (queue: string, id: string): PlainNeed[] => [
  { kind: "range", range: rangeOfPages(queue, id), limit: pagesMax, use: "read" },
  { kind: "key", key: recordKeyOf(queue, id), use: hiddenRow },
];

export const needsOfStep = ({ queue, token }: AppendStepOperation): PlainNeed[] => [
  { kind: "key", key: dueKey(queue, token), use: "read" },
  { kind: "key", key: valueKeyOfJob(queue, token), use: "read" },
  { kind: "key", key: stepsCountKey(queue), use: hiddenRow },
  ...needsOfPages(queue, partsOfToken(token)?.id ?? ""),
];

/** The pages that the end of these jobs deletes, and the pages of their parents. */
function needsOfEndedSteps(rows: RowReader, queue: string, tokens: readonly string[]): PlainNeed[] {
  const hasPages = rows.get(stepsCountKey(queue)) !== null;
  return tokens.flatMap((token) => {
    const state = rows.get(dueKey(queue, token));
    const parent = state && jobStateIn(state.value).parent;
    return [
      ...(hasPages ? needsOfPages(queue, partsOfToken(token)?.id ?? "") : []),
      ...(parent ? needsOfPages(parent.queue, parent.id) : []),
    ];
  });
}

/**
 * The groups, steps and parents of the jobs with these tokens, and the groups of the first jobs that a take gets. Only the state of a job names them.
 *
 * It counts as no row, so it is fetched only while other rows are cold. A cached queue pays nothing for it.
 */
export function needOfRelatedJobs(
  queue: string,
  tokens: readonly string[],
  { count, logMs } = { count: 0, logMs: 0 },
): StagesNeed {
  function* stages(rows: RowReader): Stages {
    const jobGroups = prefixRange(jobGroupKeyOf(queue, ""));
    const { due } = rangesOfLane(queue, "", { logMs, wallMs: 0 });
    const first: PlainNeed[] = [
      { kind: "range", range: jobGroups, limit: 1, use: "keys" },
      { kind: "key", key: stepsCountKey(queue), use: "read" },
    ];
    yield count === 0
      ? first
      : [...first, { kind: "range", range: due, limit: count, use: "read" }];
    const ofSteps = needsOfEndedSteps(rows, queue, tokens);
    if (ofSteps.length > 0) yield ofSteps;
    if (firstKeysIn(rows, jobGroups, 1).length === 0) return;
    const taken = count === 0 ? [] : firstKeysIn(rows, due, count);
    const lanes = new Set<string>();
    for (const key of [...tokens.map((token) => dueKey(queue, token)), ...taken]) {
      const state = rows.get(key);
      const lane = state && laneOfState(state.value);
      if (lane !== null) lanes.add(lane);
    }
    // The groups share the part of the take that the due jobs leave.
    const share = 1 + Math.ceil((count - taken.length) / lanes.size);
    yield [...lanes].flatMap((lane) => needsOfLane(queue, lane, share));
  }
  return { kind: "stages", rowCount: 0, isEarly: count === 0, stages };
}
