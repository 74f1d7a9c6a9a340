/**
 * Jobs in an export and an import. The key of a job has the time at which it is due (`server/domains/jobs/state/job-rows.ts`). That
 * is the time of the log, which differs between clusters, because it stands still while all nodes are down. So an export
 * adds the time that remains, and an import makes a new key of it, with the same lane and ordinal. Dates and schedules have wall times,
 * which stay unchanged.
 */

import { shardKeyOfPrefix, shardOfKey, type ShardLayout } from "../../client/wire/shard-key.ts";
import { countJobs } from "../../server/domains/jobs/routes/operations.ts";
import { sendOperation } from "../../server/api/operations/sending.ts";
import { counted } from "../../server/store/format/counted.ts";
import {
  dueKey,
  failedQueue,
  isInJobGroupLane,
  isWallLane,
  jobOfKey,
  jobValueKey,
  scheduleLane,
  tokenOf,
  type TokenParts,
} from "../../server/domains/jobs/state/job-rows.ts";
import { queueOfGateRow, usedKey } from "../../server/domains/jobs/state/job-gate.ts";
import { isGroupTakesKey } from "../../server/domains/jobs/state/group-gates.ts";
import { laneOfState, waitsForGate } from "../../server/domains/jobs/state/job-groups.ts";
import { isJobState } from "../../server/domains/jobs/state/job-migration.ts";
import { jobStateIn } from "../../server/domains/jobs/state/job-state.ts";
import { heldIdOf } from "../../server/domains/jobs/state/reused-ids.ts";
import { pageOfKey, recordIn } from "../../server/domains/jobs/state/step-pages.ts";
import { queueNameProblem } from "../../server/store/format/transaction-json.ts";
import { renderKey } from "../../server/store/format/terminal-text.ts";
import type { CommandStore } from "../../server/store/command-store.ts";
import { StoreRefused, type Batches } from "./batches.ts";
import { JobBatches } from "./job-batches.ts";
import { InputProblem, type Exported } from "./entry.ts";
import type { JobStore, QueueContent, TargetQueues } from "./target-queues.ts";

interface JobKey extends TokenParts {
  readonly queue: string;
}

/** A token has no more digits for its time. */
const dueMsMax = 10 ** 14 - 1;

/** Null if the key is not that of a job. */
export function jobIn(key: string): JobKey | null {
  const job = jobOfKey(key);
  return job === null || queueNameProblem(job.queue) !== null ? null : job;
}

