/** Collects the news of a queue for one search, from before a look until the end of the sleep after it. */

import type { JobClocks } from "../state/job-rows.ts";
import type { JobReplica } from "./job-surroundings.ts";
import { QueueListeners } from "../state/queue-news.ts";

export class QueueBell {
  /** The earliest jobs that were placed since `reset`, on each clock. */
  #logMs = Infinity;
  #wallMs = Infinity;
  /** A job has moved or ended since `reset`. */
  hasMoved = false;
  /** Is called after further news, while an entry is applied. */
  onNews: (() => void) | null = null;
  #stop: (() => void) | undefined = undefined;

  /** Forgets the news so far, and listens. */
  reset(replica: JobReplica, queue: string): void {
    [this.#logMs, this.#wallMs, this.hasMoved] = [Infinity, Infinity, false];
    this.#stop?.();
    this.#stop = replica.listeners
      ?.of(QueueListeners)
      .onNews(queue, ({ logMs, wallMs, hasMoved }) => {
        this.#logMs = Math.min(this.#logMs, logMs);
        this.#wallMs = Math.min(this.#wallMs, wallMs);
        this.hasMoved ||= hasMoved;
        this.onNews?.();
      });
  }

  /** The log time from which the earliest of these jobs is due. */
  dueMs({ logMs, wallMs }: JobClocks): number {
    return Math.min(this.#logMs, logMs + this.#wallMs - wallMs);
  }

  close(): void {
    this.#stop?.();
  }
}
