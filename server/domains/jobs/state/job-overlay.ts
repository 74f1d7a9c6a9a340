/** Collects the changes of jobs in a transaction that may fail, or in the trial of a write, as `Overlay` does for rows. */

import { must } from "../../../base/assert.ts";
import { dueKey, jobValueKey } from "./job-rows.ts";
import type { KeyRange } from "../../../state/commands/key-range.ts";
import { isAddress } from "./part-addresses.ts";
import type { Row } from "../../../state/commands/row.ts";
import type { TokenRange } from "./job-order.ts";
import { isRefill, recordKeyOf, refilledJob, type Job, type QueuedJob } from "./job-record.ts";
import type { Jobs } from "./job-access.ts";
import { stemStart } from "./reused-ids.ts";
import type { JobReader } from "./stored-jobs.ts";
import { recapsOutside, type NewRecap, type RecapSettings } from "./recaps.ts";

export type JobChange = readonly [before: Job | null, after: Job | null];

/** The trial of a write has no table below it. It keeps no recap, so that no recap causes a rejection. */
type BaseJobs = JobReader & Partial<Pick<Jobs, "recapSettings">>;

const keepsNoRecap: RecapSettings = { all: false, bytes: 0 };

export class JobOverlay implements Jobs {
  readonly changes: JobChange[] = [];
  readonly #base: BaseJobs;
  /** By the key of the record. Null if the job was removed. */
  readonly #jobs = new Map<string, Job | null>();
  /** The changed rows of the transaction. Null if the row was deleted. */
  readonly #rows: ReadonlyMap<string, Row | null>;
  #hasStem = false;
  #recaps: NewRecap[] | null = null;
  #deletedRanges: KeyRange[] | null = null;

  constructor(base: BaseJobs, rows: ReadonlyMap<string, Row | null> = new Map()) {
    this.#base = base;
    this.#rows = rows;
  }

  /** An earlier operation may have deleted the job through a key, for example with a range. */
  #unlessDeleted(job: Job | null): Job | null {
    if (job === null || this.#rows.size === 0) return job;
    const keys = [dueKey(job.queue, job.token), jobValueKey(job.queue, job.id)];
    return keys.some((key) => this.#rows.get(key) === null) ? null : job;
  }

  find(queue: string, id: string): Job | null {
    const changed = this.#jobs.get(recordKeyOf(queue, id));
    return changed === undefined ? this.#unlessDeleted(this.#base.find(queue, id)) : changed;
  }

  withToken(queue: string, token: string): Job | null {
    const changed = this.#jobs.get(recordKeyOf(queue, token.slice(token.indexOf("-") + 1)));
    if (changed === undefined) return this.#unlessDeleted(this.#base.withToken(queue, token));
    return changed?.token === token ? changed : null;
  }

  has(queue: string, id: string): boolean {
    const changed = this.#jobs.get(recordKeyOf(queue, id));
    if (changed !== undefined) return changed !== null;
    if (this.#rows.get(jobValueKey(queue, id)) === null || !this.#base.has(queue, id)) return false;
    const job = this.#base.find(queue, id);
    return this.#unlessDeleted(job) === job;
  }

  /** Returns all matching ids that this overlay has added or moved, but only the first `count` matching ids of the unchanged jobs. */
  idsWith(queue: string, prefix: string, count = 1): string[] {
    const start = recordKeyOf(queue, prefix);
    const ids = [...this.#jobs].flatMap(([key, job]) =>
      job && key.startsWith(start) ? job.id : [],
    );
    const end = ids.length + count;
    for (const id of this.#base.idsWith(queue, prefix, count))
      if (!this.#jobs.has(recordKeyOf(queue, id)) && this.has(queue, id) && ids.push(id) === end)
        break;
    return ids.sort();
  }

  mayHaveStems(queue: string): boolean {
    return this.#hasStem || this.#base.mayHaveStems(queue);
  }

  /** It lacks the jobs that were added or moved here. Only the trial of a take asks. */
  first(queue: string, range: TokenRange, count: number): string[] {
    return this.#base.first(queue, range, count);
  }

  valueOf(job: Job): Uint8Array {
    return this.#base.valueOf(job);
  }

  mayHaveSettings(): boolean {
    return true;
  }

  lacksKeysOfUsers(queue: string): boolean {
    return this.#base.lacksKeysOfUsers?.(queue) === true && !this.#rows.keys().some(isAddress);
  }

  isOfClosedGroup(queue: string, state: Uint8Array): boolean {
    return this.#base.isOfClosedGroup?.(queue, state) === true;
  }

  nextOrdinal(job: Omit<QueuedJob, "ordinal">): number {
    return this.#base.nextOrdinal(job);
  }

  change(before: Job | null, after: Job | null): void {
    const { queue, id } = must(before ?? after, "a change has a job");
    this.#jobs.set(recordKeyOf(queue, id), after);
    this.#hasStem ||= id.startsWith(stemStart);
    this.changes.push([before, after]);
  }

  get removed(): Job[] {
    return this.changes.flatMap(([before, after]) => (after === null && before) || []);
  }

  releaseJobGroups(): readonly string[] {
    return [];
  }

  recapSettings(queue: string): RecapSettings {
    return this.#base.recapSettings?.(queue) ?? keepsNoRecap;
  }

  keepRecap(recap: NewRecap): void {
    (this.#recaps ??= []).push(recap);
  }

  dropRecaps(range: KeyRange): void {
    this.#recaps &&= recapsOutside(range, this.#recaps);
    (this.#deletedRanges ??= []).push(range);
  }

  migrate(): void {}

  migrateParts(): void {}

  overlay(changes: ReadonlyMap<string, Row | null>): JobOverlay {
    return new JobOverlay(this, changes);
  }

  /** Call it after the rows of the transaction are applied, because they may have changed the same jobs through their keys. */
  applyChanges(jobs: Jobs): void {
    for (const range of this.#deletedRanges ?? []) jobs.dropRecaps(range);
    for (const recap of this.#recaps ?? []) jobs.keepRecap(recap);
    for (const [before, after] of this.changes) {
      const { queue, id, token } = must(before ?? after, "a change has a job");
      const stored = jobs.find(queue, id) ?? (before && jobs.withToken(queue, token));
      if (after?.value && isRefill(before, after)) {
        const content = { value: after.value, contentType: after.contentType };
        if (stored !== null) jobs.change(stored, refilledJob(stored, content, after.revision));
      } else if (stored !== null || after !== null) jobs.change(stored, after);
    }
  }
}
