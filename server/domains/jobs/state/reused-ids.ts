/**
 * Ids with `idUntil`. Such an id is free again while its job still has rows, so several jobs may share it. Each of these
 * jobs has another id in its keys:
 *
 *     STEM-NUMBER-UNIQUEt    the id is taken until a worker takes the job
 *     STEM-NUMBER-UNIQUEe    the id is taken until the job has ended
 *
 * The *stem* is a hash of the program's id. The state machine counts NUMBER down, so the first key with the stem belongs to the
 * newest job. Only that job can hold the id. No further row is needed, so none can be left behind. A NUMBER is
 * used again after its job is gone, and in other clusters. So the node adds UNIQUE, which it makes like the id of a plain job.
 *
 * A program may *borrow* such an id, which it sees as `uniqueId`, for a job without `idUntil`. That job has the stem too. It is only
 * added while the stem has no unfinished job with `idUntil`, so it never passes for a newer one. Only 2.0.0 and imports break that rule,
 * and an id that is only the start of a `uniqueId`.
 */

import { createHash } from "node:crypto";
import type { JobOptionTable } from "../../../../client/wire/job-options.ts";
import { failedQueue, jobDoneKey, jobValueKey } from "./job-rows.ts";
import { prefixRange, type KeyRange } from "../../../state/commands/key-range.ts";
import type { Job } from "./job-record.ts";
import { hasBegun, jobStateIn } from "./job-state.ts";
import type { JobReader } from "./stored-jobs.ts";
import { ScanEffort, type RowReader } from "../../../state/rows/rows.ts";

export type IdUntil = JobOptionTable["idUntil"]["choices"][number];

const stemLength = 27;
const numberDigits = 12;
const numberMax = 10 ** numberDigits - 1;
const numberEnd = stemLength + numberDigits;
const idLength = 61;
const idForm = /^u[\w-]{25}-\d{12}-[\da-f]{20}[te]$/;

/** Each id of a job with `idUntil` begins with it. */
export const stemStart = "u";

/** `hash` is in base64url. The stem includes its dash. */
export const stemOfHash = (hash: string): string => `${stemStart}${hash.slice(0, stemLength - 2)}-`;

/** A text of any length and alphabet as a part of a key and of a token. It begins with `_`, which no plain id does. */
export const hashedId = (text: string): string =>
  `_${createHash("sha256").update(text).digest("base64url")}`;

/** The id in the keys of the job that a program calls `id`. */
export const idInKeys = (id: string): string =>
  /^[A-Za-z0-9][\w-]{0,63}$/.test(id) ? id : hashedId(`job ${id}`);

/** The start of the ids in the keys of all jobs that have this `id` and `idUntil`. */
export const stemOf = (id: string): string => stemOfHash(hashedId(`job ${id}`).slice(1));

/** The id in the keys of the first job with this stem. */
export const firstReusedId = (stem: string, unique: string, until: IdUntil): string =>
  `${stem}${numberMax}-${unique}${until.charAt(0)}`;

/** The ranges with the keys, or the records, of all jobs that share the stem of `id`. Empty for other ids. */
export const rangesOfStem = (queue: string, id: string, keyOf = jobValueKey): KeyRange[] =>
  idForm.test(id)
    ? [queue, failedQueue(queue)].map((each) => prefixRange(keyOf(each, id.slice(0, stemLength))))
    : [];

/** The id in the key of a state, a value, a result, a page of steps or a row of the index. Null if the key is not of a job with `idUntil`. */
export function reusedIdIn(key: string): string | null {
  const id = key.replace(/\.(?:done|result|steps\d{3})$/, "").slice(-idLength);
  return idForm.test(id) ? id : null;
}

/** The stem if the job with this state holds an id with `idUntil`. Otherwise `id`, which is the id in its keys. */
export function heldIdOf(queue: string, id: string, state: Uint8Array): string {
  if (!idForm.test(id) || queue.endsWith(failedQueue(""))) return id;
  const read = jobStateIn(state);
  const holds = read.id !== undefined && (id.endsWith("e") || !hasBegun(read));
  return holds ? id.slice(0, stemLength) : id;
}

/** A program may choose a plain id of this form. The state of that job has no `id`. */
export const isReused = (id: string, state: Uint8Array): boolean =>
  idForm.test(id) && jobStateIn(state).id !== undefined;

export const isDebounced = ({ id, state }: Pick<Job, "id" | "state">): boolean =>
  id.endsWith("t") && state.id !== undefined && idForm.test(id);

/** The start that all jobs of the program's id share. It is `id` itself unless that has the form above. */
export const stemOfId = (id: string): string => (idForm.test(id) ? id.slice(0, stemLength) : id);

/** Compares the ids in the keys of two jobs with one stem. An import may bring a job that is neither newer nor older. */
export const isNewerId = (id: string, other: string): boolean =>
  id.slice(0, numberEnd) < other.slice(0, numberEnd);

/** `id` with the number that makes it newer than `newest`. */
export function idAfter(newest: string, id: string): string {
  const number = Math.max(0, Number(newest.slice(stemLength, numberEnd)) - 1);
  return id.slice(0, stemLength) + String(number).padStart(numberDigits, "0") + id.slice(numberEnd);
}

/** Maximum number of jobs of one id that a search looks at. */
export const siblingsMax = 64;

/** The newest job with `idUntil` among the first `count` jobs of the queue that have the stem. */
function newestSibling(
  jobs: JobReader,
  queue: string,
  stem: string,
  count = siblingsMax,
): Job | null {
  let seen = 0;
  for (const id of jobs.idsWith(queue, stem, count)) {
    const job = jobs.find(queue, id);
    if (job !== null && hasIdUntil(job)) return job;
    if (++seen === count) break;
  }
  return null;
}

