/** Reads which lanes a queue has, and its pause and rate limit (`../state/job-rows.ts`). */

import {
  dueKey,
  jobGroupLanes,
  isWallLane,
  jobToken,
  leaseLane,
  isJobToken,
  priorityOf,
  scheduleLane,
  tokenOfDueKey,
} from "../state/job-rows.ts";
import type { Row } from "../../../state/commands/row.ts";
import { JobGate } from "../state/job-gate.ts";
import { migrationKey } from "../state/job-migration.ts";
import type { Failure, Result } from "../../../store/failure.ts";
import type { JobReplica } from "./job-surroundings.ts";
import type { ReadOptions } from "../../../store/options.ts";
import type { Store } from "../../../store/store.ts";

/** A read that follows a linearizable one, or a write, on the same node. */
export const local: ReadOptions = { level: "local" };

const localReadsMax = 32;

/**
 * The options for a read in a long loop. If rows cannot be prefetched, local reads of cold rows block the node without a break.
 * So some reads are linearizable, and wait for a turn of the node.
 */
export const inLoop = (count: number): ReadOptions =>
  (count + 1) % localReadsMax === 0 ? {} : local;

export interface QueueLanes {
  /** The lanes of jobs, the highest priority first. The empty lane is always among them. */
  readonly lanes: readonly string[];
  readonly hasSchedules: boolean;
  /** Whether jobs wait in the lanes of groups. These lanes are not among `lanes`. */
  readonly hasJobGroups: boolean;
  readonly gate: JobGate;
}

/** The order of `QueueLanes.lanes`. */
export const compareLanes = (a: string, b: string): number =>
  priorityOf(b) - priorityOf(a) || Number(isWallLane(a)) - Number(isWallLane(b));

/** `rows` has the rows of the gate that exist. */
export const gateIn = (queue: string, rows: readonly Row[], logMs: number): JobGate =>
  new JobGate(queue, (wanted) => rows.find(({ key }) => key === wanted) ?? null, logMs);

export async function lanesOf(
  store: Pick<Store, "list">,
  queue: string,
  { logMs, ...read }: ReadOptions & { readonly logMs: number },
): Promise<Result<QueueLanes>> {
  // Each lane is one prefix, because it ends with the delimiter. The lanes of all groups share a prefix.
  const listed = await store.list({ prefix: dueKey(queue, "_"), delimiter: ".", ...read });
  if (!listed.ok) return listed;
  const found = listed.prefixes
    .map((prefix) => tokenOfDueKey(queue, prefix))
    .filter((lane) => isJobToken(jobToken(0, "0", lane)));
  const lanes = ["", ...found.filter((lane) => lane !== scheduleLane)];
  return {
    ok: true,
    lanes: lanes.sort(compareLanes),
    hasJobGroups: listed.prefixes.includes(dueKey(queue, jobGroupLanes)),
    hasSchedules: found.includes(scheduleLane),
    gate: gateIn(queue, listed.rows, logMs),
  };
}

/** The text before a lane that selects only its taken jobs. It is empty while jobs may be keys: then only their states tell. */
export async function takenLanePrefix(replica: JobReplica): Promise<string | Failure> {
  const migration = await replica.get(migrationKey, local);
  if (!migration.ok) return migration;
  return migration.row?.value.length === 0 ? leaseLane : "";
}
