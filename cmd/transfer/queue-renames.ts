/** `--rename-queue OLD=NEW`: moves the keys of a queue and of its failed jobs. Other keys below the old name stay. */

import { UsageError } from "../../node/process/exit.ts";
import { decodeJson } from "../../server/base/json.ts";
import { failedQueue, isOfQueue } from "../../server/state/commands/job-rows.ts";
import { jobStateIn } from "../../server/state/jobs/job-state.ts";
import { shownValue } from "../../server/store/failure.ts";
import { shellWord } from "../../server/store/format/shell-word.ts";
import { queueNameProblem } from "../../server/store/format/transaction-json.ts";
import { jobIn, queueOfGate } from "./jobs.ts";

const failedEnd = failedQueue("");

/** The queue whose failed jobs are in `queue`. For other queues, the name is unchanged. */
export const baseOfQueue = (queue: string): string =>
  queue.length > failedEnd.length && queue.endsWith(failedEnd)
    ? baseOfQueue(queue.slice(0, -failedEnd.length))
    : queue;

/** The flag that gives the queue a whole shard key. */
export const renameFlagFor = (queue: string): string =>
  `--rename-queue${queue.startsWith("-") ? "=" : " "}${shellWord(`${queue}={${queue.replaceAll(/[{}=]/g, "-")}}`)}`;

/** The queue in the key of a state, a value, a result, a pause or a limit. Null for all other keys. */
const queueOfKey = (key: string): string | null =>
  jobIn(key)?.queue ??
  queueOfGate(key) ??
  /^(.+)\/job\/[\w-]{1,64}(?:\.done|\.result)?$/s.exec(key)?.[1] ??
  null;

export class QueueRenames {
  /** The new name for each old name. */
  readonly names: Map<string, string> = new Map();
  readonly #used = new Set<string>();

  /** `texts` are the values of the flag. Throws a `UsageError`. */
  constructor(texts: readonly string[]) {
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

  queue(name: string): string {
    const to = this.names.get(name);
    if (to !== undefined) this.#used.add(name);
    if (to !== undefined || !name.endsWith(failedEnd)) return to ?? name;
    return failedQueue(this.queue(name.slice(0, -failedEnd.length)));
  }

  row<T extends { readonly key: string; readonly value: Uint8Array }>(row: T): T {
    const from = this.names.size === 0 ? null : queueOfKey(row.key);
    const to = from && this.queue(from);
    if (from === null || to === from) return row;
    const moved = (key: string): string =>
      isOfQueue(from, key) ? to + key.slice(from.length) : key;
    const key = moved(row.key);
    const keysIfFailed = jobIn(row.key) && jobStateIn(row.value).keysIfFailed?.map(moved);
    if (!keysIfFailed?.length) return { ...row, key };
    const state = { ...(decodeJson(row.value) as object), keysIfFailed };
    return { ...row, key, value: new TextEncoder().encode(JSON.stringify(state)) };
  }
}
