/**
 * Work on jobs is rehearsed (`server/state/needs.ts`). These hints tell when, and for how many rows it counts in a sample.
 * Work that names its jobs does not depend on earlier entries, so it is rehearsed early.
 */

import { noOthers, type DomainNeeds, type NeedList } from "../../../state/keys/declared-needs.ts";
import type { RangeNeed, StagesNeed } from "../../../state/port/prefetch.ts";
import { sliceLimits } from "./job-migration.ts";
import { duePrefixOf, mayBeOfJob } from "./job-rows.ts";
import { listedQueuesIn, prefixesIn } from "./job-view.ts";

/** A sample of jobs costs several walks. So a job counts as half a row, and the exchanges of a busy queue are rarely sampled. */
const rowsPerJob = 0.5;
/** The rows of a job that is finished were fetched for its take, so they tell little. */
const finishShare = 1 / 8;

const ofOneJob = { others: (_: unknown, list: NeedList) => list.rehearse(rowsPerJob, true) };

export const jobHints: DomainNeeds = {
  operations: {
    putJob: ofOneJob,
    finishJob: ofOneJob,
    cancelJob: ofOneJob,
    moveJob: ofOneJob,
    appendStep: ofOneJob,
    nextJobs: {
      others: ({ finish, take }, list) =>
        list.rehearse((finish.length * finishShare + take) * rowsPerJob, take === 0),
    },
    migrateJobs: { others: (_, list) => list.rehearse(sliceLimits.jobs * rowsPerJob, false) },
    keepJobHistory: { others: noOthers },
  },
  behindKey({ key }, list) {
    if (mayBeOfJob(key)) list.rehearse(rowsPerJob, true);
  },
  behindRange(need, list) {
    const rowCount = (need.use === "count" ? 1 : need.limit) * rowsPerJob;
    if (duePrefixOf(need.range) !== null) list.rehearse(rowCount, false);
    else if (need.use === "delete") list.add(needOfDeletedQueues(need, list));
  },
};

/** Most ranges have no queue, and the rehearsal of a large deletion takes long. */
const needOfDeletedQueues = ({ range, limit }: RangeNeed, list: NeedList): StagesNeed => ({
  kind: "stages",
  rowCount: Math.ceil(limit * rowsPerJob),
  isEarly: false,
  *stages(rows, keysMax) {
    yield [{ kind: "range", range: listedQueuesIn(range), limit, use: "delete" }];
    const [prefix] = prefixesIn(rows, range);
    if (prefix !== undefined) yield* list.rehearsal(rows, keysMax);
  },
});
