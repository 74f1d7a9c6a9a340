/** Limits the memory of large answers that arrive in parts. An answer waits with its executor until it has its permit. */

export interface AnswerPermit {
  readonly bytes: number;
  readonly begin: () => void;
}

export class AnswerPermits {
  readonly #bytesMax: number;
  readonly #waiting = new Set<AnswerPermit>();
  #bytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  add(permit: AnswerPermit): void {
    this.#waiting.add(permit);
    this.#next();
  }

  /** Call it once for each permit, whether it has begun or not. */
  remove(permit: AnswerPermit): void {
    if (!this.#waiting.delete(permit)) this.#bytes -= permit.bytes;
    this.#next();
  }

  #next(): void {
    for (const permit of this.#waiting) {
      if (this.#bytes > 0 && this.#bytes + permit.bytes > this.#bytesMax) return;
      this.#waiting.delete(permit);
      this.#bytes += permit.bytes;
      permit.begin();
    }
  }
}
