/** Sets the limit on the taken jobs of a queue, and reads whether it is reached (`../state/taken-jobs.ts`). */

import { dueKey, isWallLane, jobOfKey, rangesOfLane, tokenOfDueKey } from "../state/job-rows.ts";
import type { Row } from "../../../state/commands/row.ts";
import { transactionOf } from "../../../state/commands/transaction.ts";
import { concurrencyKey } from "../state/job-gate.ts";
import {
  isLeased,
  leaseEndMsOf,
  leaseKeyOf,
  leasesPrefix,
  runningLeases,
} from "../state/taken-jobs.ts";
import type { Failure, Result } from "../../../store/failure.ts";
import { clocksOf, type JobReplica } from "./job-surroundings.ts";
import type { JobWrite } from "./job-port.ts";
import { remove } from "./job-moves.ts";
import type { QueueAccess } from "./queue-access.ts";
import { lanesOf, local, takenLanePrefix } from "./queue-lanes.ts";

const encoder = new TextEncoder();

/** Null removes the limit. */
export async function setConcurrency(
  access: QueueAccess,
  max: number | null,
  once: JobWrite,
): Promise<Result<{ readonly revision: number }>> {
  const key = concurrencyKey(access.queue);
  if (max === null) return access.store.transact(transactionOf([], remove(key)), once);
  const value = encoder.encode(JSON.stringify({ max }));
  const put = { op: "put", key, value, contentType: "application/json" } as const;
  const done = await access.store.transact(transactionOf([], put), once);
  const failure = done.ok ? await countEarlierJobs(access) : null;
  return failure === null ? done : { ...failure, outcome: "unknown" };
}

/** Makes the jobs count that were taken before the limit was set. A job that moves during the scan counts by that move. */
async function countEarlierJobs(access: QueueAccess): Promise<Failure | null> {
  const { store, node, queue } = access;
  const clocks = clocksOf(node);
  const found = await lanesOf(store, queue, { logMs: clocks.logMs });
  if (!found.ok) return found;
  const prefix = await takenLanePrefix(node.replica);
  if (typeof prefix !== "string") return prefix;
  for (const lane of found.lanes.filter((each) => !isWallLane(each))) {
    const { later } = rangesOfLane(queue, prefix + lane, clocks);
    for (let after: string | null = null, more = true; more;) {
      const listed = await store.list({ ...later, after, ...local });
      if (!listed.ok) return listed;
      const taken = listed.rows.filter(({ value }) => isLeased(value));
      const counted = await Promise.all(
        taken.map((state) =>
          countJob(access, {
            ...state,
            key: dueKey(queue, tokenOfDueKey(queue, state.key).slice(prefix.length)),
          }),
        ),
      );
      const failure = counted.find((each): each is Failure => !each.ok);
      if (failure !== undefined) return failure;
      ({ last: after, more } = listed);
    }
  }
  return null;
}

/** Writes the state again, with the same token. */
async function countJob({ store, node }: QueueAccess, state: Row): Promise<Result<object>> {
  const { key, value, contentType, revision } = state;
  const job = jobOfKey(key);
  if (job === null) return { ok: true };
  const lease = await node.replica.get(leaseKeyOf(job), local);
  if (!lease.ok || lease.row !== null) return lease;
  const isUnchanged = { kind: "revision", key, not: false, revision } as const;
  return store.transact(transactionOf([isUnchanged], { op: "put", key, value, contentType }));
}

/** The log time at which the first lease ends, if `max` jobs are taken. 0 if a place is free. */
export async function fullUntilMs(
  replica: JobReplica,
  queue: string,
  max: number | null,
): Promise<number | Failure> {
  if (max === null) return 0;
  const leases = { prefix: leasesPrefix(queue), ...runningLeases(queue, replica.logTime.ms) };
  let firstKey: string | undefined;
  for (let after: string | null = null, left = max; ;) {
    const listed = await replica.list({ ...leases, after, limit: left, keysOnly: true, ...local });
    if (!listed.ok) return listed;
    firstKey ??= listed.rows[0]?.key;
    left -= listed.rows.length;
    if (left === 0) return leaseEndMsOf(queue, firstKey ?? "");
    if (!listed.more) return 0;
    after = listed.last;
  }
}
