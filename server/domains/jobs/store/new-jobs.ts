/** The id, the time and the rows of a new job. Both the routes of jobs and transactions add jobs. */

import { Buffer } from "node:buffer";
import {
  jobOptionsInOrder,
  type JobOption,
  type JobOptionWith,
} from "../../../../client/wire/job-options.ts";
import {
  jobStateBytes,
  jobToken,
  logLane,
  partsOfToken,
  retryMsDefault,
  wallLane,
  type JobState,
} from "../state/job-rows.ts";
import { delayInGroup, laneOfJobGroup } from "../state/job-groups.ts";
import { firstReusedId, idInKeys, stemOf } from "../state/reused-ids.ts";
import { shownValue } from "../../../store/failure.ts";
import type { FurtherName, HeldName, JobOptions, NewJob } from "./job-port.ts";
import type { PutJobOperation } from "../state/job-operations.ts";

/** The detail of an error. `segments` says how many the name needs, such as "2 segments". */
export const queueWithoutShardKey = (queue: string, segments: string): string =>
  `this keyspace has shards, so the name of a queue needs a whole shard key, and ${shownValue(queue)} has none; use ${segments}, or a name in braces such as {mail}`;

export const heldNameOf = ({ name, kind }: JobOption) =>
  (["pause", "duration", "date"].includes(kind) ? `${name}Ms` : name) as HeldName<FurtherName>;

type StoredName = HeldName<JobOptionWith<{ isStored: true }>>;

const stored = jobOptionsInOrder().filter(({ isStored }) => isStored);
const storedNames = stored.map(heldNameOf) as StoredName[];
const scheduledNames = stored.filter((each) => each.isOfSchedules).map(heldNameOf) as StoredName[];

/** The options in the state of a schedule that its jobs get. It fails to compile if `JobState` lacks a stored option. */
export const scheduledOptionsIn = (state: JobState): JobOptions =>
  Object.fromEntries(scheduledNames.map((name) => [name, state[name]]));

/** The options that the state of a job has unchanged. */
export const storedOptionsIn = (state: JobState): JobOptions =>
  Object.fromEntries(storedNames.map((name) => [name, state[name]]));

interface RandomBytes {
  bytes(count: number): Uint8Array;
}

const runBytes = 6;
const countDigits = 8;

/** Makes ids. They rise, so the jobs that one node adds in the same millisecond need no ordinals. */
export class JobIds {
  /** Different for each start of a node, so that ids are unique. */
  #run: string;
  readonly #newRun: () => string;
  #count = 0;

  constructor(random: RandomBytes) {
    this.#newRun = () => Buffer.from(random.bytes(runBytes)).toString("hex");
    this.#run = this.#newRun();
  }

  next(): string {
    this.#count++;
    // The ids have a fixed length.
    if (this.#count === 16 ** countDigits) [this.#run, this.#count] = [this.#newRun(), 1];
    return this.#count.toString(16).padStart(countDigits, "0") + this.#run;
  }
}

const idsOfNodes = new WeakMap<object, JobIds>();

export function jobIdsOf(node: { readonly random: RandomBytes }): JobIds {
  const ids = idsOfNodes.get(node) ?? new JobIds(node.random);
  idsOfNodes.set(node, ids);
  return ids;
}

function firstIdOf({ options }: NewJob, id: string, ids: Pick<JobIds, "next">): string {
  return options?.idUntil === undefined
    ? idInKeys(id)
    : firstReusedId(stemOf(id), ids.next(), options.idUntil);
}

const isDelayedInGroup = ({ options, delayMs }: NewJob): boolean =>
  options?.group !== undefined && (delayMs > 0 || options.atMs !== undefined);

/** Only a job that waits for a date can wait apart from its group (`../state/job-groups.ts`). Call it before `firstTokenOf`. */
export const datedInGroup = (job: NewJob, wallMs: number): NewJob =>
  isDelayedInGroup(job) && job.delayMs > 0
    ? { ...job, delayMs: 0, options: { ...job.options, atMs: wallMs + job.delayMs } }
    : job;

/** The token of a new job. */
export function firstTokenOf(job: NewJob, nowMs: number, ids: Pick<JobIds, "next">): string {
  const { id, priority = 0, atMs, group } = job.options ?? {};
  const own = id === undefined ? ids.next() : firstIdOf(job, id, ids);
  if (atMs !== undefined) return jobToken(atMs, own, wallLane(priority));
  if (group !== undefined) return jobToken(nowMs, own, laneOfJobGroup(group));
  return jobToken(nowMs + job.delayMs, own, logLane(priority));
}

export function firstStateOf(job: NewJob): JobState {
  const { retryMs, keysIfFailed, options } = job;
  const state = { attempt: 0, retryMs, ...(keysIfFailed.length === 0 ? {} : { keysIfFailed }) };
  if (options === undefined) return state;
  const { id, keepIdMs, keepResultMs, schedule, parent } = options;
  // The order of the fields is part of the stored bytes.
  const first: JobState & Record<string, unknown> = {
    ...state,
    id: id === undefined || (idInKeys(id) === id && !options.idUntil) ? undefined : id,
    keepIdMs: keepIdMs || undefined,
    keepResultMs,
    schedule: schedule?.name,
    scheduledMs: schedule?.atMs,
  };
  for (const name of storedNames)
    if (options[name] !== undefined) first[name as string] = options[name];
  if (isDelayedInGroup(job)) return { ...first, suspension: delayInGroup, parent };
  return parent === undefined ? first : { ...first, parent };
}

const plainState = jobStateBytes({ attempt: 0, retryMs: retryMsDefault });

/** The operation that adds a job after all earlier jobs with its priority and its time, unless its id is taken. */
export function putJobInOrder(queue: string, token: string, job: NewJob): PutJobOperation {
  const { value, contentType, traceparent } = job;
  const isPlain = job.retryMs === retryMsDefault && job.keysIfFailed.length === 0 && !job.options;
  const state =
    isPlain && traceparent === undefined
      ? plainState
      : jobStateBytes({ ...firstStateOf(job), traceparent });
  const placing = { delayMs: job.delayMs, hasNewId: job.options?.id === undefined };
  return { op: "putJob", queue, token, state, value, contentType, placing };
}

/** The id by which programs know a job. */
export const idOfJob = (token: string, { id }: Pick<JobState, "id"> = {}): string =>
  id ?? partsOfToken(token)?.id ?? "";
