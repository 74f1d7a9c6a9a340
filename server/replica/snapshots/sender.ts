/**
 * The leader's side of snapshot transfers. When a follower needs entries that the log no longer holds, the leader
 * makes one snapshot file for all followers that need it, and sends each of them the file in chunks. At most
 * `snapshotWindowBytes` are under way without an acknowledgement.
 *
 * Making and sending take processor time, disk and network away from clients. So the *pace* depends on how busy the
 * cluster is, and on how much time is left before the log after the snapshot gets too long.
 *
 * If a transfer is interrupted, the snapshot is kept for `snapshotResumeMs`, so that the receiver can continue after the part
 * that it has saved.
 *
 * Making and sending need the node's *turn*, which another replica may take away (`snapshot-turns.ts`).
 */

import type { Limits } from "../../limits.ts";
import type { PeerMessage, SnapshotProgress } from "../../protocol/peer-message.ts";
import type { Clock, SnapshotInfo, SnapshotStore } from "../../ports.ts";
import { assert } from "../../base/assert.ts";
import type { Index, NodeId } from "../../raft/entry.ts";
import type { Snapshot } from "../../raft/message.ts";
import type { SnapshotTurn } from "../sharing/snapshot-turns.ts";

export interface SnapshotSenderOptions {
  readonly store: SnapshotStore;
  readonly limits: Limits;
  readonly clock: Clock;
  readonly turn: SnapshotTurn;
  readonly send: (to: NodeId, message: PeerMessage) => boolean;
  /** Called when a transfer has ended. `arrived` is false if it was aborted. */
  readonly finished: (to: NodeId, arrived: boolean) => void;
  /** Whether `to` still needs the snapshot that ends at `lastIndex`, and the log still has the entries after it. */
  readonly canContinue: (to: NodeId, lastIndex: Index) => boolean;
  readonly warn: (text: string) => void;
  /**
   * Returns the pace at which to continue. `gone` is the share of the work that is done: from 0 (nothing is made) to 1
   * (all is sent).
   */
  readonly pace: (gone: number) => Pace;
}

/**
 * - `full`: no client writes, or the log after the snapshot has reached its limit.
 * - `brisk`: the log will reach its limit soon.
 * - `leisure`: clients write, and there is enough time.
 * - `yielding`: clients wait for their writes, and there is enough time.
 */
export type Pace = "full" | "brisk" | "leisure" | "yielding";

/** Chunks in one tick at pace `brisk`. `leisure` sends one in each tick, `yielding` one in `yieldedTicks`. */
const briskPieces = 2;
const yieldedTicks = 4;

/** A follower whose disk was full is tried again after `snapshotTimeoutMs`. The pause doubles at most this many times. */
const doublingsMax = 3;

/** Invariant: acknowledged ≤ sent ≤ info.bytes. */
interface Transfer {
  readonly offer: PeerMessage;
  readonly info: SnapshotInfo;
  /** The receiver has answered the offer. */
  isTaken: boolean;
  /** The receiver has answered that its node is busy with another snapshot. */
  hasWaited: boolean;
  acknowledged: number;
  sent: number;
  heardMs: number;
  /** Time of the receiver's last progress, or of the sender's last repetition. */
  movedMs: number;
}

export class SnapshotSender {
  readonly #options: SnapshotSenderOptions;
  readonly #transfers = new Map<NodeId, Transfer>();
  /** A follower needs a newer snapshot than there is. */
  #isWanted = false;
  /** No snapshot is made before this time, because the disk was full. */
  #notBeforeMs = 0;
  /** When the snapshot was made, a follower last needed it, or a receiver last made progress with it. */
  #usedMs = 0;
  /** Followers whose disk was full: how often, and until when they are sent nothing. */
  readonly #withoutRoom = new Map<NodeId, { readonly count: number; readonly untilMs: number }>();
  /** Followers that have received a part of the snapshot, and until when the snapshot is kept for each of them. */
  readonly #awaited = new Map<NodeId, number>();
  /** Bytes that may still be sent before the next tick. */
  #budget = 0;
  /** Steps of making a snapshot that may be done in this tick. */
  #steps = 0;
  /** Consecutive ticks without a step, at pace `yielding`. */
  #ticksYielded = 0;
  /** Transfers that had to wait for their receiver, since the last one that a receiver took. */
  #waits = 0;

