/**
 * The time of a node for all sliced work: half of the thread, so that the other half stays for writes and reads.
 *
 * Each slice reports its measured time: scans, checks, and the entries of builds, sweeps and migrations, on leaders and followers.
 * That begins a *pause* of equal length. Requests wait for scans, so scans have only their own limit (`TimeShare`). Work that
 * goes through the log takes what is left: its *waves* (`server/replica/loop/wave-pace.ts`) begin after the pause, one at a time,
 * in the order in which their replicas have asked.
 */

const share = 1 / 2;
/** A pause is at most this long, or eight times its last slice. Work that nothing paces would otherwise add up for ever. */
const [pauseMsMax, pauseFactorMax] = [2_000, 8];
/** If other work uses the whole budget, waves still get this share of the time, so that they end. */
const waveShareMin = 1 / 10;
/** A replica that has not asked or ended its wave for this time has stopped, or has lost its majority. */
const silenceMs = 1_000;

export class SliceBudget {
  #pausedUntilMs = -Infinity;
  /** The replicas that wait for a wave, each with the time of its last request. */
  readonly #waiting = new Map<object, number>();
  /** `endMs` is null while the wave is in flight. */
  #wave: { readonly owner: object; readonly beganMs: number; endMs: number | null } | null = null;

  /** Call it at the end of a slice that has taken `ms`. */
  spend(ms: number, nowMs: number): void {
    const untilMs = Math.max(this.#pausedUntilMs, nowMs - ms) + ms / share;
    const limitMs = nowMs + Math.max(pauseMsMax, pauseFactorMax * ms);
    this.#pausedUntilMs = Math.max(this.#pausedUntilMs, Math.min(untilMs, limitMs));
  }

  /** Begins a wave of `owner` if it is its turn. Otherwise `owner` must ask again in its next tick. */
  tryBegin(owner: object, nowMs: number): boolean {
    const waiting = this.#waiting.set(owner, nowMs);
    for (const [each, askedMs] of waiting) if (nowMs - askedMs > silenceMs) waiting.delete(each);
    if (waiting.keys().next().value !== owner || nowMs < this.#nextWaveMs) return false;
    waiting.delete(owner);
    this.#wave = { owner, beganMs: nowMs, endMs: null };
    return true;
  }

  get #nextWaveMs(): number {
    if (this.#wave === null) return -Infinity;
    const { beganMs, endMs } = this.#wave;
    const tookMs = (endMs ?? beganMs + silenceMs) - beganMs;
    const afterPauseMs = Math.min(this.#pausedUntilMs, beganMs + tookMs / waveShareMin);
    return Math.max(beganMs + tookMs, afterPauseMs);
  }

  /** Call it when the wave of `owner` has ended, or when `owner` no longer waits for one. */
  end(owner: object, nowMs: number): void {
    this.#waiting.delete(owner);
    if (this.#wave?.owner === owner) this.#wave.endMs ??= nowMs;
  }
}