/** A plain key may look like that of a job. Exports of older versions have no `dueInMs`. */
export const hasJobState = ({ dueInMs, value }: Exported): boolean =>
  dueInMs !== undefined || /^\{.*"attempt":\s*\d/s.test(new TextDecoder().decode(value));

/** The queue whose pause or limit is in this key. Null for all other keys. */
export function queueOfGate(key: string): string | null {
  const queue = queueOfGateRow(key);
  return queue === null || queueNameProblem(queue) !== null ? null : queue;
}

/** The queue whose job has steps in this row. Null for all other rows. */
export function queueOfPage({ key, value }: Pick<Exported, "key" | "value">): string | null {
  const queue = pageOfKey(key)?.queue;
  if (queue === undefined || queueNameProblem(queue) !== null) return null;
  // A plain key may look like a page.
  return recordIn(value.subarray(0, value.indexOf(10))) === null ? null : queue;
}

/**
 * Finds the rows of jobs in a list that has not asked for them, for `--skip-jobs`. Steps and jobs are keys under a
 * hold and during their migration, and a list within `QUEUE/due/` shows their states.
 */
export class SkippedJobs {
  /** The keys of the values that the list has yet to show. A value follows the state of its job. */
  readonly #valueKeys = new Set<string>();

  /** Call it once for each row, in the order of the keys. */
  skips(row: Pick<Exported, "key" | "value">): boolean {
    const job = jobIn(row.key);
    if (job === null) return this.#valueKeys.delete(row.key) || queueOfPage(row) !== null;
    if (!isJobState(row.value)) return false;
    this.#valueKeys.add(jobValueKey(job.queue, job.id));
    return true;
  }
}

/** Whether a keyspace with this layout can have the queue. `layout` is null without shards. */
export const fitsLayout = (queue: string, layout: ShardLayout | null): boolean =>
  layout === null || shardKeyOfPrefix(`${queue}/`, layout.depth) !== null;

/** The problem if the row is the state of a job whose end could not reach its parent or its output with this layout. Otherwise null. */
export function partedJobText(
  { key, value }: Pick<Exported, "key" | "value">,
  layout: ShardLayout | null,
): string | null {
  const job = layout && jobIn(key);
  if (!layout || !job) return null;
  const { parent, outputs = [] } = jobStateIn(value);
  const shard = fitsLayout(job.queue, layout) ? shardOfKey(key, layout) : null;
  const output = outputs.find((name) => shard !== null && shardOfKey(name, layout) !== shard);
  if (output !== undefined)
    return `a job of the queue ${renderKey(job.queue)} has the output ${renderKey(output)}, which would be on another shard; let such jobs end or cancel them, and give outputs the shard key of their queue`;
  if (!parent) return null;
  const [own, other] = [job, parent].map(({ queue }) =>
    shardKeyOfPrefix(`${queue}/`, layout.depth),
  );
  if (own === other || own === null || other === null) return null;
  return `jobs of the queue ${renderKey(parent.queue)} wait for children in ${renderKey(job.queue)}, which has another shard key; give both names the same part in braces with --rename-queue, and in the programs`;
}

/** The time of the log. It is read once for each queue, so that its jobs keep their order. Each shard has a time of its own. */
export class JobClock {
  readonly #store: Pick<CommandStore, "send">;
  readonly #timesMs = new Map<string, number | null>();

  constructor(store: Pick<CommandStore, "send">) {
    this.#store = store;
  }

  /** Null if the token has no right to the whole queue. Throws a `StoreRefused`. */
  async timeMs(queue: string): Promise<number | null> {
    const known = this.#timesMs.get(queue);
    if (known !== undefined) return known;
    const answer = await sendOperation(this.#store, countJobs, { queue });
    if (!answer.ok && answer.code !== "forbidden") throw new StoreRefused(answer);
    const timeMs = answer.ok ? (answer.answer.timeMs ?? null) : null;
    this.#timesMs.set(queue, timeMs);
    return timeMs;
  }

  /** Adds `dueInMs` to the row of a job. Throws a `StoreRefused`. */
  async exported(row: Exported): Promise<Exported> {
    const job = jobIn(row.key);
    if (job === null || isWallLane(job.lane)) return row;
    const timeMs = await this.timeMs(job.queue).catch(nullIfNoQueue);
    return timeMs === null ? row : { ...row, dueInMs: job.dueMs - timeMs };
  }
}

/** In a keyspace with shards, a plain key can look like the job of a queue whose name is not allowed. */
function nullIfNoQueue(error: unknown): null {
  if (error instanceof StoreRefused && error.failure.field === "queue") return null;
  throw error;
}

interface JobWriterOptions {
  readonly target: TargetQueues;
  readonly wallMs: () => number;
  /** Skips the jobs whose values the input lacks. Default: they are an `InputProblem`. */
  readonly isPartial?: boolean | undefined;
}

interface HeldJob extends JobKey {
  readonly entry: Exported;
  readonly line: number | null;
}

/**
 * Stores jobs after all other keys, because a state without a value is no job. If an id is taken in the cluster,
 * neither key of that job or schedule is stored, because a second key would make two jobs of it. A job that an earlier import
 * has added is skipped too (`receipts.ts`).
 */
export class JobWriter implements Batches {
  readonly #store: JobStore;
  readonly #batches: Batches;
  readonly #jobs: JobBatches;
  readonly #clock: JobClock;
  readonly #wallMs: () => number;
  readonly #target: TargetQueues;
  #held: HeldJob[] = [];
  /** The keys of the values of the jobs whose ids are taken. An export has a value after the state of its job. */
  readonly #keptValueKeys = new Set<string>();
  /** The keys of the values that the input has yet to give, with the lines of their states. */
  readonly #awaitedValues = new Map<string, number | null>();
  readonly #isPartial: boolean;
  /** The time of the exported log, by queue. An export of 1.1.0 tells it only with the jobs that have no ordinal. */
  readonly #sourceTimesMs = new Map<string, number>();
  /** The line about which the cluster is being asked. An import that fails then continues with it. */
  #checkedLine: number | null = null;
  /** Jobs whose ids are taken, jobs of an earlier import that have ended, jobs whose remaining time is not known, and jobs without a value. */
  readonly #counts = { kept: 0, ended: 0, untimed: 0, halved: 0 };

  constructor(
    store: JobStore,
    batches: Batches,
    { target, wallMs, isPartial = false }: JobWriterOptions,
  ) {
    this.#store = store;
    this.#batches = batches;
    this.#jobs = new JobBatches(store);
    this.#clock = new JobClock(store);
    this.#target = target;
    this.#wallMs = wallMs;
    this.#isPartial = isPartial;
  }

  get count(): number {
    return this.#batches.count + this.#jobs.count;
  }

  /** The line of the first job that is not stored yet. */
  get firstHeldLine(): number | null {
    return this.#held[0]?.line ?? null;
  }

  get line(): number | null {
    const [held, pending] = [this.firstHeldLine ?? this.#checkedLine, this.#batches.line];
    return held === null ? pending : Math.min(held, pending ?? held);
  }

  async add(entry: Exported, line: number | null): Promise<void> {
    if (this.#keptValueKeys.has(entry.key)) return;
    this.#awaitedValues.delete(entry.key);
    const [job, page] = [jobIn(entry.key), pageOfKey(entry.key)];
    const queue = job?.queue ?? queueOfGate(entry.key) ?? queueOfPage(entry);
    // A key is a plain one if the keyspace cannot have its queue.
    if (queue === null || !fitsLayout(queue, this.#store.layout))
      return this.#batches.add(entry, line);
    // The recent takes have the times of another log, and must not replace the takes of this cluster.
    if (entry.key === usedKey(queue) || isGroupTakesKey(entry.key)) return;
    // The steps of a failed job stay in its first queue.
    const isKept = (each: string): boolean =>
      this.#keptValueKeys.has(jobValueKey(each, page?.id ?? ""));
    if (page !== null && [queue, failedQueue(queue)].some(isKept)) return;
    this.#checkedLine = line;
    const reason = job && (await this.#reasonToSkip(job, entry));
    this.#checkedLine = null;
    if (job === null) return this.#batches.add(entry, line);
    if (entry.dueInMs !== undefined) this.#sourceTimesMs.set(queue, job.dueMs - entry.dueInMs);
    if (reason !== null) {
      this.#counts[reason]++;
      this.#keptValueKeys.add(jobValueKey(queue, job.id));
      return;
    }
    if (hasJobState(entry)) this.#awaitedValues.set(jobValueKey(queue, job.id), line);
    // The value is a view of a larger buffer, which must not stay in memory.
    this.#held.push({ ...job, entry: { ...entry, value: Uint8Array.from(entry.value) }, line });
  }

  async #reasonToSkip(
    { queue, id }: JobKey,
    { value }: Exported,
  ): Promise<"kept" | "ended" | null> {
    const { taken, imported } = await this.#target.idsOf(queue);
    if (taken.has(id) || taken.has(heldIdOf(queue, id, value))) return "kept";
    return imported.has(id) ? "ended" : null;
  }

  /** A state without a value would count as a job that no worker can take. The value may have come first. */
  async #dropHalfJobs(): Promise<void> {
    const lacking = this.#awaitedValues;
    for (const [key, line] of lacking) {
      const found = await this.#store.list({ prefix: key, limit: 1, keysOnly: true });
      if (!found.ok) throw new StoreRefused(found);
      if (found.rows[0]?.key === key) lacking.delete(key);
      else if (!this.#isPartial) {
        const advice =
          "export the whole queue again with this version, or add --partial to skip such jobs";
        throw new InputProblem(
          line,
          `the input lacks ${renderKey(key)}, the value of this job; ${advice}`,
        );
      }
    }
    this.#held = this.#held.filter(({ queue, id }) => !lacking.has(jobValueKey(queue, id)));
    this.#counts.halved += lacking.size;
    lacking.clear();
  }

  async flush(): Promise<void> {
    await this.#batches.flush();
    await this.#dropHalfJobs();
    const wallMs = this.#wallMs();
    const known = new Map<string, QueueContent>();
    // A group releases a waiting job as soon as it has room. So the jobs that count for its limit are stored first.
    const rank = ({ lane }: HeldJob): number => Number(isInJobGroupLane(lane));
    for (const [at, job] of this.#held.toSorted((a, b) => rank(a) - rank(b)).entries()) {
      const content = known.get(job.queue) ?? (await this.#target.contentOf(job.queue));
      known.set(job.queue, content);
      const { ids, jobGroupLanes } = content;
      if (ids.has(job.id)) {
        this.#counts.kept++;
        continue;
      }
      ids.add(job.id);
      const dueMs = Math.max(0, Math.min(dueMsMax, await this.#dueMsOf(job, wallMs)));
      // A job that was queued in the source must wait again if its group has jobs here. It precedes the other imported jobs.
      const lane = laneOfState(job.entry.value);
      const isApart = jobStateIn(job.entry.value).suspension?.isApart === true;
      const waits = lane !== null && lane !== job.lane && jobGroupLanes.has(lane) && !isApart;
      const place = waits ? { lane, dueMs: 0, ordinal: at } : { dueMs };
      const key = dueKey(job.queue, tokenOf({ ...job, ...place }));
      const hasReceipt = job.lane !== scheduleLane && hasJobState(job.entry);
      if (hasReceipt) await this.#jobs.add(job.queue, { ...job.entry, key }, tokenOf(job));
      else await this.#batches.add({ ...job.entry, key }, job.line);
    }
    await this.#jobs.flush();
    await this.#batches.flush();
    this.#held = [];
  }

  notes(): string[] {
    const { kept, ended, untimed, halved } = this.#counts;
    const keeps = `${counted(kept, "job was", "jobs were")} not imported, because the cluster has the same id`;
    const ran = `${counted(ended, "job was", "jobs were")} skipped, because an earlier import has added the same id; --again adds such jobs`;
    const late = `${counted(untimed, "job", "jobs")} may be due early or late: the input lacks the remaining time, or the token may not read the whole queue`;
    return [
      ...(kept > 0 ? [keeps] : []),
      ...(ended > 0 ? [ran] : []),
      ...(untimed > 0 ? [late] : []),
      ...(halved > 0
        ? [`${counted(halved, "job was", "jobs were")} skipped, because the input lacks the value`]
        : []),
    ];
  }

  async #dueMsOf(job: HeldJob, wallMs: number): Promise<number> {
    const { queue, lane, dueMs, ordinal, entry } = job;
    if (isWallLane(lane)) return dueMs;
    const timeMs = await this.#clock.timeMs(queue);
    // The gate of its group decides again. With a delay, the later jobs of that group would pass the job.
    const { dueInMs } = entry;
    const isEarlier = (dueInMs ?? 0) > 0 && waitsForGate(job, jobStateIn(entry.value));
    if (timeMs !== null && dueInMs !== undefined) return timeMs + (isEarlier ? -1 : dueInMs);
    const sourceMs = this.#sourceTimesMs.get(queue);
    if (timeMs !== null && sourceMs !== undefined && ordinal > 0) return timeMs + dueMs - sourceMs;
    // An older export does not say what remains. The wall clock is the best guess for the time of its cluster.
    const seemsDue = timeMs !== null && dueMs <= wallMs;
    if (!seemsDue || ordinal > 0) this.#counts.untimed++;
    return seemsDue ? Math.min(dueMs, timeMs) : dueMs;
  }
}
