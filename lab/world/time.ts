/** Simulated time, and the tasks that are scheduled in it. Time advances only when `step` or `leap` is called. */

/**
 * The owner of a timer, which decides what a leap does to it. If a leap passes any other task, that task runs next.
 *
 * - `story`: no leap may pass it.
 * - `tick`: it moves with the leap, so Raft notices nothing.
 * - `node` and `library`: if the leap passes it, it fires `wakeMs` after the leap.
 */
export type TimerOwner = "story" | "tick" | "node" | "library";

/**
 * After a leap, a heartbeat first shows the nodes that they are up to date. Then they respond to the requests that have
 * waited, before the client library takes them for lost.
 */
export const wakeMs = { node: 250, library: 400 } as const;

export interface SimTask {
  atMs: number;
  readonly owner: TimerOwner | null;
  /** Counts the scheduled tasks. Tasks that are due at the same time run in this order. */
  readonly order: number;
  /** Null after the task has run or was cancelled. */
  run: (() => void) | null;
}

/** Simulated time and its task queue, which is a binary heap with the earliest task on top. */
export class SimTime {
  nowMs = 0;
  /** The sum of all leaps. */
  leaptMs = 0;
  /** The time at which the last timer of the story has fired. */
  lastOfStoryMs = 0;
  #order = 0;
  readonly #heap: SimTask[] = [];

  /** Number of tasks scheduled since the start, including cancelled tasks and tasks that have run. */
  get scheduled(): number {
    return this.#order;
  }

  /** The time of the next timer of the story. Infinity if it has no timer. */
  get nextOfStoryMs(): number {
    let nextMs = Infinity;
    for (const { atMs, owner, run } of this.#heap)
      if (owner === "story" && run !== null) nextMs = Math.min(nextMs, atMs);
    return nextMs;
  }

  at(atMs: number, run: () => void, owner: TimerOwner | null = null): SimTask {
    this.#order++;
    const task = { atMs: Math.max(atMs, this.nowMs), owner, order: this.#order, run };
    this.#heap.push(task);
    this.#rise(this.#heap.length - 1);
    return task;
  }

  after(ms: number, run: () => void, owner: TimerOwner | null = null): SimTask {
    return this.at(this.nowMs + ms, run, owner);
  }

  /** Advances the time by `ms`, and runs no task meanwhile. `TimerOwner` says what happens to the tasks. */
  leap(ms: number): void {
    this.nowMs += ms;
    this.leaptMs += ms;
    for (const task of this.#heap) {
      const { atMs, owner } = task;
      if (owner === "tick") task.atMs += ms;
      else if ((owner === "node" || owner === "library") && atMs < this.nowMs + wakeMs[owner])
        task.atMs = this.nowMs + wakeMs[owner];
    }
    // A sorted list is a heap.
    this.#heap.sort((a, b) => (isBefore(a, b) ? -1 : 1));
  }

  /**
   * Advances the time to the next task and runs it. If no task is due by `endMs`, advances the time to `endMs`
   * and returns false.
   */
  step(endMs: number): boolean {
    for (;;) {
      const next = this.#heap[0];
      if (next === undefined || next.atMs > endMs) {
        this.nowMs = endMs;
        return false;
      }
      this.#removeTop();
      const { run } = next;
      if (run === null) continue;
      next.run = null;
      this.nowMs = Math.max(this.nowMs, next.atMs);
      if (next.owner === "story") this.lastOfStoryMs = this.nowMs;
      run();
      return true;
    }
  }

  #removeTop(): void {
    const last = this.#heap.pop();
    if (last === undefined || this.#heap.length === 0) return;
    this.#heap[0] = last;
    this.#sink();
  }

  #rise(from: number): void {
    const heap = this.#heap;
    const task = heap[from] as SimTask;
    let place = from;
    while (place > 0) {
      const above = (place - 1) >> 1;
      const parent = heap[above] as SimTask;
      if (!isBefore(task, parent)) break;
      heap[place] = parent;
      place = above;
    }
    heap[place] = task;
  }

  #sink(): void {
    const heap = this.#heap;
    const task = heap[0] as SimTask;
    let place = 0;
    for (;;) {
      let child = 2 * place + 1;
      if (child >= heap.length) break;
      const right = child + 1;
      if (right < heap.length && isBefore(heap[right] as SimTask, heap[child] as SimTask))
        child = right;
      if (!isBefore(heap[child] as SimTask, task)) break;
      heap[place] = heap[child] as SimTask;
      place = child;
    }
    heap[place] = task;
  }
}

const isBefore = (a: SimTask, b: SimTask): boolean =>
  a.atMs < b.atMs || (a.atMs === b.atMs && a.order < b.order);
