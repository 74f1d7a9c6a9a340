/**
 * Questions of a standby's node for the newest entry of the cluster. The source answers them. From the answer, the node
 * knows how old its state is.
 */

import type { Clock } from "../../ports.ts";
import type { Index } from "../../raft/entry.ts";
import type { Source } from "./source.ts";

export interface AgeQuestionsOptions {
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly source: Pick<Source, "newest">;
  /** Null while there is no connection. */
  readonly address: () => string | null;
  /** Minimum time between two requests. Questions in between wait for a later one. */
  readonly pauseMs: () => number;
  readonly answer: (requestId: number, newest: Index) => void;
}

/** Questions that wait. The node repeats them, so the oldest is dropped if there are more. */
const waitingMax = 64;

export class AgeQuestions {
  readonly #options: AgeQuestionsOptions;
  #waiting: number[] = [];
  #isAsking = false;
  #askedMs = -Infinity;
  /** Time of the first question since the last answer. Null if every question is answered. */
  #unansweredSinceMs: number | null = null;

  constructor(options: AgeQuestionsOptions) {
    this.#options = options;
  }

  /** Milliseconds for which the source has left all questions unanswered. */
  get unansweredMs(): number {
    const sinceMs = this.#unansweredSinceMs;
    return sinceMs === null ? 0 : this.#options.clock.monotonicMs() - sinceMs;
  }

  /** Another connection begins. */
  connected(): void {
    this.#unansweredSinceMs = null;
  }

  add(requestId: number): void {
    this.#unansweredSinceMs ??= this.#options.clock.monotonicMs();
    this.#waiting.push(requestId);
    if (this.#waiting.length > waitingMax) this.#waiting.shift();
    this.#ask();
  }

  #ask(): void {
    const { clock, source, address, answer, pauseMs } = this.#options;
    const asked = address();
    if (this.#isAsking || this.#waiting.length === 0 || asked === null) return;
    if (clock.monotonicMs() < this.#askedMs + pauseMs()) return;
    this.#askedMs = clock.monotonicMs();
    const answered = this.#waiting;
    this.#waiting = [];
    this.#isAsking = true;
    source.newest(asked, (newest) => {
      this.#isAsking = false;
      if (newest === null) return;
      this.#unansweredSinceMs = null;
      for (const requestId of answered) answer(requestId, newest);
      this.#ask();
    });
  }
}
