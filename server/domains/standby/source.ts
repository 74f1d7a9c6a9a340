/** The port through which a standby reaches its source. In production it is HTTP (`node/standby/http-source.ts`). */

import type { Index, Term } from "../../raft/entry.ts";
import type { CopyPart } from "./copy-feed.ts";
import type { Fed } from "./feed.ts";

/** Messages of the source, one at a time. */
export interface SourceStream {
  /** Calls `done` once with the next message, never before this call returns. */
  next(done: (fed: Fed) => void): void;
  close(): void;
}

/**
 * - `compacted`: the log of the source no longer has the next entry, so the standby needs a copy.
 * - `refused`: the source does not offer this shard to this standby, which is unlikely to change soon.
 * - `failed`: another node of the source may succeed, or this one later.
 */
export type OpenedStream =
  | { readonly ok: true; readonly stream: SourceStream }
  | {
      readonly ok: false;
      readonly reason: "compacted" | "refused" | "failed";
      readonly detail: string;
      /** The log of the source has another entry at the position. Default: false. */
      readonly isDiverged?: boolean;
    };

export interface WantedCopy {
  /** The part of a copy that has arrived. The source continues after it if it still has that copy. */
  readonly part: CopyPart | null;
  /** Whether the leader of the source may make the copy. It has more to do than the other nodes. */
  readonly mayLead: boolean;
}

export interface Source {
  /** Opens the stream of entries after a position. `done` is called once, never before this call returns. */
  entries(
    address: string,
    after: { readonly index: Index; readonly term: Term },
    done: (opened: OpenedStream) => void,
  ): void;
  /** Opens the stream of a copy. `done` is called once, never before this call returns. */
  copy(address: string, wanted: WantedCopy, done: (opened: OpenedStream) => void): void;
  /** The newest entry that the source had committed when this was called. Null if it does not answer. */
  newest(address: string, done: (newest: Index | null) => void): void;
}
