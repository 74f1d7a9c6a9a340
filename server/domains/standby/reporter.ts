/** Tells the source that this standby follows, and which keyspaces it lacks (`known-standbys.ts`). */

import type { Clock, Timer } from "../../ports.ts";
import {
  reportedLacksMax,
  reportSpacingMs,
  standbyReportMs,
  type StandbyReport,
} from "../../store/standby.ts";

export type OwnState = Omit<StandbyReport, "name">;

export interface ReporterOptions {
  readonly clock: Pick<Clock, "after" | "every">;
  readonly state: () => OwnState;
  /** They are tried in this order, because a node may be down, or a standby itself. */
  readonly addresses: () => readonly string[];
  /** Resolves to whether the node has accepted the report. Never rejects. */
  readonly send: (address: string, state: OwnState) => Promise<boolean>;
}

/** Retries of an announcement. The regular reports follow them. */
const retriesMax = 2;
/** It has a margin, because the source measures with its own clock. */
const retryMs = 1.05 * reportSpacingMs;

export class Reporter {
  readonly #options: ReporterOptions;
  #timer: Timer;
  #lacked: readonly string[] = [];
  #retry: Timer | null = null;
  /** The state in the last report. Null if no node has accepted that report. */
  #accepted: OwnState | null = null;
  #isClosed = false;
  #isSending = false;

  constructor(options: ReporterOptions) {
    this.#options = options;
    this.#timer = this.#startTimer();
  }

  #startTimer(): Timer {
    return this.#options.clock.every(standbyReportMs, () => void this.report());
  }

  /** Starts the period again, because the source would reject a regular report right after this one. */
  #reportEarly(): Promise<void> {
    this.#timer.cancel();
    if (!this.#isClosed) this.#timer = this.#startTimer();
    return this.report();
  }

  /** Call it at the start, and when a pause begins or ends, because the standby may stop before its next regular report. */
  async announce(): Promise<void> {
    // The source would reject the end of a pause that has just begun.
    if (!this.#accepted?.isPaused && !this.#isAnnounced) await this.#reportEarly();
    this.#retryLater(retriesMax);
  }

  get #isAnnounced(): boolean {
    return this.#accepted?.isPaused === this.#options.state().isPaused;
  }

  #retryLater(retries: number): void {
    this.#retry?.cancel();
    if (retries === 0 || this.#isClosed) return;
    this.#retry = this.#options.clock.after(retryMs, () => {
      if (!this.#isAnnounced) void this.#reportEarly().then(() => this.#retryLater(retries - 1));
    });
  }

  /** Does nothing while a report is in flight, because an older report must not overtake a pause. */
  async report(): Promise<void> {
    if (this.#isSending) return;
    this.#isSending = true;
    await this.#send().finally(() => (this.#isSending = false));
  }

  /** A pause is reported once. A keyspace is named if it was also lacking the last time, because a new one takes a moment. */
  async #send(): Promise<void> {
    const { addresses, send, state } = this.#options;
    const { isPaused, lacks: now } = state();
    const lacks = now.filter((name) => this.#lacked.includes(name)).slice(0, reportedLacksMax);
    this.#lacked = now;
    if (isPaused && this.#accepted?.isPaused) return;
    this.#accepted = null;
    for (const address of new Set(addresses())) {
      if (this.#isClosed) return;
      if (!(await send(address, { isPaused, lacks }))) continue;
      this.#accepted = { isPaused, lacks };
      return;
    }
  }

  close(): void {
    this.#isClosed = true;
    this.#timer.cancel();
    this.#retry?.cancel();
  }
}
