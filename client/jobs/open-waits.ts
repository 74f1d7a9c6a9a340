/** The calls of a run that wait: sleeps, waits for signals or children, and steps between two attempts. It does no I/O. */

import { waitNamesMax } from "../wire/step-records.ts";

export interface Wait {
  /** By the time of day of the nodes. Infinity without a deadline. */
  readonly untilMs: number;
  /** The time of the record that has ended the wait. Missing if only time ends it. */
  readonly endedMs?: () => number | undefined;
  /** The least number of further records that can end the wait. */
  readonly missing?: () => number;
  /** Whether its first record is old, so that it may have ended without a record of that. */
  readonly isOld?: boolean;
}

export interface Suspension {
  readonly at: number | undefined;
  readonly wakeAt: number | undefined;
  readonly waitsFor: readonly string[];
}

export interface OverWait {
  readonly name: string;
  /** Whether it was over before the last old record, so that an earlier run has seen its end. */
  readonly hasEnded: boolean;
  readonly resume: () => void;
}

export class OpenWaits {
  readonly #waits = new Map<string, { readonly wait: Wait; readonly resume: () => void }>();

  get isEmpty(): boolean {
    return this.#waits.size === 0;
  }

  get names(): string[] {
    return [...this.#waits.keys()];
  }

  add(name: string, wait: Wait, resume: () => void): void {
    this.#waits.set(name, { wait, resume });
  }

  delete(name: string): void {
    this.#waits.delete(name);
  }

  /** The wait that was over first. `oldMs` is the time of the last old record. */
  firstOver(nowMs: number, oldMs: number): OverWait | undefined {
    let [first, firstMs]: [OverWait | undefined, number] = [undefined, Infinity];
    for (const [name, { wait, resume }] of this.#waits) {
      const endedMs = wait.endedMs?.();
      const ms = Math.min(wait.untilMs, endedMs ?? Infinity);
      if ((endedMs === undefined && ms > nowMs) || ms >= firstMs) continue;
      // A wait for a signal has ended only if it has a record of the signal or of its timeout.
      const seenMs = wait.endedMs === undefined ? ms : (endedMs ?? Infinity);
      [first, firstMs] = [{ name, hasEnded: wait.isOld === true && seenMs <= oldMs, resume }, ms];
    }
    return first;
  }

  /** The earliest time and number of records at which a wait can be over. `count` is the present number of records. */
  suspension(count: number): Suspension {
    let [untilMs, missing] = [Infinity, Infinity];
    for (const { wait } of this.#waits.values()) {
      untilMs = Math.min(untilMs, wait.untilMs);
      missing = Math.min(missing, wait.missing?.() ?? Infinity);
    }
    return {
      at: untilMs < Infinity ? untilMs : undefined,
      wakeAt: missing < Infinity ? count + missing : undefined,
      waitsFor: this.names.slice(0, waitNamesMax),
    };
  }
}
