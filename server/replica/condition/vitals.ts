/** Measures the progress of this node, over all of its replicas. Whether a figure is bad is decided in `sickness.ts`. */

import { Histogram } from "../../base/histogram.ts";
import type { Clock } from "../../ports.ts";

/** A running replica. */
export interface MeasuredReplica {
  /** The age of its pending sync, without pauses of the process. 0 if no sync is pending. */
  readonly pendingMs: () => number;
  /** For how long a majority has had the entries of that sync. */
  readonly overtakenMs: () => number;
  /** When it has accepted its oldest pending write. */
  readonly oldestWriteMs: () => number | null;
  readonly lacksRoom: () => boolean;
}

/** Shorter syncs and delays are never slow, however fast the peers are. */
const slowSyncMsMin = 100;
const slowLoopMsMin = 150;
/**
 * Slowness counts after this time. A leader with a slow disk still commits, by the disks of its followers. A starved leader
 * may commit nothing while its heartbeats prevent an election, so it gets only about as long as a dead one.
 */
const [sustainedSyncMs, sustainedLoopMs] = [2_000, 1_000];
/** Slowness also needs this many slow samples in a row. */
const sustainedCount = 3;
const [graceFactor, graceMsMax] = [10, 2_000];
/** An older sample says nothing about the present. */
const recentMs = 5_000;
/** If one sync covers this many bytes, the entries may delay other messages on a healthy network. */
const bulkBytes = 256 << 10;

/** A slow disk blocks even a healthy node now and then, for at most about this time. 0 for a fast or idle disk. */
export const graceMsOf = (usualSyncMs: number | null): number =>
  Math.min(graceMsMax, Math.max(0, graceFactor * ((usualSyncMs ?? 0) - slowSyncMsMin)));

/** False for an idle disk, because its speed is unknown. */
export const hasFastDisk = ({ usualSyncMs, pendingMs }: VitalFigures): boolean =>
  usualSyncMs !== null && Math.max(usualSyncMs, pendingMs) < slowSyncMsMin;

/** The recent durations of one kind of work. */
class Durations {
  readonly #slowMsMin: number;
  readonly #sustainedMs: number;
  /** The slow samples since the last fast one. `last` reaches back for `#sustainedMs`, and for `sustainedCount` samples. */
  #streak: { readonly sinceMs: number; readonly last: { atMs: number; ms: number }[] } | null =
    null;
  /** The longest sample of each recent second, oldest first. */
  #peaks: { readonly atMs: number; ms: number; ownMs: number }[] = [];
  #addedMs = -Infinity;

  constructor(slowMsMin: number, sustainedMs: number) {
    this.#slowMsMin = slowMsMin;
    this.#sustainedMs = sustainedMs;
  }

