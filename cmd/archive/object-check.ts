/** Reads all kept segments in order, and finds the times that need no damaged or missing object. `verify` and `list` use it. */

import type { CheckedPoint, HistoryCheck, HistoryFault } from "./history-check.ts";
import { ArchiveDamaged } from "./read/archive.ts";
import type {
  ArchiveBase,
  ArchivePoint,
  SegmentHead,
  ShardPoint,
  TimeSpan,
} from "./read/format.ts";
import {
  basesOf,
  oldestNeededBy,
  recordedName,
  spansFrom,
  type RestorableTimes,
} from "./read/heads.ts";
import type { ReplayPlace } from "./restore/shard-replay.ts";

const spanKey = ({ group }: ShardPoint, { sinceMs }: ArchivePoint): string => `${group} ${sinceMs}`;

interface CheckOptions extends Pick<ReplayPlace, "archive" | "progress"> {
  /** Null if no entry is applied. */
  readonly history: HistoryCheck | null;
  /** Resolves to the damage of a base, or to null. */
  readonly checkBase: (base: ArchiveBase) => Promise<ArchiveDamaged | null>;
}

interface CheckedKeyspace {
  /** The times that need no damaged object. */
  readonly spans: TimeSpan[];
  /** The last point, with the bases at which its restore begins. Null if that point is lost. */
  readonly last: ArchivePoint | null;
}

export class ObjectCheck {
  segments = 0;
  readonly #options: CheckOptions;
  /** By name. Null if the base is whole. */
  readonly #bases = new Map<string, ArchiveDamaged | null>();
  /** The last whole base of each group and span. A restore begins there if later bases are damaged. */
  readonly #wholeBases = new Map<string, ArchiveBase>();
  /** By the name of a base: the last revision to which whole segments lead from it. */
  readonly #reached = new Map<string, number>();
  /** For each damaged object, the last segment that needs it. */
  readonly #damage = new Map<string, number>();
  readonly #damagedSegments: { readonly sequence: number; readonly detail: string }[] = [];
  /** By name. */
  readonly #keyspaces = new Map<string, CheckedKeyspace>();

  constructor(options: CheckOptions) {
    this.#options = options;
  }

  get bases(): number {
    return this.#bases.size;
  }

  run(newest: SegmentHead): Promise<void> {
    return this.#readAll(newest).finally(() => this.#options.history?.keep([]));
  }

  async #readAll(newest: SegmentHead): Promise<void> {
    const { archive, checkBase, history, progress } = this.#options;
    const { first, sequence: last } = newest;
    const oldest = Math.min(
      first.sequence,
      oldestNeededBy((await archive.headFrom(first.sequence, last)) ?? newest),
    );
    for await (const [sequence, segment] of archive.segments(oldest, last)) {
      await progress(`reading segment ${++this.segments} of ${last - oldest + 1}`);
      if (segment instanceof ArchiveDamaged) {
        this.#damagedSegments.push({ sequence, detail: segment.detail });
        this.#damage.set(segment.detail, sequence);
        history?.keep([]);
      } else if (sequence >= first.sequence) {
        for (const base of basesOf(segment.head))
          if (!this.#bases.has(base.name)) this.#bases.set(base.name, await checkBase(base));
        history?.add(segment);
        await this.#checkPoints(segment.head);
      }
    }
  }

  async #checkPoints({ keyspaces, sequence }: SegmentHead): Promise<void> {
    const { history } = this.#options;
    const found = keyspaces.flatMap(({ point: stored, settings, hasGap }) => {
      if (stored === null) return [];
      const name = recordedName({ settings });
      const isNew = this.#keyspaces.get(name)?.last?.endMs !== stored.endMs;
      const point = this.#withWholeBases(stored, sequence);
      return { name, point, hasGap, isNew, causes: this.#causesAgainst(point) };
    });
    const readable = found.filter(({ causes }) => causes.length === 0);
    const checked = readable.flatMap(({ point, hasGap, isNew }) =>
      (isNew ? point.shards : []).map((shard): CheckedPoint => ({
        point: shard,
        sinceMs: point.sinceMs,
        lastSequence: hasGap ? point.sequence : sequence,
      })),
    );
    const faults = (await history?.check(checked)) ?? new Map<number, HistoryFault>();
    // The entries after a gap may repeat indexes.
    history?.keep(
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
      const { spans, last } = this.#keyspaces.get(name) ?? { spans: [], last: null };
      this.#keyspaces.set(name, { spans, last: isLost ? null : point });
      if (isLost) continue;
      for (const { base, through } of point.shards) this.#reached.set(base.name, through);
      const continued = own.length === 0 && this.#leadsTo(last, point) ? spans.pop() : undefined;
      spans.push({ fromMs: continued?.fromMs ?? point.endMs, toMs: point.endMs });
    }
  }

  /** Replaces each damaged base of a point in the segment `sequence` by an earlier one, if one is whole. */
  #withWholeBases(point: ArchivePoint, sequence: number): ArchivePoint {
    const shards = point.shards.map((shard) => {
      const [key, detail] = [spanKey(shard, point), this.#bases.get(shard.base.name)?.detail];
      if (detail === undefined) this.#wholeBases.set(key, shard.base);
      else this.#damage.set(detail, sequence);
      return { ...shard, base: this.#wholeBases.get(key) ?? shard.base };
    });
    return { ...point, shards };
  }

  /** The damaged objects that prevent the restore of a point. */
  #causesAgainst({ shards, sequence }: ArchivePoint): string[] {
    const damaged = this.#damagedSegments.findLast((each) => each.sequence <= sequence);
    return shards.flatMap(({ base, through }) => {
      const needsLog = through > (this.#reached.get(base.name) ?? base.revision);
      const isNeeded = needsLog && damaged !== undefined && base.logFrom <= damaged.sequence;
      return this.#bases.get(base.name)?.detail ?? (isNeeded ? damaged.detail : []);
    });
  }

  /** Whether the times between two points can be restored. They begin with the bases of the earlier point. */
  #leadsTo(last: ArchivePoint | null, point: ArchivePoint): boolean {
    if (last?.sinceMs !== point.sinceMs) return false;
    const shards = point.shards.map((shard, at) => ({
      ...shard,
      base: last.shards[at]?.base ?? shard.base,
    }));
    return this.#causesAgainst({ ...point, shards }).length === 0;
  }

  /** The damaged objects that the segments from `first` on need. */
  damageFrom(first: number): string[] {
    return [...this.#damage].flatMap(([detail, sequence]) => (sequence >= first ? [detail] : []));
  }

  /** The times that a head names, without the times that need a damaged object. */
  wholeOf(times: RestorableTimes): RestorableTimes {
    const whole = this.#keyspaces.get(times.name)?.spans ?? [];
    const spans = times.spans.flatMap(({ fromMs, toMs }) =>
      spansFrom(whole, fromMs)
        .filter((each) => each.fromMs <= toMs)
        .map((each) => ({ ...each, toMs: Math.min(each.toMs, toMs) })),
    );
    return { ...times, spans };
  }
}
