/**
 * The lanes of an outbox for the shards and the relay. No lane can keep another one out of the queue or off the connection:
 *
 * - **Room.** A lane gets a frame only while it holds less than is free. So one lane takes about half of the room, and two take
 *   a third each (dynamic thresholds, Choudhury and Hahne 1998). Small frames have a room of their own, so that a lane that is
 *   full of entries still gets its heartbeats.
 * - **Order.** In each pass, a lane may send `quantumBytes`. After a larger frame it waits for as many passes (deficit round
 *   robin, Shreedhar and Varghese 1995).
 */

import { must } from "../../base/assert.ts";
import type { RelayContent } from "../../protocol/relay-message.ts";
import { FrameQueue, frameBytesOf, type FramePieces } from "./frame-queue.ts";

/** A Raft group, or one of the two lanes of the relay. */
export type LaneName = number | "relay" | "relayParts";

const quantumBytes = 64 << 10;
const smallFrameBytesMax = 16 << 10;
/** The memory that a frame takes besides its bytes. It limits the number of frames. */
const overheadBytes = 256;

/** Large parts of relayed bodies have their own lane, so that no small request waits behind a backup. */
export function relayLaneOf(content: RelayContent): LaneName {
  const isLarge = content.kind === "part" && content.data.byteLength > smallFrameBytesMax;
  return isLarge ? "relayParts" : "relay";
}

/** Bytes in each of the two rooms. */
interface Rooms {
  small: number;
  large: number;
}

interface Lane {
  readonly name: LaneName;
  readonly frames: FrameQueue;
  readonly held: Rooms;
  /** The lane may send while this is positive. */
  creditBytes: number;
}

const roomOf = (bytes: number): keyof Rooms => (bytes <= smallFrameBytesMax ? "small" : "large");

export class FairLanes {
  /** In the order in which they send. An empty lane stays until it is the first, so that it keeps its debt. */
  readonly #lanes = new Map<LaneName, Lane>();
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

  /** Returns false, and drops the frame, if the lane has its share. */
  add(frame: FramePieces, name: LaneName): boolean {
    const bytes = frameBytesOf(frame);
    const room = roomOf(bytes);
    let lane = this.#lanes.get(name);
    if ((lane?.held[room] ?? 0) >= this.#free[room]) return false;
    if (lane === undefined) {
      lane = {
        name,
        frames: new FrameQueue(),
        held: { small: 0, large: 0 },
        creditBytes: quantumBytes,
      };
      this.#lanes.set(name, lane);
    }
    lane.frames.push(frame);
    this.#account(lane, bytes, 1);
    return true;
  }

  peek(): FramePieces | undefined {
    return this.#count === 0 ? undefined : this.#next().frames.peek();
  }

  /** Removes the frame that `peek` returns. */
  shift(): void {
    const lane = this.#next();
    const bytes = lane.frames.shift();
    lane.creditBytes -= bytes;
    this.#account(lane, bytes, -1);
    if (this.#count === 0) this.#lanes.clear();
  }

  #account(lane: Lane, bytes: number, sign: 1 | -1): void {
    const room = roomOf(bytes);
    lane.held[room] += sign * (bytes + overheadBytes);
    this.#free[room] -= sign * (bytes + overheadBytes);
    this.#count += sign;
    this.#bytes += sign * bytes;
  }

  /** The lane that sends next. Some lane must have a frame. */
  #next(): Lane {
    for (;;) {
      const lane = must(this.#lanes.values().next().value, "a lane has a frame");
      if (lane.creditBytes > 0 && lane.frames.count > 0) return lane;
      this.#lanes.delete(lane.name);
      if (lane.creditBytes > 0) continue;
      lane.creditBytes += quantumBytes;
      this.#lanes.set(lane.name, lane);
    }
  }
}
