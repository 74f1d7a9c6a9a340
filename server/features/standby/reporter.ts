/** Tells the source that this standby follows, and which keyspaces it lacks (`known-standbys.ts`). */

import type { Clock, Timer } from "../../ports.ts";
import { reportedLacksMax, standbyReportMs, type StandbyReport } from "../../store/standby.ts";

export type OwnState = Omit<StandbyReport, "name">;

export interface ReporterOptions {
  readonly clock: Pick<Clock, "every">;
  readonly state: () => OwnState;
  /** They are tried in this order, because a node may be down, too old, or a standby itself. */
  readonly addresses: () => readonly string[];
  /** Resolves to whether the node has accepted the report. Never rejects. */
  readonly send: (address: string, state: OwnState) => Promise<boolean>;
}

export class Reporter {
  readonly #options: ReporterOptions;
  readonly #timer: Timer;
  #lacked: readonly string[] = [];
  #hasReportedPause = false;
  #isClosed = false;
  #isSending = false;

  constructor(options: ReporterOptions) {
    this.#options = options;
    this.#timer = options.clock.every(standbyReportMs, () => void this.report());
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
    if (isPaused && this.#hasReportedPause) return;
    this.#hasReportedPause = false;
    for (const address of new Set(addresses())) {
      if (this.#isClosed) return;
      if (!(await send(address, { isPaused, lacks }))) continue;
      this.#hasReportedPause = isPaused;
      return;
    }
  }

  close(): void {
    this.#isClosed = true;
    this.#timer.cancel();
  }
}
