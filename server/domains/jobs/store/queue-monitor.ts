/**
 * The numbers of all queues on a node, for `/metrics`. A node may have many queues, and during a migration a count scans keys. So a scrape only reads the result of
 * the last *survey*. A survey reads each queue of each replica with local reads, in slices and with prefetches.
 *
 *   1. A scrape starts the surveys. It waits briefly for the first survey, so one request shows small queues.
 *   2. The pause after a survey is so long that the surveys take a fiftieth of the time, also if they wait for the disk.
 *   3. The surveys end if the node has no queues, or if no scrape has arrived for some minutes. No timer remains.
 *
 * At most `namedQueuesMax` queues keep their names. The other queues of a replica are summed under the empty name.
 */

import { within } from "../../../base/delay.ts";
import type { Clock, Timer } from "../../../ports.ts";
import { duePrefix, failedQueue } from "../state/job-rows.ts";
import { JobEndTally, type JobEndCounts } from "../state/job-ends.ts";
import type { JobReplica } from "./job-surroundings.ts";
import type { Store } from "../../../store/store.ts";
import { shardKeyOf } from "../../../../client/wire/shard-key.ts";
import { local } from "./queue-lanes.ts";
import { indexedQueues, isIndexed, requestedQueues } from "./queue-names.ts";
import { statusOf, type QueueStatus } from "./queue-survey.ts";

export interface MonitoredReplica {
  readonly keyspace: string;
  /** Missing or 0 if the keyspace has no shards. */
  readonly shardDepth?: number | undefined;
  readonly store: JobReplica & Pick<Store, "count">;
}

export interface QueueMonitorOptions {
  readonly clock: Pick<Clock, "after" | "monotonicMs" | "wallMs">;
  /** The replicas that run now. */
  readonly replicas: () => readonly MonitoredReplica[];
  readonly onBug: (error: unknown) => void;
}

type QueueNumbers = Omit<QueueStatus, "limit">;

export interface QueueFigures extends QueueNumbers {
  readonly keyspace: string;
  /** Empty for the sum of the queues above the limit. No queue has this name. */
  readonly queue: string;
}

export interface EndedFigures extends JobEndCounts {
  readonly keyspace: string;
  /** Empty for the sum of the queues above the limit. */
  readonly queue: string;
}

export interface ScrapedQueues {
  readonly queues: readonly QueueFigures[];
  readonly ended: readonly EndedFigures[];
  /** The age of the oldest numbers. 0 without queues. */
  readonly ageMs: number;
}

/** Sums the finished and failed jobs of all replicas of a node (`../state/job-ends.ts`), in a limited number of series. */
class EndedJobs {
  readonly #series = new Map<string, { readonly figures: EndedFigures; readonly usedMs: number }>();
  readonly #namedMax: number;

  constructor(namedMax: number) {
    this.#namedMax = namedMax;
  }

