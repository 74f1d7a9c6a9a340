/**
 * Brings all shards of a restore to their target:
 *
 *   1. Each shard begins with its base, and applies the entries up to the window of its point. One pass over the segments serves all.
 *   2. A copy of each shard looks ahead to the point after the target. The hashes of that point prove that the entries continue
 *      the history of the point before: an archiver of 1.0.0 may have joined two histories. In a keyspace with several shards,
 *      the copies also note the steps of deliveries, which give the last consistent cut up to the target (`client/objects/cut.ts`).
 *   3. Each shard applies the entries up to that cut, or up to the target. Then its rows are read, and compared with its hashes.
 *
 * So deliveries never pause for the archiver. The cut lacks no write that was committed before the time of the plan, because
 * the shards were consistent at that instant.
 */

import {
  isDeliveryKey,
  lastCutUpTo,
  stepOf,
  type DeliveryStep,
} from "../../../client/objects/cut.ts";
import { textOf } from "../../../client/values/bytes.ts";
import { must } from "../../../server/base/assert.ts";
import type { LogEntry } from "../../../server/raft/entry.ts";
import { renderTime } from "../../../server/store/format/time-text.ts";
import { ArchiveDamaged, asColdResult, asDamageResult } from "../read/archive.ts";
import { recordedName } from "../read/heads.ts";
import { isHousekeeping } from "../read/housekeeping.ts";
import { ColdObject } from "../store/object-store.ts";
import { KeyspaceLost } from "./keyspace-lost.ts";
import { usualDistanceMs, type KeyspacePlan } from "./plan.ts";
import { ShardReplay, type ReplayPlace } from "./shard-replay.ts";

interface KeyspaceReplay {
  readonly plan: KeyspacePlan;
  readonly replays: ShardReplay[];
  isLost: boolean;
}

interface Goal {
  readonly keyspace: KeyspaceReplay;
  readonly replay: ShardReplay;
  readonly through: number;
  /** Gets each entry after the target. Default: the replay ends before the first such entry. */
  readonly passes?: (entry: LogEntry) => void;
}

/** The replays of each plan. A plan has no replays if its `ifLost` was called. */
export async function replayPlans(
  place: ReplayPlace,
  plans: readonly KeyspacePlan[],
): Promise<ShardReplay[][]> {
  const keyspaces = plans.map((plan): KeyspaceReplay => ({ plan, replays: [], isLost: false }));
  const left = () => keyspaces.filter(({ isLost }) => !isLost);
  for (const keyspace of keyspaces) {
    try {
      for (const shard of keyspace.plan.shards)
        keyspace.replays.push(await ShardReplay.ofBase(place, shard));
    } catch (error) {
      lose(place, keyspace, error);
    }
  }
  await advance(
    place,
    left().flatMap((keyspace) =>
      keyspace.replays.map((replay) => ({ keyspace, replay, through: replay.plan.point.from })),
    ),
  );
  const views = left().map((keyspace) => new LookAhead(keyspace));
  await advance(
    place,
    views.flatMap(({ goals }) => goals),
  );
  await advance(
    place,
    views.flatMap((view) => view.end(place.warn)),
  );
  for (const keyspace of left()) {
    try {
      for (const replay of keyspace.replays) await replay.verifyRows();
    } catch (error) {
      lose(place, keyspace, error);
    }
  }
  for (const { replays, isLost } of keyspaces)
    if (isLost) for (const replay of replays.splice(0)) replay.remove();
  return keyspaces.map(({ replays }) => replays);
}

/** Throws unless `error` concerns an object of the archive, and the restore may go on without the keyspace. */
function lose({ archive }: ReplayPlace, keyspace: KeyspaceReplay, error: unknown): void {
  if (!(error instanceof ArchiveDamaged || error instanceof ColdObject)) throw error;
  const { plan } = keyspace;
  const loss = new KeyspaceLost(archive.store, recordedName(plan), error);
  if (plan.ifLost === undefined) throw loss;
  if (!keyspace.isLost) plan.ifLost(loss);
  keyspace.isLost = true;
}

/** Step 2 for one keyspace. */
class LookAhead {
  /** One for each shard, or none if the target is a point and needs no cut. */
  readonly goals: readonly Goal[];
  readonly #keyspace: KeyspaceReplay;
  readonly #needsCut: boolean;
  readonly #steps: DeliveryStep[] = [];
  /** By shard: the revisions of the writes that are left out, although they may be before the target. */
  readonly #doubts = new Map<number, { readonly first: number; readonly last: number }>();

