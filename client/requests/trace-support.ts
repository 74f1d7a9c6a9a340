/** Knows whether the nodes take the `traceparent` of a new job. A node of 1.4.0 would reject the job. */

import { after } from "../values/time.ts";

/** A job waits at most this time for the status, and is then added without its trace. */
const statusMs = 1_000;
/** The minimum time between two requests for the status. */
const pauseMs = 10_000;

/** The calls of `connect` whose cluster has the feature. A feature stays in force. */
const supported = new WeakSet<object>();

type FetchFeatures = (signal: AbortSignal) => Promise<readonly string[] | undefined>;

export class TraceSupport {
  /** Null unless a request for the status is in flight. It never rejects. */
  learning: Promise<void> | null = null;
  readonly #origin: object;
  readonly #fetchFeatures: FetchFeatures;
  #askedMs = -Infinity;

  /** `origin` is described in `Connections`. */
  constructor(origin: object, fetchFeatures: FetchFeatures) {
    this.#origin = origin;
    this.#fetchFeatures = fetchFeatures;
  }

  get isOn(): boolean {
    return supported.has(this.#origin);
  }

  /** Sets `learning` if the nodes have to be asked. */
  learn(): void {
    if (this.isOn || performance.now() - this.#askedMs < pauseMs) return;
    this.#askedMs = performance.now();
    const late = new AbortController();
    const cancel = after(statusMs, () => late.abort());
    const note = (features?: readonly string[]): void => {
      if (features?.includes("job-records") === true) supported.add(this.#origin);
      cancel();
      this.learning = null;
    };
    this.learning = this.#fetchFeatures(late.signal).then(note, () => note());
  }
}
