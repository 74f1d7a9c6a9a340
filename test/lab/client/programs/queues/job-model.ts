/**
 * The model of one queue. It follows the committed entries, and knows the *life* of each job: from the entry that adds the job
 * to the entry after which neither the queue nor the queue of failed jobs has it.
 *
 * - A job is never in both queues, and its rows in the hidden index equal its keys.
 * - A job has one effect, in the entry that ends it. A job that ends without an effect was cancelled.
 */

import { textOf } from "../../../../../client/values/bytes.ts";
import type { CommittedChange } from "../../../../../lab/state/changes.ts";
import { claim } from "../../../../../lab/world/trace.ts";
import {
  dueKey,
  duePrefix,
  failedQueue,
  jobOfKey,
  jobValueKey,
  scheduleLane,
  type JobState,
} from "../../../../../server/domains/jobs/state/job-rows.ts";
import {
  recordPrefix,
  tokenInRecord,
} from "../../../../../server/domains/jobs/state/job-record.ts";
import { jobStateIn } from "../../../../../server/domains/jobs/state/job-state.ts";
import { isLeased } from "../../../../../server/domains/jobs/state/taken-jobs.ts";
import type { ClientScene } from "../../scene.ts";
import { checkEndInRecap } from "./recaps.ts";

export interface JobLife {
  /** The id in the keys. */
  readonly id: string;
  readonly text: string;
  readonly firstState: JobState;
  readonly addedAt: number;
  /** The index of the entry that has ended the job. Infinity until then. */
  endedAt: number;
  isFinished: boolean;
  attempt: number;
  /** Whether a worker has ever taken the job. */
  wasTaken: boolean;
  /** The end of the lease, on the clock of the log. 0 after the worker has ended the job or given it back. */
  leaseEndMs: number;
}

type QueuedState = JobState & Pick<JobLife, "leaseEndMs">;

export interface ModelListeners {
  readonly added?: (life: JobLife, previous: JobLife | undefined) => void;
  /** Is called when the model has followed the whole entry. */
  readonly taken?: (life: JobLife, index: number) => void;
  /** Without this listener, no job may end without its effect. */
  readonly cancelled?: (life: JobLife) => void;
}

/** A worker commits this key together with the end of a job. `run` is different for each call of a handler. */
export const effectKey = (queue: string, id: string, run: number): string =>
  `${queue}/effects/${id}/${run}`;

export class JobModel {
  readonly queue: string;
  /** In the order in which the jobs were added. */
  readonly lives: JobLife[] = [];
  readonly #scene: ClientScene;
  readonly #listeners: ModelListeners;
  /** The newest life of each id. */
  readonly #newest = new Map<string, JobLife>();
  #index = 0;

  constructor(scene: ClientScene, queue: string, listeners: ModelListeners) {
    this.queue = queue;
    this.#scene = scene;
    this.#listeners = listeners;
    scene.onCommit(`${queue}/`, () => {
      if (this.#index === scene.revision) return;
      this.#index = scene.revision;
      this.#follow(scene.jobHistory.of(this.#index));
    });
  }

  /** Whether the job has neither ended nor failed. */
  isPending(life: JobLife): boolean {
    return life.endedAt === Infinity && !this.isFailedAt(life, this.#index);
  }

  isFailedAt({ id }: JobLife, index: number): boolean {
    return this.#textAt(failedQueue(this.queue), id, index) !== null;
  }

  #textAt(queue: string, id: string, index: number): string | null {
    const row = this.#scene.jobHistory.rowAt(jobValueKey(queue, id), index);
    return row && textOf(row.value);
  }

  #follow(changes: readonly CommittedChange[]): void {
    const queues = [this.queue, failedQueue(this.queue)];
    /** The new state of each job that the entry has moved. Null if the queue no longer has the job. */
    const states = new Map<string, QueuedState | null>();
    for (const { key, after } of changes) {
      const job = jobOfKey(key);
      if (job === null || !queues.includes(job.queue) || job.lane === scheduleLane) continue;
      if (after !== null && job.queue === this.queue)
        states.set(job.id, {
          ...jobStateIn(after.value),
          leaseEndMs: isLeased(after.value) ? job.dueMs : 0,
        });
      else if (!states.has(job.id)) states.set(job.id, null);
    }
    const effects = changes.filter(({ key }) => key.startsWith(`${this.queue}/effects/`));
    const finished = effects.map((effect) => this.#finish(effect));
    const taken = [...states].flatMap(([id, state]) => this.#move(id, state) ?? []);
    for (const life of taken) this.#listeners.taken?.(life, this.#index);
    for (const { text, endedAt } of finished)
      claim(
        endedAt === this.#index,
        () => `${text} has an effect in an entry that does not end it`,
      );
  }

  #finish({ key, after }: CommittedChange): JobLife {
    const life = this.#newest.get(key.split("/").at(-2) ?? "");
    const text = after && textOf(after.value);
    claim(life?.text === text, () => `${text} has an effect after another job has got its id`);
    claim(!life.isFinished, () => `the effect of ${text} counts twice`);
    life.isFinished = true;
    return life;
  }

  /** Returns the job if the entry has taken it. */
  #move(id: string, state: QueuedState | null): JobLife | null {
    const index = this.#index;
    const queued = this.#textAt(this.queue, id, index);
    const failed = this.#textAt(failedQueue(this.queue), id, index);
    claim(queued === null || failed === null, () => `${queued} has the id of the failed ${failed}`);
    const text = queued ?? failed;
    let life = this.#newest.get(id);
    if (life?.endedAt === Infinity && life.text !== text) this.#end(life);
    if (life !== undefined) life.leaseEndMs = 0;
    if (text === null || state === null) return null;
    if (life?.endedAt !== Infinity) life = this.#add({ id, text, firstState: state });
    const isTake = state.attempt > life.attempt;
    life.attempt = state.attempt;
    life.wasTaken ||= isTake;
    life.leaseEndMs = state.leaseEndMs;
    return isTake ? life : null;
  }

  #add(job: Pick<JobLife, "id" | "text" | "firstState">): JobLife {
    const life = {
      ...job,
      addedAt: this.#index,
      endedAt: Infinity,
      isFinished: false,
      attempt: 0,
      wasTaken: false,
      leaseEndMs: 0,
    };
    this.#listeners.added?.(life, this.#newest.get(job.id));
    this.#newest.set(job.id, life);
    this.lives.push(life);
    return life;
  }

  #end(life: JobLife): void {
    life.endedAt = this.#index;
    if (life.isFinished) return checkEndInRecap(this.#scene, this.queue, life);
    const { cancelled } = this.#listeners;
    claim(cancelled !== undefined, () => `${life.text} has ended without its effect`);
    cancelled(life);
  }

  /** Compares the hidden index with the keys of the jobs and schedules. */
  checkIndex(): void {
    const { jobHistory: history, revision } = this.#scene;
    const rowsOf = (prefix: string) => history.rowsAt(revision, (key) => key.startsWith(prefix));
    for (const queue of [this.queue, failedQueue(this.queue)]) {
      const prefix = `${recordPrefix}${queue}\0`;
      const expected = rowsOf(duePrefix(queue)).flatMap(({ key }) => {
        const job = jobOfKey(key);
        return job === null ? [] : `${job.id} ${key}`;
      });
      const actual = rowsOf(prefix).map(
        (row) => `${row.key.slice(prefix.length)} ${dueKey(queue, tokenInRecord(row))}`,
      );
      const [wanted, found] = [expected.sort().join(", "), actual.sort().join(", ")];
      claim(wanted === found, () => `the index of ${queue} has [${found}] for [${wanted}]`);
    }
  }
}
