/** Jobs before the features `queue-parts` and `release-3` (3.0.0), `job-records` (2.0.0), `step-records` and `job-groups` (1.4.0), `job-turns` (1.2.0) and `job-options` (1.1.0). */

import { decodeJson } from "../../base/json.ts";
import {
  dueKey,
  isInJobGroupLane,
  jobStateBytes,
  valueKeyOfJob,
  type JobState,
} from "../../domains/jobs/state/job-rows.ts";
import type { JobObservers } from "./jobs/indexed-jobs.ts";
import { jobRulesOf, keyedRules, type KeyedRules } from "./jobs/keyed-rules.ts";
import { earlierRecordRules } from "./job-returns.ts";
import {
  jobRulesOfRecords,
  recordRules,
  type JobRules,
} from "../../domains/jobs/state/job-rules.ts";
import {
  fieldsOf,
  firstFields,
  takenState,
  usesSteps,
} from "../../domains/jobs/state/job-state.ts";
import type { Feature } from "../features/known-features.ts";

export function earlierJobRules(newest: JobRules, has: (feature: Feature) => boolean): JobRules {
  if (has("job-records")) {
    if (!has("release-3")) return jobRulesOfRecords(earlierRecordRules);
    return has("queue-parts") ? newest : jobRulesOfRecords({ ...recordRules, hasParts: false });
  }
  let rules = keyedRules;
  if (!has("step-records")) rules = beforeSteps(rules);
  if (!has("job-groups")) rules = beforeJobGroups(rules);
  if (!has("job-turns")) rules = beforeJobTurns(rules);
  if (!has("job-options")) rules = beforeOptions(rules);
  return jobRulesOf(rules);
}

const lacking =
  (later: KeyedRules, missing: Partial<JobObservers>): KeyedRules["observersOf"] =>
  (...given) => ({ ...later.observersOf(...given), ...missing });

/** A job has no pages and no parent, and a take drops the fields of steps. */
const beforeSteps = (later: KeyedRules): KeyedRules => ({
  ...later,
  observersOf: lacking(later, { steps: null }),
  stateIn: (bytes) => withoutSteps(later.stateIn(bytes)),
  stateToTake: (bytes) => withoutSteps(later.stateToTake(bytes)),
  removePages: () => {},
});

const withoutSteps = (state: JobState): JobState =>
  usesSteps(state)
    ? { ...state, clearedLeases: undefined, suspension: undefined, parent: undefined }
    : state;

/** A key in the lane of a group is no job, and a take drops the group. */
const beforeJobGroups = (later: KeyedRules): KeyedRules => ({
  ...later,
  observersOf: lacking(later, { jobGroups: null }),
  isIndexed: (parts) => !isInJobGroupLane(parts.lane) && later.isIndexed(parts),
  stateToTake: (bytes) => withoutJobGroup(later.stateToTake(bytes)),
});

const withoutJobGroup = (state: JobState): JobState =>
  state.group === undefined ? state : { ...state, group: undefined, groupMax: undefined };

/** A key with an ordinal is no job. No id is reused, no concurrency limited, no schedule dormant, and no lost lease counted. */
const beforeJobTurns = (later: KeyedRules): KeyedRules => ({
  ...later,
  observersOf: lacking(later, { taken: null, dormant: null }),
  isIndexed: (parts) => parts.ordinal === 0 && later.isIndexed(parts),
  finishesFirst: false,
  tokenToAdd: (_, { token }) => token,
  canTake: ({ ordinal }) => ordinal === 0,
  concurrencyOf: () => null,
  takenBytes: (state) =>
    jobStateBytes({ ...takenState(state), errorDetail: undefined, lostLeases: undefined }),
});

/** A queue has one lane, no index and no limits. A take keeps only the first fields, and a finish leaves nothing. */
const beforeOptions = (later: KeyedRules): KeyedRules => ({
  ...later,
  indexed: () => null,
  finishBeforeTake(rows, { queue, token }) {
    const isHeld = rows.remove(dueKey(queue, token)) !== null;
    if (isHeld) rows.remove(valueKeyOfJob(queue, token));
    return isHeld;
  },
  needsGate: () => false,
  stateToTake: (bytes) => firstFields(fieldsOf(decodeJson(bytes))),
});
