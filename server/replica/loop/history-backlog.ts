/**
 * Lets the history copy the old rows of a large deletion, a slice in each turn. The rows are fetched first. The next flush waits
 * for this work, so it has no pauses, and a slice is as long as the other work since the slice before.
 *
 * The history also seals its full files in slices, one in each turn.
 */

import type { SliceBudget } from "../../budget/slice-budget.ts";
import type { HistoryStore } from "../../state/history/port.ts";
import type { Prefetcher } from "../../state/port/prefetch.ts";

export interface HistoryBacklogOptions {
  readonly history: Pick<
    HistoryStore,
    "catchUp" | "isBehind" | "owedKeys" | "isSealing" | "sealSome"
  >;
  readonly sliceBudget?: Pick<SliceBudget, "spend">;
  readonly machine: Pick<Prefetcher, "prefetch">;
  readonly nowMs: () => number;
  /** Requests another turn. */
  readonly schedule: () => void;
}

const [sliceMsMin, sliceMsMax] = [1, 10];
const fetchRows = 64;

export class HistoryBacklog {
  readonly #options: HistoryBacklogOptions;
  /** Rows that can be copied before the next prefetch. */
  #fetchedRows = 0;
  #isFetching = false;
  /** The end of the last slice or prefetch. */
  #readyMs = -Infinity;

  constructor(options: HistoryBacklogOptions) {
    this.#options = options;
  }

  get isBehind(): boolean {
    return this.#options.history.isBehind;
  }

  get needsTurn(): boolean {
    return this.isBehind && !this.#isFetching;
  }

  /** Continues the seal of a file, if one has begun. Returns "more" if it needs another turn. */
  sealSome(): "more" | "done" {
    const { history, nowMs, sliceBudget } = this.#options;
    if (history.isSealing) {
      const startMs = nowMs();
      history.sealSome();
      const endMs = nowMs();
      sliceBudget?.spend(endMs - startMs, endMs);
    }
    return history.isSealing ? "more" : "done";
  }

  runSlice(): void {
    const { history, nowMs } = this.#options;
    const startMs = nowMs();
    const endMs = startMs + Math.min(sliceMsMax, Math.max(sliceMsMin, startMs - this.#readyMs));
    let rows = 0;
    history.catchUp(() => (rows++ === 0 || nowMs() < endMs) && this.#takeRow());
    this.#readyMs = nowMs();
    if (!history.isBehind) this.#fetchedRows = 0;
  }

  /** False if the next row has to be fetched. */
  #takeRow(): boolean {
    if (this.#fetchedRows === 0) this.#fetch();
    if (this.#isFetching) return false;
    this.#fetchedRows--;
    return true;
  }

  #fetch(): void {
    const { history, machine, nowMs, schedule } = this.#options;
    const keys = history.owedKeys(fetchRows);
    const fetching = machine.prefetch(
      keys.map((key) => ({ kind: "key", key, use: "read", isFlushed: true })),
    );
    this.#fetchedRows = keys.length;
    this.#isFetching = fetching !== null;
    fetching?.(() => {
      this.#isFetching = false;
      this.#readyMs = nowMs();
      schedule();
    });
  }
}
