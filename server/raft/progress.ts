/** The leader's knowledge of a follower's log, and how much the leader may send to it (flow control). */

import { assert } from "../base/assert.ts";
import { index, type Index } from "./entry.ts";

/** Maximum number and size of the appends to a follower that are not answered yet. */
export interface InflightLimits {
  readonly messagesMax: number;
  readonly bytesMax: number;
}

/**
 * - `probe`: the leader searches for the last index at which the logs are equal. It sends one append, and
 *   waits for the answer or the next heartbeat.
 * - `replicate`: the index is known. The leader sends several appends without waiting for answers.
 * - `snapshot`: the follower needs compacted entries. The leader sends no appends until the follower has a
 *   snapshot up to `pendingIndex`.
 */
export type Flow =
  | { readonly kind: "probe"; sent: boolean }
  | { readonly kind: "replicate"; readonly inflight: Inflight }
  | { readonly kind: "snapshot"; readonly pendingIndex: Index };

/** The appends to a follower that are not answered yet. */
export class Inflight {
  readonly #limits: InflightLimits;
  /** The last index and the size of each append, oldest first. */
  #messages: { last: Index; bytes: number }[] = [];
  #bytes = 0;

  constructor(limits: InflightLimits) {
    this.#limits = limits;
  }

  get isFull(): boolean {
    return (
      this.#messages.length >= this.#limits.messagesMax || this.#bytes >= this.#limits.bytesMax
    );
  }

  get count(): number {
    return this.#messages.length;
  }

  add(last: Index, bytes: number): void {
    assert(!this.isFull, "no append is sent past a full window");
    this.#messages.push({ last, bytes });
    this.#bytes += bytes;
  }

  /** The follower has acknowledged `match`. That answers all appends up to it. */
  free(match: Index): void {
    let done = 0;
    for (const message of this.#messages) {
      if (message.last > match) break;
      this.#bytes -= message.bytes;
      done++;
    }
    if (done > 0) this.#messages.splice(0, done);
  }

  /** Allows one more append, because a lost answer would otherwise block a full window forever. */
  freeOldest(): void {
    const oldest = this.#messages.shift();
    if (oldest) this.#bytes -= oldest.bytes;
  }
}

/** Invariant: match < next. */
export class Progress {
  readonly #limits: InflightLimits;
  /** The follower's log is on its disk, and equal to the leader's, up to this index. */
  match: Index = index(0);
  /** Index of the next entry to send. */
  next: Index;
  /** The highest commit index that the leader has sent, at most the last entry that it had sent then. */
  commitSent: Index = index(0);
  /** Ticks until the follower must get a newer commit index. 0: at once. */
  commitWait = 0;
  flow: Flow = { kind: "probe", sent: false };
  /** The follower has answered since the last quorum check. */
  recentlyActive: boolean;
  /**
   * The next response to a heartbeat makes the leader look for lost appends. A read round does not set this, because a
   * follower answers many rounds during one sync.
   */
  isCheckDue = true;
  /** The newest read round that the follower has confirmed. */
  readRound = 0;
  /** Set by the caller: the follower gets no entries and no snapshot, because its disk has no room. Heartbeats continue. */
  isSuspended = false;

  constructor(options: { next: Index; limits: InflightLimits; recentlyActive: boolean }) {
    this.next = options.next;
    this.#limits = options.limits;
    this.recentlyActive = options.recentlyActive;
  }

  /** No append may be sent now. */
  get isPaused(): boolean {
    if (this.isSuspended) return true;
    switch (this.flow.kind) {
      case "probe":
        return this.flow.sent;
      case "replicate":
        return this.flow.inflight.isFull;
      case "snapshot":
        return true;
    }
  }

  /** Default for `next`: the index after `match`. After a snapshot it is higher. */
  becomeProbe(next: Index = index(this.match + 1)): void {
    this.next = index(Math.max(next, this.match + 1));
    this.flow = { kind: "probe", sent: false };
    this.commitSent = index(0);
  }

  /** Becomes a probe that sends nothing until the follower has answered a message or the next heartbeat. */
  becomeWaitingProbe(next: Index = this.next): void {
    this.becomeProbe(next);
    this.flow = { kind: "probe", sent: true };
  }

  /**
   * The transfer of the snapshot has ended. The next message waits for an answer of the follower. Otherwise
   * a transfer that fails at once would be repeated without a pause.
   */
  snapshotEnded(arrived: boolean): void {
    if (this.flow.kind !== "snapshot") return;
    this.becomeWaitingProbe(arrived ? index(this.flow.pendingIndex + 1) : index(this.match + 1));
  }

  /**
   * The follower has the entries up to `lastIndex`. If it had acknowledged more, it may have lost entries,
   * and the search begins again.
   */
  lostEntriesAfter(lastIndex: Index): void {
    if (this.match <= lastIndex) return;
    this.match = index(0);
    this.becomeProbe(index(lastIndex + 1));
  }

  becomeReplicate(): void {
    this.next = index(this.match + 1);
    this.flow = { kind: "replicate", inflight: new Inflight(this.#limits) };
  }

  becomeSnapshot(pendingIndex: Index): void {
    this.flow = { kind: "snapshot", pendingIndex };
  }

  /**
   * Counts an append up to `last`. In `replicate` the leader assumes that it arrives, and continues after
   * it.
   */
  sentAppend(last: Index, options: { entryCount: number; bytes: number }): void {
    switch (this.flow.kind) {
      case "probe":
        this.flow.sent = true;
        return;
      case "replicate":
        if (options.entryCount === 0) return;
        this.next = index(last + 1);
        this.flow.inflight.add(last, options.bytes);
        return;
      case "snapshot":
        assert(false, "no append is sent during a snapshot");
    }
  }

  /** The follower has acknowledged `match`. Returns false if that was known. */
  accepted(match: Index): boolean {
    const isNews = match > this.match;
    if (isNews) this.match = match;
    if (this.next <= match) this.next = index(match + 1);
    return isNews;
  }

  /**
   * The follower has rejected the append after index `rejected`. Its log may be equal up to `agreeAtMost`.
   * Returns false for a late or repeated rejection, which is ignored.
   */
  rejected(rejected: Index, agreeAtMost: Index): boolean {
    switch (this.flow.kind) {
      case "replicate":
        if (rejected <= this.match) return false;
        this.becomeProbe();
        return true;
      case "probe":
        if (rejected !== this.next - 1) return false;
        this.next = index(Math.max(Math.min(rejected, agreeAtMost + 1), this.match + 1));
        this.flow.sent = false;
        return true;
      case "snapshot":
        return false;
    }
  }
}
