/**
 * Leaves out the jobs of queues that a keyspace with shards cannot have, because their names have no whole shard key. A job has
 * two keys, and neither is stored. An export has the key with the due time first, but other input may have the value first.
 * Schedules and remembered jobs with their results are such pairs too. The pause, the rate limit and the steps of the queue are left out as well.
 *
 * The queue of the failed jobs has one more segment, so it may fit. Its jobs are stored then, and a note names them.
 */

import type { ShardLayout } from "../../client/wire/shard-key.ts";
import { jobResultKey, jobValueKey, scheduleLane } from "../../server/state/commands/job-rows.ts";
import { counted } from "../../server/store/format/counted.ts";
import { renderLine } from "../../server/store/format/terminal-text.ts";
import type { Batches } from "./batches.ts";
import { listed, listedMax, type Exported } from "./entry.ts";
import { fitsLayout, jobIn, queueOfGate, queueOfPage } from "./jobs.ts";
import type { PendingCallWriter } from "./pending-calls.ts";
import { baseOfQueue, type QueueRenames } from "./queue-renames.ts";

/** Maximum bytes of the keys that are held back. Further keys are stored, because memory must not grow with the file. */
const heldBytesMax = 32 << 20;

type QueueCounts = Map<string, { jobs: number; schedules: number }>;

export class UnfitQueueFilter implements Batches {
  readonly #writer: PendingCallWriter;
  readonly #layout: ShardLayout | null;
  readonly #isDry: boolean;
  readonly #renames: QueueRenames;
  /** The queues of failed jobs that fit, although the queues in which the jobs have failed do not. */
  readonly #stranded: QueueCounts = new Map();
  /** The jobs that were left out. */
  readonly #queues: QueueCounts = new Map();
  /** The keys of the values and results of these jobs. */
  readonly #valueKeys = new Set<string>();
  /** Keys that look like the value of such a job. They are plain keys unless the input has that job too. */
  readonly #held: { readonly entry: Exported; readonly line: number | null }[] = [];
  #heldBytes = 0;
  /** The first line that was left out or held back. An import that began after it could store half of a job. */
  #firstLine: number | null = null;

  /** A dry run only counts, so that its output does not depend on the cluster. */
  constructor(
    writer: PendingCallWriter,
    layout: ShardLayout | null,
    { isDry, renames }: { readonly isDry: boolean; readonly renames: QueueRenames },
  ) {
    this.#renames = renames;
    this.#isDry = isDry;
    this.#writer = writer;
    this.#layout = layout;
  }

  get count(): number {
    return this.#writer.count;
  }

  get hasOnlyCallsLeft(): boolean {
    return this.#writer.hasOnlyCallsLeft;
  }

  get line(): number | null {
    const { line } = this.#writer;
    return this.#firstLine === null ? line : Math.min(this.#firstLine, line ?? Infinity);
  }

  /** The line with which an import continues if all other keys before `line` are stored. Null for a document. */
  firstLineFor(line: number): number | null {
    return this.#writer.firstLineFor(Math.min(line, this.#firstLine ?? line));
  }

  async add(entry: Exported, line: number | null): Promise<void> {
    if (this.#layout === null) return this.#writer.add(entry, line);
    if (this.#valueKeys.has(entry.key)) return;
    const part = partOfQueue(entry);
    const isUnfit = part !== null && !fitsLayout(part.queue, this.#layout);
    if (part !== null && (isUnfit || !fitsLayout(baseOfQueue(part.queue), this.#layout))) {
      const queues = isUnfit ? this.#queues : this.#stranded;
      const counts = queues.get(part.queue) ?? { jobs: 0, schedules: 0 };
      if (part.valueKey !== null)
        counts[jobIn(entry.key)?.lane === scheduleLane ? "schedules" : "jobs"]++;
      queues.set(part.queue, counts);
    }
    if (this.#isDry) return this.#writer.add(entry, line);
    if (isUnfit) {
      if (part.valueKey !== null) this.#valueKeys.add(part.valueKey);
    } else if (this.#mayBeValue(entry.key) && this.#heldBytes < heldBytesMax) {
      this.#heldBytes += entry.key.length + entry.value.length;
      // The value is a view of a larger buffer, which must not stay in memory.
      this.#held.push({ entry: { ...entry, value: Uint8Array.from(entry.value) }, line });
    } else return this.#writer.add(entry, line);
    this.#firstLine ??= line;
  }

  #mayBeValue(key: string): boolean {
    const [, queue] = /^(.+)\/job\/[\w-]{1,64}(?:\.result)?$/s.exec(key) ?? [];
    return queue !== undefined && !fitsLayout(queue, this.#layout);
  }

  flush(): Promise<void> {
    return this.#writer.flush();
  }

  /** Stores the rest. Call it at the end of the input. */
  async finish(): Promise<void> {
    for (const { entry, line } of this.#held) {
      if (!this.#valueKeys.has(entry.key)) await this.#writer.add(entry, line);
    }
    await this.#writer.finish();
  }

  /** Says which jobs were left out, and how to import them. Null if there are none. */
  get problem(): string | null {
    if (this.#isDry || this.#queues.size === 0) return null;
    return `these queues were not imported: ${this.#explained(this.#queues)}`;
  }

  notes(): string[] {
    const notes: string[] = [];
    if (this.#stranded.size > 0)
      notes.push(
        `warning: these failed jobs cannot be retried: ${this.#explained(this.#stranded)}`,
      );
    if (this.#isDry && this.#queues.size > 0)
      notes.push(`warning: an import would skip these queues: ${this.#explained(this.#queues)}`);
    return notes;
  }

  #explained(counts: QueueCounts): string {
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
    return `${queues}; ${reason}; import with ${flags}, or use a keyspace without shards`;
  }
}

/** `valueKey` is the other key of a job, and null for a pause, a rate limit or steps. Null if the entry may be a plain key. */
export function partOfQueue(entry: Exported): { queue: string; valueKey: string | null } | null {
  const owner = queueOfGate(entry.key) ?? queueOfPage(entry);
  if (owner !== null) return { queue: owner, valueKey: null };
  const job = jobIn(entry.key);
  if (job !== null && hasJobState(entry))
    return { queue: job.queue, valueKey: jobValueKey(job.queue, job.id) };
  const [, queue, id = ""] = /^(.+)\/job\/([\w-]{1,64})\.done$/s.exec(entry.key) ?? [];
  return queue !== undefined && hasJobState(entry)
    ? { queue, valueKey: jobResultKey(queue, id) }
    : null;
}

/** A plain key may look like that of a job. Exports of older versions have no `dueInMs`. */
const hasJobState = ({ dueInMs, value }: Exported): boolean =>
  dueInMs !== undefined || /^\{.*"attempt":\s*\d/s.test(new TextDecoder().decode(value));
