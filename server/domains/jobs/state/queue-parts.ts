/**
 * Keeps the *parts* of a queue apart from the keys of users: steps, results, kept ids, progress, settings and receipts.
 *
 * A part has a key as its *address* (`part-addresses.ts`), and is stored at `\0part/ADDRESS`. Lists, counts, watches and indexes
 * ignore hidden rows, so none of them meets a part. This layer translates for all code above it:
 *
 *   command ─► JobKeys ─► QueueParts ─► indexes ─► watchers ─► rows
 *
 *   - A read of an address tries both places, because a key of a user may have that name, and `part-migration.ts` takes time.
 *     An entry skips a place if it has found the whole folder empty there.
 *   - A put chooses the place by the content, and removes the row in the other place. So an address has at most one row.
 *   - A scan shows parts only if its range names them, or with `withAddresses`.
 */

import type { Index } from "../../../raft/entry.ts";
import { compareKeys, type KeyRange } from "../../../state/commands/key-range.ts";
import type { Row, RowRevisions } from "../../../state/commands/row.ts";
import { addressOf, atAddress } from "../../../state/rows/addressed-rows.ts";
import { isHidden } from "../../../state/rows/hidden-rows.ts";
import { RowsLayer } from "../../../state/rows/rows-layer.ts";
import {
  mergeRows,
  ScanEffort,
  type NewRow,
  type RowChange,
  type RowReader,
  type Rows,
  type ScanOptions,
} from "../../../state/rows/rows.ts";
import type { EmptyFolders } from "./empty-folders.ts";
import {
  isAddress,
  isPart,
  namesParts,
  partKeyOf,
  partRangeOf,
  showsPart,
} from "./part-addresses.ts";

/** Shows parts at their addresses. */
export class PartReader implements RowReader {
  readonly #rows: RowReader;
  readonly #empty: EmptyFolders | undefined;

  constructor(rows: RowReader, empty?: EmptyFolders) {
    this.#rows = rows;
    this.#empty = empty;
  }

  mayHave(place: string): boolean {
    return this.#empty?.lacks(place) !== true;
  }

  revisions(key: string): RowRevisions | null {
    if (!isAddress(key)) return this.#rows.revisions(key);
    const hiddenKey = partKeyOf(key);
    const part = this.mayHave(hiddenKey) ? this.#rows.revisions(hiddenKey) : null;
    return part ?? (this.mayHave(key) ? this.#rows.revisions(key) : null);
  }

  get(key: string): Row | null {
    if (!isAddress(key)) return this.#rows.get(key);
    const hiddenKey = partKeyOf(key);
    const part = this.mayHave(hiddenKey) ? this.#rows.get(hiddenKey) : null;
    if (part !== null) return { ...part, key };
    return this.mayHave(key) ? this.#rows.get(key) : null;
  }

  scan(range: KeyRange, options: ScanOptions): Iterable<Row> {
    const showsParts =
      options.withAddresses === true
        ? !isHidden(range.start)
        : options.onlyKeys !== true && namesParts(range);
    return showsParts ? this.#withParts(range, options) : this.#rows.scan(range, options);
  }

  /** The scan of the parts has an effort of its own, because it stops at a hidden key. The result ends where either scan stops. */
  *#withParts(range: KeyRange, options: ScanOptions): Generator<Row> {
    const { effort, reverse } = options;
    const own = effortBeside(effort);
    const isShown = (key: string): boolean =>
      options.withAddresses === true || showsPart(range, key);
    const parts = shownOf(
      this.#rows.scan(partRangeOf(range), { ...options, effort: own }),
      own,
      isShown,
    );
    const isAfterStop = (key: string): boolean =>
      own.endedAt !== null && (reverse ? -1 : 1) * compareKeys(key, addressOf(own.endedAt)) > 0;
    for (const row of mergeRows(this.#rows.scan(range, options), parts, options)) {
      if (isAfterStop(row.key)) break;
      yield row;
    }
    if (effort === undefined || own.endedAt === null) return;
    if (effort.endedAt === null || isAfterStop(effort.endedAt))
      effort.endedAt = addressOf(own.endedAt);
  }
}

/** A part that is not shown costs as much effort as a deleted row. */
function* shownOf(
  parts: Iterable<Row>,
  effort: ScanEffort,
  isShown: (address: string) => boolean,
): Generator<RowChange> {
  for (const part of parts) {
    const row = atAddress(part);
    if (isShown(row.key)) yield [row.key, row];
    else if (!effort.skip(part.key)) return;
  }
}

/** The timer learns no hidden key, because it would continue the scan there. */
function effortBeside(effort: ScanEffort | undefined): ScanEffort {
  const own = new ScanEffort(effort?.left ?? Infinity);
  const timer = effort?.timer;
  own.timer = timer && {
    timed: (rows) => timer.timed(rows),
    check: (cost) => timer.check(cost),
    allow: (cost) => timer.allow(cost),
    skipped: () => timer.allow(1),
  };
  return own;
}

export class QueueParts extends RowsLayer {
  readonly #rows: Rows;
  readonly #reader: PartReader;
  readonly empty: EmptyFolders | undefined;

  constructor(rows: Rows, empty?: EmptyFolders) {
    super(rows);
    this.#rows = rows;
    this.empty = empty;
    this.#reader = new PartReader(rows, empty);
  }

  get rehearsal(): RowReader["rehearsal"] {
    return this.#rows.rehearsal;
  }

  override revisions(key: string): RowRevisions | null {
    return this.#reader.revisions(key);
  }

  override get(key: string): Row | null {
    return this.#reader.get(key);
  }

  override scan(range: KeyRange, options: ScanOptions): Iterable<Row> {
    return this.#reader.scan(range, options);
  }

  /** The removal comes first, so a watcher of the address ends with the put. */
  override put(row: NewRow, revision: Index): RowRevisions | null {
    const { key } = row;
    if (!isAddress(key)) return super.put(row, revision);
    const hiddenKey = partKeyOf(key);
    if (!isPart(this, row)) {
      const part = this.#removeAt(hiddenKey);
      this.empty?.afterPut(key);
      return super.put(row, revision) ?? part;
    }
    const moved = this.#removeAt(key);
    const { value, contentType, expiresMs } = row;
    const part = {
      key: hiddenKey,
      value,
      contentType,
      expiresMs,
      createdAt: moved?.createRevision,
    };
    const before = super.put(part, revision) ?? moved;
    this.empty?.afterPut(hiddenKey);
    // An import may store a result before the row that makes it a part.
    if (key.endsWith(".done") || key.endsWith(".parent"))
      this.hide(`${key.slice(0, key.lastIndexOf("."))}.result`, revision);
    return before;
  }

  /** Moves a key to its hidden place if it is a part. Returns the bytes that it has read. */
  hide(key: string, revision: Index): number {
    const row = this.#reader.mayHave(key) ? super.get(key) : null;
    if (row !== null && isPart(this, row)) this.put(row, revision);
    return row?.value.length ?? 0;
  }

  override remove(key: string, why?: "delete" | "expire"): RowRevisions | null {
    if (!isAddress(key)) return super.remove(key, why);
    return this.#removeAt(partKeyOf(key), why) ?? this.#removeAt(key, why);
  }

  #removeAt(place: string, why?: "delete" | "expire"): RowRevisions | null {
    return this.#reader.mayHave(place) ? super.remove(place, why) : null;
  }

  override touch(key: string, expiresMs: number | undefined): void {
    const isHiddenPart = isAddress(key) && super.revisions(partKeyOf(key)) !== null;
    super.touch(isHiddenPart ? partKeyOf(key) : key, expiresMs);
  }
}
