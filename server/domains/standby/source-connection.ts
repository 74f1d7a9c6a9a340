/** The state of the connection of a standby to its source, and of a copy that takes several connections. */

import type { SnapshotOffer } from "../../protocol/peer-message.ts";
import type { SourceStream, WantedCopy } from "./source.ts";
import type { Clock } from "../../ports.ts";
import type { CopyPart } from "./copy-feed.ts";

export interface SourceConnection {
  readonly kind: "entries" | "copy";
  readonly address: string;
  /** Null while it is being opened. */
  stream: SourceStream | null;
  isReading: boolean;
  /** The next message is read later, because of the limit for the bytes in a second. */
  isPaced: boolean;
  /** Time from which the silence of the source is counted. */
  waitsSinceMs: number;
  /** The offer of the copy; null before it has arrived. */
  offer: SnapshotOffer | null;
  /** The node has said from where it needs the copy. */
  isTaken: boolean;
  /** Position in the file of the copy up to which it has arrived. */
  offset: number;
  /** Successive messages without entries that came while the source was known to have more. */
  stalePositions: number;
}

/** The source sends something in each second. */
const silenceMs = 10_000;
/** A node of the source that has lost the others continues to send, but gets no new entries. */
const unansweredMsMax = 30_000;
/** Through a relay, a replica that has lost the others may send the stream while another one answers the questions. */
const stalePositionsMax = 10;

/** Returns why this connection is of no use any longer. Otherwise null. */
export function connectionFailure(
  { address, isReading, kind, stalePositions, waitsSinceMs }: SourceConnection,
  { nowMs, unansweredMs }: { readonly nowMs: number; readonly unansweredMs: number },
): string | null {
  if (isReading && nowMs - waitsSinceMs >= silenceMs)
    return `${address} has sent nothing for ${silenceMs / 1000} s`;
  if (kind === "entries" && unansweredMs >= unansweredMsMax)
    return `${address} has not known the newest entry of its cluster for ${unansweredMsMax / 1000} s`;
  return stalePositions >= stalePositionsMax
    ? `${address} sends no entries, although there are more`
    : null;
}

/** Whether the node has to answer before more of a copy is read, or everything has arrived. */
export const isWaiting = ({ offer, isTaken, offset }: SourceConnection): boolean =>
  offer !== null && (!isTaken || offset === offer.bytes);

/** The progress of a standby's copy of the whole state. It lasts over several connections. */
export class CopyNeed {
  readonly #clock: Pick<Clock, "monotonicMs">;
  /** The log of the source does not reach back to the last entry of this node. */
  isOpen = false;
  /** The part of a copy that the node has received. */
  part: CopyPart | null = null;
  #startMs = 0;
  /** Attempts since the last copy that was complete. */
  #tries = 0;
  #count = 0;

  constructor(clock: Pick<Clock, "monotonicMs">) {
    this.#clock = clock;
  }

  /** Copies that were complete. */
  get count(): number {
    return this.#count;
  }

  /** Begins an attempt. The leader of the source makes the copy only if no other node does. */
  try(addresses: number): WantedCopy {
    if (this.part === null) this.#startMs = this.#clock.monotonicMs();
    this.#tries++;
    return { part: this.part, mayLead: addresses === 1 || this.#tries > addresses };
  }

  /** The node has installed the copy. Returns the seconds since its beginning. */
  fulfilled(): number {
    this.#count++;
    this.#tries = 0;
    this.part = null;
    this.isOpen = false;
    return Math.ceil((this.#clock.monotonicMs() - this.#startMs) / 1000);
  }
}

/** Why the node could not use a copy. */
export const failedCopies = {
  refused: "the transfer of the copy was interrupted",
  damaged: "the copy that arrived is damaged",
  noRoom: "the disk of this node has no space for a copy; free space on it",
  waiting: "this node receives another copy first",
} as const;
