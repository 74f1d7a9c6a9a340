/**
 * Work on jobs is rehearsed (`server/state/needs.ts`). These hints tell when, and for how many rows it counts in a sample.
 * Work that names its jobs does not depend on earlier entries, so it is rehearsed early.
 */

import { noRows, type DomainNeeds, type NeedList } from "../../../state/keys/declared-needs.ts";
import type { RangeNeed, StagesNeed } from "../../../state/port/prefetch.ts";
import { sliceLimits } from "./job-migration.ts";
import { duePrefixOf } from "./job-rows.ts";
import { mayCollide } from "./key-collisions.ts";
import { namesParts, partRangeOf } from "./part-addresses.ts";
import { listedQueuesIn, prefixesIn } from "./job-view.ts";
import type { NextJobsOperation } from "./job-operations.ts";

/** A sample of jobs costs several walks. So a job counts as half a row, and the exchanges of a busy queue are rarely sampled. */
const rowsPerJob = 0.5;
/** The rows of a job that is finished were fetched for its take, so they tell little. */
const finishShare = 1 / 8;

/** The keys of a job have no deadline, so its operations name none. */
export const rehearsedJob = {
  names: noRows,
  others: (_: unknown, list: NeedList): void => list.rehearse(rowsPerJob, true),
};

export const rehearseExchange = ({ finish, take }: NextJobsOperation, list: NeedList): void =>
  list.rehearse((finish.length * finishShare + take) * rowsPerJob, take === 0);

export const rehearseSlice = (_: unknown, list: NeedList): void =>
  list.rehearse(sliceLimits.jobs * rowsPerJob, false);

export const jobHints: DomainNeeds = {
  behindKey({ key }, list) {
    if (mayCollide(key)) list.rehearse(rowsPerJob, true);
  },
  behindRange(need, list) {
    const rowCount = (need.use === "count" ? 1 : need.limit) * rowsPerJob;
    if (duePrefixOf(need.range) !== null || namesParts(need.range)) list.rehearse(rowCount, false);
    else if (need.use === "delete") list.add(needOfDeletedQueues(need, list));
  },
};

/** Most ranges have no queue, and the rehearsal of a large deletion takes long. */
const needOfDeletedQueues = ({ range, limit }: RangeNeed, list: NeedList): StagesNeed => ({
  kind: "stages",
  rowCount: Math.ceil(limit * rowsPerJob),
  isEarly: false,
  *stages(rows, keysMax) {
    const hidden = [listedQueuesIn(range), partRangeOf(range)];
    yield hidden.map((each) => ({ kind: "range", range: each, limit, use: "delete" }) as const);
    const [prefix] = prefixesIn(rows, range);
    if (prefix !== undefined) yield* list.rehearsal(rows, keysMax);
  },
});