  constructor(keyspace: KeyspaceReplay) {
    const { shards } = keyspace.plan;
    this.#keyspace = keyspace;
    this.#needsCut = shards.filter(({ point, next }) => next.through > point.from).length > 1;
    const isNeeded =
      this.#needsCut || shards.some(({ point, next }) => next.revision > point.revision);
    this.goals = isNeeded
      ? keyspace.replays.map((replay, shard) => this.#goalOf(replay.copy(), shard))
      : [];
  }

  #goalOf(replay: ShardReplay, shard: number): Goal {
    const { next, doubtLogMs } = replay.plan;
    if (this.#needsCut) noteSteps(replay, shard, this.#steps);
    const passes = (entry: LogEntry): void => {
      if (entry.index > next.revision || entry.timeMs > doubtLogMs || isHousekeeping(entry)) return;
      const first = this.#doubts.get(shard)?.first ?? entry.index;
      this.#doubts.set(shard, { first, last: entry.index });
    };
    return { keyspace: this.#keyspace, replay, through: next.through, passes };
  }

  /** Removes the copies, and returns the goals of step 3. */
  end(warn: ReplayPlace["warn"]): Goal[] {
    const keyspace = this.#keyspace;
    const copies = this.goals.map(({ replay }) => replay);
    for (const copy of copies) copy.remove();
    if (keyspace.isLost) return [];
    if (this.#doubts.size > 0 && keyspace.plan.shortfallMs > usualDistanceMs) warn(this.#doubtText);
    const cut = this.#needsCut
      ? lastCutUpTo(
          copies.map(({ lastWanted }) => lastWanted),
          this.#steps,
        )
      : keyspace.plan.shards.map(({ revision }) => revision);
    return keyspace.replays.map((replay, at) => {
      return { keyspace, replay, through: must(cut[at], "a cut has each shard") };
    });
  }

  get #doubtText(): string {
    const { plan } = this.#keyspace;
    const tries = [...this.#doubts].map(([shard, { first, last }]) => {
      const flags = `${plan.settings?.shardDepth === undefined ? "" : `--shard ${shard} `}--revision ${last}`;
      return first === last ? flags : `${flags} (the first such write is ${first})`;
    });
    const command = plan.settings === null ? "" : "kv keyspace restore with ";
    return (
      `keyspace ${recordedName(plan)} reaches only ${renderTime(plan.shortfallMs)} before the wanted time, as after a restart of the cluster ` +
      `while no archiver ran; writes that may be before that time are left out; to include them, try ${command}${tries.join(", ")}`
    );
  }
}

function noteSteps(replay: ShardReplay, shard: number, steps: DeliveryStep[]): void {
  const ignore = (): void => {};
  replay.machine.watch({
    wantsRowBefore: isDeliveryKey,
    changed({ key, row, rowBefore }) {
      if (!isDeliveryKey(key)) return;
      const [before, after] = [rowBefore && textOf(rowBefore.value), row && textOf(row.value)];
      const step = stepOf({ key, shard, revision: replay.revision + 1, before, after });
      if (step !== null) steps.push(step);
    },
    touched: ignore,
    applied: ignore,
    flushing: ignore,
    replaced: ignore,
  });
}

async function advance(place: ReplayPlace, goals: readonly Goal[]): Promise<void> {
  const left = goals.filter(({ replay, through }) => replay.revision < through);
  if (left.length === 0) return;
  const open = new Map(left.map((goal) => [goal.replay.plan.point.group, goal]));
  const fail = ({ keyspace }: Goal, error: unknown): void => {
    lose(place, keyspace, error);
    for (const { plan } of keyspace.replays) open.delete(plan.point.group);
  };
  const readersOf = (sequence: number) =>
    [...open.values()].filter(({ replay }) => replay.sequence <= sequence);
  const first = Math.min(...left.map(({ replay }) => replay.sequence));
  const last = Math.max(...left.map(({ replay }) => replay.plan.lastSequence));
  let wanted = first;
  try {
    for await (const [sequence, segment] of place.archive.segments(first, last)) {
      for (const goal of readersOf(sequence)) {
        goal.replay.sequence = sequence;
        if (segment instanceof ArchiveDamaged) fail(goal, segment);
      }
      for (const { group, entries } of segment instanceof ArchiveDamaged ? [] : segment.runs) {
        const goal = open.get(group);
        if (goal?.replay.sequence !== sequence) continue;
        const isReached = asResult(() => reaches(goal, entries));
        if (isReached instanceof ArchiveDamaged) fail(goal, isReached);
        else if (isReached) open.delete(group);
      }
      if (open.size === 0) return;
      await place.progress(`applying the log: segment ${++wanted - first} of ${last - first + 1}`);
    }
  } catch (error) {
    const cold = asColdResult(error);
    for (const goal of readersOf(wanted)) fail(goal, cold);
    return advance(place, [...open.values()]);
  }
  for (const goal of open.values()) fail(goal, goal.replay.lacking());
}

function asResult<T>(work: () => T): T | ArchiveDamaged {
  try {
    return work();
  } catch (error) {
    return asDamageResult(error);
  }
}

/** Applies the entries that the goal needs. Returns whether it is reached. */
function reaches({ replay, through, passes }: Goal, entries: readonly LogEntry[]): boolean {
  for (const entry of entries) {
    if (entry.index <= replay.revision) continue;
    if (entry.index > replay.revision + 1) throw replay.lacking();
    if (!replay.wants(entry)) {
      if (passes === undefined) return true;
      passes(entry);
    }
    replay.apply(entry);
    if (entry.index === through) return true;
  }
  return false;
}
