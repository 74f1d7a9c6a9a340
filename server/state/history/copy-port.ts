/**
 * Copies of the history between the replicas of a group. The unit is a *generation*: the changes of successive revisions,
 * with all rows that they replaced. It consists of *segments*, whose bytes only the storage understands.
 *
 * `server/replica/history/` sends the copies, and `storage/history/history-copies.ts` implements this interface.
 */

import type { Index } from "../../raft/entry.ts";

export interface OfferedSegment {
  /** The segment has the changes after this revision. */
  readonly after: Index;
  readonly bytes: number;
  /** Its changes were first applied at this time of the system clock, or earlier. */
  readonly wallMs: number;
}

export interface GenerationOffer {
  /** The changes up to this revision were compacted, or are not in the generation. */
  readonly floor: Index;
  /** The oldest first. The last one may also have later changes than the receiver wants. */
  readonly segments: readonly OfferedSegment[];
}

/** A byte of an offered generation. `segment` is a position in its list. */
export interface CopyPlace {
  readonly segment: number;
  readonly offset: number;
}

export interface OutgoingGeneration {
  readonly offer: GenerationOffer;
  /** Returns at least one byte. Null if the segment was deleted, or cannot be read. */
  read(place: CopyPlace, bytesMax: number): Uint8Array | null;
}

export interface IncomingGeneration {
  /** The place of the bytes that `add` needs. */
  readonly next: CopyPlace;
  /**
   * - `done`: the generation is a part of the history, whose floor is lower now.
   * - `failed`: the bytes are damaged or cannot be stored, or the history no longer wants them. Nothing is kept.
   */
  add(bytes: Uint8Array): "more" | "done" | "failed";
  drop(): void;
}

/** No method throws an error of the disk. */
export interface HistoryCopies {
  /** Grows when the history loses changes that it would have kept: by a snapshot, or by damage. */
  readonly lossCount: number;
  /** The floor, if the history would take earlier changes. Otherwise null. */
  readonly wantedThrough: Index | null;
  /** An operator has discarded the changes up to this revision on this replica, so they do not come back. */
  readonly compactedThrough: number;
  /** The generation that has revision `through`. Null if there is none. `later`: that revision is not written yet. */
  offer(through: Index): OutgoingGeneration | "later" | null;
  /** Begins a copy that ends at `wantedThrough`. Null if the offer does not fit that revision, or the limits. */
  accept(offer: GenerationOffer): IncomingGeneration | null;
}
