/** Keeps what the notices of the other nodes say: which methods and jobs block them. */

import type { Clock } from "../../server/ports.ts";
import { loggedBlockMs, noticeMs } from "../../server/protocol/block-notice.ts";
import type { BlockNotice, EndedRun } from "../../server/protocol/block-notice.ts";
import type { NodeId } from "../../server/raft/entry.ts";

/**
 * If the notices stop without an end, the node has died or is disconnected. Its block then counts for as long again as it has lasted, within
 * these limits. So a healthy job moves on soon, and an endless job does not block a second node while the first one restarts.
 */
const [silentMsMin, silentMsMax] = [4 * noticeMs, 600_000];
/** After a block, the node gets this time to rejoin the cluster and to store its result. */
const rejoinMs = 500;

export class BlockedNodes {
  /** Gets each run that another node has ended. */
  onEnded: (run: EndedRun) => void = () => {};
  /** Called when a node has connected, which may have missed notices. */
  onJoined: () => void = () => {};
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #warn: (text: string) => void;
  readonly #blocks = new Map<NodeId, { readonly notice: BlockNotice; untilMs: number }>();
  #lastNoticeMs = -Infinity;

  constructor(clock: Pick<Clock, "monotonicMs">, warn: (text: string) => void) {
    this.#clock = clock;
    this.#warn = warn;
  }

  /** The monotonic time of the last notice. */
  get lastNoticeMs(): number {
    return this.#lastNoticeMs;
  }

  receive(notice: BlockNotice): void {
    const { from, labels, blockedMs, ended } = notice;
    if (ended !== undefined) this.onEnded(ended);
    if (ended?.ageMs !== undefined) return;
    const nowMs = (this.#lastNoticeMs = this.#clock.monotonicMs());
    const before = this.#blocks.get(from);
    if (labels.length === 0) {
      if (before !== undefined) before.untilMs = Math.min(before.untilMs, nowMs + rejoinMs);
      return;
    }
    const untilMs = nowMs + Math.min(silentMsMax, Math.max(silentMsMin, blockedMs));
    this.#blocks.set(from, { notice, untilMs });
    if (blockedMs >= loggedBlockMs && (before?.notice.blockedMs ?? 0) < loggedBlockMs) {
      const cause = notice.cause === "known" ? "by" : "while it runs";
      this.#warn(`node ${from} is blocked ${cause} ${labels.join(", ")}`);
    }
  }

  /** The newest notice of each node that is blocked. */
  get notices(): BlockNotice[] {
    const notices: BlockNotice[] = [];
    for (const [id, { notice, untilMs }] of this.#blocks) {
      if (this.#clock.monotonicMs() < untilMs) notices.push(notice);
      else this.#blocks.delete(id);
    }
    return notices;
  }

  /** For `kv health`. They name no object and no queue, because a token for monitoring may not see keys. */
  get warnings(): string[] {
    const isRepeated = this.#clock.monotonicMs() < this.#lastNoticeMs + silentMsMin;
    return this.notices
      .filter(({ blockedMs }) => isRepeated && blockedMs >= loggedBlockMs)
      .map(
        ({ from }) =>
          `node ${from} is blocked by its program; the log of each node names the method or the job; if it does not return, kill that process and start it again`,
      );
  }
}
