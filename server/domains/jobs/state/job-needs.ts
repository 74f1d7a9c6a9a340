/**
 * The rows that work on jobs will read and change (`server/state/port/prefetch.ts`). Most of them are named only by other rows:
 *
 *     root of the order ─► inner nodes ─► leaves ─► records ─► large value, steps, parent, group ─► next job of the group
 *
 * So all jobs of a command share a need in stages. While the rows are cached, that object is the whole cost.
 *
 * Until the end of the migration, and so during a hold, the same stages also name the keys of each job.
 */

import { progressPrefix } from "../../../../client/wire/job-progress.ts";
import { unreachable } from "../../../base/assert.ts";
import {
  dueKey,
  duePrefixOf,
  failedQueue,
  isInJobGroupLane,
  isWallLane,
  jobDoneKey,
  jobOfKey,
  jobOfValueKey,
  jobResultKey,
  jobToken,
  jobValueKey,
  leaseLane,
  originOfFailed,
  partsOfToken,
  scheduleLane,
  tokenAt,
  tokenOf,
  tokenOfDueKey,
  type JobState,
} from "./job-rows.ts";
import { afterKey, prefixRange, type KeyRange } from "../../../state/commands/key-range.ts";
import { valueBytesMax } from "../../../state/commands/row.ts";
import type {
  AppendStepOperation,
  JobOperation,
  MoveJobOperation,
  NextJobsOperation,
  PutJobOperation,
} from "../../../state/commands/transaction.ts";
import { siblingsMax } from "./debounced-jobs.ts";
import { dueTokensOf } from "./due-jobs.ts";
import { concurrencyKey, concurrencyMax, limitKey, pausedKey, usedKey } from "./job-gate.ts";
import { jobGroupKeyOf, laneOfJobGroup } from "./job-groups.ts";
import {
  isMigrating,
  migrationKey,
  nextSlice,
  sliceLimits,
  unmigratedKeys,
} from "./job-migration.ts";
import { destinationOf } from "./job-moves.ts";
import {
  belowNode,
  lastOrderKeyOf,
  orderKeyOf,
  type TokenRange,
  type TokenSearch,
} from "./job-order.ts";
import {
  inlineBytesMax,
  jobInRecord,
  largeValueKeyOf,
  recordKeyOf,
  tokenInRecord,
  type Job,
} from "./job-record.ts";
import { jobStateIn, keptMsOf } from "./job-state.ts";
import { queueListKey } from "./job-table.ts";
import {
  listedQueuesIn,
  pageTokensMax,
  prefixesIn,
  queueOfPrefix,
  tokensIn,
  withoutLeaseLane,
} from "./job-view.ts";
import { idInKeys, isReused, rangesOfStem, reusedIdIn, stemOf, stemStart } from "./reused-ids.ts";
import { pageKey, pagesMax, rangeOfPages } from "./step-pages.ts";
import { stepsCountKey } from "./step-upkeep.ts";
import { leasesPrefix } from "./taken-jobs.ts";
import type {
  KeyNeed,
  PlainNeed,
  RangeNeed,
  Stages,
  StagesNeed,
} from "../../../state/port/prefetch.ts";
import { firstKeysIn, type RowReader } from "../../../state/rows/rows.ts";
import { together } from "../../../state/keys/fetch-stages.ts";
import { needsOfEnd } from "../../streams/state/stream-needs.ts";

/** An operation on jobs, or the need of a key or a range that may be the key form of jobs. */
export type JobWork = JobOperation | AppendStepOperation | KeyNeed | RangeNeed;

/** Whether the work names its jobs, so that they do not depend on earlier entries. */
export function namesItsJobs(work: JobWork): boolean {
  if ("kind" in work) return work.kind === "key";
  return work.op === "nextJobs" ? work.take === 0 : work.op !== "migrateJobs";
}

/** The rows of a job that is finished were fetched for its take, so they tell little. */
const finishShare = 1 / 8;

function jobCountOf(work: JobWork): number {
  if ("kind" in work) return work.kind === "key" || work.use === "count" ? 1 : work.limit;
  if (work.op === "nextJobs") return work.finish.length * finishShare + work.take;
  return work.op === "migrateJobs" ? sliceLimits.jobs : 1;
}

