/**
 * The follower's side of a snapshot transfer. It builds a new state from the chunks as they arrive. The Raft core
 * learns of the snapshot only when the new state is complete. Until then this node votes, acknowledges entries and
 * answers reads as before.
 *
 * The receiver saves its progress at intervals. If the transfer is interrupted or the process ends, the saved *part* stays,
 * and the next offer of the same snapshot is answered with the end of that part. The part is deleted when another snapshot
 * is offered, when the log no longer needs it, and after `snapshotResumeMs` without a transfer.
 *
 * Receiving needs the node's *permit*, which another replica may take away (`snapshot-permits.ts`).
 */

import type { SnapshotChunk, SnapshotOffer } from "../../protocol/peer-message.ts";
import type { SnapshotDamage, SnapshotInfo, SnapshotPart } from "../../ports.ts";
import { assert, must } from "../../base/assert.ts";
import { CopySlices } from "../../base/copy-slices.ts";
import type { NodeId } from "../../raft/entry.ts";
import type { Snapshot } from "../../raft/message.ts";
import { windowFactor, type SnapshotSenderOptions } from "./sender.ts";

interface SnapshotReceiverOptions extends Omit<
  SnapshotSenderOptions,
  "finished" | "failed" | "canContinue" | "releaseSpace"
> {
  /** Whether the log lacks the last entry of this snapshot. */
  readonly isNeeded: (part: SnapshotPart) => boolean;
  /** Called when a snapshot does not fit on the disk. */
  readonly foundNoRoom?: () => void;
}

/** Saving blocks the node. The next save follows after at least this many times the duration of the last one. */
const savePauseFactor = 20;

const noRoom =
  "the disk has no room for the snapshot that this node needs to catch up: free space on it";

interface Incoming {
  readonly from: NodeId;
  readonly message: Snapshot;
  readonly info: SnapshotInfo;
  /** Bytes that have arrived. */
  offset: number;
  /** Time of the last message from the sender. */
  heardMs: number;
  /** The last offset that the sender was told, and when. Bytes that wait to be built are not reported yet. */
  toldOffset: number;
  toldMs: number;
}

export class SnapshotReceiver {
  readonly #options: SnapshotReceiverOptions;
  readonly #slices: CopySlices;
  #incoming: Incoming | null = null;
  #lackedRoom = false;
  /** The progress is not saved before this time. */
  #saveMs = 0;
  /** When the part was first seen without a transfer. Null if there is no part. */
  #partSinceMs: number | null = null;

  constructor(options: SnapshotReceiverOptions) {
    this.#options = options;
    this.#slices = new CopySlices(options.clock, options.limits.snapshotTickMs);
  }

  get isIdle(): boolean {
    return this.#incoming === null;
  }

  get lackedRoom(): boolean {
    return this.#lackedRoom;
  }

  /** Starts to receive a snapshot. Continues if the same file has arrived in part; drops any other one. */
  offer(from: NodeId, offer: SnapshotOffer, nowMs: number): void {
    const { term, lastIndex, lastTerm, configuration, id, bytes } = offer;
    const { inform, limits, store, warn } = this.#options;
    this.#suspendWithoutPermit();
    if (store.part?.id !== id) this.dropPart();
    // The sender still has the snapshot, so the part must not expire while this replica waits for its permit.
    this.#partSinceMs = null;
    if (!this.#options.permit.take(nowMs)) {
      this.#options.send(from, { type: "snapshotProgress", id, offset: 0, phase: "waiting" });
      return;
    }
    const info = { id, bytes, lastIndex, lastTerm, configuration };
    const message = { type: "snapshot", term, lastIndex, lastTerm, configuration } as const;
    const isRepeated = this.#incoming?.info.id === id;
    const offset = store.accept(info);
    this.#lackedRoom = false;
    const times = { heardMs: nowMs, toldMs: nowMs };
    const start = offset === "full" ? 0 : offset;
    this.#incoming = { from, message, info, offset: start, toldOffset: start, ...times };
    if (offset === "full") {
      this.#end("noRoom", noRoom);
      return;
    }
    if (!isRepeated) {
      this.#saveMs = nowMs + limits.snapshotSaveMs;
      if (offset > 0)
        warn(`the snapshot from node ${from} continues at byte ${offset} of ${bytes}`);
      else
        inform?.(`receiving the snapshot of entry ${lastIndex} from node ${from} (${bytes} bytes)`);
    }
    this.#tell(this.#incoming, nowMs);
  }

  /** Tells the sender that this node does not need the snapshot. */
  decline(from: NodeId, { id, bytes }: SnapshotOffer): void {
    const { send } = this.#options;
    send(from, { type: "snapshotProgress", id, offset: bytes, phase: "installed" });
  }

  chunk(from: NodeId, { id, offset, data }: SnapshotChunk, nowMs: number): void {
    this.#suspendWithoutPermit();
    const incoming = this.#incoming;
    if (incoming?.from !== from || incoming.info.id !== id) {
      this.#options.send(from, { type: "snapshotProgress", id, offset: 0, phase: "refused" });
      return;
    }
    incoming.heardMs = nowMs;
    const { limits, store } = this.#options;
    // A repeated chunk, or one after a lost chunk, is ignored. The answer says which offset is next.
    const isNext = offset === incoming.offset && offset + data.byteLength <= incoming.info.bytes;
    // Chunks beyond the window are ignored: the sender should wait, and memory is limited.
    const isInWindow = offset - incoming.toldOffset < windowFactor * limits.snapshotWindowBytes;
    if (isNext && data.byteLength > 0 && (isInWindow || !store.hasWork)) {
      store.write(data);
      incoming.offset += data.byteLength;
      this.#options.permit.keep(nowMs);
    }
    if (!store.hasWork) this.#tell(incoming, nowMs);
  }

