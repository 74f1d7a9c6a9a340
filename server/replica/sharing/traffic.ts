/** Tells whether clients use any replica of this node. Background work takes more time while they do not. */

const idleAfterMs = 250;

export class Traffic {
  #hasRequest = false;
  #requestMs = -Infinity;

  /** Every request calls it, so it reads no clock. */
  note(): void {
    this.#hasRequest = true;
  }

  /** A request counts from the first call after it. */
  isIdle(nowMs: number): boolean {
    if (this.#hasRequest) this.#requestMs = nowMs;
    this.#hasRequest = false;
    return nowMs - this.#requestMs >= idleAfterMs;
  }
}
