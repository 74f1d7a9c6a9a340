/** Ends a watch when its request is gone, or when the news of a queue make it needless. */
export class Interruption {
  readonly #ending = new AbortController();
  readonly #gone: AbortSignal;
  readonly #abort = (): void => this.#ending.abort();
  isInterrupted = false;

  constructor(gone: AbortSignal) {
    this.#gone = gone;
    gone.addEventListener("abort", this.#abort);
    if (gone.aborted) this.#abort();
  }

  get signal(): AbortSignal {
    return this.#ending.signal;
  }

  /** It may be called while an entry is applied, so the watch ends only afterwards. */
  interrupt(): void {
    if (!this.isInterrupted) void Promise.resolve().then(this.#abort);
    this.isInterrupted = true;
  }

  close(): void {
    this.#gone.removeEventListener("abort", this.#abort);
  }
}