  /** Only `knownMs` of the duration can make this node slow. With null, the sample neither ends nor prolongs a streak. */
  add(nowMs: number, ms: number, knownMs: number | null): void {
    const isFast = knownMs !== null && knownMs < this.#slowMsMin;
    if (isFast || nowMs - ms - this.#addedMs > recentMs) this.#streak = null;
    const ownMs = knownMs ?? 0;
    if (ownMs >= this.#slowMsMin) {
      // A single pause delays the work of all replicas at once, so it counts only in part.
      this.#streak ??= { sinceMs: nowMs - Math.min(ms, this.#sustainedMs / 2), last: [] };
      const { last } = this.#streak;
      last.push({ atMs: nowMs, ms });
      while (last.length > sustainedCount && nowMs - (last[1]?.atMs ?? nowMs) >= this.#sustainedMs)
        last.shift();
    }
    this.#addedMs = nowMs;
    const peak = this.#peaks.at(-1);
    if (peak !== undefined && nowMs - peak.atMs < 1_000) {
      peak.ms = Math.max(peak.ms, ms);
      peak.ownMs = Math.max(peak.ownMs, ownMs);
    } else this.#peaks = [...this.#recentPeaks(nowMs), { atMs: nowMs, ms, ownMs }];
  }

  #recentPeaks(nowMs: number) {
    return this.#peaks.filter(({ atMs }) => nowMs - atMs <= recentMs);
  }

  isSlow(nowMs: number): boolean {
    return this.#streak !== null && nowMs - this.#addedMs <= recentMs;
  }

  /** The shortest of the last samples, if all samples have been slow for some time. Otherwise 0. */
  slowMs(nowMs: number): number {
    if (this.#streak === null || !this.isSlow(nowMs)) return 0;
    const { sinceMs, last } = this.#streak;
    const isSustained =
      last.length >= sustainedCount && this.#addedMs - sinceMs >= this.#sustainedMs;
    return isSustained ? Math.round(Math.min(...last.map(({ ms }) => ms))) : 0;
  }

  longestMs(nowMs: number): number {
    const ms = Math.max(0, ...this.#recentPeaks(nowMs).map(({ ownMs }) => ownMs));
    return ms < this.#slowMsMin ? 0 : Math.round(ms);
  }

  /** The second highest of the last three peaks, so that one outlier hides no sick peer. Null without recent samples. */
  usualMs(nowMs: number): number | null {
    const peaks = this.#recentPeaks(nowMs).map(({ ms }) => Math.round(ms));
    const last = peaks.slice(-3).sort((a, b) => a - b);
    return last[last.length >> 1] ?? null;
  }
}

export interface VitalFigures {
  /** The age of the oldest pending sync of a log. */
  readonly pendingMs: number;
  readonly overtakenMs: number;
  /** The longest recent wait for the disk, without delays of the loop. 0 if none was slow. */
  readonly longestSyncMs: number;
  /** The longest recent delay of the loop that neither work nor the disk explains. 0 if none was slow. */
  readonly longestLoopMs: number;
  /** See `Durations`. */
  readonly slowSyncMs: number;
  readonly usualSyncMs: number | null;
  readonly slowLoopMs: number;
  readonly usualLoopMs: number | null;
  readonly lacksRoom: boolean;
}

export class Vitals {
  /** The syncs of the logs of all replicas. */
  readonly logSync = new Histogram();
  readonly replicas = new Set<MeasuredReplica>();
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #syncs = new Durations(slowSyncMsMin, sustainedSyncMs);
  readonly #delays = new Durations(slowLoopMsMin, sustainedLoopMs);
  /** The time for which the logs have blocked the loop since its last sample. */
  #blockedMs = 0;
  #bulkMs = -Infinity;

  constructor(clock: Pick<Clock, "monotonicMs">) {
    this.#clock = clock;
  }

  /** A replica has blocked the loop to write or sync its log, or to save its vote. */
  blocked(ms: number): void {
    this.#blockedMs += ms;
  }

  /** A replica has needed `ms` to write and sync entries. At most `diskMs` of that time were spent waiting for the disk. */
  synced(ms: number, diskMs: number, bytes: number): void {
    const nowMs = this.#clock.monotonicMs();
    this.#syncs.add(nowMs, ms, diskMs);
    if (bytes >= bulkBytes) this.#bulkMs = nowMs;
  }

  /** A timer was late by `ms`. Work of the process explains `busyMs` of that, and any node would have to do this work. */
  delayed(ms: number, busyMs: number): void {
    const ownMs = ms - busyMs - this.#blockedMs;
    // A pause of the process may fall into a sync, so such a delay says nothing either way.
    const isUnclear = ownMs < slowLoopMsMin && ms - busyMs >= slowLoopMsMin;
    this.#delays.add(this.#clock.monotonicMs(), ms, isUnclear ? null : ownMs);
    this.beginDelay();
  }

  /** The next call of `delayed` concerns the time from now. */
  beginDelay(): void {
    this.#blockedMs = 0;
  }

  get lacksRoom(): boolean {
    for (const replica of this.replicas) if (replica.lacksRoom()) return true;
    return false;
  }

  /** How much longer than usual this node waits for a silent peer. With a slow disk, it would be no better leader. */
  get graceMs(): number {
    return graceMsOf(this.#syncs.usualMs(this.#clock.monotonicMs()));
  }

  get hasBulk(): boolean {
    return this.#clock.monotonicMs() - this.#bulkMs <= recentMs;
  }

  /** Whether this node or its leader may turn out to be sick. */
  isSuspect(nowMs: number): boolean {
    for (const replica of this.replicas) {
      const waitedMs = nowMs - (replica.oldestWriteMs() ?? nowMs);
      if (Math.max(replica.pendingMs(), waitedMs) >= slowSyncMsMin) return true;
    }
    return this.#syncs.isSlow(nowMs) || this.#delays.isSlow(nowMs);
  }

  get figures(): VitalFigures {
    const nowMs = this.#clock.monotonicMs();
    const replicas = [...this.replicas];
    return {
      pendingMs: Math.max(0, ...replicas.map((each) => each.pendingMs())),
      overtakenMs: Math.max(0, ...replicas.map((each) => each.overtakenMs())),
      longestSyncMs: this.#syncs.longestMs(nowMs),
      longestLoopMs: this.#delays.longestMs(nowMs),
      slowSyncMs: this.#syncs.slowMs(nowMs),
      usualSyncMs: this.#syncs.usualMs(nowMs),
      slowLoopMs: this.#delays.slowMs(nowMs),
      usualLoopMs: this.#delays.usualMs(nowMs),
      lacksRoom: this.lacksRoom,
    };
  }
}
