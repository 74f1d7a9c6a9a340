/**
 * Reads rows from the table `kv`, and proves each answer. All methods throw `StateDamaged`.
 *
 * | answer | proof |
 * |---|---|
 * | a row | its checksum, which covers the key that was asked for |
 * | no row | the twin of the index has no such key either (`storage/tables/twin-indexes.ts`), or has the same gap (`key-gaps.ts`) |
 * | the rows of a range | the twin has the same keys, and each row has its own proof |
 * | the keys of a range | the twin has the same keys; without twins, the rows are read |
 * | a row without its value | its checksum; if the value is large, the copy of its other columns in `kv_large` |
 */

import { Buffer } from "node:buffer";
import { index } from "../../server/raft/entry.ts";
import type { KeyRange } from "../../server/state/commands/key-range.ts";
import { noBytes, type Row } from "../../server/state/commands/row.ts";
import type { ScanOptions } from "../../server/state/rows/rows.ts";
import type { SqliteRow, SqliteStatement } from "../sqlite/port.ts";
import { readRow, rowDamage } from "../tables/row-check.ts";
import { keyIndex } from "../tables/schema.ts";
import { StateDamaged } from "../tables/state-damaged.ts";
import type { Statements } from "../tables/statements.ts";
import { hasColumns } from "../tables/twin-indexes.ts";
import { KeyGaps } from "./key-gaps.ts";
import { usableRowid, type StoredVersion } from "./row-versions.ts";

/** Rows that a scan reads at a time. Each may wait for the disk, and nothing interrupts a statement. */
const rowsPerScan = 16;
/** A scan without values begins with fewer rows, because it often needs only the first one. */
const firstKeysPerScan = 2;
/** A scan of the index reads keys of about this total length at a time, and at most `indexKeysMax` keys. */
const indexLengthPerScan = 8 << 10;
const indexKeysMax = 64;
const emptyRangesMax = 256;

const noRevision = index(0);
const keyAlone = (key: string): Row => ({
  key,
  value: noBytes,
  contentType: null,
  revision: noRevision,
  createRevision: noRevision,
});

export class StoredRows {
  readonly #path: string;
  readonly #statements: Statements;
  /** The last row that `get` has verified. A command often changes it next, and then needs its version. */
  #last: { readonly key: string; readonly found: SqliteRow | null } | null = null;
  /** The last small row that `version` has verified. The history often needs its value next. */
  #lastHead: { readonly key: string; readonly found: SqliteRow } | null = null;
  /** The ends of ranges without rows, by their starts. Each call of an object scans the queue of a lock, which is usually empty. */
  readonly #emptyRanges = new Map<string, string>();
  readonly #gaps: KeyGaps;

  constructor(path: string, statements: Statements) {
    this.#path = path;
    this.#statements = statements;
    this.#gaps = new KeyGaps(statements);
  }

