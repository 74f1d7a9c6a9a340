/**
 * Notices that the cluster has lost a committed entry.
 *
 * That takes a disk that loses synced data without a trace. Its node then votes for a leader that lacks the entry.
 * A node that still has the entry may be the only one. If it followed that leader, it would delete the last copy of
 * an acknowledged write. So it stops, and its files stay as they are.
 *
 * Raft forgets the commit index in a crash. So the node also saves it, at most once in a tick.
 */

import type { CommitStore } from "../../ports.ts";
import { index, type Index } from "../../raft/entry.ts";
import type { LogReader, LogView } from "../../raft/log-view.ts";
import type { Raft } from "../../raft/raft.ts";
import { knownCommitIndex } from "../../raft/step.ts";
import type { ReplicaOptions } from "./replica-options.ts";

/** The commit index from before this start. 0 if it is unknown, or the log no longer has that entry. */
export function savedCommitIndex(store: CommitStore | undefined, log: LogReader): Index {
  const saved = store?.read() ?? null;
  return saved !== null && log.term(saved.index) === saved.term ? saved.index : index(0);
}

export class CommitSaver {
  readonly #options: Pick<ReplicaOptions, "clock" | "commits" | "limits">;
  readonly #log: LogView;
  #savedIndex: Index;
  #savedMs = -Infinity;

  constructor(options: ReplicaOptions, raft: Raft) {
    this.#options = options;
    this.#log = raft.log;
    this.#savedIndex = knownCommitIndex(raft);
  }

  /** Call this in each turn of the node. */
  update(): void {
    const { clock, commits, limits } = this.#options;
    // The saved index counts only if the log has its entry after a restart.
    const commitIndex = index(Math.min(this.#log.commitIndex, this.#log.stableIndex));
    if (commits === undefined || commitIndex <= this.#savedIndex) return;
    const nowMs = clock.monotonicMs();
    const term = this.#log.term(commitIndex);
    if (term === null || nowMs - this.#savedMs < limits.tickMs) return;
    commits.save({ index: commitIndex, term });
    this.#savedIndex = commitIndex;
    this.#savedMs = nowMs;
  }
}
