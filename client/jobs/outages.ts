/** The requests that keep a job from losing an attempt are repeated beyond the time limit of a call. */

import { isOutage } from "../values/error.ts";
import { pause, quietPause } from "../values/time.ts";

export const againMs = 200;

export interface Patience {
  /** Prevents further tries, but does not cut one off. */
  readonly signal: AbortSignal;
  /** With true, a program that has nothing else to do ends in a pause. */
  readonly isQuiet?: boolean;
  /** Is called with the error of each try before the next one. */
  readonly onRetry?: (error: unknown) => void;
}

/** Calls `send` until a node responds. After an abort, it rejects with the error of the last try. */
export async function outlastOutages<T>(
  send: () => Promise<T>,
  { signal, isQuiet = false, onRetry }: Patience,
): Promise<T> {
  for (;;) {
    try {
      return await send();
    } catch (error) {
      if (!isOutage(error)) throw error;
      await (isQuiet ? quietPause : pause)(againMs, signal);
      if (signal.aborted) throw error;
      onRetry?.(error);
    }
  }
}