/** A sample of jobs costs several walks. So a job counts as half a row, and the exchanges of a busy queue are rarely sampled. */
const rowsPerJob = 0.5;

export function needOfJobs(works: readonly JobWork[], timeMs: number): StagesNeed {
  let jobCount = 0;
  for (const work of works) jobCount += jobCountOf(work);
  return {
    kind: "stages",
    rowCount: Math.ceil(jobCount * rowsPerJob),
    isEarly: works.every(namesItsJobs),
    stages: (rows, keysMax) => new JobStages(rows, { timeMs, keysMax }).of(works),
  };
}

/** Stages with a result. */
type Search<Found> = Generator<readonly PlainNeed[], Found, void>;

/** A job that only an id names has no token. */
interface NamedJob {
  readonly queue: string;
  readonly id: string;
  readonly token?: string | undefined;
}

const jobWith = (queue: string, token: string): NamedJob => ({
  queue,
  id: partsOfToken(token)?.id ?? "",
  token,
});

const keyNeed = (key: string, use: KeyNeed["use"]): KeyNeed => ({ kind: "key", key, use });

const rangeNeed = (range: KeyRange, limit: number, use: RangeNeed["use"]): RangeNeed => ({
  kind: "range",
  range,
  limit,
  use,
});

/** Several neighbours of the key may be added or deleted, which also changes the pages beside them. */
const placeNeed = (key: string): PlainNeed =>
  rangeNeed({ start: key, end: afterKey(key) }, 1, "delete");

/** A row of this size may split its page. */
const grownRow = { valueBytes: inlineBytesMax };
/** A full node of the order has about this size if its jobs have long ids. */
const grownNode = { valueBytes: 8 << 10 };
const largeRow = { valueBytes: valueBytesMax };
const smallRow = { valueBytes: 200 };

/** One entry seldom changes more jobs of an id in each of its two queues. */
const changedSiblingsMax = 2;

/** The first part of a slice of the migration. Each further part is twice as large, until the values fill the slice. */
const firstMigratedJobs = 8;

class JobStages {
  readonly #rows: RowReader;
  readonly #timeMs: number;
  readonly #keysMax: number;
  /** The queues whose settings are named, and the groups whose next jobs are named. */
  readonly #begun = new Set<string>();
  #mayHaveKeys = true;

  constructor(rows: RowReader, { timeMs, keysMax }: { timeMs: number; keysMax: number }) {
    this.#rows = rows;
    this.#timeMs = timeMs;
    this.#keysMax = keysMax;
  }

