/** `kv archive verify`: reads every object that a kept time needs, compares the hashes of all points, and rebuilds the newest state. */

import { exitCodes, type Report } from "../../node/process/exit.ts";
import { defaultKeyspace } from "../../server/state/catalog/catalog.ts";
import { counted } from "../../server/store/format/counted.ts";
import { jsonLine } from "../../server/store/format/terminal-text.ts";
import { HistoryCheck } from "./history-check.ts";
import { ObjectCheck } from "./object-check.ts";
import { asColdResult, asDamageResult, type Archive } from "./read/archive.ts";
import type { ArchiveBase, SegmentHead } from "./read/format.ts";
import { gapsOf, isoTime, restorableTimes, spanText, type RestorableTimes } from "./read/heads.ts";
import { RestorePlanner } from "./restore/plan.ts";
import { withRebuiltState, withReplayPlace } from "./restore/rebuild.ts";
import type { ReplayPlace } from "./restore/shard-replay.ts";

const shownMax = 20;

export interface VerifyOptions {
  readonly isJson: boolean;
  /** Whether only the newest state is rebuilt. */
  readonly isQuick: boolean;
}

export async function verifyArchive(
  archive: Archive,
  { isJson, isQuick }: VerifyOptions,
): Promise<Report> {
  const problems: string[] = [];
  const notes: string[] = [];
  const newest = await archive.newest((text) => problems.push(text));
  const shardCount = Math.max(1, newest.keyspaces.flatMap(({ feeds }) => feeds).length);
  const { check, cold } = await withReplayPlace(
    { archive, warn: () => {} },
    shardCount,
    async (place) => {
      const made = new ObjectCheck({
        ...place,
        history: isQuick ? null : new HistoryCheck(place),
        checkBase: (base) => readBase(place, base).catch(asDamageResult),
      });
      return { check: made, cold: await made.run(newest).then(() => null, asColdResult) };
    },
  );
  // The archiver may have deleted the oldest objects meanwhile.
  const now = await archive.newest(() => {});
  const damage = check.damageFrom(now.first.sequence);
  problems.push(...damage.slice(0, shownMax));
  if (damage.length > shownMax)
    problems.push(`${damage.length - shownMax} more objects are damaged or missing`);
  if (damage.length > 0 && cold === null)
    for (const times of restorableTimes({ ...newest, first: now.first }))
      problems.push(...lostTexts(times, check.wholeOf(times)));
  const rebuilt = await rebuildNewest(archive, now, { notes, problems });
  // A gap that has ended is no damage. During an open gap, the archive lacks the newest writes.
  const gaps = gapsOf(now);
  for (const { keyspace, isOpen, ...span } of gaps) {
    if (!isOpen) notes.push(`keyspace ${keyspace} has a gap from ${spanText(span)}`);
    else
      problems.push(
        `keyspace ${keyspace} has a gap since ${isoTime(span.fromMs)}, which ends when kv archive run has stored a new base`,
      );
  }
  const isDamaged = problems.length > 0;
  if (cold !== null) problems.push(`the earlier times are not verified: ${cold.message}`);
  else if (isQuick)
    notes.push(
      "the earlier times were not rebuilt; without --quick, their hashes are verified too",
    );
  const { segments, bases } = check;
  const read = `${counted(segments, "segment", "segments")} and ${counted(bases, "base", "bases")}`;
  const lines = [
    ...rebuilt,
    ...notes.map((text) => `note: ${text}`),
    ...problems.map((text) => `problem: ${text}`),
    problems.length > 0
      ? `the archive is not ${isDamaged ? "whole" : "fully verified"}: read ${read}`
      : `${verdictOf(gaps.length, isQuick)}: ${read}`,
  ];
  const json = {
    segments,
    bases,
    notes,
    problems,
    gaps: gaps.map(({ keyspace, fromMs, toMs, isOpen }) => ({
      keyspace,
      from: isoTime(fromMs),
      to: isOpen ? null : isoTime(toMs),
    })),
  };
  const code = problems.length === 0 ? exitCodes.done : exitCodes.refused;
  return { lines: isJson ? [jsonLine(json)] : lines, code };
}

async function readBase({ archive, progress }: ReplayPlace, base: ArchiveBase): Promise<null> {
  for await (const _ of archive.partsOf(base)) await progress(`reading ${base.name}`);
  return null;
}

/** A sentence for each time that `named` has, and `whole` lacks. */
function lostTexts(named: RestorableTimes, whole: RestorableTimes): string[] {
  return [...whole.spans, undefined].flatMap((next, at) => {
    const last = whole.spans[at - 1];
    const isNamed = named.spans.some(
      ({ fromMs, toMs }) => toMs > (last?.toMs ?? -1) && fromMs < (next?.fromMs ?? Infinity),
    );
    const bounds = [
      last && `after ${isoTime(last.toMs)}`,
      next && `before ${isoTime(next.fromMs)}`,
    ];
    const times = bounds.filter(Boolean).join(" and ") || "of this archive";
    return isNamed ? `keyspace ${named.name} cannot be restored to times ${times}` : [];
  });
}

function verdictOf(gapCount: number, isQuick: boolean): string {
  if (gapCount > 0)
    return `the archive has no damaged object, but ${counted(gapCount, "gap", "gaps")}`;
  return isQuick ? "the objects and the newest state are whole" : "the archive is whole";
}

/** Returns a line for each keyspace that can be restored. */
async function rebuildNewest(
  archive: Archive,
  newest: SegmentHead,
  { notes, problems }: { readonly notes: string[]; readonly problems: string[] },
): Promise<readonly string[]> {
  const warn = (text: string): void => void notes.push(text);
  const plans = await new RestorePlanner(archive, newest).plan({
    target: { kind: "newest" },
    keyspace: defaultKeyspace,
    withOthers: true,
    acceptsLoss: true,
    warn,
    ifLost: ({ keyspace, detail }) =>
      void problems.push(
        `the newest state of keyspace ${keyspace} cannot be restored, because ${detail}; for the times from now on, start kv archive run again with --new-base`,
      ),
  });
  return withRebuiltState({ archive, warn }, plans, async ({ lines }) => lines);
}
