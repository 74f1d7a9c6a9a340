/**
 * Returns the free pages of the database file to the disk. SQLite searches its list of free pages for each page that it releases,
 * so the cost of a page grows with the deleted data. The work can wait, because new rows use free pages first.
 *
 * A tick has at most one slice. Its size follows the time of the slice before, and all replicas of a node share that time:
 *
 *   clients use the node                             a tenth of the thread
 *   the node is idle, or the history needs room      half of the thread
 *   the disk is low or full                          `shrinkTickBytes` in each tick, however long that takes
 */

import type { ResponseBudget } from "../../../budget/response-budget.ts";
import type { ReplicaPorts } from "../../../ports.ts";
import type { Traffic } from "../../sharing/traffic.ts";
import type { DiskMonitor } from "./disk-monitor.ts";

export interface ShrinkerOptions extends Pick<ReplicaPorts, "limits"> {
  readonly nowMs: () => number;
  readonly traffic: Traffic;
  readonly disk: Pick<DiskMonitor, "freeBytes" | "neededBytes" | "own">;
  readonly machine: Pick<ReplicaPorts["machine"], "prefetchShrinking" | "shrinkSome">;
  readonly shares: Pick<ResponseBudget, "backgroundTime" | "scanTime">;
}

const [shortSliceMs, longSliceMs] = [2, 12];
const sliceBytesMin = 4 << 10;
/** The pages for this many released bytes are fetched together. */
const fetchBytes = 1 << 20;
/** Below this many times the watermark, the history is about to give way (`disk-monitor.ts`). */
const tightFactor = 2;

export class Shrinker {
  readonly #options: ShrinkerOptions;
  #sliceBytes = sliceBytesMin;
  /** Bytes that can be released before the next prefetch. */
  #fetchedBytes = 0;
  #isFetching = false;
  /** Bytes that were released since the last request for a checkpoint. */
  #releasedBytes = 0;
  #isUnderWay = false;

  constructor(options: ShrinkerOptions) {
    this.#options = options;
  }

  /** The replica must not rest. */
  get isUnderWay(): boolean {
    return this.#isUnderWay;
  }

  /** Call it while no flush and no checkpoint runs. Returns true if a checkpoint should truncate the file. */
  tick(): boolean {
    const { disk, limits, machine } = this.#options;
    const bytes =
      disk.own === "ok" ? this.#pacedSlice() : machine.shrinkSome(limits.shrinkTickBytes);
    if (bytes === null) return false;
    this.#isUnderWay = bytes > 0;
    this.#fetchedBytes = bytes > 0 ? this.#fetchedBytes - bytes : 0;
    this.#releasedBytes += bytes;
    const isDue = this.#releasedBytes >= (bytes > 0 ? limits.shrinkBytes : 1);
    if (isDue) this.#releasedBytes = 0;
    return isDue;
  }

  /** Null if the slice has to wait. */
  #pacedSlice(): number | null {
    const { disk, limits, machine, nowMs, shares, traffic } = this.#options;
    const isEager = traffic.isIdle(nowMs()) || disk.freeBytes < tightFactor * disk.neededBytes;
    const share = isEager && !shares.scanTime.isSpent ? shares.scanTime : shares.backgroundTime;
    if (share.isSpent || this.#isFetching) return null;
    if (this.#fetchedBytes <= 0) {
      const fetching = machine.prefetchShrinking?.(fetchBytes) ?? null;
      if (fetching === "done") return 0;
      this.#fetchedBytes = fetchBytes;
      this.#isFetching = fetching !== null;
      fetching?.(() => (this.#isFetching = false));
      if (fetching !== null) return null;
    }
    const startMs = nowMs();
    const bytes = machine.shrinkSome(Math.min(this.#sliceBytes, limits.shrinkTickBytes));
    const tookMs = nowMs() - startMs;
    share.spend(tookMs);
    const sliceMs = share === shares.scanTime ? longSliceMs : shortSliceMs;
    this.#sliceBytes = Math.max(sliceBytesMin, bytes * Math.min(2, sliceMs / tookMs));
    return bytes;
  }
}
