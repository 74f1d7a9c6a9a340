/** What a standby knows about the copy of the whole state that it needs, over several connections. */

import type { Clock } from "../../ports.ts";
import type { CopyPart } from "./copy-feed.ts";
import type { WantedCopy } from "./source.ts";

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
