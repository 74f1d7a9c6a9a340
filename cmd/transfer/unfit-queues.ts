/**
 * Finds the queues that a keyspace with shards cannot have, because their names have no whole shard key. The queue of the
 * failed jobs has one more segment, so its name may fit. It counts too, because no call could reach its jobs.
 */

import type { ShardLayout } from "../../client/wire/shard-key.ts";
import {
  jobResultKey,
  jobValueKey,
  scheduleLane,
} from "../../server/domains/jobs/state/job-rows.ts";
import { counted } from "../../server/store/format/counted.ts";
import { renderLine } from "../../server/store/format/terminal-text.ts";
import { listed, listedMax, type Exported } from "./entry.ts";
import { fitsLayout, hasJobState, jobIn, partedJobText, queueOfGate, queueOfPage } from "./jobs.ts";
import { baseOfQueue, type QueueRenames } from "./queue-renames.ts";
import { isPartRow } from "./queue-rows.ts";

export class UnfitQueues {
  readonly #layout: ShardLayout | null;
  readonly #renames: QueueRenames;
  readonly #queues = new Map<string, { jobs: number; schedules: number }>();
  #partedJob: string | null = null;

  constructor(layout: ShardLayout | null, renames: QueueRenames) {
    this.#layout = layout;
    this.#renames = renames;
  }

  add(entry: Exported): void {
    const part = this.#layout && partOfQueue(entry);
    if (part === null) return;
    this.#partedJob ??= partedJobText(entry, this.#layout);
    if (fitsLayout(baseOfQueue(part.queue), this.#layout)) return;
    const counts = this.#queues.get(part.queue) ?? { jobs: 0, schedules: 0 };
    if (part.valueKey !== null)
      counts[jobIn(entry.key)?.lane === scheduleLane ? "schedules" : "jobs"]++;
    this.#queues.set(part.queue, counts);
  }

  /** Names the queues so far, and says how to import them. Null if all queues fit. */
  get problem(): string | null {
    const counts = this.#queues;
    if (counts.size === 0) return this.#partedJob;
    const queues = listed(
      Array.from(counts, ([queue, { jobs, schedules }]) => {
        const rest = schedules === 0 ? "" : `, ${counted(schedules, "schedule", "schedules")}`;
        return `${queue} (${counted(jobs, "job", "jobs")}${rest})`;
      }),
    );
    const bases = [...new Set(Array.from(counts.keys(), baseOfQueue))];
    const flags = renderLine(
      bases
        .slice(0, listedMax)
        .map((queue) => this.#renames.flagFor(queue))
        .join(" "),
    );
    const segments = counted(this.#layout?.depth ?? 0, "segment", "segments");
    const reason = `in a keyspace with shards, the name of a queue needs ${segments} or a part in braces`;
    return `no call could reach these queues: ${queues}; ${reason}; import with ${flags}, or use a keyspace without shards`;
  }
}

/** `valueKey` is the other key of a job, and null for a pause, a rate limit or steps. Null if the entry may be a plain key. */
export function partOfQueue(entry: Exported): { queue: string; valueKey: string | null } | null {
  const owner = queueOfGate(entry.key) ?? queueOfPage(entry);
  if (owner !== null && isPartRow(entry)) return { queue: owner, valueKey: null };
  const job = jobIn(entry.key);
  if (job !== null && hasJobState(entry))
    return { queue: job.queue, valueKey: jobValueKey(job.queue, job.id) };
  const [, queue, id = ""] = /^(.+)\/job\/([\w-]{1,64})\.done$/s.exec(entry.key) ?? [];
  return queue !== undefined && isPartRow(entry)
    ? { queue, valueKey: jobResultKey(queue, id) }
    : null;
}