  /** Returns the message for the Raft core when the new state is complete. */
  tick(nowMs: number): { from: NodeId; message: Snapshot } | null {
    this.#suspendWithoutPermit();
    if (this.#incoming && nowMs >= this.#saveMs) this.#save();
    const incoming = this.#incoming;
    if (!incoming) {
      this.#expirePart(nowMs);
      return null;
    }
    const { limits, store } = this.#options;
    const isWhole = incoming.offset === incoming.info.bytes;
    if (isWhole || store.hasWork) return this.#build(incoming, nowMs);
    if (nowMs - incoming.heardMs >= limits.snapshotTimeoutMs) this.#suspend();
    return null;
  }

  /** Returns false if the disk has no room to install the complete snapshot. The sender then retries later. */
  prepareInstall(): boolean {
    const result = this.#options.store.prepareInstall();
    if (result === "full") this.#fail(result);
    return result === "prepared";
  }

  /** The core has accepted the snapshot: replaces state and log. */
  install(lastIndex: number): void {
    const { from, info } = must(this.#incoming, "a snapshot was built");
    assert(info.lastIndex === lastIndex, "the core takes the snapshot that is here");
    this.#options.store.install();
    this.#options.inform?.(`installed the snapshot of entry ${lastIndex} from node ${from}`);
    this.#leave();
    const { id, bytes } = info;
    this.#options.send(from, { type: "snapshotProgress", id, offset: bytes, phase: "installed" });
  }

  drop(): void {
    if (!this.#incoming) return;
    this.#leave();
    this.#options.store.drop();
  }

  /** Deletes the part of an interrupted transfer. A running transfer is not affected. */
  dropPart(): void {
    const { store } = this.#options;
    if (store.part) store.drop();
    this.#partSinceMs = null;
  }

  #expirePart(nowMs: number): void {
    const { isNeeded, limits, store } = this.#options;
    const { part } = store;
    if (!part) return;
    this.#partSinceMs ??= nowMs;
    if (!isNeeded(part) || nowMs - this.#partSinceMs >= limits.snapshotResumeMs) this.dropPart();
  }

  #save(): void {
    const { clock, limits, store } = this.#options;
    const beganMs = clock.monotonicMs();
    const result = store.save();
    const endedMs = clock.monotonicMs();
    this.#saveMs = endedMs + Math.max(limits.snapshotSaveMs, savePauseFactor * (endedMs - beganMs));
    if (result !== "saved") this.#fail(result);
  }

  #suspend(): void {
    if (!this.#incoming) return;
    const { from, offset } = this.#incoming;
    this.#options.inform?.(`the snapshot from node ${from} is interrupted at byte ${offset}`);
    this.#leave();
    this.#options.store.suspend();
  }

  #suspendWithoutPermit(): void {
    if (!this.#options.permit.isHeld) this.#suspend();
  }

  #leave(): void {
    this.#incoming = null;
    this.#options.permit.leave();
  }

  #build(incoming: Incoming, nowMs: number): { from: NodeId; message: Snapshot } | null {
    const { clock, limits, store } = this.#options;
    // Well before the sender would take the silence for a loss, and send its whole window again.
    if (nowMs - incoming.toldMs >= limits.snapshotRetryMs / 4) this.#sayBusy(incoming, nowMs);
    let slices = limits.snapshotTickSteps;
    const result = this.#slices.run((bytesMax) => {
      const built = store.build(bytesMax);
      return built === "more" && (--slices <= 0 || !store.hasWork) ? "paced" : built;
    });
    this.#options.permit.keep(clock.monotonicMs());
    if (result === "built") return incoming;
    if (result !== "more" && result !== "paced") this.#fail(result);
    else if (!store.hasWork) this.#tell(incoming, nowMs);
    return null;
  }

  /** Keeps the transfer alive without asking for more chunks, because earlier ones are still being built. */
  #sayBusy(incoming: Incoming, nowMs: number): void {
    const { from, info, toldOffset } = incoming;
    const offset = incoming.offset === info.bytes ? info.bytes : toldOffset;
    incoming.toldMs = nowMs;
    this.#options.send(from, { type: "snapshotProgress", id: info.id, offset, phase: "building" });
  }

  /** Acknowledges what has arrived, so that the sender continues. */
  #tell(incoming: Incoming, nowMs: number): void {
    const { from, info, offset } = incoming;
    incoming.toldMs = nowMs;
    incoming.toldOffset = offset;
    // The sender had to wait until now, so its silence is counted from here.
    incoming.heardMs = nowMs;
    const phase = offset === info.bytes ? "building" : "receiving";
    this.#options.send(from, { type: "snapshotProgress", id: info.id, offset, phase });
  }

  #fail(failure: "full" | SnapshotDamage): void {
    const { from } = must(this.#incoming, "a snapshot is being received");
    if (failure === "full") this.#end("noRoom", noRoom);
    else if (failure.isOfPart === true) {
      // The sender keeps its snapshot, and offers it again.
      this.#end(
        "refused",
        `the saved part of a snapshot is damaged: ${failure.damage}; the transfer starts over`,
      );
    } else {
      this.#end(
        "damaged",
        `node ${from} sent a damaged snapshot: ${failure.damage}; it makes another one`,
      );
    }
  }

  #end(phase: "noRoom" | "damaged" | "refused", why: string): void {
    const { from, info } = must(this.#incoming, "a snapshot is being received");
    this.#leave();
    this.#lackedRoom = phase === "noRoom";
    this.#options.warn(why);
    if (this.#lackedRoom) this.#options.foundNoRoom?.();
    this.#options.send(from, { type: "snapshotProgress", id: info.id, offset: 0, phase });
  }
}
