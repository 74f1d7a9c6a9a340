/** What the program around a node can hear of it. `hooks.ts` calls the functions. */

/** A log entry. */
export interface ObservedEntry {
  readonly revision: number;
  readonly term: number;
  /** Such as `put`. Null if the entry is not the write of a client. */
  readonly operation: string | null;
  /** The first keys that the operation names. */
  readonly keys: readonly string[];
}

/** All functions are optional. A node calls them in its own turn, so they should return quickly. */
export interface NodeObserver {
  /** This node leads, and has put the entry into the log. */
  proposed?(entry: ObservedEntry): void;
  /** This node leads, and has sent the entry to a follower. */
  sent?(entry: ObservedEntry, to: number): void;
  /** The entry is in the log of this node. Called together with `synced`, after the sync. */
  written?(entry: ObservedEntry): void;
  /** The entry is on the disk of this node. */
  synced?(entry: ObservedEntry): void;
  /** This node has told the leader that its log is on disk up to this revision. */
  acknowledged?(revision: number, to: number): void;
  /** This node knows that a majority has the entry. */
  committed?(entry: ObservedEntry): void;
  /** The data of this node includes the entry. */
  applied?(entry: ObservedEntry): void;
  /** A client of this node has the answer to its write, after this many milliseconds. */
  answered?(revision: number, ms: number): void;
  /** Another node leads. Null: this node knows no leader. */
  leader?(id: number | null): void;
  /** The cluster has added, changed or removed a member. */
  member?(id: number, role: "voter" | "learner" | "removed"): void;
  /** The data of this node was replaced by a snapshot with this revision. */
  snapshot?(revision: number): void;
  /** The log of this node no longer has the entries up to this revision. Called with the next applied entry. */
  compacted?(revision: number): void;
  connected?(id: number): void;
  disconnected?(id: number): void;
  /** This node has found damaged files, and repairs them. */
  damaged?(detail: string): void;
}