  constructor(options: SnapshotSenderOptions) {
    this.#options = options;
  }

  /** Last entry in the snapshot. A receiver needs the log entries after it, so they must not be compacted. */
  get pinnedIndex(): Index | null {
    const { store } = this.#options;
    return store.newest?.lastIndex ?? store.makingIndex;
  }

  get isIdle(): boolean {
    return !this.#isWanted && this.#transfers.size === 0 && this.pinnedIndex === null;
  }

  /**
   * The follower `to` needs a snapshot that ends at `firstNeeded` or later. Returns its position. If there is none,
   * returns null and makes one in the next ticks.
   */
  want(to: NodeId, firstNeeded: Index, nowMs: number): Omit<Snapshot, "type" | "term"> | null {
    if (nowMs < (this.#withoutRoom.get(to)?.untilMs ?? 0)) return null;
    const { store, turn } = this.#options;
    this.#endWithoutTurn();
    const hasTurn = turn.take(nowMs);
    const { newest } = store;
    if (newest && newest.lastIndex >= firstNeeded) {
      // The snapshot may still have to be compared before it is sent.
      this.#usedMs = nowMs;
      if (!hasTurn) return null;
      const { lastIndex, lastTerm, configuration } = newest;
      return { lastIndex, lastTerm, configuration };
    }
    if (hasTurn) this.#isWanted = true;
    return null;
  }

  /** Offers the snapshot file to `to`. */
  start(to: NodeId, message: Snapshot, nowMs: number): void {
    const { limits, finished, send, store } = this.#options;
    const info = store.newest;
    const isFull = !this.#transfers.has(to) && this.#transfers.size >= limits.snapshotTransfersMax;
    if (info?.lastIndex !== message.lastIndex || isFull) {
      finished(to, false);
      return;
    }
    const { term, lastIndex, lastTerm, configuration } = message;
    const { id, bytes } = info;
    const place = { term, lastIndex, lastTerm, configuration };
    const offer = { type: "snapshotOffer", ...place, id, bytes } as const;
    const places = {
      isTaken: false,
      hasWaited: false,
      acknowledged: 0,
      sent: 0,
      heardMs: nowMs,
      movedMs: nowMs,
    };
    this.#transfers.set(to, { offer, info, ...places });
    send(to, offer);
  }

  /** The receiver's answer to an offer or a chunk. */
  progress(from: NodeId, message: SnapshotProgress, nowMs: number): void {
    const transfer = this.#transfers.get(from);
    if (transfer?.info.id !== message.id || message.offset > transfer.info.bytes) return;
    transfer.heardMs = nowMs;
    if (message.offset > 0) this.#awaited.set(from, nowMs + this.#options.limits.snapshotResumeMs);
    switch (message.phase) {
      case "installed":
        this.#usedMs = nowMs;
        this.#withoutRoom.delete(from);
        this.#awaited.delete(from);
        this.#finish(from, true);
        return;
      case "refused":
        this.#finish(from, false);
        return;
      case "noRoom":
        this.#awaited.delete(from);
        this.#pauseFor(from, nowMs);
        this.#finish(from, false);
        return;
      case "waiting":
        this.#wait(transfer, nowMs);
        return;
      case "damaged":
        // The file has changed on this disk, so no receiver may get it.
        this.abandon();
        return;
      case "building":
        // All chunks have arrived, so none is sent again.
        transfer.movedMs = nowMs;
        this.#options.turn.keep(nowMs);
        this.#acknowledge(transfer, message.offset, nowMs);
        this.#fill(from, transfer);
        return;
      case "receiving":
        this.#acknowledge(transfer, message.offset, nowMs);
        this.#fill(from, transfer);
    }
  }

  /** Call only while this node leads. */
  tick(nowMs: number): void {
    const { limits, pace } = this.#options;
    this.#endWithoutTurn();
    this.#setPace(pace(this.#gone));
    if (this.#steps > 0) this.#make(nowMs);
    for (const [to, transfer] of this.#transfers) {
      if (nowMs - transfer.heardMs >= limits.snapshotTimeoutMs) {
        this.#finish(to, false);
        continue;
      }
      if (nowMs - transfer.movedMs >= limits.snapshotRetryMs) this.#sendAgain(to, transfer, nowMs);
      this.#fill(to, transfer);
    }
    const { newest } = this.#options.store;
    if (this.#transfers.size > 0 || !newest || this.#isAwaited(newest, nowMs)) return;
    if (nowMs - this.#usedMs >= limits.snapshotKeptMs) this.#options.store.discard();
  }

  /** Keeps the snapshot no longer for followers whose transfer was interrupted. */
  stopWaiting(): void {
    this.#awaited.clear();
  }

  #isAwaited({ lastIndex }: SnapshotInfo, nowMs: number): boolean {
    for (const [to, untilMs] of this.#awaited) {
      if (nowMs >= untilMs || !this.#options.canContinue(to, lastIndex)) this.#awaited.delete(to);
    }
    return this.#awaited.size > 0;
  }

  /** Aborts all transfers, because this node has lost the leadership. */
  stop(): void {
    this.#transfers.clear();
    this.#withoutRoom.clear();
    this.#isWanted = false;
    this.#options.turn.leave();
    if (this.pinnedIndex !== null) this.#options.store.discard();
  }

  /** Aborts all transfers and deletes the snapshot. The next follower that needs one gets a new one. */
  abandon(): void {
    for (const to of this.#transfers.keys()) this.#finish(to, false);
    this.#isWanted = false;
    this.#options.turn.leave();
    if (this.pinnedIndex !== null) this.#options.store.discard();
  }

  /** If another replica has taken the turn away, ends all work. A complete snapshot is kept for the next turn. */
  #endWithoutTurn(): void {
    const { store, turn } = this.#options;
    if (turn.isHeld) return;
    for (const to of this.#transfers.keys()) this.#finish(to, false);
    this.#isWanted = false;
    if (store.makingIndex !== null) store.discard();
  }

  #setPace(pace: Pace): void {
    const { snapshotLeisureBytes, snapshotTickBytes, snapshotTickSteps } = this.#options.limits;
    let pieces = pace === "brisk" ? briskPieces : 1;
    if (pace === "yielding" && this.#ticksYielded < yieldedTicks - 1) pieces = 0;
    this.#ticksYielded = pieces === 0 ? this.#ticksYielded + 1 : 0;
    const isFull = pace === "full";
    this.#steps = isFull ? snapshotTickSteps : Math.min(snapshotTickSteps, pieces);
    this.#budget = isFull
      ? snapshotTickBytes
      : Math.min(snapshotTickBytes, pieces * snapshotLeisureBytes);
  }

  /** Making the snapshot is the first half, sending it to the slowest receiver the second. */
  get #gone(): number {
    const { makingShare, newest } = this.#options.store;
    if (makingShare !== null) return makingShare / 2;
    let sentShare = 1;
    for (const { acknowledged, info } of this.#transfers.values()) {
      sentShare = Math.min(sentShare, acknowledged / info.bytes);
    }
    return newest === null ? 0 : (1 + sentShare) / 2;
  }

  // ------------------------------------------------------------------ making

  #make(nowMs: number): void {
    const { clock, limits, store } = this.#options;
    if (store.makingIndex === null) {
      const isBusy = this.#transfers.size > 0 || nowMs < this.#notBeforeMs;
      if (!this.#isWanted || isBusy) return;
      this.#awaited.clear();
      store.make();
      if (store.makingIndex === null) {
        this.#notBeforeMs = nowMs + limits.snapshotTimeoutMs;
        return;
      }
    }
    for (let step = 0; step < this.#steps; step++) {
      const result = store.work();
      this.#options.turn.keep(nowMs);
      if (result === "more") {
        if (clock.monotonicMs() - nowMs >= limits.snapshotTickMs) return;
        continue;
      }
      if (result === "full") this.#notBeforeMs = nowMs + limits.snapshotTimeoutMs;
      // This snapshot also serves followers that have asked while it was being made.
      this.#isWanted = false;
      this.#usedMs = nowMs;
      return;
    }
  }

  // ------------------------------------------------------------------ sending

  /** The disk of `peer` is full. */
  #pauseFor(peer: NodeId, nowMs: number): void {
    const { limits, warn } = this.#options;
    const count = this.#withoutRoom.get(peer)?.count ?? 0;
    const pauseMs = limits.snapshotTimeoutMs * 2 ** Math.min(count, doublingsMax);
    this.#withoutRoom.set(peer, { count: count + 1, untilMs: nowMs + pauseMs });
    if (count === 0)
      warn(
        `node ${peer} has no room on its disk for a snapshot of the state, and cannot catch up: free space there`,
      );
  }

  /** The receiver's node is busy with another snapshot. */
  #wait(transfer: Transfer, nowMs: number): void {
    const { limits, turn } = this.#options;
    if (!transfer.hasWaited) turn.keep(nowMs, 2 ** this.#waits++);
    transfer.hasWaited = true;
    transfer.isTaken = false;
    // The offer is repeated after one heartbeat, so that the receiver's node is not idle for long.
    transfer.movedMs = nowMs - limits.snapshotRetryMs + limits.heartbeatMs;
  }

  /** The receiver has every byte before `offset`. After a restart that may be less than before. */
  #acknowledge(transfer: Transfer, offset: number, nowMs: number): void {
    if (!transfer.isTaken || offset !== transfer.acknowledged) transfer.movedMs = nowMs;
    if (!transfer.isTaken || offset < transfer.acknowledged) transfer.sent = offset;
    if (offset > transfer.acknowledged || offset === transfer.info.bytes) this.#usedMs = nowMs;
    if (!transfer.isTaken || offset > transfer.acknowledged) this.#options.turn.keep(nowMs);
    this.#waits = 0;
    transfer.isTaken = true;
    transfer.acknowledged = offset;
    transfer.sent = Math.max(transfer.sent, offset);
  }

  #sendAgain(to: NodeId, transfer: Transfer, nowMs: number): void {
    transfer.movedMs = nowMs;
    if (transfer.isTaken) transfer.sent = transfer.acknowledged;
    else this.#options.send(to, transfer.offer);
  }

  /** Sends chunks until the window is full or the budget of this tick is spent. */
  #fill(to: NodeId, transfer: Transfer): void {
    if (!transfer.isTaken) return;
    const { limits, send, store } = this.#options;
    const { id, bytes } = transfer.info;
    assert(store.newest?.id === id, "a snapshot is kept while it is sent");
    while (transfer.sent < bytes && this.#budget > 0) {
      if (transfer.sent - transfer.acknowledged >= limits.snapshotWindowBytes) return;
      const data = store.read(transfer.sent, limits.snapshotChunkBytes);
      const chunk = { type: "snapshotChunk", id, offset: transfer.sent, data } as const;
      if (!send(to, chunk)) return;
      transfer.sent += data.byteLength;
      this.#budget -= data.byteLength;
    }
  }

  #finish(to: NodeId, arrived: boolean): void {
    this.#transfers.delete(to);
    if (this.#transfers.size === 0 && !this.#isWanted) this.#options.turn.leave();
    this.#options.finished(to, arrived);
  }
}