/** The first ids of the jobs of a stem, and the first ids in their keys. Each list begins with the newest id. */
function idListsOf(rows: RowReader, jobs: JobReader, queue: string, stem: string) {
  const idAt = jobValueKey(queue, "").length;
  const keys = rows.scan(prefixRange(jobValueKey(queue, stem)), keysOnly());
  const ofKeys = Iterator.from(keys).map(({ key }) => key.slice(idAt).replace(/\..*/s, ""));
  return [Iterator.from(jobs.idsWith(queue, stem)), ofKeys].map((ids) => ids.take(siblingsMax));
}

/** The first id with a number in each list. A borrowed id may have a suffix. */
const firstIdsOf = (rows: RowReader, jobs: JobReader, queue: string, stem: string): string[] =>
  idListsOf(rows, jobs, queue, stem).flatMap(
    (ids) => ids.find((id) => idForm.test(id.slice(0, idLength))) ?? [],
  );

/** The ids of the jobs with `idUntil` that are newer than `id`, also of failed jobs and of ended jobs that have left a row. */
export const newerIdsOf = (rows: RowReader, jobs: JobReader, queue: string, id: string): string[] =>
  [queue, failedQueue(queue)]
    .flatMap((each) => idListsOf(rows, jobs, each, stemOfId(id)))
    .flatMap((ids) => ids.filter((each) => isNewerId(each, id)).toArray())
    .filter((each) => idForm.test(each) && !isBorrowed(rows, jobs, queue, each));

function isBorrowed(rows: RowReader, jobs: JobReader, queue: string, id: string): boolean {
  const job = jobs.find(queue, id) ?? jobs.find(failedQueue(queue), id);
  const state = job?.stateBytes ?? rows.get(jobDoneKey(queue, id))?.value;
  return state !== undefined && !isReused(id, state);
}

/** The id in the keys with which a job is added. If another job holds the program's id, it is the id of that job, so `putJob` adds nothing. */
export function idToAdd(
  rows: RowReader,
  jobs: JobReader,
  { queue, id, state }: { readonly queue: string; readonly id: string; readonly state: Uint8Array },
): string {
  if (!isReused(id, state)) return id;
  const stem = stemOfId(id);
  const [newest] = [queue, failedQueue(queue)]
    .flatMap((each) => firstIdsOf(rows, jobs, each, stem))
    .sort();
  if (newest === undefined) return id;
  const queued = newestSibling(jobs, queue, stem);
  const isHeld =
    queued !== null &&
    holdsId(queued) &&
    (queued.id === newest || isBorrowed(rows, jobs, queue, newest));
  return isHeld ? queued.id : idAfter(newest, id);
}

/**
 * Whether a new job and an unfinished one could be taken for each other, because one of them has a borrowed id. That includes one
 * borrowed id with and without `idUntil`: a plain job with `id` in its state would pass for a job with `idUntil`.
 */
export function clashesWithUniqueId(jobs: JobReader, added: JobOfId): boolean {
  const { queue, id, state } = added;
  if (!id.startsWith(stemStart) || id[stemLength - 1] !== "-") return false;
  if (hasIdUntil(added)) {
    const plain = state.id !== undefined && idForm.test(state.id) && jobs.find(queue, state.id);
    return Boolean(plain && !hasIdUntil(plain));
  }
  const hasJob = (place: string, stem: string) => newestSibling(jobs, place, stem, 1) !== null;
  return (
    [queue, failedQueue(queue)].some((each) => hasJob(each, id.slice(0, stemLength))) ||
    (idForm.test(id) && hasJob(queue, stemOf(id)))
  );
}

export const holdsId = ({ id, state }: Pick<Job, "id" | "state">): boolean =>
  id.endsWith("e") || !hasBegun(state);

type JobOfId = Pick<Job, "queue" | "id" | "state">;

export const hasIdUntil = ({ id, state }: Pick<Job, "id" | "state">): boolean =>
  state.id !== undefined && idForm.test(id);

/** kv has made the id of a child or an occurrence, and relies on its value. */
const isOfProgram = ({ state }: JobOfId): boolean => (state.parent ?? state.schedule) === undefined;

/** The job without `idUntil` that has the program's id `id`. */
export function plainJobOf(jobs: JobReader, queue: string, id: string): Job | null {
  const plain = idForm.test(id) ? null : jobs.find(queue, idInKeys(id));
  return plain !== null && isOfProgram(plain) ? plain : null;
}

/** The newest job in the queue that has the program's id of a job, if only one of the two has `idUntil`. */
export function jobOfOtherForm(jobs: JobReader, job: JobOfId): Job | null {
  const { queue, id, state } = job;
  if (hasIdUntil(job)) return plainJobOf(jobs, queue, state.id ?? id);
  if (!isOfProgram(job) || !jobs.mayHaveStems(queue) || idForm.test(id)) return null;
  return newestSibling(jobs, queue, stemOf(state.id ?? id));
}

/** The one `idUntil` counts for both jobs, so a deployment that adds or removes the option neither doubles nor drops work. */
export const holdsIdOf = (other: Job, added: JobOfId): boolean =>
  holdsId({ id: (hasIdUntil(added) ? added : other).id, state: other.state });

/** With an effort, the table remembers where the deleted rows are. */
const keysOnly = () => ({ reverse: false, keysOnly: true, effort: new ScanEffort(Infinity) });

export function firstIdIn(rows: RowReader, range: KeyRange): string | null {
  for (const { key } of rows.scan(range, keysOnly())) return reusedIdIn(key);
  return null;
}
