/** Notices a `job.commit` that has done nothing, and whose result the program has not looked at. */

import { assignOwn } from "../values/newer-members.ts";
import {
  hasExecutedNothing,
  type CommitCheck,
  type CommitResponse,
} from "../requests/job-rules.ts";

export class UnmetCommit implements CommitCheck {
  /** True if the last commit has executed no operation, and the program has not found that out. */
  #isUnnoticed = false;

  /** If the conditions were not met and `otherwise` is empty, a read of `succeeded` or `results` counts as noticing that. */
  onResponse(done: CommitResponse): void {
    this.#isUnnoticed = hasExecutedNothing(done);
    if (!this.#isUnnoticed) return;
    const plain = { ...done };
    for (const name of ["succeeded", "results"] as const) {
      const get = (): unknown => {
        this.#isUnnoticed = false;
        return plain[name];
      };
      const set = (own: unknown): void => assignOwn(done, name, own);
      Object.defineProperty(done, name, { get, set });
    }
    // Without this, `console.log` would show getters in place of the values.
    const inspect = Symbol.for("nodejs.util.inspect.custom");
    Object.defineProperty(done, inspect, { value: () => ({ ...done }) });
  }

  onAsked(): void {
    this.#isUnnoticed = false;
  }

  onReturn(warn: (text: string) => void): void {
    if (!this.#isUnnoticed) return;
    warn(
      "is finished without the writes of its `commit`, because a condition was not met; check `succeeded`, and commit again or throw",
    );
  }
}
