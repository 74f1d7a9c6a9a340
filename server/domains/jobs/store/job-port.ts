/** The part of the store's contract about jobs, which one program adds and another one does. */

import * as v from "valibot";
import type {
  JobOptionName,
  JobOptionTable,
  JobOptionWith,
} from "../../../../client/wire/job-options.ts";
import type { JobParent } from "../state/job-rows.ts";
import type { Row } from "../../../state/commands/row.ts";
import type { Index } from "../../../raft/entry.ts";
import type { Failure, Result } from "../../../store/failure.ts";
import { documented, natural, optionalField, type ValueOf } from "../../../store/field.ts";
import type { WriteOptions } from "../../../store/options.ts";

export interface NewJob {
  readonly value: Uint8Array;
  readonly contentType: string | null;
  readonly delayMs: number;
  /** Pauses before the further tries. */
  readonly retryMs: readonly number[];
  readonly keysIfFailed: readonly string[];
  /** The span that adds the job. */
  readonly traceparent?: string | undefined;
  /** Missing for a plain job. */
  readonly options?: JobOptions;
}

/** The options of the table, except those that every `NewJob` has. */
export type FurtherName = Exclude<JobOptionName, JobOptionWith<{ isBasic: true }>>;

/** A node holds a time in milliseconds, and names it so: `keepId` becomes `keepIdMs`. */
export type HeldName<Name extends JobOptionName> =
  Name extends JobOptionWith<{ kind: "pause" | "duration" | "date" }> ? `${Name}Ms` : Name;

/** The value of an option after its checks. */
export type OptionValue<Form> = Form extends { choices: readonly (infer Choice)[] }
  ? Choice
  : Form extends { kind: "name" }
    ? string
    : number;

export type JobOptions = {
  readonly [Name in FurtherName as HeldName<Name>]?: OptionValue<JobOptionTable[Name]> | undefined;
} & {
  /** Only the node sets `schedule` and `parent`. */
  readonly schedule?: JobSchedule | undefined;
  readonly parent?: JobParent | undefined;
};

/** The schedule that has added a job, and the wall time of the occurrence. */
export interface JobSchedule {
  readonly name: string;
  readonly atMs: number;
}

export const lostJob: Failure = {
  ok: false,
  code: "conflict",
  detail:
    "no job has this token now: it was finished, its lease has ended and another client has it, or it was renewed",
  field: "token",
  outcome: "not_applied",
};

export const unknownJob: Failure = {
  ok: false,
  code: "not_found",
  detail: "no job with this id waits, runs or has failed; it was never added, or it has ended",
  field: "id",
};

export interface TakenJob {
  readonly token: string;
  /** 1 for the first taker. */
  readonly attempt: number;
  readonly id?: string | undefined;
  /** The number of further tries. Missing if there is no limit. */
  readonly attemptsLeft?: number | undefined;
  /** Set in a queue of failed jobs. */
  readonly error?: string | undefined;
  readonly errorDetail?: string | undefined;
  readonly wantsResult?: true | undefined;
  readonly acceptsLateResult?: true | undefined;
  readonly schedule?: JobSchedule | undefined;
  readonly group?: string | undefined;
  /** The job may have killed its earlier takers. */
  readonly isSuspect?: true;
  /** This is the first attempt, and the job has stored no step. */
  readonly isFresh?: true | undefined;
  /** A worker has stored a record of the job's steps. */
  readonly hasSteps?: true | undefined;
  /** Always true. Without it, a worker of 2.0.0 stores its steps without their order. */
  readonly ordersSteps?: true | undefined;
  readonly traceparent?: string | undefined;
  readonly lostLeases?: number | undefined;
  /** A stored step resets `lostLeases` to 0. This is the number of leases that the job had lost before such resets. Undefined if the number is 0. */
  readonly clearedLeases?: number | undefined;
  readonly value: Pick<Row, "value" | "contentType">;
}

export interface Taking {
  /** The job is due again after this time, unless its taker renews the lease. */
  readonly leaseMs: number;
  /** Maximum time to wait for a job. */
  readonly waitMs: number;
  /** Aborts when the client does not wait any more. */
  readonly gone: AbortSignal;
}

declare module "../../../store/command-store.ts" {
  interface CommandStore {
    /** Waits as long as `asked` says. Resolves to null if no job is due by then. */
    takeJob(queue: string, asked: Taking): Promise<Result<{ readonly job: TakenJob | null }>>;
  }
}

export type JobWrite = Pick<WriteOptions, "idempotencyKey" | "fingerprint" | "isOnlyRetry">;

/** `token` is null if the job has failed for good. */
export type MovedAnswer = Result<{ readonly token: string | null; readonly revision: Index }>;

/** `token` is null if the id was taken. */
export interface AddedJob {
  readonly token: string | null;
  readonly id: string;
  /** With `idUntil`: names the added job, or the job that holds the id. */
  readonly uniqueId?: string | undefined;
}

export type AddedAnswer = Result<{ readonly jobs: AddedJob[]; readonly revision: Index }>;

export const jobCounts = v.object({
  due: documented(natural, "Jobs that can be taken now, or wait for their turn in a group."),
  later: documented(natural, "Jobs that are taken, or wait for their time."),
  timeMs: optionalField(natural, "The time of the cluster, by which jobs are due."),
});

export type JobCountAnswer = Result<ValueOf<typeof jobCounts> & { readonly revision: Index }>;
