/** Counts and lists the jobs of a queue. The reads of one call are not of one instant, so a job that moves meanwhile may be missed or counted twice. */

import { index } from "../../../raft/entry.ts";
import {
  dueInMsOf,
  dueKey,
  duePrefix,
  failedQueue,
  jobGroupLanes,
  isInJobGroupLane,
  isWallLane,
  partsOfToken,
  rangesOfLane,
  scheduleLane,
  tokenOfDueKey,
  valueKeyOfJob,
  type JobClocks,
  type JobState,
} from "../state/job-rows.ts";
import { prefixRange, type KeyRange } from "../../../state/commands/key-range.ts";
import { valueBytesMax } from "../../../state/commands/row.ts";
import type { RateLimit } from "../state/job-gate.ts";
import { jobGroupIn, jobGroupKeyOf, laneOfJobGroup } from "../state/job-groups.ts";
import { groupSettingsIn, groupSettingsKey } from "../state/group-gates.ts";
import { isJobState } from "../state/job-migration.ts";
import { jobStateIn } from "../state/job-state.ts";
import type { Failure, Result } from "../../../store/failure.ts";
import { clocksOf, type JobSurroundings } from "./job-surroundings.ts";
import type { JobCountAnswer } from "./job-port.ts";
import type { ReadOptions } from "../../../store/options.ts";
import type { Store } from "../../../store/store.ts";
import { infoOf, stateInQueue, type JobInfo, type ListedState } from "./job-info.ts";
import type { StoredJob } from "./job-lookup.ts";
import type { QueueAccess } from "./queue-access.ts";
import {
  compareLanes,
  inLoop,
  lanesOf,
  local,
  takenLanePrefix,
  type QueueLanes,
} from "./queue-lanes.ts";

export interface QueueStatus extends Readonly<Record<ListedState, number>> {
  /** The time for which the oldest due job or schedule has been due. */
  readonly oldestDueMs: number;
  readonly paused: boolean;
  readonly limit: RateLimit | null;
  /** Missing if the number of taken jobs has no limit. */
  readonly concurrency?: number | undefined;
  /** The part of `due` that waits for earlier jobs of a group. Missing if it is 0. */
  readonly waitingInGroups?: number | undefined;
}

/** The part of `QueueAccess` that a count needs. */
interface CountAccess {
  readonly store: Pick<Store, "count" | "list">;
  readonly node: Omit<JobSurroundings, "random">;
  readonly queue: string;
}

/** A program may have put other keys among the jobs. */
const ofJobs = { onlyAddresses: true, ...local };

interface Survey extends QueueLanes {
  readonly clocks: JobClocks;
}

/** The first read of a call. It is linearizable unless `read` has a level, so the others may be local. */
async function surveyOf(
  { store, node, queue }: CountAccess,
  read: ReadOptions = {},
): Promise<Result<Survey>> {
  const found = await lanesOf(store, queue, { ...read, logMs: node.replica.logTime.ms });
  return found.ok ? { ...found, clocks: clocksOf(node) } : found;
}

/** How many jobs may be taken now, and how many are taken or wait for their time. */
export async function countsOf(access: CountAccess, read?: ReadOptions): Promise<JobCountAnswer> {
  const survey = await surveyOf(access, read);
  const counts = survey.ok ? await countsIn(access, survey) : survey;
  if (!counts.ok) return counts;
  const { inJobGroups: _, ...answer } = counts;
  return answer;
}

async function countsIn(
  { store, queue }: CountAccess,
  { lanes, hasJobGroups, clocks }: Survey,
): Promise<Failure | (Exclude<JobCountAnswer, Failure> & { readonly inJobGroups: number })> {
  const waiting = hasJobGroups
    ? await store.count({ prefix: dueKey(queue, jobGroupLanes), ...ofJobs })
    : null;
  if (waiting?.ok === false) return waiting;
  const inJobGroups = waiting?.count ?? 0;
  const counts = { due: inJobGroups, later: 0, revision: index(0), inJobGroups };
  for (const lane of lanes) {
    const ranges = rangesOfLane(queue, lane, clocks);
    for (const part of ["due", "later"] as const) {
      const counted = await store.count({ prefix: duePrefix(queue), ...ranges[part], ...ofJobs });
      if (!counted.ok) return counted;
      counts[part] += counted.count;
      counts.revision = counted.revision;
    }
  }
  return { ok: true, ...counts, timeMs: clocks.logMs };
}

