/**
 * Paces background work that goes through the log. The size of an entry is fixed, because all replicas must do equal work. So
 * the leader paces their number. A *wave* is some entries that are in flight together. It begins with a tick, and has:
 *
 * - *Entries for the writers*: as much work as they have added since the last wave. So the work keeps up with them.
 * - *Entries for the backlog*: as many as keep the wave short, because requests wait for it. While the backlog *yields* to
 *   requests, that is one entry, and a pause follows it. It also waits for the budget that all sliced work of the node shares.
 */

import type { SliceBudget } from "../../budget/slice-budget.ts";

const entriesMax = 5;
const [fastWaveMs, slowWaveMs] = [25, 40];
/** About the part of a wave that is syncs and messages. It holds up no request, so it causes no pause. */
const commitMs = 10;
/** A longer wave has mostly waited for the network, or for other writes. */
const workMsMax = 60;
/** After a longer wave, the backlog yields even without requests, because heartbeats and probes need the thread too. */
const stallingWaveMs = 250;

export class WavePace {
  readonly #budget: SliceBudget;
  #size = 1;
  /** The part of the writers' work that needs no further entries. */
  #covered = 0;
  /** Null unless the wave in flight has entries for the backlog. */
  #beganMs: number | null = null;
  #last = { endMs: -Infinity, workMs: 0, hasStalled: false };

  constructor(budget: SliceBudget) {
    this.#budget = budget;
  }

  /** Call it while no backlog exists. `added` is all work that writers have added so far, in entries. */
  reset(added: number, nowMs: number): void {
    this.#budget.end(this, nowMs);
    this.#size = 1;
    this.#covered = added;
  }

  entriesForWriters(added: number): number {
    const count = Math.floor(added - this.#covered);
    this.#covered += count;
    return Math.max(0, count);
  }

  /** `share` is the part of the time for a backlog that yields. Null if it does not yield. */
  entriesForBacklog(nowMs: number, share: number | null): number {
    const { endMs, workMs, hasStalled } = this.#last;
    if (share !== null && nowMs < endMs + workMs / share - workMs) return 0;
    if (share !== null || hasStalled) {
      if (!this.#budget.tryBegin(this, nowMs)) return 0;
      this.#size = 1;
    }
    this.#beganMs = nowMs;
    return this.#size;
  }

  /** Call it when the last entry of a wave has its result. */
  ended(nowMs: number): void {
    if (this.#beganMs === null) return;
    const tookMs = nowMs - this.#beganMs;
    this.#beganMs = null;
    this.#budget.end(this, nowMs);
    const workMs = Math.min(workMsMax, tookMs - commitMs);
    this.#last = { endMs: nowMs, workMs, hasStalled: tookMs > stallingWaveMs };
    if (tookMs < fastWaveMs) this.#size = Math.min(entriesMax, this.#size + 1);
    else if (tookMs > slowWaveMs) this.#size = Math.max(1, this.#size - 1);
  }
}
