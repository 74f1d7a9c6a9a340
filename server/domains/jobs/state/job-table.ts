/**
 * # Jobs in the state machine
 *
 * A job is one record (`job-record.ts`), and has a token in the order of its queue (`job-order.ts`). Both are hidden rows, so
 * hashes, snapshots, backups and standbys have them without knowing them. They are in no watch, and in the history only during an export
 * (`job-history.ts`).
 *
 *     putJob, nextJobs, finishJob, … ──► job-moves.ts ──┐
 *                                                       ├─► JobTable.change ─► record, order, group, observers
 *     put and delete of a job's keys ──► job-keys.ts ───┘
 *
 *   1. Every change of a job passes `change`. In a transaction that may fail, it waits in `job-overlay.ts`.
 *   2. The *observers* note what follows from it: `job-groups.ts`, `taken-jobs.ts`, `dormant-schedules.ts` and `step-upkeep.ts`.
 *   3. At the end of the entry, they make their own changes, the order is written once, and waiting requests get the `QueueNews`.
 *
 * Results, kept ids, the pages of steps and the settings of a queue are its *parts* (`queue-parts.ts`).
 */

import type { Index } from "../../../raft/entry.ts";
import {
  dueKey,
  duePrefix,
  isInJobGroupLane,
  isWallLane,
  jobOfKey,
  jobValueKey,
  leaseLane,
  tokenOf,
} from "./job-rows.ts";
import type { KeyRange } from "../../../state/commands/key-range.ts";
import { noBytes, type Row } from "../../../state/commands/row.ts";
import { type QueueNews, QueueListeners } from "./queue-news.ts";
import type { Rows } from "../../../state/rows/rows.ts";
import { JobGroups, laneOfState } from "./job-groups.ts";
import { isJobState, migrationKey, migrationRow, nextSlice, sliceLimits } from "./job-migration.ts";
import { JobOverlay } from "./job-overlay.ts";
import {
  encodeRecord,
  inlineBytesMax,
  isRefill,
  largeValueKeyOf,
  movedJob,
  newJob,
  type Job,
} from "./job-record.ts";
import { GroupGates } from "./group-gates.ts";
import { jobStateIn } from "./job-state.ts";
import { noteLeftProgress } from "./left-progress.ts";
import { stemStart } from "./reused-ids.ts";
import { StoredJobs } from "./stored-jobs.ts";
import type { Jobs } from "./job-access.ts";
import type { EmptyFolders } from "./empty-folders.ts";
import { partKeyOf } from "./part-addresses.ts";
import { migrateParts } from "./part-migration.ts";
import { QueueParts } from "./queue-parts.ts";
import { writeSheets } from "./recap-sheets.ts";
import {
  recapSettingsIn,
  recapSettingsKey,
  recapsOutside,
  type NewRecap,
  type RecapSettings,
} from "./recaps.ts";

export interface JobObserver {
  /** Call it before the change. */
  change(before: Job | null, after: Job | null): void;
  /** Call it in place of `change` for a job that only gets another value. */
  refill(job: Job): void;
}

export interface JobTableOptions {
  /** They report each change to watchers and to the history. */
  readonly rows: Rows;
  readonly unwatched: Rows;
  readonly revision: Index;
  readonly observer: JobObserver;
  readonly hasParts: boolean;
}

/** A row with this prefix and the `duePrefix` of a queue exists while the queue has records. So a range of keys leads to its queues. */
export const queueListPrefix = "\0jobs/";

export const queueListKey = (queue: string): string => queueListPrefix + duePrefix(queue);

interface ChangedQueue extends QueueNews {
  readonly wasEmpty: boolean;
}

/** The jobs during one entry. Call `finish` after the last change. */
export class JobTable extends StoredJobs implements Jobs {
  readonly removed: readonly Job[] = [];
  readonly #options: JobTableOptions;
  readonly groups: JobGroups | undefined;
  readonly #jobGroups: JobGroups;
  readonly #endedInGroups: Job[] = [];
  /** The last state without a group. Most new jobs share their bytes. */
  #ungrouped: Uint8Array | null = null;
  readonly #queues = new Map<string, ChangedQueue>();
  #recaps: NewRecap[] | null = null;
  #recapSettings: Map<string, RecapSettings> | null = null;

  constructor(options: JobTableOptions) {
    super(options.unwatched);
    this.#options = options;
    const { rows, unwatched, revision, hasParts } = options;
    const gates = hasParts ? new GroupGates(rows) : null;
    this.#jobGroups = new JobGroups(this, { rows: unwatched, revision, gates });
    this.groups = hasParts ? this.#jobGroups : undefined;
  }

  change(before: Job | null, after: Job | null): void {
    if (isRefill(before, after)) {
      this.#options.observer.refill(after as Job);
      return this.#store(before, after);
    }
    this.#options.observer.change(before, after);
    if (before !== null) this.#jobGroups.afterRemoval(before);
    if (after !== null) this.#jobGroups.afterPut(after);
    else if (this.groups && before?.state.group !== undefined) this.#endedInGroups.push(before);
    this.#store(before, after);
  }

