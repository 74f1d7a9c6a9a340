/** Logs the findings that no event announces, because they only come with time, or because a step was left out. */

import type { Clock } from "../../../ports.ts";
import { findingLines, withoutMeasurements } from "./finding-lines.ts";
import type { Finding } from "./findings.ts";

/** Time between two calls of `FindingLog.note`. */
export const findingLogMs = 10_000;
const repeatMs = 86_400_000;

const loggedCauses: ReadonlySet<Finding["cause"]> = new Set([
  "too_few_replicas",
  "certificate_expiring",
  "token_expiring",
  "no_tokens",
  "archive_behind",
  "no_room_for_backup",
  "standby_stopped",
  "standby_incomplete",
]);

export class FindingLog {
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #warn: (text: string) => void;
  /** The lines of the last call, each with the time from which it is logged. */
  #dueMs = new Map<string, number>();

  constructor(clock: Pick<Clock, "monotonicMs">, warn: (text: string) => void) {
    this.#clock = clock;
    this.#warn = warn;
  }

  /** Logs a finding when two calls in a row have it, and then once a day. */
  note(findings: readonly Finding[]): void {
    const [before, nowMs] = [this.#dueMs, this.#clock.monotonicMs()];
    const { warnings } = findingLines(findings.filter(({ cause }) => loggedCauses.has(cause)));
    this.#dueMs = new Map();
    for (const line of warnings) {
      const key = withoutMeasurements(line);
      const dueMs = before.get(key);
      const isDue = dueMs !== undefined && dueMs <= nowMs;
      if (isDue) this.#warn(line);
      this.#dueMs.set(key, isDue ? nowMs + repeatMs : (dueMs ?? nowMs));
    }
  }
}
