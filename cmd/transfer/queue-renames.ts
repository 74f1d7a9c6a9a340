/**
 * `--rename-queue OLD=NEW`: moves the data of a queue and of its failed jobs, and redirects the outgoing jobs of objects. Other keys
 * below the old name stay. The names within the rows of jobs follow the new names, and `--prefix` too.
 */

import { placeOfRecordKey } from "../../client/objects/call-rows.ts";
import { UsageError } from "../../node/process/exit.ts";
import { decodeJson } from "../../server/base/json.ts";
import { failedQueue, isOfQueue } from "../../server/domains/jobs/state/job-rows.ts";
import { isJobState } from "../../server/domains/jobs/state/job-migration.ts";
import { withChildQueuesRenamed } from "../../server/domains/jobs/state/step-pages.ts";
import { withQueueRenamed } from "../../server/domains/streams/state/stream-owner.ts";
import { shownValue } from "../../server/store/failure.ts";
import { shellWord } from "../../server/store/format/shell-word.ts";
import { queueNameProblem } from "../../server/store/format/transaction-json.ts";
import { listed } from "./entry.ts";
import { isObject, type RecordFields } from "./record-fields.ts";
import { jobIn, queueOfPage } from "./jobs.ts";
import { queueInName, QueueRows, type JudgedRow } from "./queue-rows.ts";

const failedEnd = failedQueue("");

/** The queue whose failed jobs are in `queue`. For other queues, the name is unchanged. */
export const baseOfQueue = (queue: string): string =>
  queue.length > failedEnd.length && queue.endsWith(failedEnd)
    ? baseOfQueue(queue.slice(0, -failedEnd.length))
    : queue;

const jsonBytes = (json: object): Uint8Array => new TextEncoder().encode(JSON.stringify(json));

/** A job that has ended may have left its last state. */
const isState = ({ key, value }: JudgedRow): boolean =>
  (jobIn(key) !== null || /\.(?:done|parent)$/.test(key)) && isJobState(value);

/** `from` begins with the prefix. */
interface QueueMove {
  readonly from: string;
  readonly to: string;
  readonly prefix: string;
}

/** The state or the options of a job, with `keysIfFailed` below the new name. Null if no such keys move. */
function withFailureKeysMoved(job: unknown, { from, to, prefix }: QueueMove): RecordFields | null {
  if (from === to && prefix === "") return null;
  if (!isObject(job) || !Array.isArray(job["keysIfFailed"])) return null;
  const keysIfFailed = job["keysIfFailed"].map((key: unknown) =>
    typeof key === "string" && isOfQueue(from, prefix + key)
      ? to + (prefix + key).slice(from.length)
      : key,
  );
  return { ...job, keysIfFailed };
}

export class QueueRenames {
  /** The new name for each old name. */
  readonly names: Map<string, string> = new Map();
  /** The new names that the input has as queues too. Jobs with equal ids collide there. */
  readonly merged: Set<string> = new Set();
  readonly #used = new Set<string>();
  readonly #prefix: string;
  readonly #rows = new QueueRows();

  /** `texts` are the values of the flag. The keys already begin with `prefix`, but the names in their values lack it. Throws a `UsageError`. */
  constructor(texts: readonly string[], prefix = "") {
    this.#prefix = prefix;
    for (const text of texts) {
      const [, from = "", to = ""] = /^(.*)=([^=]*)$/s.exec(text) ?? [];
      const flag = `--rename-queue ${shownValue(text)}`;
      if ((queueNameProblem(from) ?? queueNameProblem(to)) !== null)
        throw new UsageError(
          `${flag} needs two names of queues; use OLD=NEW, such as 'mail={mail}'`,
        );
      if (this.names.has(from) || [...this.names.values()].includes(to))
        throw new UsageError(`${flag} repeats a name; give each queue one new name of its own`);
      this.names.set(from, to);
    }
  }

