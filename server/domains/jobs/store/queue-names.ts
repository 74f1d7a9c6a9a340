/** Finds the queues of a replica. No list of them is stored. */

import { setNewest } from "../../../base/newest-entries.ts";
import { recordPrefix } from "../state/job-record.ts";
import type { Result } from "../../../store/failure.ts";
import type { JobReplica } from "./job-surroundings.ts";
import { local } from "./queue-lanes.ts";

const requestedMax = 100;
const pageQueuesMax = 100;

const requested = new WeakMap<JobReplica, Map<string, null>>();

/** Remembers that a request has named a queue, because the index lacks the jobs that were stored before it existed. */
export function noteQueue(replica: JobReplica, queue: string): void {
  const names = requested.get(replica);
  if (names === undefined) requested.set(replica, new Map([[queue, null]]));
  else if (!names.has(queue)) setNewest(names, [queue, null], requestedMax);
}

/** The queues that the last requests to this node have named. They may have no jobs. */
export const requestedQueues = (replica: JobReplica): string[] => [
  ...(requested.get(replica)?.keys() ?? []),
];

/** One page of the queues in the index. It reads one row of each queue. `next` is null after the last page. */
export async function indexedQueues(
  replica: JobReplica,
  after: string | null,
): Promise<
  Result<{ readonly names: string[]; readonly next: string | null; readonly revision: number }>
> {
  const selection = { prefix: recordPrefix, delimiter: "\0", after, limit: pageQueuesMax };
  const listed = await replica.list({ ...selection, ...local });
  if (!listed.ok) return listed;
  const names = listed.prefixes.map((prefix) => prefix.slice(recordPrefix.length, -1));
  return { ok: true, names, next: listed.more ? listed.last : null, revision: listed.revision };
}

export async function isIndexed(replica: JobReplica, queue: string): Promise<boolean> {
  const listed = await replica.list({ prefix: `${recordPrefix}${queue}\0`, limit: 1, ...local });
  return listed.ok && listed.rows.length > 0;
}
