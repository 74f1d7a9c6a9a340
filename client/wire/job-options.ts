/**
 * The options of a new job: their types for programs, and one table. These parts follow from the table:
 *
 *   - the names that `add`, `children` and `schedule` accept (`requests/option-names.ts`), and their JSON (`requests/new-job.ts`)
 *   - the defaults of a queue (`jobs/job-defaults.ts`)
 *   - the checks of `self.addJob` in the method of an object (`objects/job-options.ts`)
 *   - the fields of the routes and of `addJob` in a transaction, and the flags (`server/domains/jobs/store/job-fields.ts`)
 *   - the first state of a job (`server/domains/jobs/store/new-jobs.ts`)
 *
 * A new option needs a member of `AddOptions`, and a row at the end of the table. If the row has `isStored`, add the option to
 * `JobState` and to `jobStateIn`, which needs a log feature. Rules that join two options are code, in both files of checks.
 */

import type { Duration } from "./duration.ts";

export interface AddOptions {
  /** The job can be taken after this time, which is at most 3650d. If it is 0 or negative, at once. */
  readonly delay?: Duration;
  /** The pauses between the tries. Default: 100 ms, 1 s, 5 s, 30 s and 1 min, so there are six tries. */
  readonly retry?: readonly Duration[];
  /** Keys that get the value if the job fails. They begin with the name of the queue and a slash. */
  readonly keysIfFailed?: readonly string[];
  readonly contentType?: string;
  /**
   * Adds the job only if no job of the queue has this id: 1 to 256 bytes without control characters. An id is taken while its
   * job waits, runs or has failed, and for `keepId` after the job has finished. Cancelling the job frees the id.
   */
  readonly id?: JobId;
  /**
   * Frees the id earlier. With `taken`, the id is free once a worker has the job, so an add during the run adds one more job.
   * With `ended`, it is free once the job has finished or failed. It allows no `keepId`.
   */
  readonly idUntil?: "taken" | "ended";
  /** A whole number from -100 to 100. Of the jobs that are due, those with a higher priority are taken first. Default: 0. */
  readonly priority?: number;
  /** The wall time from which the job can be taken, as a `Date` or in milliseconds since 1970. Not together with `delay`. */
  readonly at?: Date | number;
  /** How long the id stays taken after the job has finished. Default: 1d if `id` is given. 0 frees the id at once. */
  readonly keepId?: Duration;
  /** How long the nodes keep the result, the id and the record after the job has finished. Default: they keep no result. */
  readonly keep?: Duration;
  /** Another name of `keep`. Give only one of the two. */
  readonly keepResult?: Duration;
}

export interface GroupOptions {
  /**
   * The groups of a queue take turns, and the jobs of a group are taken in the order of adding. A group has the form of an `id`. A job
   * with `delay` or `at` joins the end of its group at that time of day. Not together with a `priority` other than 0.
   */
  readonly group?: JobId;
  /**
   * The job starts only while fewer earlier jobs of its group are unfinished: 1 to 10,000. With 1, a group keeps its order across
   * retries and lost leases. Default: no limit.
   */
  readonly groupMax?: number;
}

/** A number stands for its text, so 7 and "7" are the same id. */
export type JobId = string | number;

export type AnyJobOptions = AddOptions & GroupOptions;
export type JobOptionName = keyof AnyJobOptions;

/** The values that an option takes. A `pause` may be 0, and a `duration` may not. `label` names the value in usage texts. */
type Form =
  | { readonly kind: "contentType" | "pause" | "duration" | "date" }
  | { readonly kind: "pauses" | "keys"; readonly lengthMax: number }
  | { readonly kind: "name"; readonly label: string }
  | { readonly kind: "choice"; readonly label: string; readonly choices: readonly string[] }
  | { readonly kind: "count"; readonly min: number; readonly max: number };

type Row = Form & {
  /** The text in the OpenAPI document. */
  readonly description?: string;
  /** The help of the flag. An option without it has no flag. */
  readonly help?: string;
  /** Every job has a value for this option, so the client and the nodes handle it by its name. */
  readonly isBasic?: true;
  /** The state of the job gets the value unchanged. */
  readonly isStored?: true;
  /** A schedule takes the option, and passes it to its jobs. */
  readonly isOfSchedules?: true;
  /** The option is another name of that one, which the nodes hold. A call may give only one of the two. */
  readonly standsFor?: JobOptionName;
  /** `job.children` rejects the option. */
  readonly isNotOfChildren?: true;
};

