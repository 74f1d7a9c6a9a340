/** Reads and changes the pause and the rate limit of job groups (`../state/group-gates.ts`). */

import * as v from "valibot";
import { operationsMax, transactionOf } from "../../../state/commands/transaction.ts";
import { partlyApplied, type Failure, type Result } from "../../../store/failure.ts";
import { documented, natural, optionalField, type ValueOf } from "../../../store/field.ts";
import {
  groupGateOf,
  groupSettingsIn,
  groupSettingsKey,
  groupSettingsPrefix,
  groupTakesKey,
  hashOfLane,
} from "../state/group-gates.ts";
import type { ChangeJobGroupOperation } from "../state/group-operations.ts";
import type { RateLimit } from "../state/job-gate.ts";
import { jobGroupIn, jobGroupKeyOf, laneOfJobGroup } from "../state/job-groups.ts";
import { dueKey, partsOfToken } from "../state/job-rows.ts";
import { rateLimit } from "./fields.ts";
import type { JobWrite } from "./job-port.ts";
import { localRows } from "./local-rows.ts";
import type { QueueAccess } from "./queue-access.ts";
import { local } from "./queue-lanes.ts";

export async function changeJobGroup(
  access: QueueAccess,
  change: Omit<ChangeJobGroupOperation, "op" | "queue">,
  once: JobWrite,
): Promise<Result<{ readonly revision: number }>> {
  const operation = { op: "changeJobGroup", queue: access.queue, ...change } as const;
  const done = await access.store.transact(transactionOf([], operation), once);
  if (!done.ok) return done;
  const failure = change.group === null ? await reviewWaitingGroups(access) : null;
  if (failure === null) return { ok: true, revision: done.revision };
  return partlyApplied(
    failure,
    "the limit is changed, but some groups may wait for the old one; repeat the request",
  );
}

/** A higher default lets the waiting fronts start earlier. A front that is too early for a lower default is held back by its take. */
async function reviewWaitingGroups({ store, node, queue }: QueueAccess): Promise<Failure | null> {
  const prefix = jobGroupKeyOf(queue, "");
  for (let after: string | null = null, more = true; more;) {
    const page = await node.replica.list({ prefix, after, limit: operationsMax });
    if (!page.ok) return page;
    // An ordinal tells that a front may wait, whatever the clock of this node says.
    const lanes = page.rows
      .filter((row) => (partsOfToken(jobGroupIn(row).front?.to ?? "")?.ordinal ?? 0) > 0)
      .map(({ key }) => key.slice(prefix.length));
    const review = transactionOf([], { op: "reviewJobGroups", queue, lanes });
    const done = lanes.length > 0 ? await store.transact(review) : null;
    if (done?.ok === false) return done;
    ({ last: after, more } = page);
  }
  return null;
}

/** Call it after a linearizable read. */
export async function defaultOfGroups({
  store,
  queue,
}: QueueAccess): Promise<Result<{ readonly groupLimit: RateLimit | undefined }>> {
  const found = await store.get(groupSettingsKey(queue, null), local);
  return found.ok ? { ok: true, groupLimit: groupSettingsIn(found.row).limit } : found;
}

export const listedGroup = v.object({
  group: documented(v.nullable(v.string()), "`null` for a deleted group, whose name is erased."),
  hash: optionalField(v.string(), "Only for a deleted group: a hash of its name."),
  paused: v.boolean(),
  limit: documented(v.nullable(rateLimit), "The limit of this group itself."),
});

export const groupStatus = v.object({
  ...listedGroup.entries,
  group: v.string(),
  groupLimit: optionalField(rateLimit, "The limit that applies if `limit` is `null`."),
  deleted: documented(v.boolean(), "If true, the group is paused, and takes no new job."),
  waiting: documented(natural, "The jobs that wait for their turn, the limit or the pause."),
  active: documented(
    natural,
    "The jobs that run, wait for a retry, or are suspended with a `groupMax` of 1.",
  ),
  limitedForMs: documented(natural, "The time until the rate limit allows a take."),
});

/** The reads are not of one instant. Delayed, failed and sleeping jobs have no index by group, so they are not counted. */
export async function statusOfGroup(
  { store, node, queue }: QueueAccess,
  group: string,
): Promise<Result<ValueOf<typeof groupStatus>>> {
  const lane = laneOfJobGroup(group);
  const inLane = await store.count({ prefix: dueKey(queue, lane), onlyAddresses: true });
  if (!inLane.ok) return inLane;
  const keys = [null, lane].map((each) => groupSettingsKey(queue, each));
  const rows = await localRows(store, [...keys, groupTakesKey(queue, lane)]);
  if ("ok" in rows) return rows;
  const stored = await node.replica.get(jobGroupKeyOf(queue, lane), local);
  if (!stored.ok) return stored;
  const { released, front } = jobGroupIn(stored.row);
  const [fronts, nowMs] = [Number(front !== undefined), node.replica.logTime.ms];
  const get = (key: string) => rows.find((row) => row?.key === key) ?? null;
  const { settings, takes } = groupGateOf({ queue, lane }, get, nowMs);
  return {
    ok: true,
    group,
    hash: settings.isClosed && hashOfLane(lane),
    paused: settings.isPaused === true,
    limit: settings.limit ?? null,
    groupLimit: groupSettingsIn(rows[0] ?? null).limit,
    deleted: settings.isClosed === true,
    waiting: inLane.count + fronts,
    active: Math.max(0, released - fronts),
    limitedForMs: Math.max(0, Math.ceil((takes?.openMs ?? 0) - nowMs)),
  };
}

/** One page of the groups with settings of their own. `after` and `next` are the ends of their keys. */
export async function listGroups(
  { store, queue }: QueueAccess,
  { after, limit }: { readonly after: string | undefined; readonly limit: number },
): Promise<Result<{ groups: ValueOf<typeof listedGroup>[]; next: string | null }>> {
  const prefix = groupSettingsPrefix(queue);
  const page = await store.list({
    prefix,
    after: after === undefined ? null : prefix + after,
    limit,
  });
  if (!page.ok) return page;
  const groups = page.rows.flatMap((row) => {
    const settings = groupSettingsIn(row);
    const { name: group = null, isPaused = false, limit: own = null } = settings;
    const hash = settings.isClosed && row.key.slice(prefix.length);
    return (group ?? hash) === undefined ? [] : { group, hash, paused: isPaused, limit: own };
  });
  return { ok: true, groups, next: (page.more && page.last?.slice(prefix.length)) || null };
}
