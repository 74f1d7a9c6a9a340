/** Sums the finished and failed jobs of all replicas of a node (`../state/job-ends.ts`), in a limited number of series. */

import type { JobEndCounts } from "../state/job-ends.ts";

export interface EndedFigures extends JobEndCounts {
  readonly keyspace: string;
  /** Empty for the sum of the queues above the limit. */
  readonly queue: string;
}

export class EndedJobs {
  readonly #series = new Map<string, { readonly figures: EndedFigures; readonly usedMs: number }>();
  readonly #namedMax: number;

  constructor(namedMax: number) {
    this.#namedMax = namedMax;
  }

  get figures(): EndedFigures[] {
    return Array.from(this.#series.values(), ({ figures }) => figures);
  }

  add(added: EndedFigures, nowMs: number): void {
    const { keyspace } = added;
    const isNamed =
      this.#series.size < this.#namedMax || this.#series.has(`${keyspace}\0${added.queue}`);
    const queue = isNamed ? added.queue : "";
    const key = `${keyspace}\0${queue}`;
    const { finished = 0, failed = 0 } = this.#series.get(key)?.figures ?? {};
    const sums = { finished: finished + added.finished, failed: failed + added.failed };
    this.#series.set(key, { figures: { keyspace, queue, ...sums }, usedMs: nowMs });
  }

  /** At the limit, drops the series that have not been used since `sinceMs`. */
  makeRoom(sinceMs: number): void {
    if (this.#series.size < this.#namedMax) return;
    for (const [key, { usedMs }] of this.#series) if (usedMs < sinceMs) this.#series.delete(key);
  }
}
