/**
 * The pause and the rate limit of each job group. `job-groups.ts` enforces them. The rows lie beside the settings of their queue
 * (`job-gate.ts`), so they have the same rights. HASH is the hash in the lane of the group.
 *
 * | key | value |
 * |---|---|
 * | `QUEUE/due/_group.HASH` | the `GroupSettings` of one group |
 * | `QUEUE/due/_group.all` | `GroupSettings` with the limit of each group that has no limit of its own |
 * | `QUEUE/due/_takes.HASH` | its `RecentTakes`. They outlast the jobs of the group, and expire with their window |
 */

import { decodeJson } from "../../../base/json.ts";
import type { Index } from "../../../raft/entry.ts";
import { prefixRange } from "../../../state/commands/key-range.ts";
import { areEqualBytes, type Row } from "../../../state/commands/row.ts";
import { firstKeysIn, type NewRow, type Rows } from "../../../state/rows/rows.ts";
import { rateLimitOf, RecentTakes, type RateLimit } from "./job-gate.ts";
import { dueKey, jobGroupLanes } from "./job-rows.ts";
import { fieldsOf } from "./job-state.ts";

export interface GroupSettings {
  /** Only for listings. A closed group has no name, so that a deleted customer leaves none. */
  readonly name?: string | undefined;
  readonly isPaused?: true | undefined;
  /** The group is deleted. It is paused, and takes no new job. */
  readonly isClosed?: true | undefined;
  readonly limit?: RateLimit | undefined;
}

/** The position of a change is its code, so a new one comes last. */
export const groupChanges = ["", "pause", "resume", "close", "limit"] as const;

export interface GroupChange {
  readonly change: Exclude<(typeof groupChanges)[number], "">;
  /** Only for `limit`. Null removes the limit. */
  readonly limit: RateLimit | null;
}

export const hashOfLane = (lane: string): string => lane.slice(jobGroupLanes.length, -1);

export const groupSettingsPrefix = (queue: string): string => dueKey(queue, "_group.");

/** Without a lane, the key of the default. */
export const groupSettingsKey = (queue: string, lane: string | null): string =>
  groupSettingsPrefix(queue) + (lane === null ? "all" : hashOfLane(lane));

export const groupTakesKey = (queue: string, lane: string): string =>
  dueKey(queue, `_takes.${hashOfLane(lane)}`);

export const isGroupTakesKey = (key: string): boolean => /\/due\/_takes\.[\da-f]{32}$/.test(key);

/** The inverse of `groupSettingsKey`. Null for all other keys. */
export function groupOfSettingsKey(key: string): { queue: string; lane: string | null } | null {
  if (!key.includes("/due/_group.")) return null;
  const [, queue, hash] = /^(.+)\/due\/_group\.(?:all|([\da-f]{32}))$/s.exec(key) ?? [];
  return queue === undefined ? null : { queue, lane: hash ? `${jobGroupLanes}${hash}.` : null };
}

/** An import writes the row as a key, so it may have any content. */
export function groupSettingsIn(row: Pick<Row, "value"> | null): GroupSettings {
  const { name, isPaused, isClosed, limit } = fieldsOf(row && decodeJson(row.value));
  return {
    name: typeof name === "string" ? name : undefined,
    isPaused: isPaused === true || isClosed === true || undefined,
    isClosed: isClosed === true || undefined,
    limit: rateLimitOf(limit) ?? undefined,
  };
}

function changed(before: GroupSettings, { change, limit }: GroupChange): GroupSettings {
  if (change === "close") return { isPaused: true, isClosed: true };
  if (change === "resume") return { limit: before.limit };
  if (change === "pause") return { ...before, isPaused: true };
  return { ...before, limit: limit ? { max: limit.max, perMs: limit.perMs } : undefined };
}

const encoder = new TextEncoder();

/** A change without an effect keeps the revision, by which a deletion knows that its group has stayed closed. */
export function changeGroupSettings(
  rows: Rows,
  { key, name, ...change }: GroupChange & { readonly key: string; readonly name: string | null },
  revision: Index,
): void {
  const before = rows.get(key);
  const { isPaused, isClosed, limit } = changed(groupSettingsIn(before), change);
  if (!isPaused && !limit) return void rows.remove(key);
  const settings = { name: (!isClosed && name) || undefined, isPaused, isClosed, limit };
  const value = encoder.encode(JSON.stringify(settings));
  if (before === null || !areEqualBytes(before.value, value))
    rows.put({ key, value, contentType: "application/json" }, revision);
}

export interface GroupGate {
  readonly settings: GroupSettings;
  /** Null without a limit. */
  readonly takes: RecentTakes | null;
  /** The log time from which a job may be taken. Infinity during a pause. */
  readonly openMs: number;
}

export function groupGateOf(
  { queue, lane }: { readonly queue: string; readonly lane: string },
  get: (key: string) => Pick<Row, "value"> | null,
  nowMs: number,
): GroupGate {
  const settings = groupSettingsIn(get(groupSettingsKey(queue, lane)));
  const limit = settings.limit ?? groupSettingsIn(get(groupSettingsKey(queue, null))).limit;
  const takes = limit ? new RecentTakes(limit, get(groupTakesKey(queue, lane)), nowMs) : null;
  return { settings, takes, openMs: settings.isPaused ? Infinity : (takes?.openMs ?? 0) };
}

/** The gates during one entry. Call `finish` after the last take. */
export class GroupGates {
  readonly #rows: Rows;
  /** By queue and lane. Null if no group of the queue has settings. */
  readonly #gates = new Map<string, Map<string, GroupGate> | null>();
  /** The rows of takes that are not written yet. One group may fill a whole take. */
  readonly #takes = new Map<string, NewRow>();

  constructor(rows: Rows) {
    this.#rows = rows;
  }

  /** Null if no group of the queue has settings. The table remembers that empty range, so such groups cost no read. */
  of(queue: string, lane: string): GroupGate | null {
    const rows = this.#rows;
    let gates = this.#gates.get(queue);
    if (gates === undefined) {
      const hasAny = firstKeysIn(rows, prefixRange(groupSettingsPrefix(queue)), 1).length > 0;
      this.#gates.set(queue, (gates = hasAny ? new Map() : null));
    }
    if (gates === null) return null;
    let gate = gates.get(lane);
    if (gate !== undefined) return gate;
    const get = (key: string) => this.#takes.get(key) ?? rows.get(key);
    gates.set(lane, (gate = groupGateOf({ queue, lane }, get, rows.timeMs)));
    return gate;
  }

  /** Call it after a change of settings. */
  forget(queue: string): void {
    this.#gates.delete(queue);
  }

  countTake(queue: string, lane: string): void {
    const takes = this.of(queue, lane)?.takes;
    if (!takes) return;
    const [key, expiresMs] = [groupTakesKey(queue, lane), this.#rows.timeMs + takes.limit.perMs];
    const value = takes.bytesAfter(1);
    this.#takes.set(key, { key, value, contentType: "application/json", expiresMs });
    this.#gates.get(queue)?.delete(lane);
  }

  finish(revision: Index): void {
    for (const row of this.#takes.values()) this.#rows.put(row, revision);
  }
}