  /** The old names that no key has had so far. */
  get unused(): string[] {
    return [...this.names.keys()].filter((name) => !this.#used.has(name));
  }

  /** `queue` is a name after the renames. */
  oldNameOf(queue: string): string {
    return [...this.names].find(([, to]) => to === queue)?.[0] ?? queue;
  }

  /** The flag that gives a queue a whole shard key. `queue` is its name after the renames. */
  flagFor(queue: string): string {
    const old = this.oldNameOf(queue);
    const text = shellWord(`${old}={${queue.replaceAll(/[{}=]/g, "-")}}`);
    return `--rename-queue${old.startsWith("-") ? "=" : " "}${text}`;
  }

  notes(): string[] {
    const [unused, merged] = [this.unused, this.merged].map(listed);
    return [
      ...(unused ? [`--rename-queue found no keys of these queues: ${unused}`] : []),
      ...(merged
        ? [
            `--rename-queue merges queues, because the input also has ${merged}; of two jobs with one id, only one remains`,
          ]
        : []),
    ];
  }

  queue(name: string): string {
    const to = this.names.get(name);
    if (to !== undefined) this.#used.add(name);
    else if ([...this.names.values()].includes(name)) this.merged.add(name);
    if (to !== undefined || !name.endsWith(failedEnd)) return to ?? name;
    return failedQueue(this.queue(name.slice(0, -failedEnd.length)));
  }

  /** Call it once for each key of the input, in its order (`queue-rows.ts`). */
  row<T extends JudgedRow>(row: T): T {
    if (this.names.size === 0 && this.#prefix === "") return row;
    if (placeOfRecordKey(row.key)?.type === "outgoing") {
      const call = this.#redirected(decodeJson(row.value));
      return call === null ? row : { ...row, value: jsonBytes(call) };
    }
    return this.#moved(row, this.#rows.queueOf(row));
  }

  /** For a row that is known to be the data of a queue. */
  data<T extends JudgedRow>(row: T): T {
    return this.names.size === 0 && this.#prefix === "" ? row : this.#moved(row, queueInName(row));
  }

  #moved<T extends JudgedRow>(row: T, from: string | null): T {
    if (from === null) return row;
    const to = this.queue(from);
    const value = this.#valueOf(row, { from, to, prefix: this.#prefix });
    return { ...row, key: to + row.key.slice(from.length), value };
  }

  /** It is the value of the row itself if it names nothing that moves. */
  #valueOf(row: JudgedRow, move: QueueMove): Uint8Array {
    if (queueOfPage(row) !== null)
      return withChildQueuesRenamed(row.value, (queue) => this.queue(this.#prefix + queue));
    if (!isState(row)) return row.value;
    const json = decodeJson(row.value);
    const moved = withFailureKeysMoved(json, move);
    const parented = this.#withParentMoved(moved ?? json) ?? moved;
    const state = this.#withOutputsMoved(parented ?? json) ?? parented;
    return state === null ? row.value : jsonBytes(state);
  }

  /** The owner of a stream, which may name the queue of a job. */
  owner(owner: string): string {
    return withQueueRenamed(owner, (queue) => this.queue(this.#prefix + queue));
  }

  /** Null unless this is the state of a job whose outputs get the prefix. */
  #withOutputsMoved(state: unknown): RecordFields | null {
    if (this.#prefix === "" || !isObject(state) || !Array.isArray(state["outputs"])) return null;
    return { ...state, outputs: state["outputs"].map((name: string) => this.#prefix + name) };
  }

  /** Null unless this is the state of a child whose parent's queue gets another name. */
  #withParentMoved(state: unknown): RecordFields | null {
    if (!isObject(state)) return null;
    const field = "formerParent" in state ? "formerParent" : "parent";
    const parent = state[field];
    if (!isObject(parent)) return null;
    const { queue: from } = parent;
    const queue = typeof from === "string" ? this.queue(this.#prefix + from) : from;
    return queue === from ? null : { ...state, [field]: { ...parent, queue } };
  }

  /** Null unless the record of an outgoing call has a job for a renamed queue. */
  #redirected(call: unknown): RecordFields | null {
    if (!isObject(call) || !isObject(call["to"])) return null;
    const { queue: from, options } = call["to"];
    if (typeof from !== "string" || queueNameProblem(from) !== null) return null;
    const queue = this.queue(from);
    if (queue === from) return null;
    const moved = withFailureKeysMoved(options, { from, to: queue, prefix: "" }) ?? options;
    return { ...call, to: { ...call["to"], queue, options: moved } };
  }
}
