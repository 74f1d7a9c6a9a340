/**
 * The subqueues of an outbox for the shards and the relay. No subqueue can keep another one out of the queue or off the connection:
 *
 * - **Room.** A subqueue gets a frame only while it holds less than is free. So one subqueue takes about half of the room, and two take
 *   a third each (dynamic thresholds, Choudhury and Hahne 1998). Small frames have a room of their own, so that a subqueue that is
 *   full of entries still gets its heartbeats.
 * - **Order.** In each pass, a subqueue may send `quantumBytes`. After a larger frame it waits for as many passes (deficit round
 *   robin, Shreedhar and Varghese 1995).
 */

import { must } from "../../base/assert.ts";
import type { RelayContent } from "../../protocol/relay-message.ts";
import { FrameQueue, frameBytesOf, type FramePieces } from "./frame-queue.ts";

/** A Raft group, or one of the two subqueues of the relay. */
export type SubqueueName = number | "relay" | "relayParts";

const quantumBytes = 64 << 10;
const smallFrameBytesMax = 16 << 10;
/** The memory that a frame takes besides its bytes. It limits the number of frames. */
const overheadBytes = 256;

/** Large parts of relayed bodies have their own subqueue, so that no small request waits behind a backup. */
export function relaySubqueueOf(content: RelayContent): SubqueueName {
  const isLarge = content.kind === "part" && content.data.byteLength > smallFrameBytesMax;
  return isLarge ? "relayParts" : "relay";
}

/** Bytes in each of the two rooms. */
interface Rooms {
  small: number;
  large: number;
}

interface Subqueue {
  readonly name: SubqueueName;
  readonly frames: FrameQueue;
  readonly held: Rooms;
  /** The subqueue may send while this is positive. */
  creditBytes: number;
}

const roomOf = (bytes: number): keyof Rooms => (bytes <= smallFrameBytesMax ? "small" : "large");

export class FairSubqueues {
  /** In the order in which they send. An empty subqueue stays until it is the first, so that it keeps its debt. */
  readonly #subqueues = new Map<SubqueueName, Subqueue>();
  /** The last frame may make it negative. Otherwise a frame of maximum size might never fit. */
  readonly #free: Rooms;
  #count = 0;
  #bytes = 0;

  constructor(bytesMax: number) {
    this.#free = { small: bytesMax / 4, large: bytesMax };
  }

  get count(): number {
    return this.#count;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Returns false, and drops the frame, if the subqueue has its share. */
  add(frame: FramePieces, name: SubqueueName): boolean {
    const bytes = frameBytesOf(frame);
    const room = roomOf(bytes);
    let subqueue = this.#subqueues.get(name);
    if ((subqueue?.held[room] ?? 0) >= this.#free[room]) return false;
    if (subqueue === undefined) {
      subqueue = {
        name,
        frames: new FrameQueue(),
        held: { small: 0, large: 0 },
        creditBytes: quantumBytes,
      };
      this.#subqueues.set(name, subqueue);
    }
    subqueue.frames.push(frame);
    this.#account(subqueue, bytes, 1);
    return true;
  }

  peek(): FramePieces | undefined {
    return this.#count === 0 ? undefined : this.#next().frames.peek();
  }

  /** Removes the frame that `peek` returns. */
  shift(): void {
    const subqueue = this.#next();
    const bytes = subqueue.frames.shift();
    subqueue.creditBytes -= bytes;
    this.#account(subqueue, bytes, -1);
    if (this.#count === 0) this.#subqueues.clear();
  }

  #account(subqueue: Subqueue, bytes: number, sign: 1 | -1): void {
    const room = roomOf(bytes);
    subqueue.held[room] += sign * (bytes + overheadBytes);
    this.#free[room] -= sign * (bytes + overheadBytes);
    this.#count += sign;
    this.#bytes += sign * bytes;
  }

  /** The subqueue that sends next. Some subqueue must have a frame. */
  #next(): Subqueue {
    for (;;) {
      const subqueue = must(this.#subqueues.values().next().value, "a subqueue has a frame");
      if (subqueue.creditBytes > 0 && subqueue.frames.count > 0) return subqueue;
      this.#subqueues.delete(subqueue.name);
      if (subqueue.creditBytes > 0) continue;
      subqueue.creditBytes += quantumBytes;
      this.#subqueues.set(subqueue.name, subqueue);
    }
  }
}