  get figures(): EndedFigures[] {
    return Array.from(this.#series.values(), ({ figures }) => figures);
  }

  add(added: EndedFigures, nowMs: number): void {
    const { keyspace } = added;
    const isNamed =
      this.#series.size < this.#namedMax || this.#series.has(`${keyspace}\0${added.queue}`);
    const queue = isNamed ? added.queue : "";
    const key = `${keyspace}\0${queue}`;
    const { finished = 0, failed = 0 } = this.#series.get(key)?.figures ?? {};
    const sums = { finished: finished + added.finished, failed: failed + added.failed };
    this.#series.set(key, { figures: { keyspace, queue, ...sums }, usedMs: nowMs });
  }

  /** At the limit, drops the series that have not been used since `sinceMs`. */
  makeRoom(sinceMs: number): void {
    if (this.#series.size < this.#namedMax) return;
    for (const [key, { usedMs }] of this.#series) if (usedMs < sinceMs) this.#series.delete(key);
  }
}

interface Measured {
  readonly numbers: QueueNumbers;
  /** When the queue last had a job or a schedule, on the monotonic clock. */
  readonly usedMs: number;
}

interface ReplicaSurvey {
  /** The revision and the log time at the start of the survey. */
  readonly revision: number;
  readonly logMs: number;
  /** The start of the survey, on the monotonic clock. */
  readonly startMs: number;
  readonly named: Map<string, Measured>;
  others: QueueNumbers | null;
}

export const namedQueuesMax = 100;
/** An empty queue shows zeros for this time. */
export const emptyShownMs = 15 * 60_000;
/** The surveys continue for this time after a scrape. */
export const unscrapedMsMax = 5 * 60_000;
const firstSurveyWaitMs = 200;
/** A survey uses up this many times its duration. */
const timeFactor = 50;
/** Unused time is saved up to this amount, so that one survey on a busy node causes no long pause. */
const savedMsMax = 60_000;
const pauseMsMin = 1_000;
/** The whole process may have been suspended during a survey. */
const pauseMsMax = 10 * 60_000;

const noJobs = { due: 0, delayed: 0, taken: 0, failed: 0, oldestDueMs: 0, paused: false };

/** The jobs of a paused queue are meant to wait, so their age does not count. */
const sumOf = (sum: QueueNumbers, added: QueueNumbers): QueueNumbers => ({
  due: sum.due + added.due,
  delayed: sum.delayed + added.delayed,
  taken: sum.taken + added.taken,
  failed: sum.failed + added.failed,
  oldestDueMs: Math.max(sum.oldestDueMs, added.paused ? 0 : added.oldestDueMs),
  paused: false,
  waitingInGroups: (sum.waitingInGroups ?? 0) + (added.waitingInGroups ?? 0),
});

const hasJobs = ({ due, delayed, taken, failed }: QueueNumbers): boolean =>
  due + delayed + taken + failed > 0;

/** Failed jobs belong to the queue that they come from. On shards, that name may be too short for a queue. */
function ownerOf(name: string, depth = 0): string {
  const suffix = failedQueue("");
  const owner = (name.endsWith(suffix) && name.slice(0, -suffix.length)) || name;
  const isApart =
    depth > 0 && shardKeyOf(duePrefix(owner), depth) !== shardKeyOf(duePrefix(name), depth);
  return isApart ? name : owner;
}

export class QueueMonitor {
  readonly #options: QueueMonitorOptions;
  readonly #surveys = new Map<MonitoredReplica["store"], ReplicaSurvey>();
  readonly #ended = new EndedJobs(namedQueuesMax);
  #state: "idle" | "running" | "stopped" = "idle";
  #timer: Timer | null = null;
  #scrapedMs = -Infinity;
  #pausedUntilMs = -Infinity;

  constructor(options: QueueMonitorOptions) {
    this.#options = options;
  }

  async scrape(): Promise<ScrapedQueues> {
    const { clock, replicas } = this.#options;
    this.#scrapedMs = clock.monotonicMs();
    if (this.#state === "idle" && this.#scrapedMs >= this.#pausedUntilMs)
      await within(clock, firstSurveyWaitMs, this.#run());
    // The shards of a keyspace share the series of the sum.
    const series = new Map<string, QueueFigures>();
    let ageMs = 0;
    for (const { keyspace, store } of replicas()) {
      const survey = this.#surveys.get(store);
      if (survey === undefined) continue;
      const shown = Array.from(survey.named, ([queue, { numbers }]) => ({ ...numbers, queue }));
      if (survey.others !== null) shown.push({ ...survey.others, queue: "" });
      for (const own of shown) {
        const key = `${keyspace}\0${own.queue}`;
        const before = series.get(key);
        series.set(key, { ...own, ...(before && sumOf(before, own)), keyspace });
        ageMs = Math.max(ageMs, clock.monotonicMs() - survey.startMs);
      }
    }
    const queues = [...series.values()];
    return { queues, ended: this.#countEnded(queues), ageMs };
  }

  #countEnded(queues: readonly QueueFigures[]): EndedFigures[] {
    const nowMs = this.#scrapedMs;
    for (const { keyspace, store } of this.#options.replicas()) {
      for (const [queue, counts] of store.listeners?.of(JobEndTally).drain() ?? [])
        this.#ended.add({ keyspace, queue, ...counts }, nowMs);
    }
    // A counter begins at zero, so that its first increase is seen.
    for (const { keyspace, queue } of queues)
      this.#ended.add({ keyspace, queue, finished: 0, failed: 0 }, nowMs);
    this.#ended.makeRoom(nowMs - emptyShownMs);
    return this.#ended.figures;
  }

  stop(): void {
    this.#state = "stopped";
    this.#timer?.cancel();
  }

  get #isStopped(): boolean {
    return this.#state === "stopped";
  }

  get #namedCount(): number {
    return [...this.#surveys.values()].reduce((count, { named }) => count + named.size, 0);
  }

  /** Runs a survey, and schedules the next one. Never rejects. */
  async #run(): Promise<void> {
    const { clock, onBug } = this.#options;
    const startMs = clock.monotonicMs();
    this.#state = "running";
    await this.#surveyAll().catch(onBug);
    if (this.#isStopped) return;
    const endMs = clock.monotonicMs();
    const fromMs = Math.max(this.#pausedUntilMs, startMs - savedMsMax);
    this.#pausedUntilMs = Math.min(endMs + pauseMsMax, fromMs + timeFactor * (endMs - startMs));
    const pauseMs = this.#pausedUntilMs - endMs;
    if (this.#namedCount === 0 || endMs - this.#scrapedMs > unscrapedMsMax) this.#state = "idle";
    else this.#timer = clock.after(Math.max(pauseMsMin, pauseMs), () => void this.#run());
  }

  async #surveyAll(): Promise<void> {
    const replicas = this.#options.replicas();
    const stores = new Set(replicas.map(({ store }) => store));
    for (const store of this.#surveys.keys()) if (!stores.has(store)) this.#surveys.delete(store);
    for (const replica of replicas) {
      const survey = this.#isStopped ? null : await this.#survey(replica);
      // After a failed read, the old numbers stay, and their age grows.
      if (survey !== null) this.#surveys.set(replica.store, survey);
    }
  }

  /** Null if a read has failed. */
  async #survey({ store, shardDepth }: MonitoredReplica): Promise<ReplicaSurvey | null> {
    const { clock } = this.#options;
    const before = this.#surveys.get(store);
    const [startMs, logMs] = [clock.monotonicMs(), store.logTime.ms];
    let page = await indexedQueues(store, null);
    if (!page.ok) return null;
    const { revision } = page;
    const survey: ReplicaSurvey = { revision, logMs, startMs, named: new Map(), others: null };
    const namedMax = namedQueuesMax - this.#namedCount + (before?.named.size ?? 0);

    /** Returns false if the survey cannot continue. */
    const add = async (name: string, isInIndex: boolean): Promise<boolean> => {
      const known = before?.named.get(name);
      const numbers =
        unchanged(known, before, survey) ??
        (this.#isStopped ? null : await this.#read(store, name));
      if (numbers === null) return false;
      const isUsed = isInIndex || hasJobs(numbers);
      const usedMs = isUsed ? startMs : (known?.usedMs ?? -Infinity);
      if (startMs - usedMs > emptyShownMs) return true;
      if (survey.named.size < namedMax) survey.named.set(name, { numbers, usedMs });
      else survey.others = sumOf(survey.others ?? noJobs, numbers);
      return true;
    };

    // The queues with names come first, so that they keep their names.
    const requested = requestedQueues(store).map((name) => ownerOf(name, shardDepth));
    const first = new Set([...(before?.named.keys() ?? []), ...requested]);
    for (const name of first) if (!(await add(name, await isIndexed(store, name)))) return null;
    for (;;) {
      for (const indexed of page.names) {
        const name = ownerOf(indexed, shardDepth);
        if (first.has(name) || (name !== indexed && (await isIndexed(store, name)))) continue;
        if (!(await add(name, true))) return null;
      }
      if (page.next === null) return survey;
      page = await indexedQueues(store, page.next);
      if (!page.ok) return null;
    }
  }

  async #read(store: MonitoredReplica["store"], queue: string): Promise<QueueNumbers | null> {
    const node = { replica: store, wallMs: () => this.#options.clock.wallMs() };
    const status = await statusOf({ store, node, queue }, local);
    if (status.ok) return status;
    // A request may have named a queue that this shard cannot have.
    return status.code === "cross_shard" ? noJobs : null;
  }
}

/** If nothing was written and no job waits for its time, a backlog only gets older. So it is not counted again. */
function unchanged(
  known: Measured | undefined,
  before: ReplicaSurvey | undefined,
  survey: ReplicaSurvey,
): QueueNumbers | null {
  if (known === undefined || before?.revision !== survey.revision) return null;
  const { due, delayed, taken, oldestDueMs } = known.numbers;
  if (due === 0 || delayed + taken > 0) return null;
  return { ...known.numbers, oldestDueMs: oldestDueMs + survey.logMs - before.logMs };
}
