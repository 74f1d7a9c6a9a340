/**
 * Linearizable reads that this node has accepted. A read needs no log entry, only a *read index* from the leader:
 *
 *   1. gathered    reads wait while an earlier request for a read index is under way
 *   2. asked       all gathered reads share one request; the more reads there are, the more share it
 *   3. confirmed   the leader has named the read index
 *   4. answered    this node has applied the entry at that index, so its state may be read
 */

import type { Index } from "../../raft/entry.ts";

export type ReadAnswer =
  | { readonly ok: true }
  | {
      readonly ok: false;
      readonly error: "noLeader" | "stale" | "overloaded" | "stopping" | "doubted" | "leftBehind";
    };

interface WaitingRead {
  readonly startMs: number;
  /** If the answer is `ok`, the applied state may be read during this call. */
  readonly done: (answer: ReadAnswer) => void;
}

/** The current time by the monotonic clock, and how long a read may wait. */
export interface ReadTimes {
  readonly nowMs: number;
  /** Maximum time to wait while no leader is known. */
  readonly leaderlessMs: number;
  /** Maximum time to wait in total. */
  readonly deadlineMs: number;
  readonly hasLeader: boolean;
}

/**
 * How long gathered reads wait for the answer to an earlier request. The request may be lost, and later reads
 * must not wait until it is repeated.
 */
const patienceMs = 10;

/** Reads that share one request for a read index. */
interface Batch {
  readonly requestId: number;
  reads: WaitingRead[];
  askedMs: number;
}

export class PendingReads {
  readonly #readsMax: number;
  #gathering: WaitingRead[] = [];
  /** Requests without an answer, by id, oldest first. */
  readonly #asked = new Map<number, Batch>();
  /** Reads whose read index is known and not applied yet. */
  #confirmed: { readIndex: Index; reads: WaitingRead[] }[] = [];
  #lastRequestId: number;
  #lastAskedMs = -Infinity;
  #count = 0;
  /** Times of the last tick. Late reads time out after the turn has handled all messages that arrived. */
  #due: ReadTimes | null = null;

  /**
   * `firstRequestId` is random, so that ids differ from those before a restart. A late answer to an old request
   * has an old read index, and must not answer a new read.
   */
  constructor(options: { readsMax: number; firstRequestId: number }) {
    this.#readsMax = options.readsMax;
    this.#lastRequestId = options.firstRequestId;
  }

  /** Returns false, and ignores the read, if too many reads are pending. */
  add(startMs: number, done: (answer: ReadAnswer) => void): boolean {
    if (this.#count >= this.#readsMax) return false;
    this.#count++;
    this.#gathering.push({ startMs, done });
    return true;
  }

  get isEmpty(): boolean {
    return this.#count === 0;
  }

  get hasGathered(): boolean {
    return this.#gathering.length > 0;
  }

  /** Whether `ask` should be called: reads are gathered, and no recent request is under way. */
  isDue(nowMs: number): boolean {
    if (this.#gathering.length === 0) return false;
    return this.#asked.size === 0 || nowMs - this.#lastAskedMs >= patienceMs;
  }

  /** Turns the gathered reads into one request and returns its id. */
  ask(nowMs: number): number {
    const requestId = this.nextId();
    this.#lastAskedMs = nowMs;
    this.#asked.set(requestId, { requestId, reads: this.#gathering, askedMs: nowMs });
    this.#gathering = [];
    return requestId;
  }

  /** A new request id. `Freshness` uses ids without a read. */
  nextId(): number {
    this.#lastRequestId++;
    return this.#lastRequestId;
  }

  /** Ids of requests that have had no answer for `afterMs`. Send them again: they are idempotent. */
  unanswered(nowMs: number, afterMs: number): number[] {
    const ids: number[] = [];
    for (const batch of this.#asked.values()) {
      if (nowMs - batch.askedMs < afterMs) continue;
      batch.askedMs = nowMs;
      ids.push(batch.requestId);
    }
    return ids;
  }

  /** The leader's answer: the reads of that request may see the state at `readIndex` or later. */
  confirm(requestId: number, readIndex: Index): void {
    const batch = this.#asked.get(requestId);
    if (!batch) return;
    this.#asked.delete(requestId);
    this.#confirmed.push({ readIndex, reads: batch.reads });
  }

  tick(times: ReadTimes): void {
    this.#due = times;
  }

  /** Answers confirmed reads whose index is applied. Then times out reads that have waited too long. */
  applied(appliedIndex: Index): void {
    if (this.#confirmed.length > 0) {
      const due = this.#confirmed.filter(({ readIndex }) => readIndex <= appliedIndex);
      this.#confirmed = this.#confirmed.filter(({ readIndex }) => readIndex > appliedIndex);
      for (const { reads } of due) this.#finish(reads, { ok: true });
    }
    if (this.#due === null) return;
    this.#expire(this.#due);
    this.#due = null;
  }

  /** If a leader is known, a read waits until the deadline, because its request is repeated. */
  #expire({ nowMs, deadlineMs, ...times }: ReadTimes): void {
    const leaderlessMs = times.hasLeader ? deadlineMs : times.leaderlessMs;
    const isLate = (ms: number) => (read: WaitingRead) => nowMs - read.startMs >= ms;
    this.#gathering = this.#drop(this.#gathering, isLate(leaderlessMs), "noLeader");
    for (const batch of this.#asked.values()) {
      const left = this.#drop(batch.reads, isLate(leaderlessMs), "noLeader");
      if (left.length === 0) this.#asked.delete(batch.requestId);
      else batch.reads = left;
    }
    for (const waiting of this.#confirmed) {
      waiting.reads = this.#drop(waiting.reads, isLate(deadlineMs), "stale");
    }
    this.#confirmed = this.#confirmed.filter(({ reads }) => reads.length > 0);
  }

  /** Rejects all pending reads. */
  close(error: "stopping" | "leftBehind" = "stopping"): void {
    const all = [
      this.#gathering,
      ...[...this.#asked.values()].map((batch) => batch.reads),
      ...this.#confirmed.map(({ reads }) => reads),
    ];
    this.#gathering = [];
    this.#asked.clear();
    this.#confirmed = [];
    for (const reads of all) this.#finish(reads, { ok: false, error });
  }

  #drop(
    reads: WaitingRead[],
    isLate: (read: WaitingRead) => boolean,
    error: "noLeader" | "stale",
  ): WaitingRead[] {
    // Reads are in order of arrival, so if the oldest is in time, all are.
    const oldest = reads[0];
    if (!oldest || !isLate(oldest)) return reads;
    this.#finish(reads.filter(isLate), { ok: false, error });
    return reads.filter((read) => !isLate(read));
  }

  #finish(reads: readonly WaitingRead[], answer: ReadAnswer): void {
    this.#count -= reads.length;
    for (const read of reads) read.done(answer);
  }
}
