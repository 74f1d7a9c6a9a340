/** Notices a `job.commit` that has done nothing, and whose result the program has not looked at. */

import type { CommitVerdict } from "../keys/transaction.ts";
import { assignOwn } from "./newer-members.ts";

export class UnmetCommit {
  /** True if the last commit has executed no operation, and the program has not found that out. */
  isUnnoticed = false;

  /** If the conditions were not met and `otherwise` is empty, a read of `succeeded` or `results` counts as noticing that. */
  observe(done: CommitVerdict & { readonly results?: readonly unknown[] }): void {
    this.isUnnoticed = !done.succeeded && done.results?.length === 0;
    if (!this.isUnnoticed) return;
    const plain = { ...done };
    for (const name of ["succeeded", "results"] as const) {
      const get = (): unknown => {
        this.isUnnoticed = false;
        return plain[name];
      };
      const set = (own: unknown): void => assignOwn(done, name, own);
      Object.defineProperty(done, name, { get, set });
    }
    // Without this, `console.log` would show getters in place of the values.
    const inspect = Symbol.for("nodejs.util.inspect.custom");
    Object.defineProperty(done, inspect, { value: () => ({ ...done }) });
  }
}
