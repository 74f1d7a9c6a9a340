/**
 * One page of the names of queues. The nodes list them, also those that have only records. They cannot do so during a hold, or while
 * they convert the queues after it. The console then searches the keys (`queue-search.ts`).
 */

import { askNode, codeOf, withQuery } from "./api.ts";
import { dataPath } from "./keyspace-choice.ts";
import { keysAndJobsFrom } from "./listing.ts";
import { pageLines } from "./paged-table.ts";
import { queueStatus, schedulesPage, stateOf, unlessHeld } from "./queue-jobs.ts";
import { ownerOf, searchQueues, type FoundQueues } from "./queue-search.ts";

/** The errors for a name that no queue can have, or whose queue the token may not read. */
export const noQueueCodes = new Set(["bad_request", "cross_shard", "not_found", "forbidden"]);

/** A cursor begins with this mark if it is a key of the search. Otherwise it has the position of a prefix, and the cursor of the nodes. */
const keyMark = "/";
const requestsMax = 30;

async function isInUse(queue: string, signal: AbortSignal): Promise<boolean> {
  try {
    const status = await queueStatus(queue, signal);
    const { paused, limit, groupLimit, concurrency, records } = status;
    if (Object.values(stateOf).some((state) => status[state] > 0)) return true;
    if ([paused, limit, groupLimit, concurrency, records].some(Boolean)) return true;
    return (await schedulesPage(queue, undefined, signal)).schedules.length > 0;
  } catch (error) {
    if (noQueueCodes.has(codeOf(error))) return false;
    throw error;
  }
}

async function listedQueues(
  prefixes: readonly string[],
  from: string,
  signal: AbortSignal,
): Promise<FoundQueues> {
  const [position, given] = from.split(/ (.*)/s);
  let [at, cursor] = [Number(position), given || undefined];
  const names = new Set<string>();
  for (let requests = 0, prefix; (prefix = prefixes[at]) !== undefined; requests++) {
    if (names.size >= pageLines || requests === requestsMax)
      return { names: [...names], skipped: [], start: `${at} ${cursor ?? ""}` };
    const limit = String(pageLines - names.size);
    const path = withQuery(dataPath("/v1/queues"), { prefix, limit, cursor });
    const page = await askNode<{ queues: { name: string }[]; cursor?: string }>(path, { signal });
    // The right on `mail/` covers the queue `mail`, although its name does not begin with that.
    const own = cursor === undefined && /^(.+)\/$/s.exec(prefix)?.[1];
    if (own && (await isInUse(own, signal))) names.add(ownerOf(own));
    for (const { name } of page.queues) names.add(ownerOf(name));
    ({ cursor } = page);
    if (cursor === undefined) at++;
  }
  return { names: [...names], skipped: [], start: undefined };
}

/** `prefixes` are sorted, and none begins with another. `cursor` is the `start` of the page before. */
export async function queuesPage(
  prefixes: readonly string[],
  cursor: string | undefined,
  signal: AbortSignal,
): Promise<FoundQueues> {
  const start = cursor?.startsWith(keyMark) ? cursor.slice(keyMark.length) : undefined;
  if (start === undefined) {
    const listed = await unlessHeld(listedQueues(prefixes, cursor ?? "0", signal), "conflict");
    if (listed !== null) return listed;
  }
  const search = { prefixes, start, namesMax: pageLines };
  const found = await searchQueues((selection) => keysAndJobsFrom(selection, signal), search);
  return { ...found, start: found.start && keyMark + found.start };
}
