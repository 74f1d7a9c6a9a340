/**
 * The rows of one entry. They turn writes of the key form of a job (`job-view.ts`) into changes of its record. An import writes that
 * form, and so does an entry that a node of 2.0.0 has built at the end of its hold.
 *
 * | write | effect |
 * |---|---|
 * | put of a state | moves the job with its id. Otherwise the two keys become a record, as soon as both exist |
 * | put of other bytes in the place of a state | removes the job, and is a plain key |
 * | put of a value | replaces the value of the job. Without a job, it is a plain key |
 * | delete of a state | removes the job before the next operation on jobs, or at the end of the entry, unless a put moves it first |
 * | delete of a value | removes the job |
 */

import type { Index } from "../../../raft/entry.ts";
import { dueKey, jobOfKey, jobOfValueKey, jobValueKey, mayBeOfJob, tokenOf } from "./job-rows.ts";
import type { Row, RowRevisions } from "../../../state/commands/row.ts";
import type { NewRow, Rows, Table } from "../../../state/rows/rows.ts";
import { jobHistoryKey } from "./job-history.ts";
import { isJobState, jobInKeys } from "./job-migration.ts";
import { JobObservers } from "./job-observers.ts";
import {
  movedJob,
  recordKeyOf,
  refilledJob,
  tokenInRecord,
  type Job,
  type QueuedJob,
} from "./job-record.ts";
import type { RecordRules } from "./job-rules.ts";
import { jobStateIn } from "./job-state.ts";
import { JobTable } from "./job-table.ts";
import { JobView, stateRowOf } from "./job-view.ts";
import { jobTableName } from "./job-access.ts";
import { addressOf } from "../../../state/rows/addressed-rows.ts";

export interface JobEntry {
  readonly revision: Index;
  /** The rows below the watchers. */
  readonly unwatched: Rows;
}

/** Call `finish` after the last change. */
export class JobKeys extends JobView {
  readonly #rows: Rows;
  readonly #entry: JobEntry;
  readonly #rules: RecordRules;
  /** Null until the entry concerns a job. */
  #parts: { readonly table: JobTable; readonly observers: JobObservers } | null = null;
  /** The jobs whose state was deleted, by the key of their record. */
  #leaving: Map<string, Job> | null = null;
  #hiddenRows: Rows | null = null;

  constructor(rows: Rows, entry: JobEntry, rules: RecordRules) {
    super(rows);
    this.#rows = rows;
    this.#entry = entry;
    this.#rules = rules;
  }

  /** The rows for records and orders. */
  get #hidden(): Rows {
    const { unwatched } = this.#entry;
    return (this.#hiddenRows ??= unwatched.revisions(jobHistoryKey) ? this.#rows : unwatched);
  }

