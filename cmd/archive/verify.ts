/** `kv archive verify`: reads every object that a kept time needs, compares the hashes of all points, and rebuilds the newest state. */

import { exitCodes, type Report } from "../../node/process/exit.ts";
import { defaultKeyspace } from "../../server/state/catalog/catalog.ts";
import { counted } from "../../server/store/format/counted.ts";
import { jsonLine } from "../../server/store/format/terminal-text.ts";
import { HistoryCheck, type CheckedPoint, type HistoryFault } from "./history-check.ts";
import { ArchiveDamaged, asColdResult, asDamageResult, type Archive } from "./read/archive.ts";
import type { ArchiveBase, ArchivePoint, SegmentHead, ShardPoint } from "./read/format.ts";
import { basesOf, gapsOf, isoTime, oldestNeededBy, recordedName, spanText } from "./read/heads.ts";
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
      const made = new ObjectCheck(place, isQuick ? null : new HistoryCheck(place));
      return { check: made, cold: await made.run(newest).then(() => null, asColdResult) };
    },
  );
  // The archiver may have deleted the oldest objects meanwhile.
  const now = await archive.newest(() => {});
  problems.push(...check.problemsFrom(now.first.sequence));
  const rebuilt = await rebuildNewest(archive, now, { notes, problems });
  const isDamaged = problems.length > 0;
  if (cold !== null) problems.push(`the earlier times are not verified: ${cold.message}`);
  else if (isQuick)
    notes.push(
      "the earlier times were not rebuilt; without --quick, their hashes are verified too",
    );
  // A gap is no damage.
  const gaps = gapsOf(now);
  notes.push(...gaps.map((gap) => `keyspace ${gap.keyspace} has a gap from ${spanText(gap)}`));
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
    gaps: gaps.map(({ keyspace, fromMs, toMs }) => ({
      keyspace,
      from: isoTime(fromMs),
      to: isoTime(toMs),
    })),
  };
  const code = problems.length === 0 ? exitCodes.done : exitCodes.refused;
  return { lines: isJson ? [jsonLine(json)] : lines, code };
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
    warn,
    ifLost: ({ keyspace, detail }) =>
      void problems.push(
        `the newest state of keyspace ${keyspace} cannot be restored, because ${detail}; for the times from now on, start kv archive run again with --new-base`,
      ),
  });
  return withRebuiltState({ archive, warn }, plans, async ({ lines }) => lines);
}

/** The times of a keyspace that need a damaged object. Null stands for an end of the archive. */
interface LostTimes {
  readonly name: string;
  readonly afterMs: number | null;
  beforeMs: number | null;
  /** The last segment that the loss concerns. */
  sequence: number;
}

const spanKey = ({ group }: ShardPoint, { sinceMs }: ArchivePoint): string => `${group} ${sinceMs}`;

class ObjectCheck {
  segments = 0;
  readonly #archive: Archive;
  readonly #progress: ReplayPlace["progress"];
  /** Null if no entry is applied. */
  readonly #history: HistoryCheck | null;
  /** By name. Null if the base is whole. */
  readonly #bases = new Map<string, ArchiveDamaged | null>();
  /** The last whole base of each group and span. A restore begins there if later bases are damaged. */
  readonly #wholeBases = new Map<string, ArchiveBase>();
  /** For each damaged object, the last segment that needs it. */
  readonly #damage = new Map<string, number>();
  #lastDamaged: { readonly sequence: number; readonly detail: string } | null = null;
  readonly #lost: LostTimes[] = [];
  /** By the name of a keyspace: its last point that can be restored, and the loss since then. */
  readonly #keyspaces = new Map<
    string,
    { endMs: number | null; sequence: number; lost?: LostTimes }
  >();

  constructor({ archive, progress }: ReplayPlace, history: HistoryCheck | null) {
    this.#archive = archive;
    this.#progress = progress;
    this.#history = history;
  }

  get bases(): number {
    return this.#bases.size;
  }

  run(newest: SegmentHead): Promise<void> {
    return this.#readAll(newest).finally(() => this.#history?.keep([]));
  }

