/** Tells the parts that follow the jobs of one entry about each change, whichever command makes it. */

import type { Index } from "../../../raft/entry.ts";
import type { Row } from "../../../state/commands/row.ts";
import type { Rows } from "../../../state/rows/rows.ts";
import type { DebounceUpkeep } from "./debounced-jobs.ts";
import { rejoin } from "./job-groups.ts";
import type { Jobs } from "./job-access.ts";
import { DormantSchedules } from "./dormant-schedules.ts";
import { endOutputs } from "./job-outputs.ts";
import type { Job } from "./job-record.ts";
import type { RecordRules } from "./job-rules.ts";
import { LateEnds } from "./late-ends.ts";
import { RetriedOutputs } from "./retried-outputs.ts";
import { StepUpkeep } from "./step-upkeep.ts";
import { TakenJobs } from "./taken-jobs.ts";

type JobRows = Rows & {
  readonly jobs: Jobs;
  readonly stored: Jobs;
  stateOf(queue: string, id: string): Row | null;
};

export class JobObservers {
  readonly #revision: Index;
  readonly #taken: TakenJobs;
  readonly #dormant: DormantSchedules;
  readonly #steps: StepUpkeep;
  readonly #lateEnds: LateEnds;
  readonly #debounced: DebounceUpkeep;
  readonly #retriedOutputs: RetriedOutputs | null;
  readonly #rows: JobRows;
  readonly #removedWithOutputs: Job[] = [];

  constructor(rows: JobRows, revision: Index, rules: RecordRules) {
    this.#rows = rows;
    this.#revision = revision;
    this.#taken = new TakenJobs(rows);
    this.#dormant = new DormantSchedules(rows);
    this.#steps = new StepUpkeep(rows, {
      rejoin: (queue, id) => rejoin(rows.jobs, rows.jobs.find(queue, id), revision),
    });
    this.#lateEnds = new LateEnds(rows);
    this.#debounced = rules.debounceUpkeep();
    this.#retriedOutputs = rules.reopensOutputs ? new RetriedOutputs() : null;
  }

  change(before: Job | null, after: Job | null): void {
    this.#debounced.change(before, after);
    this.#retriedOutputs?.change(before, after);
    if (before !== null) this.#taken.afterRemoval(before);
    if (after !== null) {
      this.#taken.afterPut(after, after.stateBytes, this.#revision);
      this.#dormant.afterPut(after);
      this.#steps.afterPut(after, after.stateBytes);
    } else if (before !== null) {
      this.#dormant.afterRemoval(before, before.stateBytes);
      this.#steps.afterRemoval(before, before.stateBytes);
      if (before.state.outputs !== undefined) this.#removedWithOutputs.push(before);
    }
  }

  refill(job: Job): void {
    this.#debounced.refill?.(job);
  }

  /** Call it for an ordinary key of a queue. */
  beforeKeyChange(key: string, why?: "delete" | "expire"): void {
    this.#lateEnds.beforeChange(key, why);
  }

  /** `added` is 1 for a new row, -1 for a deleted row, and otherwise 0. */
  afterKeyChange(key: string, added: number): void {
    this.#taken.afterOtherChange(key);
    this.#steps.afterOtherChange(key, added);
    this.#rows.stored.groups?.afterKeyChange(key);
  }

  /** Call it after the last change of the command. */
  finish(): void {
    this.#debounced.outdate?.(this.#rows, this.#revision);
    this.#lateEnds.finish(this.#revision);
    this.#steps.finish(this.#revision);
    this.#retriedOutputs?.finish(this.#rows, this.#revision);
    for (const job of this.#removedWithOutputs) endOutputs(this.#rows, job, this.#revision);
    this.#dormant.release(this.#revision);
    this.#debounced.release(this.#rows.jobs, {
      nowMs: this.#rows.timeMs,
      revision: this.#revision,
    });
  }
}