/** Maximum length of an option of the kind `name`, in UTF-8. */
export const jobNameBytesMax = 256;
/** The range of an option of the kind `date`, as a number. A smaller number is probably in seconds. */
export const atMsMin = 1e11;
export const atMsMax: number = Date.UTC(5_000, 0);

/** The rows have the order of the OpenAPI document and of the flags. */
export const jobOptionTable = {
  contentType: { kind: "contentType", isBasic: true, isOfSchedules: true },
  delay: { kind: "pause", isBasic: true, help: "the job can be taken after this time" },
  retry: {
    kind: "pauses",
    lengthMax: 64,
    isBasic: true,
    isOfSchedules: true,
    help: "the pauses between the tries, such as 1s,10s,1m",
  },
  keysIfFailed: {
    kind: "keys",
    lengthMax: 16,
    isBasic: true,
    isOfSchedules: true,
    isNotOfChildren: true,
  },
  id: {
    kind: "name",
    label: "ID",
    isNotOfChildren: true,
    description: "If the id is taken, no job is added.",
    help: "add no job if this id is taken",
  },
  priority: {
    kind: "count",
    min: -100,
    max: 100,
    isOfSchedules: true,
    description: "Due jobs with a higher priority are taken first. Default: 0.",
    help: "due jobs with a higher priority are taken first (-100 to 100, default: 0)",
  },
  at: {
    kind: "date",
    description: "The wall time at which the job is due, in place of `delay`.",
    help: "the job can be taken from this date, such as 2027-01-31T12:00Z",
  },
  keepId: {
    kind: "pause",
    description: "The id stays taken for this time after the job has ended. Default with `id`: 1d.",
    help: "the id stays taken for this time after the job has ended (default: 1d)",
  },
  keepResult: {
    kind: "duration",
    isStored: true,
    isOfSchedules: true,
    description: "Another name of `keep`.",
    help: "another name of --keep",
  },
  idUntil: {
    kind: "choice",
    label: "EVENT",
    choices: ["taken", "ended"],
    isNotOfChildren: true,
    description:
      "The id is free again when a worker has `taken` the job, or when the job has `ended`, also by a failure.",
    help: "free the id when the job is taken, or has ended: taken or ended",
  },
  group: {
    kind: "name",
    label: "NAME",
    isStored: true,
    description:
      "The groups of a queue take turns, and the jobs of a group are taken in the order of adding. A job with `delay` or `at` joins the end of its group when it is due. Not with `priority`.",
    help: "a group of the queue; groups take turns, and keep their jobs in order",
  },
  groupMax: {
    kind: "count",
    min: 1,
    max: 10_000,
    isStored: true,
    description:
      "The job starts only while fewer earlier jobs of its group are unfinished. With 1, they run one after the other.",
    help: "start the job only while fewer than N earlier jobs of its group are unfinished",
  },
  keep: {
    kind: "duration",
    standsFor: "keepResult",
    isOfSchedules: true,
    description: "The result, the id and the record of the finished job are kept for this time.",
    help: "keep the result, the id and the record for this time",
  },
} as const satisfies Record<JobOptionName, Row>;

export type JobOptionTable = typeof jobOptionTable;

/** The names of the options whose rows match `Part`. */
export type JobOptionWith<Part extends Partial<Row>> = {
  [Name in JobOptionName]: JobOptionTable[Name] extends Part ? Name : never;
}[JobOptionName];

/** The detail of the error if a call gives both names of an option. `prefix` leads to them within a body. */
export const bothNamesText = ({ name, standsFor }: JobOption, prefix = ""): string =>
  `\`${prefix}${name}\` and \`${prefix}${standsFor}\` are the same option; give only \`${prefix}${name}\``;

export type JobOption = Row & { readonly name: JobOptionName };

/**
 * All options. The named ones come first, and the others follow in the order of the table. A released request must keep the order
 * of its fields, because a node binds an idempotency key to the bytes of the body.
 */
export function jobOptionsInOrder(...first: readonly JobOptionName[]): readonly JobOption[] {
  const names = new Set([...first, ...(Object.keys(jobOptionTable) as JobOptionName[])]);
  return Array.from(names, (name) => ({ name, ...jobOptionTable[name] }));
}
