/** Limits the memory of large answers that arrive in parts. An answer waits with its executor until it has its turn. */

export interface AnswerTurn {
  readonly bytes: number;
  readonly begin: () => void;
}

export class AnswerTurns {
  readonly #bytesMax: number;
  readonly #waiting = new Set<AnswerTurn>();
  #bytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  add(turn: AnswerTurn): void {
    this.#waiting.add(turn);
    this.#next();
  }

  /** Call it once for each turn, whether it has begun or not. */
  remove(turn: AnswerTurn): void {
    if (!this.#waiting.delete(turn)) this.#bytes -= turn.bytes;
    this.#next();
  }

  #next(): void {
    for (const turn of this.#waiting) {
      if (this.#bytes > 0 && this.#bytes + turn.bytes > this.#bytesMax) return;
      this.#waiting.delete(turn);
      this.#bytes += turn.bytes;
      turn.begin();
    }
  }
}
