/** Follows the calls of `commit` on one job, so that a job whose commit has written nothing does not count as done. */

import { KvError } from "../values/error.ts";

interface CommitResponse {
  readonly succeeded: boolean;
  readonly results?: readonly { readonly op: string }[];
}

const reads: readonly string[] = ["get", "range"];

export class LastCommit {
  #isEmpty = false;

  /** A commit that rejects has written nothing, unless it has ended the custody of the job. */
  onCall(): void {
    this.#isEmpty = true;
  }

  onResponse(done: CommitResponse): void {
    this.#isEmpty = !done.succeeded && (done.results ?? []).every(({ op }) => reads.includes(op));
  }

  /** The handler has returned without ending the job. Throws if the attempt fails. */
  onReturn(): void {
    if (!this.#isEmpty) return;
    const detail =
      "the handler has returned, but its last `commit` has written nothing; commit again, or call `finish`, `giveBack` or `fail`";
    throw new KvError("conflict", detail, { outcome: "not_applied" });
  }
}