  get #open(): { readonly table: JobTable; readonly observers: JobObservers } {
    if (this.#parts !== null) return this.#parts;
    const observers = new JobObservers(this, this.#entry.revision, this.#rules);
    const entry = {
      revision: this.#entry.revision,
      unwatched: this.#hidden,
      hasParts: this.#rules.hasParts,
    };
    const table = new JobTable({ rows: this.#rows, ...entry, observer: observers });
    return (this.#parts = { table, observers });
  }

  /** An operation on jobs must not find a job whose state an earlier operation has deleted. */
  get jobs(): JobTable {
    this.#removeLeaving();
    return this.#open.table;
  }

  override tableOf(name: symbol): Table | undefined {
    return name === jobTableName ? this.jobs : super.tableOf(name);
  }

  override get stored(): JobTable {
    return this.#open.table;
  }

  #isLeaving(key: string): boolean {
    const place = this.#leaving?.size ? jobOfKey(key) : null;
    return place !== null && this.#leaving?.has(recordKeyOf(place.queue, place.id)) === true;
  }

  override get(key: string): Row | null {
    return this.#isLeaving(key) ? null : super.get(key);
  }

  override revisions(key: string): RowRevisions | null {
    return this.#isLeaving(key) ? null : super.revisions(key);
  }

  /** The state of the job with this id. */
  stateOf(queue: string, id: string): Row | null {
    const job = this.stored.find(queue, id);
    return job && stateRowOf(dueKey(queue, job.token), job);
  }

  override put(row: NewRow, revision: Index): RowRevisions | null {
    if (!mayBeOfJob(row.key)) return super.put(row, revision);
    const place = jobOfKey(row.key);
    if (place !== null && isJobState(row.value)) return this.#putState(place, row, revision);
    const named = jobOfValueKey(row.key);
    if (named !== null) return this.#putValue(named, row, revision);
    // The record would hide the key.
    const replaced = place && this.revisions(row.key);
    const job = place && this.stored.withToken(place.queue, tokenOf(place));
    if (job !== null) this.#removeJob(job);
    this.#open.observers.beforeKeyChange(row.key);
    const before = super.put(row, revision) ?? replaced;
    this.#open.observers.afterKeyChange(row.key, before === null ? 1 : 0);
    return before;
  }

  #putState(place: QueuedJob, row: NewRow, revision: Index): RowRevisions | null {
    const [{ stored: jobs }, { queue, id }] = [this, place];
    const [key, token, before] = [recordKeyOf(queue, id), tokenOf(place), this.revisions(row.key)];
    const job = jobs.find(queue, id) ?? this.#leaving?.get(key) ?? jobs.withToken(queue, token);
    this.#leaving?.delete(key);
    if (job !== null) {
      const to = { ...place, token, stateBytes: row.value, state: jobStateIn(row.value) };
      jobs.change(job, movedJob(job, to, revision));
      return before;
    }
    super.put(row, revision);
    // The hint lets a later put of the value find this state.
    const hint = { key, value: new TextEncoder().encode(token), contentType: null };
    if (!this.#adopt(queue, token)) this.#hidden.put(hint, revision);
    return before;
  }

  #putValue(
    { queue, id }: Pick<QueuedJob, "queue" | "id">,
    row: NewRow,
    revision: Index,
  ): RowRevisions | null {
    const job = this.stored.find(queue, id);
    if (job !== null) {
      const before = this.revisions(row.key);
      this.stored.change(job, refilledJob(job, row, revision));
      return before;
    }
    const before = super.put(row, revision);
    const hint = this.#hidden.get(recordKeyOf(queue, id));
    if (hint !== null) this.#adopt(queue, tokenInRecord(hint));
    return before;
  }

  /** Turns two new keys into a job. False if one is missing. */
  #adopt(queue: string, token: string): boolean {
    const job = jobInKeys(this.#rows, queue, token);
    if (job === null) return false;
    for (const key of [dueKey(queue, token), jobValueKey(queue, job.id)]) super.remove(key);
    this.stored.change(null, movedJob(job, job, this.#entry.revision));
    return true;
  }

  override remove(given: string, why?: "delete" | "expire"): RowRevisions | null {
    // An expiry names the hidden row of a part, and the observers need its address.
    const key = why === "expire" ? addressOf(given) : given;
    if (!mayBeOfJob(key)) return super.remove(key, why);
    const place = jobOfKey(key);
    const named = place ?? jobOfValueKey(key);
    if (named === null) {
      this.#open.observers.beforeKeyChange(key, why);
      const before = super.remove(key, why);
      if (before !== null) this.#open.observers.afterKeyChange(key, -1);
      return before;
    }
    const [{ stored: jobs }, { queue, id }] = [this, named];
    const [before, record] = [this.revisions(key), recordKeyOf(queue, id)];
    if (before === null) return null;
    const job = place ? jobs.withToken(queue, tokenOf(place)) : this.#jobWith(queue, id);
    // The sweep of deadlines needs the row to be gone at once.
    if (job !== null && place !== null && why !== "expire")
      (this.#leaving ??= new Map()).set(record, job);
    else if (job !== null) this.#removeJob(job);
    else {
      super.remove(key, why);
      const hint = place && this.#hidden.get(record);
      if (place && hint?.value.length === tokenOf(place).length) this.#hidden.remove(record);
    }
    return before;
  }

  #jobWith(queue: string, id: string): Job | null {
    return this.stored.find(queue, id) ?? this.#leaving?.get(recordKeyOf(queue, id)) ?? null;
  }

  #removeJob(job: Job): void {
    this.#leaving?.delete(recordKeyOf(job.queue, job.id));
    this.stored.change(job, null);
  }

  #removeLeaving(): void {
    if (this.#leaving === null) return;
    for (const { queue, token } of this.#leaving.values()) {
      const job = this.stored.withToken(queue, token);
      if (job !== null) this.#removeJob(job);
    }
    this.#leaving = null;
  }

  finish(): void {
    if (this.#parts === null) return;
    const { table, observers } = this.#parts;
    this.#removeLeaving();
    observers.finish();
    table.finish();
  }
}
