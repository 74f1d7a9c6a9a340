/** The rows as they were at a revision, and the versions of a key. Both come from the newest rows and the history. */

import type { Index } from "../../raft/entry.ts";
import type { KeyRange } from "../commands/key-range.ts";
import type { Row } from "../commands/row.ts";
import type { KeyVersion } from "../port/changes.ts";
import {
  mergeRows,
  withTtl,
  type ReadTimer,
  type RowReader,
  type ScanOptions,
} from "../rows/rows.ts";
import type { HistoryReader } from "./port.ts";
import { atAddress, placesOfKey } from "../rows/addressed-rows.ts";

export interface PastSources {
  readonly newest: RowReader;
  readonly history: {
    readonly floor: Index;
    readonly isBehind: boolean;
    readonly reader: Omit<HistoryReader, "changesAfter">;
  };
  /** Log time of the last applied entry. The time to live of a past row counts from it. */
  readonly timeMs: number;
  readonly timer?: ReadTimer | undefined;
}

/** A value of this size costs a scan as much as a deleted row. */
const bytesPerEffort = 1_024;

export class PastRows implements RowReader {
  readonly #sources: PastSources;
  readonly #revision: Index;

  /** `revision` must be applied, and at least the floor of the history. */
  constructor(sources: PastSources, revision: Index) {
    this.#sources = sources;
    this.#revision = revision;
  }

  revisions(key: string): Row | null {
    return this.get(key);
  }

  get(key: string): Row | null {
    const { newest, history, timeMs, timer } = this.#sources;
    // The revision of the newest row proves nothing, because a row can get or lose its deadline later than its value.
    const past = history.reader.rowAt(this.#revision, key, timer);
    return past === undefined ? newest.get(key) : past && withTtl(past, timeMs);
  }

  /** A past row can cost much more than a new one, so the scan may stop after any row. */
  *scan(range: KeyRange, options: ScanOptions): Generator<Row> {
    const { history, timeMs } = this.#sources;
    const changed = history.reader.rowsAt(this.#revision, range, options);
    for (const row of mergeRows(this.#scanNewest(range, options), changed, options)) {
      yield withTtl(row, timeMs);
      if (options.effort?.skip(row.key) === false) return;
    }
  }

  /** Values of rows that were written later are read in vain, so they count as effort. */
  *#scanNewest(range: KeyRange, options: ScanOptions): Generator<Row> {
    for (const row of this.#sources.newest.scan(range, options)) {
      if (row.revision > this.#revision)
        options.effort?.spend(row.value.byteLength / bytesPerEffort);
      yield row;
    }
  }
}

/**
 * The versions of `key` up to `revision`, the newest first, with the deadlines that they were written with. The last
 * one is the row that the key had at the floor.
 */
export function versionsOf(
  sources: PastSources,
  key: string,
  revision: Index,
): Iterable<KeyVersion> {
  return placesOfKey(key)
    .map((place) => versionsAt(sources, place, revision))
    .reduce(mergedVersions);
}

/** An entry that moves a row deletes it in one place, and puts it in the other. Only the put counts. */
function* mergedVersions(
  one: Generator<KeyVersion>,
  other: Generator<KeyVersion>,
): Generator<KeyVersion> {
  const next = (versions: Generator<KeyVersion>) => versions.next().value as KeyVersion | undefined;
  for (let [a, b] = [next(one), next(other)]; ;) {
    const order = (a?.revision ?? -1) - (b?.revision ?? -1);
    const version = order > 0 || (order === 0 && a?.row) ? a : b;
    if (version === undefined) return;
    yield { ...version, row: version.row && atAddress(version.row) };
    if (order >= 0) a = next(one);
    if (order <= 0) b = next(other);
  }
}

function* versionsAt(sources: PastSources, key: string, revision: Index): Generator<KeyVersion> {
  const { history, timeMs, timer } = sources;
  for (const { type, revision: at, row } of history.reader.versions(key, revision, timer)) {
    yield { type, revision: at, row: row && withTtl(row, timeMs) };
  }
  const oldest = new PastRows(sources, history.floor).get(key);
  if (oldest !== null) yield { type: "put", revision: oldest.revision, row: oldest };
}
