/** Limits how many tasks run at the same time. Further tasks wait, up to a maximum. */

export class Semaphore {
  readonly #runningMax: number;
  readonly #waitingMax: number;
  readonly #waiting: (() => void)[] = [];
  #running = 0;

  constructor(options: { runningMax: number; waitingMax: number }) {
    this.#runningMax = options.runningMax;
    this.#waitingMax = options.waitingMax;
  }

  /** Waits for a free slot. Returns false at once if too many tasks wait. After true, call `leave` when done. */
  async enter(): Promise<boolean> {
    if (this.#running < this.#runningMax) {
      this.#running++;
      return true;
    }
    if (this.#waiting.length >= this.#waitingMax) return false;
    await new Promise<void>((resolve) => this.#waiting.push(resolve));
    return true;
  }

  /** Lets the tasks that wait go first, and then has a slot again. */
  async giveWay(): Promise<void> {
    const next = this.#waiting.shift();
    if (next === undefined) return;
    const again = new Promise<void>((resolve) => this.#waiting.push(resolve));
    next();
    await again;
  }

  /** Lets another task use the slot until `waiting` has settled. The caller then continues at once, also above the limit. */
  async lendWhile<T>(waiting: Promise<T>): Promise<T> {
    this.leave();
    try {
      return await waiting;
    } finally {
      this.#running++;
    }
  }

  leave(): void {
    const next = this.#running > this.#runningMax ? undefined : this.#waiting.shift();
    if (next) next();
    else this.#running--;
  }
}
