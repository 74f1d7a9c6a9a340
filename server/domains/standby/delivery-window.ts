/**
 * Messages that the node of a standby has not acknowledged yet. The source sends each message once, so they are kept
 * here. A message can be lost on its way into the node, because the queue is full or the disk is.
 */

import type { Clock } from "../../ports.ts";
import { must } from "../../base/assert.ts";
import { entryBytes, index, type Index } from "../../raft/entry.ts";
import type { Append } from "../../raft/message.ts";
import type { SnapshotChunk } from "../../protocol/peer-message.ts";

export type Bulk = Append | SnapshotChunk;

/** No more messages are read from the source while this many bytes wait. */
const bytesMax = 1 << 20;
const repeatMs = 1_000;

interface Waiting {
  readonly message: Bulk;
  readonly bytes: number;
  /** The last entry in the message, or the position after the chunk. */
  readonly end: number;
}

export class DeliveryWindow {
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #deliver: (message: Bulk) => void;
  #waiting: Waiting[] = [];
  #bytes = 0;
  /** Time of the last acknowledgement or repetition. */
  #movedMs = 0;

  constructor(clock: Pick<Clock, "monotonicMs">, deliver: (message: Bulk) => void) {
    this.#clock = clock;
    this.#deliver = deliver;
  }

  get isFull(): boolean {
    return this.#bytes >= bytesMax;
  }

  get isEmpty(): boolean {
    return this.#waiting.length === 0;
  }

  /** Delivers the message, and keeps it until it is acknowledged. */
  add(message: Bulk): void {
    if (this.isEmpty) this.#movedMs = this.#clock.monotonicMs();
    const waiting = waitingOf(message);
    this.#waiting.push(waiting);
    this.#bytes += waiting.bytes;
    this.#deliver(message);
  }

  /** The node has everything up to `end`: an entry, or a position in the file of a copy. */
  acknowledged(end: number): void {
    const left = this.#waiting.filter((waiting) => waiting.end > end);
    if (left.length === this.#waiting.length) return;
    this.#waiting = left;
    this.#bytes = left.reduce((sum, { bytes }) => sum + bytes, 0);
    this.#movedMs = this.#clock.monotonicMs();
  }

  /** Delivers the messages again if the node has acknowledged nothing for a while. */
  tick(): void {
    const nowMs = this.#clock.monotonicMs();
    if (this.isEmpty || nowMs - this.#movedMs < repeatMs) return;
    this.#movedMs = nowMs;
    for (const { message } of this.#waiting) this.#deliver(message);
  }

  clear(): void {
    this.#waiting = [];
    this.#bytes = 0;
  }
}

function waitingOf(message: Bulk): Waiting {
  if (message.type === "snapshotChunk") {
    const bytes = message.data.byteLength;
    return { message, bytes, end: message.offset + bytes };
  }
  const { entries, previousIndex } = message;
  const bytes = entries.reduce((sum, entry) => sum + entryBytes(entry), 0);
  return { message, bytes, end: previousIndex + entries.length };
}

/**
 * The append without the entries up to `committed`. Null if none is left. The Raft core ignores an append that begins
 * before its commit index as a whole.
 */
export function withoutCommitted(append: Append, committed: Index): Append | null {
  const known = committed - append.previousIndex;
  if (known <= 0) return append;
  if (known >= append.entries.length) return null;
  const { term: previousTerm } = must(append.entries[known - 1], "the entry is in the append");
  const entries = append.entries.slice(known);
  return { ...append, previousIndex: index(committed), previousTerm, entries };
}
