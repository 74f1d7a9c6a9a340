/**
 * Lets a follower apply the entries of a lone writer several at a time. After a sync, the caches of the processor are cold, so
 * the first entry of a turn costs much more than the next ones.
 *
 * Entries wait only in a turn that has received nothing but small appends, and only if no client of this replica waits.
 * Every other turn applies them. The leader announces the commit of its last append within a tick, which begins such a turn.
 */

import { entryBytes } from "../../raft/entry.ts";
import type { Received } from "./inbox.ts";

/** The appends of the waiting entries have at most this size, so that applying them does not delay the next append for long. */
const gatheredBytesMax = 2 << 10;

export class ApplyGathering {
  /** The bytes of the appends since entries were applied. Infinity if the next turn must apply. */
  #bytes = 0;

  /** Whether the committed entries may wait for a later turn. This turn has received `messages`. */
  mayWait(messages: readonly Received[]): boolean {
    for (const { message } of messages) {
      if (message.type !== "append" || message.entries.length === 0) return false;
      for (const entry of message.entries) this.#bytes += entryBytes(entry);
    }
    return messages.length > 0 && this.#bytes <= gatheredBytesMax;
  }

  applied(outcome: "more" | "done"): void {
    this.#bytes = outcome === "more" ? Infinity : 0;
  }
}
