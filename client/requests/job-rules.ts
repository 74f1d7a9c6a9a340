/** The rules for jobs that depend on the edition of a client. */

import { KvError } from "../values/error.ts";

export interface CommitResponse {
  readonly succeeded: boolean;
  readonly results?: readonly unknown[];
}

/** Follows the calls of `commit` on one job. */
export interface CommitCheck {
  onCall?(): void;
  onResponse(done: CommitResponse): void;
  /** The program has read `job.isOver`. */
  onAsked?(): void;
  /** The handler has returned without ending the job. Throws if the attempt fails. `warn` puts the job's name before the text. */
  onReturn(warn: (text: string) => void): void;
}

export interface JobRules {
  readonly newCommitCheck: () => CommitCheck;
  /** Gives the result of `add` the members that it did not have in 1.0.0. */
  readonly addedJob: <T extends object>(plain: T, members: Readonly<Record<string, unknown>>) => T;
}

export const hasExecutedNothing = (done: CommitResponse): boolean =>
  !done.succeeded && done.results?.length === 0;

class LastCommit implements CommitCheck {
  #isEmpty = false;

  /** A commit that rejects has executed nothing, unless it has ended the hold on the job. */
  onCall(): void {
    this.#isEmpty = true;
  }

  onResponse(done: CommitResponse): void {
    this.#isEmpty = hasExecutedNothing(done);
  }

  onReturn(): void {
    if (!this.#isEmpty) return;
    const detail =
      "the handler has returned, but its last `commit` has executed nothing; commit again, or call `finish`, `giveBack` or `fail`";
    throw new KvError("conflict", detail, { outcome: "not_applied" });
  }
}

export const exactJobs: JobRules = {
  newCommitCheck: () => new LastCommit(),
  addedJob: (plain, members) => ({ ...plain, ...members }),
};
