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
 */

import { createHash } from "node:crypto";
import type { JobOptionTable } from "../../../../client/wire/job-options.ts";
import { failedQueue, jobValueKey } from "./job-rows.ts";
import { prefixRange, type KeyRange } from "../../../state/commands/key-range.ts";
import { recordKeyOf, type Job } from "./job-record.ts";
import { hasBegun, jobStateIn } from "./job-state.ts";
import type { JobReader } from "./stored-jobs.ts";
import { firstKeysIn, ScanEffort, type RowReader } from "../../../state/rows/rows.ts";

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

/** The newest job with `idUntil` in the queue, if `newest` is the first id with its stem. A program may choose a plain id with the stem. */
export function newestSibling(
  rows: RowReader,
  jobs: JobReader,
  { queue, id: newest }: Pick<Job, "queue" | "id">,
): Job | null {
  const first = jobs.find(queue, newest);
  if (first === null || hasIdUntil(first)) return first;
  const stem = stemOfId(newest);
  // The rows lack the changes of this transaction, and the table may list only one unchanged job.
  const keys = firstKeysIn(rows, prefixRange(recordKeyOf(queue, stem)), siblingsMax);
  const listed = Iterator.from(jobs.idsWith(queue, stem)).take(siblingsMax);
  const ids = [...keys.flatMap((key) => reusedIdIn(key) ?? []), ...listed].sort();
  return ids.flatMap((id) => jobs.find(queue, id) ?? []).find(hasIdUntil) ?? null;
}

/** The id in the keys with which a job is added. If another job holds the program's id, it is the id of that job, so `putJob` adds nothing. */
export function idToAdd(
  rows: RowReader,
  jobs: JobReader,
  { queue, id, state }: { readonly queue: string; readonly id: string; readonly state: Uint8Array },
  rules: { readonly newestSibling: typeof newestSibling },
): string {
  if (!isReused(id, state)) return id;
  const ofRecords = [queue, failedQueue(queue)].map((each) => {
    const [first = ""] = jobs.idsWith(each, id.slice(0, stemLength));
    return reusedIdIn(first);
  });
  const ofKeys = rangesOfStem(queue, id).map((range) => firstIdIn(rows, range));
  const [newest] = [...ofRecords, ...ofKeys].flatMap((each) => each ?? []).sort();
  if (newest === undefined) return id;
  const holder = rules.newestSibling(rows, jobs, { queue, id: newest });
  return holder !== null && holdsId(holder) ? holder.id : idAfter(newest, id);
}

const holdsId = ({ id, state }: Pick<Job, "id" | "state">): boolean =>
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
  const [newest] = jobs.idsWith(queue, stemOf(state.id ?? id));
  const other = newest === undefined ? null : jobs.find(queue, newest);
  return other?.state.id === undefined ? null : other;
}

/** The one `idUntil` counts for both jobs, so a deployment that adds or removes the option neither doubles nor drops work. */
export const holdsIdOf = (other: Job, added: JobOfId): boolean =>
  holdsId({ id: (hasIdUntil(added) ? added : other).id, state: other.state });

export function firstIdIn(rows: RowReader, range: KeyRange): string | null {
  // With an effort, the table remembers where the deleted rows are.
  const options = { reverse: false, keysOnly: true, effort: new ScanEffort(Infinity) };
  for (const { key } of rows.scan(range, options)) return reusedIdIn(key);
  return null;
}