export async function statusOf(
  access: CountAccess,
  read?: ReadOptions,
): Promise<Result<QueueStatus>> {
  const survey = await surveyOf(access, read);
  if (!survey.ok) return survey;
  const counts = await countsIn(access, survey);
  if (!counts.ok) return counts;
  const taken = await countTaken(access, survey);
  if (typeof taken !== "number") return taken;
  const oldestDueMs = await oldestDueMsOf(access, survey);
  if (typeof oldestDueMs !== "number") return oldestDueMs;
  const failed = await countsOf({ ...access, queue: failedQueue(access.queue) }, local);
  if (!failed.ok) return failed;
  return {
    ok: true,
    due: counts.due,
    delayed: Math.max(0, counts.later - taken),
    taken,
    failed: failed.due + failed.later,
    oldestDueMs,
    paused: survey.gate.isPaused,
    limit: survey.gate.limit,
    concurrency: survey.gate.concurrency ?? undefined,
    waitingInGroups: counts.inJobGroups || undefined,
  };
}

/** No wall lane has a taken job. */
async function countTaken(access: CountAccess, survey: Survey): Promise<number | Failure> {
  const { store, node, queue } = access;
  const prefix = await takenLanePrefix(node.replica);
  if (typeof prefix !== "string") return prefix;
  if (prefix === "") return countTakenKeys(access, survey);
  let count = 0;
  for (const lane of survey.lanes.filter((each) => !isWallLane(each))) {
    const { later } = rangesOfLane(queue, prefix + lane, survey.clocks);
    const counted = await store.count({ prefix: duePrefix(queue), ...later, ...ofJobs });
    if (!counted.ok) return counted;
    count += counted.count;
  }
  return count;
}

/** While jobs may be keys, only their states tell the taken jobs from the delayed ones. */
async function countTakenKeys(
  { store, queue }: CountAccess,
  { lanes, clocks }: Survey,
): Promise<number | Failure> {
  let count = 0;
  for (const lane of lanes.filter((each) => !isWallLane(each))) {
    const { later } = rangesOfLane(queue, lane, clocks);
    for (let after: string | null = null, more = true; more;) {
      const listed = await store.list({ ...later, after, ...local });
      if (!listed.ok) return listed;
      count += listed.rows.filter(({ value }) => jobStateIn(value).isTaken).length;
      ({ last: after, more } = listed);
    }
  }
  return count;
}

/** It ignores the jobs that wait in groups, so that a group that is held up does not look like a lack of workers. */
async function oldestDueMsOf(
  { store, queue }: CountAccess,
  { lanes, hasSchedules, clocks }: Survey,
): Promise<number | Failure> {
  let oldestMs = 0;
  for (const lane of hasSchedules ? [...lanes, scheduleLane] : lanes) {
    const { due } = rangesOfLane(queue, lane, clocks);
    // The first row is a job, unless a program has put other keys before it.
    for (const limit of [1, pageRowsMax]) {
      const listed = await store.list({ ...due, limit, ...local });
      if (!listed.ok) return listed;
      const [parts] = listed.rows.flatMap(
        ({ key, value }) => (isJobState(value) && partsOfToken(tokenOfDueKey(queue, key))) || [],
      );
      if (parts) oldestMs = Math.max(oldestMs, -dueInMsOf(parts, clocks));
      if (parts || !listed.more) break;
    }
  }
  return oldestMs;
}

// ------------------------------------------------------------------ listing

interface ListedJobs {
  readonly state: ListedState;
  /** The token of the last row that the page before has looked at. */
  readonly after: string | undefined;
  readonly limit: number;
  readonly group?: string | undefined;
  /** Only the jobs that hold up their group. */
  readonly holdsUp?: boolean | undefined;
}

/** A page looks at this number of rows of a lane. Delayed and taken jobs lie among each other. */
const pageRowsMax = 1_000;
const spareRows = 16;

/** The ranges that a page may list. The jobs that wait in groups come last. */
function rangesToList(
  queue: string,
  { lanes, hasJobGroups, clocks }: Survey,
  { state, after, group, holdsUp, lanePrefix }: ListedJobs & { readonly lanePrefix: string },
): (KeyRange & { readonly after: string | null })[] {
  const from = partsOfToken(after ?? "")?.lane;
  const hasDue = state === "due" || state === "failed";
  const ranges = lanes
    .filter(
      (lane) => from === undefined || (!isInJobGroupLane(from) && compareLanes(lane, from) >= 0),
    )
    .filter((lane) => lanePrefix === "" || !isWallLane(lane))
    .map((lane) => {
      const { due, later } = rangesOfLane(queue, lanePrefix + lane, clocks);
      return {
        lane,
        start: hasDue ? due.start : later.start,
        end: state === "due" ? due.end : later.end,
      };
    });
  const waiting = group === undefined ? jobGroupLanes : laneOfJobGroup(group);
  if (hasJobGroups && hasDue && holdsUp !== true)
    ranges.push({ lane: jobGroupLanes, ...prefixRange(dueKey(queue, waiting)) });
  const own = from !== undefined && isInJobGroupLane(from) ? jobGroupLanes : from;
  return ranges.map(({ lane, ...range }) => ({
    ...range,
    after: after !== undefined && lane === own ? dueKey(queue, lanePrefix + after) : null,
  }));
}