  #store(before: Job | null, after: Job | null): void {
    const { rows, unwatched, revision } = this.#options;
    const { key, queue, id } = (before ?? after) as Job;
    const [order, news] = [this.orderOf(queue), this.#newsOf(queue)];
    if (before?.isKeys === true) {
      rows.remove(dueKey(queue, before.token));
      rows.remove(jobValueKey(queue, id));
    } else if (before !== null) {
      order.delete(before.token);
      if (before.state.isTaken === true) order.delete(leaseLane + before.token);
      if (before.valueBytes > inlineBytesMax && after?.value !== null)
        unwatched.remove(largeValueKeyOf(queue, id));
    }
    news.hasMoved ||= before !== null;
    if (after === null) {
      news.left.push(id);
      return void unwatched.remove(key);
    }
    const { token, lane, dueMs, value, contentType } = after;
    if (id.startsWith(stemStart)) this.stems.set(queue, true);
    order.add(token);
    if (after.state.isTaken === true) order.add(leaseLane + token);
    unwatched.put({ key, value: encodeRecord(after), contentType }, revision);
    if (value !== null && value.length > inlineBytesMax)
      unwatched.put({ key: largeValueKeyOf(queue, id), value, contentType: null }, revision);
    if (isWallLane(lane)) news.wallMs = Math.min(news.wallMs, dueMs);
    else if (!isInJobGroupLane(lane)) news.logMs = Math.min(news.logMs, dueMs);
  }

  #newsOf(queue: string): ChangedQueue {
    let news = this.#queues.get(queue);
    if (news !== undefined) return news;
    const wasEmpty = this.orderOf(queue).isEmpty;
    news = { queue, logMs: Infinity, wallMs: Infinity, hasMoved: false, left: [], wasEmpty };
    this.#queues.set(queue, news);
    return news;
  }

  overlay(changes: ReadonlyMap<string, Row | null>): JobOverlay {
    return new JobOverlay(this, changes);
  }

  isOfClosedGroup(queue: string, stateBytes: Uint8Array): boolean {
    if (stateBytes === this.#ungrouped || this.groups === undefined) return false;
    const state = jobStateIn(stateBytes);
    if (state.group === undefined) this.#ungrouped = stateBytes;
    return this.groups.isClosed(queue, state);
  }

  releaseJobGroups(): readonly string[] {
    return this.#jobGroups.release();
  }

  override mayHaveSettings(queue: string): boolean {
    const [empty, prefix] = [this.#emptyFolders, dueKey(queue, "_")];
    if (empty === undefined) return super.mayHaveSettings(queue);
    return !empty.has(partKeyOf(prefix)) || !empty.has(prefix);
  }

  lacksKeysOfUsers(queue: string): boolean {
    return this.#emptyFolders?.has(jobValueKey(queue, "")) === true;
  }

  get #emptyFolders(): EmptyFolders | undefined {
    const { rows } = this.#options;
    return rows instanceof QueueParts ? rows.empty : undefined;
  }

  recapSettings(queue: string): RecapSettings {
    let settings = this.#recapSettings?.get(queue);
    if (settings !== undefined) return settings;
    const { rows } = this.#options;
    settings = recapSettingsIn(
      this.mayHaveSettings(queue) ? rows.get(recapSettingsKey(queue)) : null,
    );
    (this.#recapSettings ??= new Map()).set(queue, settings);
    return settings;
  }

  keepRecap(recap: NewRecap): void {
    (this.#recaps ??= []).push(recap);
  }

  dropRecaps(range: KeyRange): void {
    this.#recaps &&= recapsOutside(range, this.#recaps);
  }

  migrate(jobsMax: number = sliceLimits.jobs): void {
    const { unwatched, revision } = this.#options;
    const { keys, next } = nextSlice(unwatched, jobsMax);
    let [at, bytes] = [0, 0];
    for (; at < keys.length && bytes < sliceLimits.valueBytes; at++) {
      // A rehearsal does not know the bytes of the values that it lacks, so it asks for a growing number of them.
      if ((unwatched.rehearsal?.missedCount ?? 0) > 32 + at) break;
      bytes += this.#migrateKey(keys[at] as string);
    }
    unwatched.put(migrationRow(keys[at] ?? next), revision);
  }

  migrateParts(partsMax: number = sliceLimits.jobs): void {
    const { rows, unwatched, revision } = this.#options;
    if (rows instanceof QueueParts) migrateParts(rows, { unwatched, revision, partsMax });
  }

  /** Returns the bytes that it has read. */
  #migrateKey(key: string): number {
    const { rows, unwatched, revision } = this.#options;
    const [place, state] = [jobOfKey(key), unwatched.get(key)];
    if (place === null || state === null) return 0;
    const token = tokenOf(place);
    const job = this.withToken(place.queue, token);
    // The job stays where it is, so no observer learns of it.
    if (job?.isKeys === true) this.#store(job, movedJob(job, job, revision));
    else if (isJobState(state.value) && laneOfState(state.value) !== null) {
      // A program has deleted the value. No take removes this state any more, so it would hold up its group for ever.
      const content = { value: noBytes, contentType: null };
      this.#jobGroups.afterRemoval(
        newJob(place, { token, stateBytes: state.value }, content, { revision }),
      );
      rows.remove(key);
    }
    return state.value.length + (job?.valueBytes ?? 0);
  }

  finish(): void {
    const { rows, unwatched, revision } = this.#options;
    this.#jobGroups.finish();
    if (this.#endedInGroups.length > 0) noteLeftProgress(rows, this.#endedInGroups, revision);
    if (this.#queues.size > 0 && unwatched.revisions(migrationKey) === null) {
      this.migrate(0);
      this.migrateParts(0);
    }
    if (this.#recaps !== null)
      writeSheets(
        { rows: unwatched, revision },
        this.#recaps,
        (queue) => this.recapSettings(queue).bytes,
      );
    for (const [queue, news] of this.#queues) {
      const order = this.orderOf(queue);
      order.save(unwatched, revision);
      const key = order.isEmpty === news.wasEmpty ? null : queueListKey(queue);
      if (key !== null && order.isEmpty) rows.remove(key);
      else if (key !== null) rows.put({ key, value: noBytes, contentType: null }, revision);
      rows.tell?.(QueueListeners, news);
    }
  }
}
