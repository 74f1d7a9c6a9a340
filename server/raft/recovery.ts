/**
 * Recovery of a node that has lost entries.
 *
 * Raft assumes that a log on disk does not change. If a record is damaged, the entries after it cannot be
 * trusted and are dropped. The node may have acknowledged some of them, and they may be committed because
 * of that. If it now voted for a candidate that lacks such an entry, the whole cluster could lose it
 * (Alagappan et al., "Protocol-Aware Recovery for Consensus-Based Storage", FAST '18, §2.3). So the node is
 * *recovering*:
 *
 * 1. It does not vote, grant pre-votes or campaign, not even on `timeoutNow`. Its term still increases.
 * 2. It accepts appends, and acknowledges what is on its disk. A heartbeat commits only entries that it knows to
 *    be the leader's: an older copy of the log may have entries that were replaced since.
 * 3. It asks the leader of its term for a *recovery point*: the last index in the leader's log when the
 *    question arrives.
 * 4. The recovery ends when, in the same term, the node's log is on disk and equal to the leader's log up
 *    to that point. Only then is the note of the damage deleted from the disk.
 *
 * **Why this is safe.** Let N be the damaged node. Its term and vote are intact. Let L, the leader of term
 * u, answer with the recovery point. Before the damage, N acknowledged entries to leaders of terms t ≤ u.
 *
 * - t = u: the entry is in L's log, which only grows while L leads. So it is at or below a point that L
 *   names later. The answer must belong to a question from after the damage, which the `requestId` ensures.
 *   A late heartbeat of L, from before the acknowledgement, could name a smaller index.
 * - t < u: if the entry is committed, or will be, it was in L's log when L was elected (leader
 *   completeness, Raft §5.4.3). The proof requires that each voter of term u had, when it voted, all
 *   entries that it had acknowledged in term t. N meets this: it did not vote after the damage, and before
 *   the damage it had all entries.
 *
 * So after the recovery N is in a state that an undamaged follower of L could have, and the proof of Raft
 * holds for the terms after u by induction. L does not need to lead any more. It only matters that L was
 * elected in term u, so no read round is needed.
 *
 * **Late messages.** An acknowledgement from before the damage may reach its leader late. The leader then
 * counts a copy that is gone, and may commit an entry with one copy too few. But the entry has the leader's
 * own term. Either N has received it again, or N has not voted, and no candidate can win without another
 * node that has the entry. N's questions contain its `knownIndex`, which corrects the leader. N repeats
 * them, because another late acknowledgement may bring the error back.
 *
 * **Cost.** Recovering nodes do not count in elections. If a majority of the nodes is recovering, no leader
 * can be elected, even if together they have all entries. They wait for the other nodes.
 */

import { index, type Index, type NodeId, type Term } from "./entry.ts";
import type { LeaderRole } from "./role.ts";
import type { RecoveryPoint, RecoveryPointResponse } from "./message.ts";
import type { Raft } from "./raft.ts";

/** An index in the log of the leader of `term`. */
interface LeaderIndex {
  readonly term: Term;
  readonly index: Index;
}

export class Recovery {
  /** New for each start of this node, so that it ignores answers to questions from before the start. */
  readonly #requestId: number;
  /** Ticks since the last question to the leader. */
  #askElapsed = 0;
  /** The recovery point. */
  #point: LeaderIndex | null = null;
  /** This node's log is known to be equal to the leader's log up to here. */
  #agreed: LeaderIndex | null = null;

  constructor(requestId: number) {
    this.#requestId = requestId;
  }

  /** Asks the leader regularly, because messages may be lost and the leader may change. */
  tick(raft: Raft): void {
    const { leaderId } = raft;
    this.#askElapsed++;
    if (leaderId === null || this.#askElapsed < raft.options.heartbeatTicks) return;
    this.#askElapsed = 0;
    raft.send(leaderId, {
      type: "recoveryPoint",
      term: raft.term,
      requestId: this.#requestId,
      lastIndex: this.knownIndex(raft),
    });
  }

  /**
   * The leader of the current term has answered. Its first answer is used, because it is the smallest
   * index.
   */
  answered(raft: Raft, { requestId, lastIndex }: RecoveryPointResponse): void {
    if (requestId !== this.#requestId || this.#point?.term === raft.term) return;
    this.#point = { term: raft.term, index: lastIndex };
  }

  /** This node's log, even if not yet on disk, is equal to the leader's log up to `through`. */
  agreed(raft: Raft, through: Index): void {
    if (this.#agreed?.term === raft.term && this.#agreed.index >= through) return;
    this.#agreed = { term: raft.term, index: through };
  }

  /** Up to here, this node knows that its log is equal to the leader's, whatever it has acknowledged before. */
  knownIndex(raft: Raft): Index {
    // Only the leader makes entries of its term, and the entries before one are the leader's too (Raft §5.3).
    return raft.log.lastTerm === raft.term ? raft.log.lastIndex : this.#agreedIndex(raft);
  }

  /** Whether the log is on disk, and equal to the leader's log, up to the recovery point. */
  isComplete(raft: Raft): boolean {
    const { term, log } = raft;
    const point = this.#point;
    if (point?.term !== term || log.pendingSnapshot !== null) return false;
    return this.#agreedIndex(raft) >= point.index && log.stableIndex >= point.index;
  }

  #agreedIndex({ term, log }: Raft): Index {
    const agreed = this.#agreed?.term === term ? this.#agreed.index : 0;
    // The leader's log has all committed entries.
    return index(Math.max(agreed, log.commitIndex));
  }
}

/** Leader only: answers a recovering follower with the recovery point. */
export function handleRecoveryPoint(
  raft: Raft,
  leader: LeaderRole,
  { from, message }: { from: NodeId; message: RecoveryPoint },
): void {
  const progress = leader.progress.get(from);
  if (!progress) return;
  progress.recentlyActive = true;
  progress.lostEntriesAfter(message.lastIndex);
  const { requestId } = message;
  const { lastIndex } = raft.log;
  raft.send(from, { type: "recoveryPointResponse", term: raft.term, requestId, lastIndex });
}
