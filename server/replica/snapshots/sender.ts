/**
 * The leader's side of snapshot transfers. When a follower needs entries that the log no longer holds, the leader
 * makes one snapshot file for all followers that need it, and sends each of them the file in chunks. At most
 * `snapshotWindowBytes` are under way without an acknowledgement, or `windowFactor` times that under heavy writes.
 *
 * Making and sending take processor time, disk and network away from clients. So the *pace* is low while clients write little. It
 * grows with their rate, because the log has to keep all that they write meanwhile. It also grows while writes are
 * rare, until one of them has to wait.
 *
 * If a transfer is interrupted, the snapshot is kept for `snapshotResumeMs`, so that the receiver can continue after the part
 * that it has saved.
 *
 * Making and sending need the node's *permit*, which another replica may take away (`snapshot-permits.ts`).
 */

import type { Limits } from "../../limits.ts";
import type { PeerMessage, SnapshotProgress } from "../../protocol/peer-message.ts";
import type { Clock, ReplicaPorts, SnapshotInfo, SnapshotStore } from "../../ports.ts";
import { assert } from "../../base/assert.ts";
import { CopySlices, sliceBytesMax } from "../../base/copy-slices.ts";
import type { CatchUp } from "../../raft/catch-up.ts";
import type { Index, NodeId } from "../../raft/entry.ts";
import type { Snapshot } from "../../raft/message.ts";
import type { DiskRoom } from "../sharing/disk-room.ts";
import type { SnapshotPermit } from "../sharing/snapshot-permits.ts";

export interface SnapshotSenderOptions extends Pick<ReplicaPorts, "inform" | "warn"> {
  readonly store: SnapshotStore;
  readonly limits: Limits;
  readonly clock: Clock;
  readonly permit: SnapshotPermit;
  readonly room?: Pick<DiskRoom, "bytes" | "restoring"> | undefined;
  readonly send: (to: NodeId, message: PeerMessage) => boolean;
  /** Called when a transfer has ended. `arrived` is false if it was aborted. */
  readonly finished: (to: NodeId, arrived: boolean) => void;
  /** Whether `to` still needs the snapshot that ends at `lastIndex`, and the log still has the entries after it. */
  readonly canContinue: (to: NodeId, lastIndex: Index) => boolean;
  /** Called when a transfer has failed. `to` is null if the snapshot has failed for all followers. */
  readonly failed: (to: NodeId | null, reason: string) => void;
  /** Makes room on a full disk: deletes the history, or else the reserve. Returns false if nothing was left to delete. */
  readonly releaseSpace: () => boolean;
}

/** The pace as a multiple of the bytes that clients write. */
const paceFactor = 4;
/** Writes are rare if they call for less than this part of the lowest pace. The pace then grows by that part in each tick. */
const rarePart = 1 / 8;
/** Making a snapshot may handle each row twice, because it sorts the rows. */
const makingFactor = 2;
/** The window holds what is sent in this many ticks, because a busy receiver acknowledges late. */
const windowTicks = 4;
/** The window is at most this many times `snapshotWindowBytes`. */
export const windowFactor = 4;

/** A follower whose disk was full is tried again after `snapshotTimeoutMs`. The pause doubles at most this many times. */
const doublingsMax = 3;

const noOwnRoom = "the disk of this node has no room for it; free space on it";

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
  /** After lost chunks, the window is not widened until this time. */
  narrowUntilMs: number;
}

export class SnapshotSender {
  readonly #options: SnapshotSenderOptions;
  readonly #transfers = new Map<NodeId, Transfer>();
  /** A follower needs a newer snapshot than there is. */
  #isWanted = false;
  /** No snapshot is made before this time, because the disk was full. */
  #notBeforeMs = 0;
  #lackedOwnRoom = false;
  /** When the snapshot was made, a follower last needed it, or a receiver last made progress with it. */
  #usedMs = 0;
  /** No follower has asked for the snapshot since the last one installed it. */
  #isDelivered = false;
  /** The snapshots copy a shard that was just restored. They may use only the room of a backup, so that they take no history. */
  #isOfRestore = false;
  /** Followers whose disk was full: how often, and until when they are sent nothing. */
  readonly #withoutRoom = new Map<NodeId, { readonly count: number; readonly untilMs: number }>();
  /** Followers that have received a part of the snapshot, and until when the snapshot is kept for each of them. */
  readonly #awaited = new Map<NodeId, number>();
  /** Bytes that may still be sent before the next tick. */
  #budget = 0;
  /** Bytes in a tick that have not delayed any write. */
  #harmlessBytes = 0;
  /** Bytes in a tick that the writes of clients call for. */
  #paceBytes = 0;
  readonly #slices: CopySlices;
  /** The receiver of the last chunk. */
  #servedLast: NodeId | null = null;
  /** Transfers that had to wait for their receiver, since the last one that a receiver took. */
  #waits = 0;

  constructor(options: SnapshotSenderOptions) {
    this.#options = options;
    this.#slices = new CopySlices(options.clock, options.limits.snapshotTickMs);
  }

