/**
 * Finds queues. A listing with `jobs` shows a queue as the keys of its jobs, and its name may have any number of slashes.
 *
 * The search lists keys with the delimiter `/due/0`, because the time in a token begins with 0. So all plain jobs of a queue are one
 * entry. Jobs with a priority or a date, schedules, the pause and the limits are single keys that begin with `QUEUE/due/_`. The
 * search jumps over the rest of those keys, over the values of jobs and over the pending calls of objects. It also jumps over a
 * folder that fills a whole page without a queue, and reports that.
 */

import {
  duePrefix,
  failedQueue,
  jobOfKey,
  jobValueKey,
} from "../server/domains/jobs/state/job-rows.ts";
import { callsPrefix } from "../client/objects/call-rows.ts";
import { compareAsNodes } from "../client/wire/key-order.ts";
import type { QueryParameters } from "./api.ts";
import { pastPrefix, startAfterPage, type ListedKeys } from "./listing.ts";

export interface FoundQueues {
  readonly names: readonly string[];
  /** Large folders. Only queues with the name of such a folder were looked for. */
  readonly skipped: readonly string[];
  /** The key at which the search continues. Undefined if it has ended. */
  readonly start: string | undefined;
}

interface QueueSearch {
  /** The search covers the keys that begin with one of these texts. They are sorted, and none begins with another. */
  readonly prefixes: readonly string[];
  readonly start: string | undefined;
  readonly namesMax: number;
}

const delimiter = `${duePrefix("")}0`;
const limit = "1000";
/** After this many listings, the search pauses. */
const listingsMax = 30;

/** The deepest folder that has both keys. */
function commonFolder(first: string, last: string): string {
  let at = 0;
  while (at < first.length && first[at] === last[at]) at++;
  return first.slice(0, at).replace(/[^/]*$/, "");
}

/** The queue that has this group or key. Null for another entry. */
const queueIn = (entry: string): string | null =>
  jobOfKey(entry)?.queue ??
  /^(.+)\/due\/(?:0|_paused|_limit|_concurrency)$/s.exec(entry)?.[1] ??
  null;

/** Failed jobs belong to the queue that they come from. */
export function ownerOf(name: string): string {
  const suffix = failedQueue("");
  return (name.endsWith(suffix) && name.slice(0, -suffix.length)) || name;
}

/** `list` lists keys without their values. */
export async function searchQueues(
  list: (selection: QueryParameters) => Promise<ListedKeys>,
  { prefixes, start: first = "", namesMax }: QueueSearch,
): Promise<FoundQueues> {
  const names = new Set<string>();
  const skipped: string[] = [];
  const found = (start?: string): FoundQueues => ({ names: [...names], skipped, start });
  let listings = 0;

  /** The key at which the search continues after a full page that lies in `folder` and has no jobs. */
  const jumpOver = (folder: string, last: string): string => {
    if (folder.endsWith(jobValueKey("", ""))) return pastPrefix(folder);
    const calls = callsPrefix(folder.slice(0, folder.indexOf("/")));
    if (folder.startsWith(calls)) return pastPrefix(calls);
    if (!skipped.includes(folder)) skipped.push(folder);
    const queue = folder.slice(0, -1);
    const own = [queue, failedQueue(queue)].map(duePrefix);
    return own.find((jobs) => compareAsNodes(last, jobs) < 0) ?? pastPrefix(folder);
  };

  for (const prefix of prefixes) {
    let start = compareAsNodes(first, prefix) > 0 ? first : prefix;
    while (start.startsWith(prefix)) {
      if (listings++ === listingsMax) return found(start);
      const page = await list({ prefix, start, delimiter, limit });
      const entries = [...page.rows.map(({ key }) => key), ...(page.prefixes ?? [])].sort(
        compareAsNodes,
      );
      let jobs: string | null = null;
      for (const entry of entries) {
        const queue = queueIn(entry);
        if (queue === null) continue;
        const name = ownerOf(queue);
        if (!names.has(name) && names.size === namesMax) return found(entry);
        names.add(name);
        jobs = entry.slice(0, duePrefix(queue).length + 1);
      }
      const next = startAfterPage(page);
      if (next === undefined) break;
      const last = entries.at(-1) ?? "";
      const folder = commonFolder(entries[0] ?? "", last);
      if (jobs !== null) start = pastPrefix(jobs);
      else start = folder.length > prefix.length ? jumpOver(folder, last) : next;
    }
  }
  return found();
}