  *of(works: readonly JobWork[]): Stages {
    yield [keyNeed(migrationKey, "read"), ...works.flatMap(needsOfListedQueues)];
    this.#mayHaveKeys = isMigrating(this.#rows);
    // The jobs of a queue share most nodes of its order.
    const named = new Map<string, Set<KeyNeed["use"]>>();
    const isNew = ({ key, use }: KeyNeed): boolean => {
      const uses = named.get(key) ?? new Set();
      return !uses.has(use) && named.set(key, uses.add(use)).size > 0;
    };
    for (const stage of this.#each(works, (work) => this.#work(work)))
      yield stage.filter((need) => need.kind !== "key" || isNew(need));
  }

  /** A sample follows only some items, which are evenly spread. */
  #each<Item>(items: readonly Item[], stagesOf: (item: Item) => Search<unknown>): Stages {
    const stride = Math.max(1, Math.ceil(items.length / this.#keysMax));
    return together(items.filter((_, at) => at % stride === 0).map(stagesOf));
  }

  #isFirst(name: string): boolean {
    return !this.#begun.has(name) && this.#begun.add(name).size > 0;
  }

  #work(work: JobWork): Stages {
    if ("kind" in work) return work.kind === "key" ? this.#keyForm(work) : this.#range(work);
    switch (work.op) {
      case "putJob":
        return this.#add(work);
      case "nextJobs": {
        const ends = this.#each(work.finish, (token) => this.#end(jobWith(work.queue, token)));
        return work.take === 0 ? ends : together([ends, this.#take(work)]);
      }
      case "finishJob":
      case "cancelJob":
        return this.#end(jobWith(work.queue, work.token));
      case "moveJob":
        return this.#moveJob(work);
      case "appendStep":
        return this.#step(jobWith(work.queue, work.token));
      case "migrateJobs":
        return this.#slice();
      default:
        return unreachable(work);
    }
  }

  // ------------------------------------------------------------------ operations

  *#add({ queue, token, state, value, placing }: PutJobOperation): Stages {
    const { id = "", lane = "", dueMs = 0 } = partsOfToken(token) ?? {};
    const needs: PlainNeed[] = [keyNeed(recordKeyOf(queue, id), grownRow)];
    const content = { valueBytes: value.byteLength };
    if (value.byteLength > inlineBytesMax) needs.push(keyNeed(largeValueKeyOf(queue, id), content));
    if (this.#mayHaveKeys) needs.push(keyNeed(jobValueKey(queue, id), content));
    if (placing?.hasNewId !== true) {
      needs.push(...needsOfId(queue, id), keyNeed(jobDoneKey(queue, id), "keys"));
      needs.push(needOfProgress(queue, jobStateIn(state).id ?? id));
    }
    yield needs;
    if (placing?.hasNewId !== true)
      yield* together([this.#siblings({ queue, id }), this.#otherForm({ queue, id }, state)]);
    const placedMs =
      placing === undefined || isWallLane(lane) ? dueMs : this.#timeMs + placing.delayMs;
    const place = this.#place(queue, jobToken(placedMs, id, lane));
    yield* isInJobGroupLane(lane) ? together([place, this.#release(queue, lane, 1)]) : place;
  }

  /** Follows `jobOfOtherForm`. An add may replace the value of that job, and the end of a job may release it. */
  *#otherForm({ queue: place, id }: NamedJob, state: Uint8Array): Stages {
    const [queue, own] = [originOfFailed(place) ?? place, jobStateIn(state).id ?? id];
    if (isReused(id, state)) {
      const plain = idInKeys(own);
      const done = keyNeed(jobDoneKey(queue, plain), "keys");
      yield [...needsOfId(queue, plain), done, needOfProgress(queue, own)];
      return void (yield* this.#move({ queue, id: plain }, 0));
    }
    const ofAll = prefixRange(recordKeyOf(queue, stemStart));
    yield [rangeNeed(ofAll, 1, "read")];
    if (firstKeysIn(this.#rows, ofAll, 1).length === 0) return;
    const range = prefixRange(recordKeyOf(queue, stemOf(own)));
    yield [rangeNeed(range, 1, "read"), needOfProgress(queue, own)];
    for (const key of firstKeysIn(this.#rows, range, 1))
      yield* this.#siblings({ queue, id: reusedIdIn(key) ?? "" });
  }

  *#take({ queue, take, leaseMs, wallMs = -1 }: NextJobsOperation): Stages {
    const clocks = { logMs: this.#timeMs, wallMs };
    const tokens = yield* this.#first(queue, dueTokensOf("", clocks), take);
    // The lanes of the other priorities follow each other, the highest one first.
    for (let [start, left] = ["_r", take]; left > 0;) {
      const [first = ""] = yield* this.#first(queue, { start, end: scheduleLane }, 1);
      const lane = partsOfToken(first)?.lane;
      if (lane === undefined) break;
      const due = yield* this.#first(queue, dueTokensOf(lane, clocks), left);
      tokens.push(...due);
      [start, left] = [`${lane}:`, left - due.length];
    }
    yield* this.#first(queue, dueTokensOf(scheduleLane, clocks), 1);
    // The groups share the part of the take that the due jobs leave.
    const share = Math.max(1, Math.ceil(take / tokens.length));
    yield* this.#each(tokens, (token) => {
      const taken = tokenAt(token, this.#timeMs + leaseMs);
      const places = [taken, leaseLane + taken].map((each) => this.#place(queue, each));
      return together([this.#move(jobWith(queue, token), share), ...places]);
    });
    yield needsOfSettings(queue);
    if (this.#mayHaveKeys) yield [rangeNeed(prefixRange(dueKey(queue, "_")), 1, "read")];
    if (this.#rows.revisions(concurrencyKey(queue)) !== null)
      yield [rangeNeed(prefixRange(leasesPrefix(queue)), concurrencyMax, "read")];
  }

  /** The job leaves its place, and so its group may release `share` further jobs. */
  *#move(job: NamedJob, share = 1, use: KeyNeed["use"] = grownRow): Search<JobState | null> {
    const found = yield* this.#find(job, use);
    if (found === null) return null;
    const [{ queue }, { token, state, stateBytes }] = [job, found];
    const stages = [this.#place(queue, token)];
    if (state.isTaken === true) stages.push(this.#place(queue, leaseLane + token));
    if ((state.id ?? state.failure) !== undefined && share > 0)
      stages.push(this.#siblings(job), this.#otherForm(job, stateBytes));
    if (state.group !== undefined && share > 0)
      stages.push(this.#release(queue, laneOfJobGroup(state.group), share));
    yield* together(stages);
    return state;
  }

  /** An add or a move of a job with `idUntil` reads the other jobs of its id, and may change them (`debounced-jobs.ts`). */
  *#siblings({ queue: own, id }: NamedJob): Stages {
    const queue = originOfFailed(own) ?? own;
    const ranges = rangesOfStem(queue, id, recordKeyOf);
    if (ranges.length === 0) return;
    yield [
      ...ranges.map((range) => rangeNeed(range, siblingsMax, "read")),
      ...rangesOfStem(queue, id).map((range) => rangeNeed(range, 1, "read")),
    ];
    const siblings = ranges.flatMap((range, at) =>
      firstKeysIn(this.#rows, range, changedSiblingsMax).map((key) => ({
        queue: at === 0 ? queue : failedQueue(queue),
        id: reusedIdIn(key) ?? "",
      })),
    );
    const due = this.#place(queue, jobToken(this.#timeMs, id));
    yield* together([due, this.#each(siblings, (sibling) => this.#move(sibling, 0))]);
  }

  *#end(job: NamedJob): Stages {
    const state = yield* this.#move(job, 1, "delete");
    if (state === null) return;
    const [{ queue, id }, keptMs] = [job, keptMsOf(state)];
    yield [keyNeed(stepsCountKey(queue), "read")];
    const needs = this.#rows.get(stepsCountKey(queue)) === null ? [] : needsOfSteps(queue, id);
    if (keptMs > 0) {
      const kept = { ...smallRow, expiresMs: this.#timeMs + keptMs };
      needs.push(keyNeed(jobDoneKey(queue, id), kept), keyNeed(jobResultKey(queue, id), kept));
    }
    yield [...needs, ...(state.outputs ?? []).flatMap(needsOfEnd)];
    if (state.parent === undefined) return;
    yield needsOfId(queue, id);
    yield* this.#step(state.parent);
  }

  *#moveJob(operation: MoveJobOperation): Stages {
    const { queue, token, move, wallMs } = operation;
    const job = jobWith(move.kind === "retry" ? failedQueue(queue) : queue, token);
    const [found, parts] = [yield* this.#find(job, "keys"), partsOfToken(token)];
    if (found === null || parts === null) return;
    const clocks = { logMs: this.#timeMs, wallMs };
    const to = destinationOf({ ...parts, stateBytes: found.stateBytes }, operation, clocks);
    if ("keys" in to) {
      yield to.keys.map((key) => keyNeed(key, largeRow));
      return yield* this.#end(job);
    }
    const { lane } = to;
    const dueMs =
      typeof to.dueMs === "number" ? to.dueMs : { first: 0, last: clocks.logMs }[to.dueMs];
    const placed = jobToken(dueMs, job.id, lane);
    const stages: Search<unknown>[] = [placed, leaseLane + placed].map((each) =>
      this.#place(to.queue, each),
    );
    if (to.dueMs === "first")
      stages.push(this.#first(to.queue, { start: lane, end: `${lane}:` }, 1));
    if (isInJobGroupLane(lane)) stages.push(this.#release(to.queue, lane, 1));
    if (move.kind === "suspend") stages.push(this.#step(job));
    yield* together([...stages, to.queue === job.queue ? this.#move(job) : this.#end(job)]);
    if (to.queue === job.queue) return;
    const value = keyNeed(largeValueKeyOf(to.queue, job.id), largeRow);
    yield [keyNeed(recordKeyOf(to.queue, job.id), grownRow), value, ...needsOfId(queue, job.id)];
  }

  /** A new record in the steps may wake the job. */
  *#step(job: NamedJob): Stages {
    yield [...needsOfSteps(job.queue, job.id), keyNeed(pageKey(job.queue, job.id, 0), grownRow)];
    const state = yield* this.#move(job, 0);
    if (state?.suspension !== undefined)
      yield* this.#place(job.queue, jobToken(this.#timeMs, job.id));
  }

  /** A release also looks at the job after the released ones. */
  *#release(queue: string, lane: string, count: number): Stages {
    const key = jobGroupKeyOf(queue, lane);
    if (!this.#isFirst(`${key}\0${count}`)) return;
    yield [keyNeed(key, smallRow), keyNeed(key, "delete")];
    const tokens = yield* this.#first(queue, { start: lane, end: `${lane}:` }, count + 1);
    yield* together([
      this.#each(tokens, (token) => this.#move(jobWith(queue, token), 0)),
      this.#place(queue, jobToken(this.#timeMs + 1, "")),
    ]);
  }

  *#slice(): Stages {
    const range = unmigratedKeys(this.#rows);
    if (range === null) return;
    yield [keyNeed(migrationKey, smallRow), rangeNeed(range, sliceLimits.keys + 1, "count")];
    const jobs = nextSlice(this.#rows, sliceLimits.jobs).keys.flatMap((key) => jobOfKey(key) ?? []);
    for (let count = firstMigratedJobs, bytes = 0; bytes < sliceLimits.valueBytes; count *= 2) {
      const part = jobs.splice(0, count);
      if (part.length === 0) return;
      const read: string[] = [];
      yield* this.#each(part, (job) => {
        read.push(jobValueKey(job.queue, job.id));
        return this.#move({ ...job, token: tokenOf(job) }, 0);
      });
      for (const key of read) bytes += this.#rows.get(key)?.value.byteLength ?? 0;
    }
  }

  // ------------------------------------------------------------------ the key form

  *#keyForm({ key, use }: KeyNeed): Stages {
    const place = jobOfKey(key);
    const job = place === null ? jobOfValueKey(key) : { ...place, token: tokenOf(place) };
    if (job === null) return;
    if (use === "delete") return yield* this.#end(job);
    if (typeof use === "string") return void (yield* this.#find(job, place ? "keys" : use));
    yield* this.#move(job);
    if (place === null) return;
    const { queue, lane } = place;
    yield* together([
      ...["", leaseLane].map((prefix) => this.#place(queue, prefix + tokenOf(place))),
      ...(isInJobGroupLane(lane) ? [this.#release(queue, lane, 1)] : []),
    ]);
  }

  /** Only a deletion has jobs in a range that is wider than a queue. */
  *#range({ range, limit, use, reverse }: RangeNeed): Stages {
    const own = duePrefixOf(range);
    const prefixes: string[] = own === null ? [] : [own];
    if (own === null)
      for (const prefix of prefixesIn(this.#rows, range)) if (prefixes.push(prefix) > limit) break;
    for (const prefix of prefixes) {
      const queue = queueOfPrefix(prefix);
      const { start, end } = tokensIn(prefix, range);
      if (use === "count" || reverse === true)
        return yield* together([start, end].map((token) => this.#path(queue, token, "read")));
      // A scan reads a page of tokens, and two jobs, beyond its last row.
      const search = { range: { start, end }, count: limit + 2 + pageTokensMax };
      const tokens = (yield* this.#descend(queue, search, ["read"])).slice(0, limit + 2);
      yield* this.#each(tokens, (token) =>
        use === "delete"
          ? this.#end(jobWith(queue, token))
          : this.#find(jobWith(queue, withoutLeaseLane(token)), "keys"),
      );
      if ((limit -= tokens.length) <= 0) return;
    }
  }

  // ------------------------------------------------------------------ records and the order

  /** A read with the use "keys", and a move, need no large value. */
  *#find(
    { queue, id, token }: NamedJob,
    use: KeyNeed["use"],
  ): Search<Pick<Job, "token" | "state" | "stateBytes"> | null> {
    const key = recordKeyOf(queue, id);
    yield [keyNeed(key, use === "keys" ? "read" : use)];
    const row = this.#rows.get(key);
    const job = row && jobInRecord(queue, row);
    if (job !== null) {
      const hasLargeValue = job.valueBytes > inlineBytesMax && (use === "read" || use === "delete");
      if (hasLargeValue) yield [keyNeed(largeValueKeyOf(queue, id), use)];
      return job;
    }
    if (row !== null) token = tokenInRecord(row);
    else if (!this.#mayHaveKeys) return null;
    if (token === undefined) return null;
    const keys = [dueKey(queue, token), jobValueKey(queue, id)];
    if (use === "read" || use === "keys") yield keys.map((each) => keyNeed(each, "read"));
    else {
      const large = keyNeed(largeValueKeyOf(queue, id), largeRow);
      yield [...keys.map((each) => keyNeed(each, "delete")), ...keys.map(placeNeed), large];
    }
    const state = this.#rows.get(dueKey(queue, token));
    return state && { token, state: jobStateIn(state.value), stateBytes: state.value };
  }

  /** The first `count` tokens of a range. */
  *#first(queue: string, range: TokenRange, count: number): Search<string[]> {
    const tokens = yield* this.#descend(queue, { range, count }, ["read"]);
    if (!this.#mayHaveKeys) return tokens;
    const keys = { start: dueKey(queue, range.start), end: dueKey(queue, range.end) };
    yield [rangeNeed(keys, count, "delete")];
    const ofKeys = firstKeysIn(this.#rows, keys, count).map((key) => tokenOfDueKey(queue, key));
    // The search reads each of these jobs, to tell it from the keys of a program.
    yield* this.#each(ofKeys, (token) => this.#find(jobWith(queue, token), "read"));
    return [...tokens, ...ofKeys].sort().slice(0, count);
  }

  /** The token is added to the queue, or removed. */
  *#place(queue: string, token: string): Stages {
    const needs = this.#mayHaveKeys ? [placeNeed(dueKey(queue, token))] : [];
    if (this.#isFirst(queue)) {
      needs.push(keyNeed(queueListKey(queue), smallRow), keyNeed(lastOrderKeyOf(queue), grownRow));
      needs.push(keyNeed(stepsCountKey(queue), "read"), ...needsOfSettings(queue));
    }
    yield needs;
    yield* this.#path(queue, token, grownNode, "delete");
  }

  *#path(queue: string, token: string, ...uses: KeyNeed["use"][]): Stages {
    yield* this.#descend(queue, { range: { start: token, end: token }, count: 0 }, uses);
  }

  /** Each stage has one level of the order. */
  *#descend(queue: string, search: TokenSearch, uses: readonly KeyNeed["use"][]): Search<string[]> {
    const tokens: string[] = [];
    for (let level = [{ ...search, key: orderKeyOf(queue) }]; level.length > 0;) {
      yield level.flatMap(({ key }) => uses.map((use) => keyNeed(key, use)));
      level = level.flatMap(({ key, ...inNode }) => {
        // An entry may have removed the node since the last stage.
        const row = this.#rows.get(key);
        const below = row && belowNode(row.value, inNode);
        tokens.push(...(below?.tokens ?? []));
        return (below?.children ?? []).map(({ number, count }) => ({
          key: orderKeyOf(queue, number),
          range: search.range,
          count,
        }));
      });
    }
    return tokens.slice(0, search.count);
  }
}

/** These rows belong to the first stage, so the deletion of a range without queues needs no second stage. */
const needsOfListedQueues = (work: JobWork): PlainNeed[] =>
  "kind" in work && work.kind === "range" && duePrefixOf(work.range) === null
    ? [rangeNeed(listedQueuesIn(work.range), work.limit, "delete")]
    : [];

const needsOfSettings = (queue: string): PlainNeed[] =>
  [concurrencyKey, limitKey, pausedKey, usedKey].map((keyOf) => keyNeed(keyOf(queue), "read"));

/** The rows that tell whether a job with the id waits, runs or has failed. */
const needsOfId = (queue: string, id: string): PlainNeed[] =>
  [queue, failedQueue(queue)].flatMap((each) => [
    keyNeed(recordKeyOf(each, id), "read"),
    keyNeed(jobValueKey(each, id), "keys"),
  ]);

const needOfProgress = (queue: string, id: string): PlainNeed =>
  keyNeed(progressPrefix(queue) + id, "read");

const needsOfSteps = (queue: string, id: string): PlainNeed[] => [
  rangeNeed(rangeOfPages(queue, id), pagesMax, "delete"),
  keyNeed(stepsCountKey(queue), smallRow),
  ...needsOfId(queue, id),
];
