/**
 * Brings all shards of a restore to their target:
 *
 *   1. Each shard begins with its base, and applies the entries up to the window of its point. One pass over the segments serves all.
 *   2. In a keyspace with several shards, a copy of each shard applies the rest of the windows around the target, and notes the
 *      steps of deliveries. They give the last consistent cut up to the target (`client/objects/cut.ts`).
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
import { ArchiveDamaged } from "../read/archive.ts";
import type { KeyspacePlan } from "./plan.ts";
import { ShardReplay, type ReplayPlace } from "./shard-replay.ts";

/** The replays of each plan. */
export async function replayPlans(
  place: ReplayPlace,
  plans: readonly KeyspacePlan[],
): Promise<ShardReplay[][]> {
  const keyspaces: ShardReplay[][] = [];
  for (const { shards } of plans) {
    const replays: ShardReplay[] = [];
    for (const shard of shards) replays.push(await ShardReplay.ofBase(place, shard));
    keyspaces.push(replays);
  }
  await advance(
    place,
    keyspaces.flat().map((replay) => ({ replay, through: replay.plan.point.from })),
  );
  const goals: Goal[] = [];
  for (const replays of keyspaces) {
    const cut = await cutOf(place, replays);
    goals.push(
      ...replays.map((replay, at) => ({ replay, through: must(cut[at], "a cut has each shard") })),
    );
  }
  await advance(place, goals);
  for (const replay of keyspaces.flat()) await replay.verifyRows();
  return keyspaces;
}

async function cutOf(place: ReplayPlace, replays: readonly ShardReplay[]): Promise<number[]> {
  const moving = replays.filter(({ plan }) => plan.next.through > plan.point.from);
  if (moving.length < 2) return replays.map(({ plan }) => plan.revision);
  const steps: DeliveryStep[] = [];
  const copies = replays.map((replay) => replay.copy());
  for (const [shard, copy] of copies.entries()) noteSteps(copy, shard, steps);
  await advance(
    place,
    copies.map((replay) => ({ replay, through: replay.plan.next.through, passesTarget: true })),
  );
  for (const copy of copies) copy.remove();
  return lastCutUpTo(
    copies.map(({ lastWanted }) => lastWanted),
    steps,
  );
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

interface Goal {
  readonly replay: ShardReplay;
  readonly through: number;
  /** Default: the replay ends before the first entry that is not part of its target. */
  readonly passesTarget?: boolean;
}

async function advance({ archive, progress }: ReplayPlace, goals: readonly Goal[]): Promise<void> {
  const left = goals.filter(({ replay, through }) => replay.revision < through);
  const open = new Map(left.map((goal) => [goal.replay.plan.point.group, goal]));
  const first = Math.min(...left.map(({ replay }) => replay.sequence));
  const last = Math.max(...left.map(({ replay }) => replay.plan.lastSequence));
  for await (const [sequence, segment] of archive.segments(first, last)) {
    const readers = [...open.values()].filter(({ replay }) => replay.sequence <= sequence);
    if (readers.length === 0) continue;
    if (segment instanceof ArchiveDamaged) throw segment;
    for (const { replay } of readers) replay.sequence = sequence;
    for (const { group, entries } of segment.runs) {
      const goal = open.get(group);
      if (goal?.replay.sequence === sequence && reaches(goal, entries)) open.delete(group);
    }
    if (open.size === 0) return;
    await progress(`applying the log: segment ${sequence - first + 1} of ${last - first + 1}`);
  }
  const [unfinished] = open.values();
  if (unfinished !== undefined) throw unfinished.replay.lacking();
}

/** Applies the entries that the goal needs. Returns whether it is reached. */
function reaches(
  { replay, through, passesTarget = false }: Goal,
  entries: readonly LogEntry[],
): boolean {
  for (const entry of entries) {
    if (entry.index <= replay.revision) continue;
    if (entry.index > replay.revision + 1) throw replay.lacking();
    if (!passesTarget && !replay.wants(entry)) return true;
    replay.apply(entry);
    if (entry.index === through) return true;
  }
  return false;
}
