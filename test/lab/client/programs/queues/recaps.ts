/**
 * Checks the records of ended jobs after the programs of a run. No program erases a record, or reaches the bound of its queue.
 *
 * - The entry that ends a job with something to tell has one record of it, with its value, attempts, steps and last error.
 * - No other record exists, and `list` shows each record once.
 */

import { isDeepStrictEqual } from "node:util";
import { textOf } from "../../../../../client/values/bytes.ts";
import { claim } from "../../../../../lab/world/trace.ts";
import { errorsIn } from "../../../../../server/domains/jobs/state/job-past.ts";
import {
  failedQueue,
  jobOfKey,
  jobValueKey,
  originOfFailed,
  scheduleLane,
  type JobState,
} from "../../../../../server/domains/jobs/state/job-rows.ts";
import { jobStateIn, keptMsOf } from "../../../../../server/domains/jobs/state/job-state.ts";
import { partMigrationKey } from "../../../../../server/domains/jobs/state/part-migration.ts";
import { pageKey } from "../../../../../server/domains/jobs/state/step-pages.ts";
import { recapsIn, type StoredRecap } from "../../../../server/domains/jobs/state/recap-checks.ts";
import type { ClientScene } from "../../scene.ts";

interface EndedJob {
  readonly queue: string;
  readonly id: string;
  readonly state: JobState;
  readonly text: string;
  /** Its first page of steps before the entry. */
  readonly steps: string;
}

const recapsOfEntry = ({ history }: ClientScene, index: number): StoredRecap[] =>
  recapsIn(history.of(index).flatMap(({ after }) => after ?? []));

/** Call it if the program knows that the job has committed its effect, or was cancelled. */
export function checkEndInRecap(
  scene: ClientScene,
  queue: string,
  life: { readonly id: string; readonly endedAt: number; readonly isFinished: boolean },
): void {
  const recap = recapsOfEntry(scene, life.endedAt).find(
    (each) => each.queue === queue && each.id === life.id,
  );
  claim(recap?.isCancelled !== life.isFinished, () => `the record of ${life.id} has the wrong end`);
}

/** Without this row, the entry may still have the rules of a hold. */
const keepsRecaps = ({ history }: ClientScene, index: number): boolean =>
  history.rowAt(partMigrationKey, index - 1) !== null;

function endedJobs({ jobHistory }: ClientScene, index: number): EndedJob[] {
  return jobHistory.of(index).flatMap(({ key, before }) => {
    const place = jobOfKey(key);
    if (place === null || before === null || place.lane === scheduleLane) return [];
    const [{ id }, queue] = [place, originOfFailed(place.queue) ?? place.queue];
    const valueAt = (name: string, at: number) => jobHistory.rowAt(jobValueKey(name, id), at);
    const value = valueAt(place.queue, index - 1);
    const hasMoved = valueAt(place.queue === queue ? failedQueue(queue) : queue, index) !== null;
    const stays = valueAt(place.queue, index)?.createRevision === value?.createRevision;
    if (value === null || hasMoved || stays) return [];
    const page = jobHistory.rowAt(pageKey(queue, id, 0), index - 1);
    const steps = page === null ? "" : textOf(page.value);
    return { queue, id, state: jobStateIn(before.value), text: textOf(value.value), steps };
  });
}

const hasToTell = ({ state, steps }: EndedJob): boolean =>
  state.isTaken !== true ||
  state.attempt > 1 ||
  keptMsOf(state) > 0 ||
  steps !== "" ||
  (state.error ?? state.schedule ?? state.parent) !== undefined;

function isTrueOf({ state, text, steps }: EndedJob, recap: StoredRecap): boolean {
  const { addedMs, startedMs } = recap.past;
  const hasError = errorsIn(recap.past).some(([, , error]) => error === state.error);
  // A job from the time of a hold lacks its past.
  const hasPast =
    (state.error === undefined || hasError) && (startedMs > 0 || state.isTaken !== true);
  return (
    recap.value !== null &&
    textOf(recap.value) === text &&
    jobStateIn(recap.state).attempt === state.attempt &&
    textOf(recap.steps).startsWith(steps) &&
    (recap.isCancelled || state.isTaken === true) &&
    (addedMs === 0 || hasPast)
  );
}

function checkEntry(scene: ClientScene, index: number): StoredRecap[] {
  const recaps = recapsOfEntry(scene, index);
  let matched = 0;
  for (const job of endedJobs(scene, index)) {
    const name = `the job ${job.id} of ${job.queue}, which ends in entry ${index},`;
    const own = recaps.filter(({ queue, id }) => queue === job.queue && id === job.id);
    const least = hasToTell(job) && keepsRecaps(scene, index) ? 1 : 0;
    claim(own.length === least || own.length === 1, () => `${name} has ${own.length} records`);
    for (const recap of own) {
      claim(isTrueOf(job, recap), () => `${name} has a wrong record`);
      scene.coverage.add(`a record of a ${recap.isCancelled ? "cancelled" : "finished"} job`);
      if (job.steps !== "") scene.coverage.add("a record has steps");
    }
    matched += own.length;
  }
  claim(matched === recaps.length, () => `entry ${index} has a record of a job that has not ended`);
  return recaps;
}

export async function checkRecapsOfRun(scene: ClientScene): Promise<void> {
  const { revision: last } = scene;
  const all = Array.from({ length: last }, (_, at) => checkEntry(scene, at + 1)).flat();
  for (const [queue, recaps] of Map.groupBy(all, (each) => each.queue)) {
    const jobs = scene.connect().jobs(queue);
    for (const state of ["finished", "cancelled"] as const) {
      const listing = await scene.ending("listing records", jobs.list(state).toArray());
      if ("error" in listing) continue;
      const expected = recaps
        .filter(({ isCancelled }) => isCancelled === (state === "cancelled"))
        .map(({ endedMs }) => endedMs);
      const listed = listing.value.map(({ endedAt }) => endedAt.getTime()).toReversed();
      // A late request may have ended a further job.
      const found = scene.revision === last ? listed : listed.slice(0, expected.length);
      claim(
        isDeepStrictEqual(found, expected),
        () => `${queue} lists ${found.length} ${state} jobs for ${expected.length} records`,
      );
    }
  }
}
