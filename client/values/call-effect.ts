/**
 * The outcome belongs to the call of the program, and not to its last request. A node says `not_applied` of one request, but
 * an earlier request of the same call may have changed the store. So the steps of a call share one flag, which none resets.
 */

import { isFrameworkSignal } from "./framework-signal.ts";
import { KvError } from "./error.ts";

export class CallEffect {
  #isPossible = false;

  /** Whether the call may have changed the store. */
  get isPossible(): boolean {
    return this.#isPossible;
  }

  /** Records that the call has changed the store, or may have. */
  mark(): void {
    this.#isPossible = true;
  }

  /** Waits for a step that writes. Marks the call unless the step is certainly not applied. */
  async of<T>(write: Promise<T>): Promise<T> {
    try {
      const result = await write;
      this.mark();
      return result;
    } catch (error) {
      if (KvError.is(error) && error.outcome === "unknown") this.mark();
      throw error;
    }
  }

  /** Gives the error of one step the outcome of the whole call. An error of the program's own code stays as it is. */
  errorFor<E>(error: E): E | KvError {
    if (this.#isPossible && isFrameworkSignal(error)) {
      const detail =
        "the framework has ended the call; check whether it was executed before you retry";
      return new KvError("aborted", detail, { outcome: "unknown", cause: error });
    }
    if (!KvError.is(error)) return error;
    const outcome = this.#isPossible ? "unknown" : (error.outcome ?? "not_applied");
    return outcome === error.outcome ? error : error.withOutcome(outcome);
  }
}

/** Runs a call that writes in several steps. Its error has the outcome of all steps together. */
export async function asOneWrite<T>(steps: (effect: CallEffect) => Promise<T>): Promise<T> {
  const effect = new CallEffect();
  try {
    return await steps(effect);
  } catch (error) {
    throw effect.errorFor(error);
  }
}
