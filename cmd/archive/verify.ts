/** `kv archive verify`: reads every object that a kept time needs, and rebuilds the newest state to compare its hashes. */

import { exitCodes, type Report } from "../../node/process/exit.ts";
import { defaultKeyspace } from "../../server/state/catalog/catalog.ts";
import { counted } from "../../server/store/format/counted.ts";
import { jsonLine } from "../../server/store/format/terminal-text.ts";
import { ArchiveDamaged, asDamageResult, type Archive } from "./read/archive.ts";
import type { ArchiveBase, SegmentHead } from "./read/format.ts";
import { basesOf, isoTime, oldestNeededBy, recordedName } from "./read/heads.ts";
import { ArchiveProgress } from "./read/progress.ts";
import { RestorePlanner } from "./restore/plan.ts";
import { withRebuiltState } from "./restore/rebuild.ts";

const shownMax = 20;

export async function verifyArchive(archive: Archive, isJson: boolean): Promise<Report> {
  const problems: string[] = [];
  const warn = (text: string): void => void problems.push(text);
  const newest = await archive.newest(warn);
  const check = new ObjectCheck(archive);
  await check.run(newest);
  // The archiver may have deleted the oldest objects meanwhile.
  const now = await archive.newest(() => {});
  const damage = check.problemsFrom(now.first.sequence);
  problems.push(...damage);
  // A gap is no damage.
  const notes: string[] = [];
  const note = (text: string): void => void notes.push(text);
  const wish = {
    target: { kind: "newest" },
    keyspace: defaultKeyspace,
    withOthers: true,
    warn: note,
  } as const;
  const plans = await new RestorePlanner(archive, now).plan(wish);
  const rebuilt = await withRebuiltState(
    { archive, warn: note },
    plans,
    async ({ lines }) => lines,
  ).catch(asDamageResult);
  if (rebuilt instanceof ArchiveDamaged)
    warn(
      `the newest state cannot be restored, because ${rebuilt.detail}; start kv archive run again with --new-base`,
    );
  const { segments, bases } = check;
  const read = `${counted(segments, "segment", "segments")} and ${counted(bases, "base", "bases")}`;
  const lines = [
    ...(rebuilt instanceof ArchiveDamaged ? [] : rebuilt),
    ...notes.map((text) => `note: ${text}`),
    ...problems.map((text) => `problem: ${text}`),
    problems.length === 0
      ? `the archive is whole: ${read}`
      : `the archive is not whole: read ${read}`,
  ];
  const code = problems.length === 0 ? exitCodes.done : exitCodes.refused;
  return { lines: isJson ? [jsonLine({ segments, bases, notes, problems })] : lines, code };
}

/** The times of a keyspace that need a damaged object. Null stands for an end of the archive. */
interface LostTimes {
  readonly name: string;
  readonly afterMs: number | null;
  beforeMs: number | null;
  /** The last segment that the loss concerns. */
  sequence: number;
}

class ObjectCheck {
  segments = 0;
  readonly #archive: Archive;
  readonly #progress = new ArchiveProgress();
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

  constructor(archive: Archive) {
    this.#archive = archive;
  }

  get bases(): number {
    return this.#bases.size;
  }

  async run(newest: SegmentHead): Promise<void> {
    const { first, sequence: last } = newest;
    const oldest = Math.min(
      first.sequence,
      oldestNeededBy((await this.#archive.headFrom(first.sequence, last)) ?? newest),
    );
    for await (const [sequence, segment] of this.#archive.segments(oldest, last)) {
      await this.#progress.show(`reading segment ${++this.segments} of ${last - oldest + 1}`);
      if (segment instanceof ArchiveDamaged) {
        this.#lastDamaged = { sequence, detail: segment.detail };
        this.#damage.set(segment.detail, sequence);
      } else if (sequence >= first.sequence) {
        for (const base of basesOf(segment.head)) await this.#readBase(base);
        this.#checkPoints(segment.head);
      }
    }
    this.#progress.end();
  }

  async #readBase(base: ArchiveBase): Promise<void> {
    const read = async (): Promise<null> => {
      for await (const _ of this.#archive.partsOf(base))
        await this.#progress.show(`reading ${base.name}`);
      return null;
    };
    if (!this.#bases.has(base.name)) this.#bases.set(base.name, await read().catch(asDamageResult));
  }

  #checkPoints({ keyspaces, sequence }: SegmentHead): void {
    const damaged = this.#lastDamaged ?? { sequence: -1, detail: "" };
    for (const { point, settings } of keyspaces) {
      if (point === null) continue;
      const name = recordedName({ settings });
      const causes = point.shards.flatMap(({ base, group }) => {
        const [key, detail] = [`${group} ${point.sinceMs}`, this.#bases.get(base.name)?.detail];
        if (detail === undefined) this.#wholeBases.set(key, base);
        else this.#damage.set(detail, sequence);
        const usable = this.#wholeBases.get(key);
        if (usable === undefined) return detail ?? [];
        const isPassed = usable.logFrom <= damaged.sequence && damaged.sequence <= point.sequence;
        return isPassed ? damaged.detail : [];
      });
      for (const detail of causes) this.#damage.set(detail, sequence);
      const known = this.#keyspaces.get(name) ?? { endMs: null, sequence };
      if (known.endMs === point.endMs) continue;
      if (known.lost === undefined && (causes.length > 0 || damaged.sequence > known.sequence))
        this.#lost.push((known.lost = { name, afterMs: known.endMs, beforeMs: null, sequence }));
      if (known.lost !== undefined)
        Object.assign(known.lost, { sequence, beforeMs: causes.length > 0 ? null : point.endMs });
      this.#keyspaces.set(name, causes.length > 0 ? known : { endMs: point.endMs, sequence });
    }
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