  get(key: string): Row | null {
    if (this.#lastHead?.key === key) return readRow(key, this.#lastHead.found);
    const found = this.#find(key, this.#statements.get);
    if (found !== null) this.#verify(key, found);
    this.#last = { key, found };
    return found && readRow(key, found);
  }

  withoutValue(key: string): Row | null {
    const found = this.#head(key);
    return found && readRow(key, found, noBytes);
  }

  /**
   * Call this when a flush changes a row. The gaps and the empty ranges may then lack the rows of that flush until `flushed`,
   * because a reader finds those rows in the frozen buffer first.
   */
  changed(): void {
    this.#last = this.#lastHead = null;
  }

  /** Call this when a flush has ended. `mayHaveRows` tells whether it may have left rows in a range. */
  flushed(mayHaveRows: (range: KeyRange) => boolean): void {
    this.changed();
    this.#gaps.clear();
    for (const [start, end] of this.#emptyRanges)
      if (mayHaveRows({ start, end })) this.#emptyRanges.delete(start);
  }

  version(key: string): StoredVersion | null {
    const found = this.#last?.key === key ? this.#last.found : this.#head(key);
    if (found === null) return null;
    const { checksum, revision, create_revision: createRevision } = found;
    const rowid = usableRowid(found["rowid"] as number);
    const hasDeadline = found["expires_ms"] !== null;
    const lease = found["lease"] ?? undefined;
    return { checksum, revision, createRevision, rowid, hasDeadline, lease } as StoredVersion;
  }

  #head(key: string): SqliteRow | null {
    const found = this.#find(key, this.#statements.getVersion);
    if (found === null) return null;
    this.#verifyHead(key, found);
    if (found["value"] !== null) this.#lastHead = { key, found };
    return found;
  }

  isKnownEmpty({ start, end }: KeyRange): boolean {
    return this.#emptyRanges.get(start) === end;
  }

  *scan({ start, end }: KeyRange, options: ScanOptions): Generator<Row> {
    if (this.isKnownEmpty({ start, end })) return;
    const { reverse, keysOnly, indexOnly } = options;
    const { scanIndex, scanKeys, scanRows, twins } = this.#statements;
    const skipsRows = indexOnly === true && twins.exist;
    const rowScans = keysOnly ? scanKeys : scanRows;
    const scans = skipsRows ? scanIndex : rowScans;
    let [from, to] = [start, end];
    let last: string | null = null;
    let expected = options.expectedRows ?? 0;
    for (let rowsMax = keysOnly && !skipsRows ? firstKeysPerScan : rowsPerScan; ;) {
      if (expected > 0) rowsMax = Math.min(rowsMax, expected);
      expected -= rowsMax;
      const page: SqliteRow[] = reverse
        ? scans.backward.all(from, to, rowsMax)
        : scans.forward.all(from, last ?? "", to, rowsMax);
      for (const found of page) {
        last = found["key"] as string;
        if (skipsRows) yield keyAlone(last);
        else yield keysOnly ? this.#rowHead(last, found) : this.#wholeRow(last, found);
      }
      if (last === null) return this.#noteEmpty(start, end);
      if (page.length < rowsMax) return;
      if (reverse) to = last;
      else from = last;
      const keysMax = Math.min(indexKeysMax, Math.ceil(indexLengthPerScan / last.length));
      rowsMax = skipsRows ? keysMax : rowsPerScan;
    }
  }

  #noteEmpty(start: string, end: string): void {
    if (this.#emptyRanges.size === emptyRangesMax) this.#emptyRanges.clear();
    this.#emptyRanges.set(start, end);
  }

  #rowHead(key: string, scanned: SqliteRow): Row {
    this.#verifyHead(key, scanned);
    return readRow(key, scanned, noBytes);
  }

  /** Reads the value if the scan has left it out. */
  #wholeRow(key: string, scanned: SqliteRow): Row {
    const found = scanned["value"] === null ? (this.#statements.get.get(key) ?? scanned) : scanned;
    this.#verify(key, found);
    return readRow(key, found);
  }

  /** Verifies a row with all of its columns. Returns the bytes of its key and its value. */
  verifiedBytes(found: SqliteRow): number {
    const key = found["key"] as string;
    this.#verify(key, found);
    return Buffer.byteLength(key) + (found["value"] as Uint8Array).byteLength;
  }

  damaged(key: string, how: string): StateDamaged {
    return new StateDamaged(this.#path, `the row of key ${JSON.stringify(key)} ${how}`);
  }

  #find(key: string, statement: SqliteStatement): SqliteRow | null {
    if (this.#gaps.has(key)) return null;
    const found = this.#confirmed(key, statement.get(key));
    if (found === null) this.#gaps.missed(key);
    return found;
  }

  /** Returns `found`. If it is null, the twin must lack the key too. A row needs no twin, because both the index and the table have it. */
  #confirmed(key: string, found: SqliteRow | null): SqliteRow | null {
    const { twins, findInTwin } = this.#statements;
    if (found !== null || !twins.exist || findInTwin().get(key) === null) return found;
    throw twins.differing(keyIndex);
  }

  #verify(key: string, found: SqliteRow): void {
    const detail = rowDamage([
      key,
      found["value"] ?? null,
      found["content_type"] ?? null,
      found["create_revision"] ?? null,
      found["revision"] ?? null,
      found["checksum"] ?? null,
      found["expires_ms"] ?? null,
      found["lease"] ?? null,
    ]);
    if (detail !== null) throw new StateDamaged(this.#path, detail);
  }

  /** Verifies all columns except the value. The query has left out a large value. */
  #verifyHead(key: string, found: SqliteRow): void {
    const { twins, findLarge } = this.#statements;
    if (found["value"] !== null) {
      this.#verify(key, found);
    } else if (twins.exist) {
      if (hasColumns(found, findLarge().get(key))) return;
      throw this.damaged(key, "differs from its copy in the index kv_large");
    } else {
      const numbers = [found["checksum"], found["revision"], found["create_revision"]];
      if (numbers.every(Number.isSafeInteger)) return;
      throw this.damaged(key, "has a column with a wrong type");
    }
  }
}
