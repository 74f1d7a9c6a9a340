/** Knows whether the nodes accept batches of jobs, and what their `POST QUEUE/next` can do. */

import { BatchSupport } from "../requests/batch-support.ts";
import type { Reply } from "../requests/call.ts";
import { headerOf } from "../requests/reply.ts";
import { jobsPerRequestMax } from "./batch-forms.ts";

export class JobSupport extends BatchSupport {
  /** The limit that the last response has named. Null if it has named none. */
  #named: number | null = null;

  /** A browser must not send the headers `KV-Take` and `KV-Wait` to an older node, because its preflight request would fail. */
  get knowsHeaders(): boolean {
    return this.#named !== null;
  }

  /** The limit for the jobs that one request finishes and takes together. */
  get exchangeMax(): number {
    return this.#named ?? jobsPerRequestMax;
  }

  /** Each response counts, because the next node may be older or newer. `reply` is null after an error. */
  learn(reply: Reply | null): void {
    const named = Number(reply && headerOf(reply, "x-kv-jobs-max"));
    this.#named = Number.isSafeInteger(named) && named >= jobsPerRequestMax ? named : null;
  }
}