  /** Last entry in the snapshot. A receiver needs the log entries after it, so they must not be compacted. */
  get pinnedIndex(): Index | null {
    const { store } = this.#options;
    return store.newest?.lastIndex ?? store.makingIndex;
  }

  get isMaking(): boolean {
    return this.#options.store.makingIndex !== null;
  }

  /** The part of the snapshot that `to` has acknowledged, from 0 to 1. */
  sentShare(to: NodeId): number {
    const transfer = this.#transfers.get(to);
    return transfer ? transfer.acknowledged / transfer.info.bytes : 0;
  }

  /** Whether `to` has rejected its last snapshot, because its disk was full. */
  lacksRoom(to: NodeId): boolean {
    return this.#withoutRoom.has(to) && this.sentShare(to) === 0;
  }

  /** Whether the last snapshot has failed, because the disk of this node was full. */
  get lackedOwnRoom(): boolean {
    return this.#lackedOwnRoom;
  }

  get isFileless(): boolean {
    return this.#options.store.isFileless === true;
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
    const { store, permit } = this.#options;
    this.#endWithoutPermit();
    const hasPermit = permit.take(nowMs);
    this.#isDelivered = false;
    const { newest } = store;
    if (newest && newest.lastIndex >= firstNeeded) {
      // The snapshot may still have to be compared before it is sent.
      this.#usedMs = nowMs;
      if (!hasPermit) return null;
      const { lastIndex, lastTerm, configuration } = newest;
      return { lastIndex, lastTerm, configuration };
    }
    if (hasPermit) this.#isWanted = true;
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
      narrowUntilMs: 0,
    };
    this.#transfers.set(to, { offer, info, ...places });
    this.#options.inform?.(
      `sending node ${to} the snapshot of entry ${lastIndex} (${bytes} bytes)`,
    );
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
        this.#isDelivered = true;
        this.#usedMs = nowMs;
        this.#withoutRoom.delete(from);
        this.#awaited.delete(from);
        this.#options.inform?.(`node ${from} has the snapshot of entry ${transfer.info.lastIndex}`);
        this.#finish(from, true);
        return;
      case "refused":
        this.#fail(from, "the node has interrupted the transfer; see its log");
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
        this.abandon("it has arrived damaged; check the disk of this node");
        return;
      case "building":
        // All chunks have arrived, so none is sent again.
        transfer.movedMs = nowMs;
        this.#options.permit.keep(nowMs);
        this.#acknowledge(transfer, message.offset, nowMs);
        this.#fill();
        return;
      case "receiving":
        this.#acknowledge(transfer, message.offset, nowMs);
        this.#fill();
    }
  }

  /** Call only while this node leads. */
  tick(nowMs: number, writes: Pick<CatchUp, "bytesPerTick" | "isQuiet" | "isStrained">): void {
    const { limits } = this.#options;
    this.#endWithoutPermit();
    const leisureBytes = Math.min(limits.snapshotTickBytes, limits.snapshotLeisureBytes);
    this.#paceBytes = paceFactor * writes.bytesPerTick;
    const mayGrow = !writes.isStrained && this.#paceBytes < rarePart * leisureBytes;
    this.#harmlessBytes = mayGrow
      ? Math.min(limits.snapshotTickBytes, this.#harmlessBytes + rarePart * leisureBytes)
      : 0;
    this.#budget = writes.isQuiet
      ? limits.snapshotTickBytes
      : Math.max(leisureBytes, this.#paceBytes, this.#harmlessBytes);
    this.#make(nowMs);
    for (const [to, transfer] of this.#transfers) {
      if (nowMs - transfer.heardMs >= limits.snapshotTimeoutMs) {
        this.#fail(to, "the node does not respond; check that it runs, and its network");
        continue;
      }
      if (nowMs - transfer.movedMs >= limits.snapshotRetryMs) this.#sendAgain(to, transfer, nowMs);
    }
    this.#fill();
    const { newest } = this.#options.store;
    if (this.#transfers.size > 0 || !newest || this.#isAwaited(newest, nowMs)) return;
    const isInTheWay = this.#isDelivered && this.#roomBytes < 2 * newest.bytes;
    if (isInTheWay || nowMs - this.#usedMs >= limits.snapshotKeptMs) this.#options.store.discard();
  }

  get #roomBytes(): number {
    return (this.#isOfRestore ? this.#options.room?.bytes : undefined) ?? Infinity;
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
    this.#lackedOwnRoom = false;
    this.#isWanted = false;
    this.#options.permit.leave();
    if (this.pinnedIndex !== null) this.#options.store.discard();
  }

  /** Aborts all transfers and deletes the snapshot. The next follower that needs one gets a new one. A `reason` is reported as a failure. */
  abandon(reason?: string): void {
    if (reason !== undefined && this.pinnedIndex !== null) this.#options.failed(null, reason);
    for (const to of this.#transfers.keys()) this.#finish(to, false);
    this.#isWanted = false;
    this.#options.permit.leave();
    if (this.pinnedIndex !== null) this.#options.store.discard();
  }

  /** If another replica has taken the permit away, ends all work. A complete snapshot is kept until the permit returns. */
  #endWithoutPermit(): void {
    const { store, permit } = this.#options;
    if (permit.isHeld) return;
    for (const to of this.#transfers.keys()) this.#finish(to, false);
    this.#isWanted = false;
    if (store.makingIndex !== null) store.discard();
  }

  // ------------------------------------------------------------------ making

  #make(nowMs: number): void {
    const { limits, releaseSpace, room, store, permit } = this.#options;
    if (store.makingIndex === null) {
      const isBusy = this.#transfers.size > 0 || nowMs < this.#notBeforeMs;
      if (!this.#isWanted || isBusy) return;
      this.#awaited.clear();
      // The log does not continue after the old snapshot.
      store.discard();
      this.#lackedOwnRoom = false;
      this.#isOfRestore &&= nowMs - this.#usedMs < limits.snapshotKeptMs;
      this.#isOfRestore ||= room?.restoring?.isBusy === true;
      while (store.make(this.#roomBytes) === "full")
        if (!releaseSpace()) return this.#failForRoom(nowMs);
      if (store.makingIndex === null) {
        this.#notBeforeMs = nowMs + limits.snapshotTimeoutMs;
        return;
      }
    }
    const left = {
      slices: limits.snapshotTickSteps,
      bytes: makingFactor * Math.max(sliceBytesMax, this.#budget),
    };
    const result = this.#slices.run((bytesMax) => {
      const worked = store.work(bytesMax);
      left.slices--;
      left.bytes -= bytesMax;
      return worked === "more" && (left.slices <= 0 || left.bytes <= 0) ? "paced" : worked;
    });
    permit.keep(nowMs);
    if (result === "more" || result === "paced") return;
    if (result === "full") this.#failForRoom(nowMs);
    // This snapshot also serves followers that have asked while it was being made.
    this.#isWanted = false;
    this.#usedMs = nowMs;
  }

  #failForRoom(nowMs: number): void {
    const { failed, limits } = this.#options;
    this.#notBeforeMs = nowMs + limits.snapshotTimeoutMs;
    this.#lackedOwnRoom = true;
    failed(null, noOwnRoom);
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
    const { limits, permit } = this.#options;
    if (!transfer.hasWaited) permit.keep(nowMs, 2 ** this.#waits++);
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
    if (!transfer.isTaken || offset > transfer.acknowledged) this.#options.permit.keep(nowMs);
    this.#waits = 0;
    transfer.isTaken = true;
    transfer.acknowledged = offset;
    transfer.sent = Math.max(transfer.sent, offset);
  }

  #sendAgain(to: NodeId, transfer: Transfer, nowMs: number): void {
    transfer.movedMs = nowMs;
    transfer.narrowUntilMs = nowMs + this.#options.limits.snapshotTimeoutMs;
    if (transfer.isTaken) transfer.sent = transfer.acknowledged;
    else this.#options.send(to, transfer.offer);
  }

  /** Sends chunks to the receivers in turn, until their windows are full, or the budget of this tick or of the stint is spent. */
  #fill(): void {
    const ready = [...this.#transfers].filter(([, transfer]) => this.#maySend(transfer));
    if (ready.length === 0) return;
    ready.push(...ready.splice(0, ready.findIndex(([to]) => to === this.#servedLast) + 1));
    this.#slices.run(() => {
      const next = ready.shift();
      if (next === undefined) return "done";
      const [to, transfer] = next;
      // A failed read ends all transfers.
      const isDue = this.#transfers.has(to) && this.#maySend(transfer);
      if (isDue && this.#sendChunk(to, transfer)) ready.push(next);
      return "more";
    });
  }

  #maySend({ acknowledged, info, isTaken, movedMs, narrowUntilMs, sent }: Transfer): boolean {
    const narrow = this.#options.limits.snapshotWindowBytes;
    const wide = Math.min(windowFactor * narrow, windowTicks * this.#paceBytes);
    const windowBytes = movedMs < narrowUntilMs ? narrow : Math.max(narrow, wide);
    return isTaken && sent < info.bytes && this.#budget > 0 && sent - acknowledged < windowBytes;
  }

  /** False if nothing was sent. */
  #sendChunk(to: NodeId, transfer: Transfer): boolean {
    const { limits, send, store } = this.#options;
    const { id } = transfer.info;
    assert(store.newest?.id === id, "a snapshot is kept while it is sent");
    this.#servedLast = to;
    const data = store.read(transfer.sent, limits.snapshotChunkBytes);
    if (data.byteLength === 0) {
      this.abandon(noOwnRoom);
      return false;
    }
    if (!send(to, { type: "snapshotChunk", id, offset: transfer.sent, data })) return false;
    transfer.sent += data.byteLength;
    this.#budget -= data.byteLength;
    return true;
  }

  #fail(to: NodeId, reason: string): void {
    this.#options.failed(to, reason);
    this.#finish(to, false);
  }

  #finish(to: NodeId, arrived: boolean): void {
    this.#transfers.delete(to);
    if (this.#transfers.size === 0 && !this.#isWanted) this.#options.permit.leave();
    this.#options.finished(to, arrived);
  }
}
