/** The members of `Rules` that concern jobs (`server/state/keys/newest-rules.ts`). */

import type { Rows } from "../../../state/rows/rows.ts";
import {
  DebouncedJobs,
  defer,
  dropEarlierProgress,
  isOutdated,
  type DebounceUpkeep,
} from "./debounced-jobs.ts";
import { JobKeys, type JobEntry } from "./job-keys.ts";
import { jobWithToken, runJobOperation, type JobScope } from "./job-moves.ts";
import { idToAdd, jobOfOtherForm } from "./reused-ids.ts";
import type { EntryLayer, OpenLayer } from "../../../state/keys/execute.ts";
import type { Command } from "../../../state/commands/command.ts";
import { mayCollide } from "./key-collisions.ts";
import { EmptyFolders } from "./empty-folders.ts";
import { QueueParts } from "./queue-parts.ts";
import type { JobOperation } from "./job-operations.ts";

export interface JobRules {
  /** Null if jobs are plain keys. */
  readonly layerOf: (rows: Rows, entry: JobEntry) => EntryLayer | null;
  readonly run: (scope: JobScope, operation: JobOperation) => ReturnType<typeof runJobOperation>;
  readonly hasToken: (rows: Rows, queue: string, token: string) => boolean;
  /** A transaction finishes jobs before it adds others, so that a job can pass its id to its successor. */
  readonly finishesFirst: boolean;
  /** A job is a record. */
  readonly hasRecords: boolean;
  /** The parts of a queue are hidden rows (`queue-parts.ts`), and collisions with keys are rejected. */
  readonly hasParts: boolean;
}

/** The rules for records that a feature has changed. */
export interface RecordRules {
  readonly defer: typeof defer;
  readonly isOutdated: typeof isOutdated;
  readonly jobOfOtherForm: typeof jobOfOtherForm;
  readonly idToAdd: typeof idToAdd;
  readonly dropEarlierProgress: typeof dropEarlierProgress;
  readonly debounceUpkeep: () => DebounceUpkeep;
  /** A failed job keeps the list of its outputs, and a retry opens them again. */
  readonly reopensOutputs: boolean;
  readonly hasParts: boolean;
}

export const jobRulesOfRecords = (rules: RecordRules): JobRules => ({
  layerOf: (rows, entry) =>
    new JobKeys(rules.hasParts ? new QueueParts(rows, new EmptyFolders(rows)) : rows, entry, rules),
  run: (scope, operation) => runJobOperation(scope, operation, rules),
  hasToken: (rows, queue, token) => jobWithToken(rows, queue, token) !== null,
  finishesFirst: true,
  hasRecords: true,
  hasParts: rules.hasParts,
});

export const recordRules: RecordRules = {
  defer,
  isOutdated,
  jobOfOtherForm,
  idToAdd,
  dropEarlierProgress,
  debounceUpkeep: () => new DebouncedJobs(),
  reopensOutputs: true,
  hasParts: true,
};

export const jobRules: JobRules = jobRulesOfRecords(recordRules);

export const jobLayer: OpenLayer = (rows, { command, entry, rules }, unwatched) =>
  mayChangeJobs(command) ? rules.jobs.layerOf(rows, { revision: entry.index, unwatched }) : null;

function mayChangeJobs(command: Command): boolean {
  const plain = command.op === "once" ? command.command : command;
  return (plain.op !== "put" && plain.op !== "delete") || mayCollide(plain.key);
}

declare module "../../../state/keys/newest-rules.ts" {
  interface Rules {
    readonly jobs: JobRules;
  }
}
