/**
 * Rejects an import that renames the queue of a parent or that of its children, but not both, while the cluster still has the
 * original children. The copied children would report to the original parent, or the copied parent would wait for ever.
 */

import { exitCodes, StartError } from "../../node/process/exit.ts";
import { jobStateIn } from "../../server/domains/jobs/state/job-state.ts";
import { renderKey } from "../../server/store/format/terminal-text.ts";
import { StoreRefused } from "./batches.ts";
import type { Exported } from "./entry.ts";
import { jobIn } from "./jobs.ts";
import type { QueueRenames } from "./queue-renames.ts";
import type { QueueContent, TargetQueues } from "./target-queues.ts";

export class PartedFamilies {
  readonly #target: TargetQueues;
  readonly #renames: QueueRenames;
  /** By the old name of the queue. Null if the token may not read that queue. */
  readonly #contents = new Map<string, QueueContent | null>();

  constructor(target: TargetQueues, renames: QueueRenames) {
    this.#target = target;
    this.#renames = renames;
  }

  /** The row has its new names. Throws a `StartError` or a `StoreRefused`. */
  async check({ key, value }: Exported): Promise<void> {
    const job = jobIn(key);
    const parent = job && jobStateIn(value).parent;
    if (!job || !parent) return;
    const [queue, parentQueue] = [
      this.#renames.oldNameOf(job.queue),
      this.#renames.oldNameOf(parent.queue),
    ];
    if ((queue === job.queue) === (parentQueue === parent.queue)) return;
    if ((await this.#contentOf(queue))?.parentQueues.get(job.id) !== parentQueue) return;
    throw new StartError(
      `jobs of the queue ${renderKey(parentQueue)} wait for children in ${renderKey(queue)}, and the cluster still has these children; rename both queues, or export both and delete them before the import`,
      exitCodes.refused,
    );
  }

  async #contentOf(queue: string): Promise<QueueContent | null> {
    let content = this.#contents.get(queue);
    if (content !== undefined) return content;
    content = await this.#target.contentOf(queue).catch((error: unknown) => {
      if (error instanceof StoreRefused && error.failure.code === "forbidden") return null;
      throw error;
    });
    this.#contents.set(queue, content);
    return content;
  }
}
