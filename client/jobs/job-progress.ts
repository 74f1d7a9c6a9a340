/** The progress of a job: a key with the newest value. Each write is conditional on the token, so a lost worker changes nothing. */

import { isOutage } from "../values/error.ts";
import { afterQuietly } from "../values/time.ts";
import { progressPrefix, progressType } from "../wire/job-progress.ts";
import type { JobCustody } from "./job-custody.ts";
import { queueOfPath } from "./job-port.ts";

/** The minimum time between two writes while the job runs. */
const intervalMs = 500;
/** The key outlives its last write by this time. A running job writes it again after half of that. */
const ttlMs = 3_600_000;

export class JobProgress {
  readonly #custody: JobCustody;
  #value: Uint8Array = new Uint8Array();
  /** Whether the newest value still needs a request. */
  #isNew = false;
  /** True from the start of a write until `intervalMs` after its end. */
  #isPausing = false;
  #hasWarned = false;
  #cancelTimer = (): void => {};

  constructor(custody: JobCustody) {
    this.#custody = custody;
  }

  set(value: Uint8Array): void {
    this.#value = value;
    this.#isNew = true;
    if (!this.#isPausing) void this.#write();
  }

  /** Sends a value that waits. Call it before a request that may end the job. */
  flush(): void {
    if (this.#isNew) void this.#write();
  }

  stop(): void {
    this.#cancelTimer();
  }

  get #isOver(): boolean {
    return this.#custody.isOver || this.#custody.signal.aborted;
  }

  async #write(): Promise<void> {
    if (this.#isOver) return;
    const custody = this.#custody;
    const key = progressPrefix(queueOfPath(custody.held.path)) + custody.held.id;
    const put = { op: "put", key, value: this.#value, contentType: progressType } as const;
    this.#cancelTimer();
    this.#isNew = false;
    this.#isPausing = true;
    try {
      await custody.withToken((token) =>
        custody
          .whenHeld(token)
          .do({ ...put, ttl: ttlMs })
          .commit(),
      );
    } catch (error) {
      if (isOutage(error)) this.#isNew = true;
      else this.#warn(error);
    }
    this.#later(intervalMs, () => {
      this.#isPausing = false;
      this.#later(this.#isNew ? 0 : ttlMs / 2, () => void this.#write());
    });
  }

  #later(ms: number, run: () => void): void {
    this.#cancelTimer();
    if (!this.#isOver) this.#cancelTimer = afterQuietly(ms, run);
  }

  #warn(error: unknown): void {
    const { port, held } = this.#custody;
    if (this.#hasWarned || port.closing.aborted) return;
    this.#hasWarned = true;
    port.warn(`kv: a job of ${queueOfPath(held.path)} cannot store its progress: ${String(error)}`);
  }
}
