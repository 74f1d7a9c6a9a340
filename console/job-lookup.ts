/** Reads all that the view of one job shows. If the job has ended, that comes from its record. */

import { progressPrefix } from "../client/wire/job-progress.ts";
import type { StepRecord } from "../client/wire/step-records.ts";
import { readableBelow, tabMayRead, tabMayWrite } from "./access.ts";
import { nodeTimeMs } from "./api.ts";
import { entryFrom } from "./listing.ts";
import {
  findRecord,
  groupStatus,
  jobWithId,
  queueStatus,
  stageOf,
  stepsOfJob,
  type GroupStatus,
  type JobRecord,
  type JobSteps,
  type JobValue,
  type ListedJob,
  type ParentName,
  type QueueStatus,
  type WholeJob,
} from "./queue-jobs.ts";

export interface SeenJob extends JobSteps {
  readonly job: WholeJob | null;
  /** Set if `job` comes from this record. */
  readonly record: JobRecord | undefined;
  /** Why an ended job has no record. `held`: the nodes keep no records yet. */
  readonly lack: "held" | "none" | undefined;
  /** This view has shown the job before its end. */
  readonly wasSeen: boolean;
  readonly progress: JobValue | undefined;
  /** Set if the job is due. */
  readonly status: QueueStatus | undefined;
  /** Set if the job waits for its group. */
  readonly group: GroupStatus | null | undefined;
  /** The prefixes that the tab may read. */
  readonly readable: readonly string[];
  readonly isWritable: boolean;
}

export interface JobPlace {
  readonly queue: string;
  readonly id: string;
  /** The revision of one record of the id. Without it, the newest job counts. */
  readonly end: number | undefined;
}

export class JobLookup {
  /** The last read has searched several pages of records. */
  isCostly = false;
  readonly #place: JobPlace;
  /** The newest revision of the job so far. An older record belongs to an earlier job with its id. */
  #seenRevision = 0;

  constructor(place: JobPlace) {
    this.#place = place;
  }

  async read(signal: AbortSignal): Promise<SeenJob> {
    const { queue, id, end } = this.#place;
    this.isCostly = false;
    const present = end === undefined ? await jobWithId(queue, id, signal) : null;
    this.#seenRevision = Math.max(this.#seenRevision, present?.revision ?? 0);
    const hasEnded = stageOf(present) === undefined;
    const found = hasEnded ? await this.#record(signal) : undefined;
    const record = found ?? undefined;
    const stored = record ?? present;
    const job = stored && (await this.#withParent(stored, signal));
    const key = progressPrefix(queue) + (job?.id ?? id);
    const hasProgress = end === undefined && (await tabMayRead(key));
    const waitedFor = (job?.waitsInGroup ?? job?.heldByGroup) ? job?.group : undefined;
    const [steps, progress, status, group] = await Promise.all([
      hasEnded ? undefined : stepsOfJob(queue, job?.uniqueId ?? id, signal),
      hasProgress ? entryFrom(key, signal) : undefined,
      job?.state === "due" ? queueStatus(queue, signal) : undefined,
      waitedFor === undefined ? undefined : groupStatus(queue, waitedFor, signal),
    ]);
    return {
      ...(steps ?? { records: record?.steps ?? [], wallMs: nodeTimeMs() }),
      ...{ job, record, progress, status, group },
      lack: !hasEnded || record ? undefined : found === null ? "held" : "none",
      wasSeen: this.#seenRevision > 0,
      readable: await readableBelow(""),
      isWritable: await tabMayWrite(`${queue}/`),
    };
  }

  /** Null during a hold. */
  async #record(signal: AbortSignal): Promise<JobRecord | null | undefined> {
    const { queue, id, end } = this.#place;
    const fits = ({ revision }: JobRecord): boolean => revision <= (end ?? Infinity);
    const found = await findRecord({ queue, id, fits }, signal);
    this.isCostly ||= (found?.requests ?? 0) > 1;
    const record = found && found.record;
    return record && record.revision < (end ?? this.#seenRevision) ? undefined : record;
  }

  async #withParent(job: WholeJob, signal: AbortSignal): Promise<WholeJob> {
    const { parent, requests } = await findParent(job, signal);
    this.isCostly ||= requests > 1;
    return { ...job, parent };
  }
}

/**
 * A failed child and a record have only the `uniqueId` of their parent. A later job may have that id, so only a job whose steps name
 * the child counts. `requests` is the number of searched pages of records.
 */
export async function findParent(
  child: ListedJob,
  signal: AbortSignal,
): Promise<{ readonly parent: ParentName | undefined; readonly requests: number }> {
  const { parent } = child;
  if (parent?.uniqueId === undefined || parent.id !== undefined) return { parent, requests: 0 };
  const { queue, uniqueId: id } = parent;
  if (!(await tabMayRead(`${queue}/`))) return { parent: { queue }, requests: 0 };
  const hasChild = (steps: readonly StepRecord[] = []): boolean =>
    steps.some(({ ids }) => ids?.includes(child.id));
  if (hasChild((await stepsOfJob(queue, id, signal))?.records)) {
    const job = await jobWithId(queue, id, signal);
    if (job !== null) return { parent: { ...job, queue }, requests: 0 };
  }
  const found = await findRecord({ queue, id, fits: ({ steps }) => hasChild(steps) }, signal);
  const { record, requests = 0 } = found ?? {};
  return { parent: record ? { ...record, queue, end: record.revision } : { queue }, requests };
}
