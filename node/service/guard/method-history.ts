/** The runs of one method that have returned, and the runs that any node has ended. A label stands for an object. */

import { setNewest } from "../../../server/base/newest-entries.ts";
import type { EndedRun } from "../../../server/protocol/block-notice.ts";
import { suspicionMs } from "./trials.ts";

const runsMax = 1_000;

export interface PastEnd extends Omit<EndedRun, "ageMs" | "served"> {
  readonly atMs: number;
}

export class MethodHistory {
  readonly #ends: PastEnd[] = [];
  readonly #served = new Map<string, true>();

  /** Whether the method has returned for any object. */
  get isProven(): boolean {
    return this.#served.size > 0;
  }

  hasServed(label: string): boolean {
    return this.#served.has(label);
  }

  /** The objects that the method has served last, the oldest first. */
  lastServed(): string[] {
    return [...this.#served.keys()];
  }

  /** The ends of the last ten minutes, the oldest first. */
  endsAt(nowMs: number): readonly PastEnd[] {
    while ((this.#ends[0]?.atMs ?? nowMs) + suspicionMs < nowMs) this.#ends.shift();
    return this.#ends;
  }

  returned(label: string): void {
    setNewest(this.#served, [label, true], runsMax);
  }

  /** The last ends of two objects. They are enough to suspect the same calls. */
  reminders(nowMs: number): EndedRun[] {
    const ends = this.endsAt(nowMs);
    const other = ends.findLast(({ label }) => label !== ends.at(-1)?.label);
    return [other, ends.at(-1)]
      .filter((end) => end !== undefined)
      .map(({ atMs, ...run }) => ({ ...run, ageMs: nowMs - atMs, served: this.lastServed() }));
  }

  ended({ served = [], ageMs, ...run }: EndedRun, nowMs: number): void {
    for (const label of served) this.returned(label);
    if (ageMs !== undefined && this.endsAt(nowMs).some(({ label }) => label === run.label)) return;
    this.#ends.push({ ...run, atMs: nowMs - (ageMs ?? 0) });
    this.#ends.sort((a, b) => a.atMs - b.atMs);
    if (this.#ends.length > runsMax) this.#ends.shift();
  }
}
