/** Queue of frames for one peer. Their number and their bytes are limited. */

import { must } from "../../raft/assert.ts";

export interface OutboxLimits {
  readonly framesMax: number;
  readonly bytesMax: number;
}

/** A frame in up to three pieces. Other outboxes may share the pieces, so they must not be changed. */
export type FramePieces = readonly [header: Uint8Array, head: Uint8Array, tail: Uint8Array | null];

/** A tail of at least this many bytes is not copied, because a second write costs less. */
const wholeBytesMin = 32 << 10;

const byteLength = ([header, head, tail]: FramePieces): number =>
  header.byteLength + head.byteLength + (tail?.byteLength ?? 0);

export class Outbox {
  readonly #limits: OutboxLimits;
  #frames: FramePieces[] = [];
  /** Position of the oldest frame in `#frames`. */
  #first = 0;
  #bytes = 0;
  /** The large tail of a frame whose other pieces were taken. It is next. */
  #rest: Uint8Array | null = null;

  constructor(limits: OutboxLimits) {
    this.#limits = limits;
  }

  get count(): number {
    return this.#frames.length - this.#first + (this.#rest === null ? 0 : 1);
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Returns false, and drops the frame, if the queue is full. */
  add(frame: FramePieces): boolean {
    const bytes = byteLength(frame);
    if (this.count >= this.#limits.framesMax) return false;
    if (this.#bytes + bytes > this.#limits.bytesMax) return false;
    this.#frames.push(frame);
    this.#bytes += bytes;
    return true;
  }

  /**
   * Takes the oldest frames, joined to at most `bytesMax` bytes, but at least one frame. A large tail comes alone. Null
   * if the queue is empty. The caller must not change the bytes.
   */
  take(bytesMax: number): Uint8Array | null {
    if (this.#rest !== null) return this.#takeRest(this.#rest);
    let end = this.#first;
    let bytes = 0;
    let rest: Uint8Array | null = null;
    while (end < this.#frames.length && rest === null) {
      const frame = must(this.#frames[end], "the frame exists");
      const [, , tail] = frame;
      const isLarge = tail !== null && tail.byteLength >= wholeBytesMin;
      const next = byteLength(frame) - (isLarge ? tail.byteLength : 0);
      if (end > this.#first && bytes + next > bytesMax) break;
      if (isLarge) rest = tail;
      bytes += next;
      end++;
    }
    if (end === this.#first) return null;
    const joined = this.#join(end, bytes, rest);
    this.#drop(end, bytes);
    this.#rest = rest;
    return joined;
  }

  #takeRest(rest: Uint8Array): Uint8Array {
    this.#rest = null;
    this.#bytes -= rest.byteLength;
    return rest;
  }

  clear(): void {
    this.#frames = [];
    this.#first = 0;
    this.#bytes = 0;
    this.#rest = null;
  }

  #join(end: number, bytes: number, without: Uint8Array | null): Uint8Array {
    const joined = new Uint8Array(bytes);
    let offset = 0;
    for (let i = this.#first; i < end; i++) {
      for (const piece of must(this.#frames[i], "the frame exists")) {
        if (piece === null || piece === without) continue;
        joined.set(piece, offset);
        offset += piece.byteLength;
      }
    }
    return joined;
  }

  #drop(end: number, bytes: number): void {
    this.#bytes -= bytes;
    this.#first = end;
    if (end === this.#frames.length) {
      this.#frames.length = 0;
      this.#first = 0;
    } else if (end * 2 >= this.#frames.length) {
      this.#frames = this.#frames.slice(end);
      this.#first = 0;
    }
  }
}
