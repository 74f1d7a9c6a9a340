/**
 * Frames on a peer connection after its handshake: a header of twelve bytes, then the payload. All
 * numbers are big-endian.
 *
 *     u32  payload bytes, at most `payloadBytesMax`
 *     u32  crc32 of the payload. The checksum starts from the group, so that it covers the group too
 *     u32  Raft group
 *
 * The payload of group 0 is a message. The payload of a shard, which is any other group, begins with a route:
 *
 *     16 bytes  incarnation of the sending replica
 *     16 bytes  incarnation of the receiving replica
 *
 * A frame of group 0 without payload is a ping. The receiver answers with the same twelve bytes.
 */

import { Buffer } from "node:buffer";
import { crc32 } from "node:zlib";
import { crc32After } from "../../base/checksum.ts";
import type { ReplicaRoute } from "../../ports.ts";
import { assert } from "../../base/assert.ts";
import { writeUint32 } from "../../state/commands/command-header.ts";

export const frameHeaderBytes = 12;
export const payloadBytesMax = 8 << 20;
/** The highest number of a Raft group. */
export const groupNumberMax = 2 ** 32 - 1;

const incarnationBytes = 16;
export const routeBytes = 2 * incarnationBytes;

/** The header of a frame of group 0 whose payload is `head` followed by `tail`. */
export function frameHeader(head: Uint8Array, tail: Uint8Array | null): Uint8Array {
  const length = head.byteLength + (tail?.byteLength ?? 0);
  assert(length <= payloadBytesMax, "a payload fits into a frame");
  const header = new Uint8Array(frameHeaderBytes);
  const headSum = crc32(head);
  writeUint32(header, 0, length);
  writeUint32(header, 4, tail === null ? headSum : crc32After(tail, headSum));
  return header;
}

/** The header and the route of a frame of a shard, whose message is `head` followed by `tail`. */
export function shardFrameHeader(
  route: ReplicaRoute,
  head: Uint8Array,
  tail: Uint8Array | null,
): Uint8Array {
  const { group, from, to } = route;
  const length = routeBytes + head.byteLength + (tail?.byteLength ?? 0);
  assert(length <= payloadBytesMax, "a payload fits into a frame");
  assert(Number.isInteger(group) && group > 0 && group <= groupNumberMax, "a shard has a group");
  // The buffer comes from a pool, which is much faster. All of its bytes are written below.
  const header = Buffer.allocUnsafe(frameHeaderBytes + routeBytes);
  const written = header.write(from + to, frameHeaderBytes, "hex");
  const hasBoth = from.length === 2 * incarnationBytes && to.length === from.length;
  assert(hasBoth && written === routeBytes, "an incarnation has 32 hex digits");
  const headSum = crc32(head, crc32(header.subarray(frameHeaderBytes), group));
  header.writeUInt32BE(length, 0);
  header.writeUInt32BE(tail === null ? headSum : crc32After(tail, headSum), 4);
  header.writeUInt32BE(group, 8);
  return header;
}

/** Reads the route at the start of a shard's payload. The message follows after `routeBytes`. */
export function readRoute(payload: Uint8Array, group: number): ReplicaRoute {
  const bytes = Buffer.from(payload.buffer, payload.byteOffset, routeBytes);
  const from = bytes.toString("hex", 0, incarnationBytes);
  return { group, from, to: bytes.toString("hex", incarnationBytes) };
}

export const emptyFrame: Uint8Array = frameHeader(new Uint8Array(0), null);

/** On Bun, the first view of a chunk costs more than a loop over this many bytes. */
const loopedBytesMax = 512;

function copy(
  chunk: Uint8Array,
  { start, end, target, at }: { start: number; end: number; target: Uint8Array; at: number },
): void {
  if (end - start > loopedBytesMax) target.set(chunk.subarray(start, end), at);
  else for (let from = start; from < end; from++) target[at + from - start] = chunk[from] ?? 0;
}

/**
 * Splits a stream into payloads. It holds at most one incomplete frame. Each payload gets a buffer of its own, because
 * the caller may reuse the chunks.
 */
export class FrameAssembler {
  readonly #payloadBytesMax: number;
  readonly #acceptsShards: boolean;
  readonly #header = new Uint8Array(frameHeaderBytes);
  readonly #headerView = new DataView(this.#header.buffer);
  #headerFilled = 0;
  #payload: Uint8Array | null = null;
  #payloadFilled = 0;
  #violation: string | null = null;

  /** `limit` is the maximum size of a payload. It is 0 if only pings are expected. */
  constructor(limit = payloadBytesMax, { acceptsShards = false } = {}) {
    this.#acceptsShards = acceptsShards;
    this.#payloadBytesMax = limit;
  }

  /**
   * Passes every payload that `chunk` completes to `take`, in order. `take` returns false to stop. Returns what is wrong
   * with the stream, or null. After an error, further chunks are ignored.
   */
  push(chunk: Uint8Array, take: (payload: Uint8Array, group: number) => boolean): string | null {
    let offset = 0;
    while (this.#violation === null && offset < chunk.byteLength) {
      if (this.#payload === null) {
        offset = this.#fillHeader(chunk, offset);
        if (this.#headerFilled < frameHeaderBytes) break;
        this.#violation = this.#openPayload();
        if (this.#violation !== null) break;
      }
      offset = this.#fillPayload(chunk, offset);
      const complete = this.#takeComplete();
      if (complete !== null && !take(complete, this.#group)) break;
    }
    return this.#violation;
  }

  get #group(): number {
    return this.#headerView.getUint32(8);
  }

  #fillHeader(chunk: Uint8Array, offset: number): number {
    const end = Math.min(chunk.byteLength, offset + frameHeaderBytes - this.#headerFilled);
    copy(chunk, { start: offset, end, target: this.#header, at: this.#headerFilled });
    this.#headerFilled += end - offset;
    return end;
  }

  #openPayload(): string | null {
    const length = this.#headerView.getUint32(0);
    if (length > this.#payloadBytesMax) {
      return `it sent a frame of ${length} bytes; the maximum is ${this.#payloadBytesMax}`;
    }
    const group = this.#group;
    if (group !== 0 && !this.#acceptsShards)
      return `it sent a frame for group ${group}, but this stream carries only group 0`;
    if (group !== 0 && length <= routeBytes)
      return `it sent a frame for group ${group} without a message`;
    this.#payload = new Uint8Array(length);
    this.#payloadFilled = 0;
    return null;
  }

  #fillPayload(chunk: Uint8Array, offset: number): number {
    const payload = this.#payload;
    if (payload === null) return offset;
    const end = Math.min(chunk.byteLength, offset + payload.byteLength - this.#payloadFilled);
    copy(chunk, { start: offset, end, target: payload, at: this.#payloadFilled });
    this.#payloadFilled += end - offset;
    return end;
  }

  #takeComplete(): Uint8Array | null {
    const payload = this.#payload;
    if (payload === null || this.#payloadFilled < payload.byteLength) return null;
    this.#payload = null;
    this.#headerFilled = 0;
    if (crc32(payload, this.#group) === this.#headerView.getUint32(4)) return payload;
    this.#violation = "it sent a frame whose checksum does not match its payload";
    return null;
  }
}