  async #readAll(newest: SegmentHead): Promise<void> {
    const { first, sequence: last } = newest;
    const oldest = Math.min(
      first.sequence,
      oldestNeededBy((await this.#archive.headFrom(first.sequence, last)) ?? newest),
    );
    for await (const [sequence, segment] of this.#archive.segments(oldest, last)) {
      await this.#progress(`reading segment ${++this.segments} of ${last - oldest + 1}`);
      if (segment instanceof ArchiveDamaged) {
        this.#lastDamaged = { sequence, detail: segment.detail };
        this.#damage.set(segment.detail, sequence);
        this.#history?.keep([]);
      } else if (sequence >= first.sequence) {
        for (const base of basesOf(segment.head)) await this.#readBase(base);
        this.#history?.add(segment);
        await this.#checkPoints(segment.head);
      }
    }
  }

  async #readBase(base: ArchiveBase): Promise<void> {
    const read = async (): Promise<null> => {
      for await (const _ of this.#archive.partsOf(base))
        await this.#progress(`reading ${base.name}`);
      return null;
    };
    if (!this.#bases.has(base.name)) this.#bases.set(base.name, await read().catch(asDamageResult));
  }

  async #checkPoints({ keyspaces, sequence }: SegmentHead): Promise<void> {
    const found = keyspaces.flatMap(({ point, settings, hasGap }) => {
      if (point === null) return [];
      const name = recordedName({ settings });
      const isNew = this.#keyspaces.get(name)?.endMs !== point.endMs;
      return { name, point, hasGap, isNew, causes: this.#causesAgainst(point, sequence) };
    });
    const readable = found.filter(({ causes }) => causes.length === 0);
    const checked = readable.flatMap(({ point, hasGap, isNew }) =>
      (isNew ? point.shards : []).map((shard): CheckedPoint => ({
        point: { ...shard, base: this.#wholeBases.get(spanKey(shard, point)) ?? shard.base },
        sinceMs: point.sinceMs,
        lastSequence: hasGap ? point.sequence : sequence,
      })),
    );
    const faults = (await this.#history?.check(checked)) ?? new Map<number, HistoryFault>();
    // The entries after a gap may repeat indexes.
    this.#history?.keep(
      readable.flatMap(({ point, hasGap }) =>
        hasGap ? [] : point.shards.map(({ group }) => group),
      ),
    );
    for (const { name, point, isNew, causes } of found) {
      const own = point.shards.flatMap(({ group }) => faults.get(group) ?? []);
      for (const detail of [...causes, ...own.map((each) => each.detail)])
        this.#damage.set(detail, sequence);
      if (!isNew) continue;
      const isLost = causes.length > 0 || own.some(({ isPointLost }) => isPointLost);
      const known = this.#keyspaces.get(name) ?? { endMs: null, sequence };
      const isWayLost = own.length > 0 || (this.#lastDamaged?.sequence ?? -1) > known.sequence;
      if (known.lost === undefined && (isLost || isWayLost))
        this.#lost.push((known.lost = { name, afterMs: known.endMs, beforeMs: null, sequence }));
      if (known.lost !== undefined)
        Object.assign(known.lost, { sequence, beforeMs: isLost ? null : point.endMs });
      this.#keyspaces.set(name, isLost ? known : { endMs: point.endMs, sequence });
    }
  }

  /** The damaged objects that prevent the restore of a point in the segment `sequence`. */
  #causesAgainst(point: ArchivePoint, sequence: number): string[] {
    const damaged = this.#lastDamaged ?? { sequence: -1, detail: "" };
    return point.shards.flatMap((shard) => {
      const [key, detail] = [spanKey(shard, point), this.#bases.get(shard.base.name)?.detail];
      if (detail === undefined) this.#wholeBases.set(key, shard.base);
      else this.#damage.set(detail, sequence);
      const usable = this.#wholeBases.get(key);
      if (usable === undefined) return detail ?? [];
      const isPassed = usable.logFrom <= damaged.sequence && damaged.sequence <= point.sequence;
      return isPassed ? damaged.detail : [];
    });
  }

  /** The damage that concerns the segments from `first` on. */
  problemsFrom(first: number): string[] {
    const objects = [...this.#damage].flatMap(([detail, sequence]) =>
      sequence >= first ? [detail] : [],
    );
    if (objects.length === 0) return [];
    const times = this.#lost
      .filter(({ sequence }) => sequence >= first)
      .map(({ name, afterMs, beforeMs }) => {
        const bounds = [
          afterMs !== null && `after ${isoTime(afterMs)}`,
          beforeMs !== null && `before ${isoTime(beforeMs)}`,
        ];
        return `keyspace ${name} cannot be restored to times ${bounds.filter(Boolean).join(" and ") || "of this archive"}`;
      });
    const more =
      objects.length > shownMax
        ? [`${objects.length - shownMax} more objects are damaged or missing`]
        : [];
    return [...objects.slice(0, shownMax), ...more, ...times];
  }
}
