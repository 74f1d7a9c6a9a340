/** Keeps writes in their order while the rows of some of them are fetched (`server/state/port/prefetch.ts`). */

import type { Fetching } from "../../state/port/prefetch.ts";

/** With more waiting tasks, the oldest task runs without its rows. */
const tasksMax = 4_096;

export class FetchQueue {
  readonly #tasks: { isFetching: boolean; readonly run: () => void }[] = [];
  readonly #fetched: () => void;
  #isRunning = false;

  /** After `fetched`, the owner must call `runReady`. */
  constructor(fetched: () => void) {
    this.#fetched = fetched;
  }

  /** A new write has to wait in this queue, unless a task of the queue makes it. */
  get isHolding(): boolean {
    return this.#tasks.length > 0 && !this.#isRunning;
  }

  /** Calls `run` after `fetching` and after all earlier tasks, which may be at once. */
  add(fetching: Fetching | null, run: () => void): void {
    const task = { isFetching: fetching !== null, run };
    this.#tasks.push(task);
    fetching?.(() => {
      task.isFetching = false;
      this.#fetched();
    });
    this.runReady();
  }

  runReady(): void {
    if (!this.isHolding) return;
    this.#isRunning = true;
    try {
      while (this.#tasks[0]?.isFetching === false || this.#tasks.length > tasksMax)
        this.#tasks.shift()?.run();
    } finally {
      this.#isRunning = false;
    }
  }
}
