/**
 * The frames that wait for one peer. Their number and their bytes are limited.
 *
 * Frames wait in *subqueues*, and keep their order within a subqueue. Group 0 has a subqueue with limits of its own, and comes first.
 * Each shard has a subqueue, and the relay has two; these share their room and take turns (`fair-subqueues.ts`). If group 0 is busy,
 * it gets half of the connection, because the heartbeats of shards must not wait for ever.
 *
 * One subqueue fills at most half of the shared room. Shards that send right after each other share a write.
 */

import { FairSubqueues, type SubqueueName } from "./fair-subqueues.ts";
import { FrameQueue, frameBytesOf, type FramePieces } from "./frame-queue.ts";

export interface OutboxLimits {
  /** Maximum frames of group 0. */
  readonly framesMax: number;
  /** Maximum bytes of group 0. The other subqueues together have about as much. */
  readonly bytesMax: number;
}

/** A tail of at least this many bytes is not copied, because a second write costs less. */
const wholeBytesMin = 32 << 10;
/** Group 0 may be this many bytes ahead of other subqueues that wait. */
const leadBytesMax = 1 << 20;

export class Outbox {
  readonly #limits: OutboxLimits;
  #first = new FrameQueue();
  #others: FairSubqueues;
  /** The bytes that group 0 has sent while other subqueues waited, less those that they have sent since. */
  #leadBytes = 0;
  /** The large tail of a frame whose other pieces were taken. It is next. */
  #rest: Uint8Array | null = null;

  constructor(limits: OutboxLimits) {
    this.#limits = limits;
    this.#others = new FairSubqueues(limits.bytesMax);
  }

  get count(): number {
    return this.#first.count + this.#others.count + (this.#rest === null ? 0 : 1);
  }

  get bytes(): number {
    return this.#first.bytes + this.#others.bytes + (this.#rest?.byteLength ?? 0);
  }

  /** Returns false, and drops the frame, if its subqueue is full. */
  add(frame: FramePieces, subqueue: SubqueueName = 0): boolean {
    if (subqueue !== 0) return this.#others.add(frame, subqueue);
    const { framesMax, bytesMax } = this.#limits;
    if (this.count - this.#others.count >= framesMax) return false;
    if (this.bytes - this.#others.bytes + frameBytesOf(frame) > bytesMax) return false;
    this.#first.push(frame);
    return true;
  }

  /**
   * Takes the next frames, joined to at most `bytesMax` bytes, but at least one frame. A large tail comes alone. Null
   * if no frame waits. The caller must not change the bytes.
   */
  take(bytesMax: number): Uint8Array | null {
    const rest = this.#rest;
    this.#rest = null;
    if (rest !== null || this.count === 0) return rest;
    const frames: FramePieces[] = [];
    let bytes = 0;
    while (this.#rest === null) {
      const source = this.#nextSource();
      const frame = source.peek();
      if (frame === undefined) break;
      const [, , tail] = frame;
      const isLarge = tail !== null && tail.byteLength >= wholeBytesMin;
      const whole = frameBytesOf(frame);
      const next = whole - (isLarge ? tail.byteLength : 0);
      if (frames.length > 0 && bytes + next > bytesMax) break;
      source.shift();
      this.#noteSent(source === this.#first ? whole : -whole);
      frames.push(frame);
      bytes += next;
      if (isLarge) this.#rest = tail;
    }
    return joined(frames, bytes, this.#rest);
  }

  clear(): void {
    this.#first = new FrameQueue();
    this.#others = new FairSubqueues(this.#limits.bytesMax);
    this.#leadBytes = 0;
    this.#rest = null;
  }

  #nextSource(): FrameQueue | FairSubqueues {
    if (this.#others.count === 0) return this.#first;
    return this.#first.count > 0 && this.#leadBytes < leadBytesMax ? this.#first : this.#others;
  }

  #noteSent(leadBytes: number): void {
    this.#leadBytes = this.#others.count === 0 ? 0 : Math.max(0, this.#leadBytes + leadBytes);
  }
}

function joined(
  frames: readonly FramePieces[],
  bytes: number,
  without: Uint8Array | null,
): Uint8Array {
  const whole = new Uint8Array(bytes);
  let offset = 0;
  for (const frame of frames) {
    for (const piece of frame) {
      if (piece === null || piece === without) continue;
      whole.set(piece, offset);
      offset += piece.byteLength;
    }
  }
  return whole;
}
