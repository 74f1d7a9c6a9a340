/** Keeps a marker on disk for as long as this node's files are damaged, so that a restart continues the repair. */

import type { Index } from "../../raft/entry.ts";
import type { ReplicaParts } from "./replica-options.ts";

export type DamageMarkerOptions = Pick<ReplicaParts, "disk" | "raft" | "repairs" | "warn">;

export class DamageMarker {
  readonly #options: DamageMarkerOptions;
  /** The disk had no room for the marker. `resume` allows the next attempt. */
  #isHeld = false;
  /** The end of the log when the log was first known to be complete. Set only while the state is rebuilt. */
  #wholeIndex: Index | null = null;

  constructor(options: DamageMarkerOptions) {
    this.#options = options;
  }

  /** Marks lost log entries when the core notices the loss, and removes the marker after the repair. */
  update(): void {
    const { repairs, raft, warn } = this.#options;
    const { log, state } = repairs.current;
    if (raft.recovery !== null) {
      if (log === null && !this.#isHeld) this.#markLoss();
      return;
    }
    if (log === null && state === null) return;
    if (state !== null && !this.#isCaughtUp()) return;
    repairs.clear();
    warn("the damaged files are repaired: this node has all data again");
  }

  /** Called when the disk may have room again. */
  resume(): void {
    const { raft, disk } = this.#options;
    this.#isHeld = false;
    if (raft.recovery === null) disk.foundRoom("note");
  }

  /**
   * If the disk has no room for the marker, only this process knows of the loss. It does not vote, but after a
   * restart the node would.
   */
  #markLoss(): void {
    const { repairs, disk } = this.#options;
    while (repairs.add("log", "it has lost entries that a leader was told of") === "full") {
      if (disk.foundFull("note")) continue;
      this.#isHeld = true;
      return;
    }
    disk.foundRoom("note");
  }

  /**
   * Whether the state includes every entry that the complete log had. The state is never ahead of the log, so
   * the damaged state had no more.
   */
  #isCaughtUp(): boolean {
    const { log } = this.#options.raft;
    this.#wholeIndex ??= log.lastIndex;
    return log.appliedIndex >= Math.min(this.#wholeIndex, log.lastIndex);
  }
}