/** The group in which a job takes a place. A job that waits there takes none, nor does a job that is apart (`../state/job-groups.ts`). */
const countingGroupOf = (lane: string, { group, suspension }: JobState): string | undefined =>
  isInJobGroupLane(lane) || (isWallLane(lane) && suspension?.isApart) ? undefined : group;

/** Returns a function that tells the number of jobs that wait because a group is at its limit. It counts each group once. */
function heldUpCounter({ store, node, queue }: QueueAccess) {
  const counts = new Map<string, number>();
  return async (group: string): Promise<number | Failure> => {
    const known = counts.get(group);
    if (known !== undefined) return known;
    const lane = laneOfJobGroup(group);
    const read = inLoop(counts.size);
    const stored = await node.replica.get(jobGroupKeyOf(queue, lane), read);
    if (!stored.ok) return stored;
    // While a released job has not moved, its group waits only for a worker or for its rate limit.
    const hasFront = jobGroupIn(stored.row).front !== undefined;
    const settings = hasFront ? null : await store.get(groupSettingsKey(queue, lane), local);
    if (settings?.ok === false) return settings;
    const isAtLimit = settings !== null && groupSettingsIn(settings.row).isPaused !== true;
    const waiting = isAtLimit
      ? await store.count({ prefix: dueKey(queue, lane), ...ofJobs })
      : null;
    if (waiting?.ok === false) return waiting;
    counts.set(group, waiting?.count ?? 0);
    return waiting?.count ?? 0;
  };
}

/** The number of jobs that wait because the group of this job is at its limit. */
export async function heldUpBy(access: QueueAccess, job: StoredJob): Promise<number | Failure> {
  const parts = job.place === "queue" ? partsOfToken(job.token) : null;
  const group = parts ? countingGroupOf(parts.lane, jobStateIn(job.state.value)) : undefined;
  return group === undefined ? 0 : heldUpCounter(access)(group);
}

type JobPage = Result<{ readonly jobs: JobInfo[]; readonly next: string | null }>;

/** One page, the highest priority first. `next` is null after the last page. */
export async function listJobs(access: QueueAccess, asked: ListedJobs): Promise<JobPage> {
  const [{ store }, { state, limit }] = [access, asked];
  const queue = state === "failed" ? failedQueue(access.queue) : access.queue;
  const survey = await surveyOf({ ...access, queue });
  if (!survey.ok) return survey;
  const { clocks } = survey;
  const jobs: JobInfo[] = [];
  let bytes = 0;
  const lanePrefix = state === "taken" ? await takenLanePrefix(access.node.replica) : "";
  if (typeof lanePrefix !== "string") return lanePrefix;
  const isFiltered = asked.group !== undefined || asked.holdsUp === true;
  const isMixed = isFiltered || state === "delayed" || (state === "taken" && lanePrefix === "");
  const countHeldUp = heldUpCounter(access);
  // A program may have put other keys among the jobs.
  const rowsMax = isMixed ? pageRowsMax : Math.min(pageRowsMax, limit + spareRows);
  for (const range of rangesToList(queue, survey, { ...asked, lanePrefix })) {
    const listed = await store.list({ ...range, limit: rowsMax, ...local });
    if (!listed.ok) return listed;
    let next: string | null = null;
    for (const row of listed.rows) {
      const token = tokenOfDueKey(queue, row.key).slice(lanePrefix.length);
      const parts = partsOfToken(token);
      if (parts === null) continue;
      next = token;
      const stored = jobStateIn(row.value);
      if (state !== "failed" && stateInQueue(stored, dueInMsOf(parts, clocks)) !== state) continue;
      if (asked.group !== undefined && stored.group !== asked.group) continue;
      const group = state === "failed" ? undefined : countingGroupOf(parts.lane, stored);
      const holdsUp = group === undefined ? 0 : await countHeldUp(group);
      if (typeof holdsUp !== "number") return holdsUp;
      if (asked.holdsUp === true && holdsUp === 0) continue;
      const value = await store.get(valueKeyOfJob(queue, token), inLoop(jobs.length));
      if (!value.ok) return value;
      if (value.row === null) continue;
      const place = state === "failed" ? state : "queue";
      const job = infoOf({ place, token, state: row, value: value.row }, parts.id, clocks);
      jobs.push(holdsUp === 0 ? job : { ...job, holdsUp });
      bytes += value.row.value.byteLength;
      if (jobs.length === limit || bytes >= valueBytesMax) return { ok: true, jobs, next };
    }
    if (listed.more && next !== null) return { ok: true, jobs, next };
  }
  return { ok: true, jobs, next: null };
}
