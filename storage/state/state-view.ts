/**
 * Reads all rows of one moment in small slices, while other code changes them.
 *
 * A second connection could do this with a read transaction. But then the write-ahead log could not be
 * truncated during the whole time, and the Raft log could not be compacted. So this class works with
 * triggers and a temporary database (`scratch`):
 *
 * - Before a row that was not read yet changes for the first time, a trigger saves the old row in
 *   `scratch`.
 * - The view reads each table in the order of its *places*. The place of a row is its rowid, so the file is read from front
 *   to back.
 * - At a place that has changed, the view reads the saved row instead.
 *
 * So statements that change rows need no special code. The view can also be read in the middle of a transaction, because
 * a change and its saved row are committed or rolled back together. The exception is a commit that finds room for the
 * state but not for `scratch`: then the view fails.
 *
 * On a full disk, `scratch` can be in memory. If too many rows change, the triggers stop saving them, and the view fails.
 */

import { assert } from "../../server/base/assert.ts";
import type {
  AppliedState,
  RowBatch,
  StateDigest,
  StateView,
} from "../../server/state/port/port.ts";
import { removeLarge } from "../disk/large-file.ts";
import {
  SqliteError,
  type SqliteDatabase,
  type SqliteRow,
  type SqliteStatement,
  type SqliteValue,
} from "../sqlite/port.ts";
import type { StateTable } from "../tables/schema.ts";

/** Maximum number of rows whose sizes are read in one slice. A slice reads only as many sizes as it expects to return rows. */
const scanRowsMax = 512;
/** The size of a row that the first slice expects. */
const firstRowBytes = 4 << 10;
const scratchCacheKib = 2 << 10;
/** Limits the saved rows in memory. Each counts with `savedRowBytes` more than its values. */
const memoryBytesMax = 16 << 20;
const savedRowBytes = 64;

export interface StateViewOptions {
  /** No transaction is open. */
  readonly database: SqliteDatabase;
  readonly tables: readonly StateTable[];
  readonly applied: AppliedState;
  readonly digest: StateDigest;
  readonly scratch: "file" | "memory";
  /** Calls `run` while no transaction is open. */
  readonly outsideTransaction: <Result>(run: () => Result) => Result;
  /** Calls `run`, which may become a part of an open transaction. If `run` throws, SQLite may have rolled that back. */
  readonly besideTransaction: <Result>(run: () => Result) => Result;
  /** Throws if the row does not match its checksum. */
  readonly check: (table: string, row: readonly SqliteValue[]) => void;
  readonly onClose: () => void;
}

export const scratchPath = (path: string): string => `${path}-before`;

const overflowQuery = `SELECT 1 FROM scratch.kv_saved WHERE kv_bytes > ${memoryBytesMax}`;

export class SqliteStateView implements StateView {
  readonly applied: AppliedState;
  readonly digest: StateDigest;
  readonly #options: StateViewOptions;
  readonly #scans: readonly TableScan[];
  readonly #left: TableScan[];
  /** Finds a row if the saved rows have exceeded their memory. Null if they are in a file. */
  readonly #overflow: SqliteStatement | null;
  #isClosed = false;
  #failure: Error | null = null;

  /** If this throws, the connection is as it was before. */
  constructor(options: StateViewOptions) {
    const { database, scratch } = options;
    this.#options = options;
    this.applied = options.applied;
    this.digest = options.digest;
    const path = scratchPath(database.path);
    removeLarge(path);
    database.prepare("ATTACH ? AS scratch").run(scratch === "file" ? path : ":memory:");
    try {
      this.#scans = beginScans(options);
    } catch (error) {
      database.exec("DETACH scratch");
      removeLarge(path);
      throw error;
    }
    this.#left = [...this.#scans];
    this.#overflow = scratch === "file" ? null : database.prepare(overflowQuery);
  }

  read(bytesMax: number): RowBatch | null {
    return this.#reading(() => {
      const range = this.#nextRange(bytesMax);
      if (range === null) return null;
      const batch = this.#rowsIn(range);
      range.scan.forgetThrough(range.through);
      return batch;
    });
  }

  readRepeatably(bytesMax: number): (() => RowBatch) | null {
    const range = this.#reading(() => this.#nextRange(bytesMax));
    return range && (() => this.#reading(() => this.#rowsIn(range)));
  }

  #reading<Result>(run: () => Result): Result {
    assert(!this.#isClosed, "a closed view is not read");
    if (this.#failure !== null) throw this.#failure;
    const { besideTransaction, database } = this.#options;
    return besideTransaction(() => {
      if (!this.#overflow?.get()) return run();
      throw new SqliteError(
        database.path,
        "SQLITE_FULL",
        "no space for the old rows of a snapshot",
      );
    });
  }

  #nextRange(bytesMax: number): PlaceRange | null {
    for (;;) {
      const [scan] = this.#left;
      if (!scan) return null;
      const range = scan.nextRange(bytesMax);
      if (range !== null) return range;
      this.#left.shift();
    }
  }

  #rowsIn(range: PlaceRange): RowBatch {
    const { table } = range.scan;
    const rows = range.scan.rowsIn(range);
    for (const row of rows) this.#options.check(table, row);
    return { table, rows };
  }

  /** Saved rows are lost, so all further reads throw `error`. */
  fail(error: Error): void {
    this.#failure = error;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    const { database, outsideTransaction, onClose } = this.#options;
    outsideTransaction(() => {
      for (const scan of this.#scans) scan.close();
      this.#overflow?.release();
      database.exec("DETACH scratch");
    });
    removeLarge(scratchPath(database.path));
    onClose();
  }
}

/** Creates all tables and triggers in one transaction, so that an error leaves none. */
function beginScans({ database, scratch, tables }: StateViewOptions): TableScan[] {
  // After a crash, the scratch file is useless. So its journal is only for rollbacks.
  database.prepare("PRAGMA scratch.journal_mode = MEMORY").all();
  database.exec("PRAGMA scratch.synchronous = OFF");
  database.exec(`PRAGMA scratch.cache_size = -${scratchCacheKib}`);
  // If REPLACE removes a row, the delete triggers run only with this setting.
  database.exec("PRAGMA recursive_triggers = ON");
  const scans: TableScan[] = [];
  database.exec("BEGIN");
  try {
    const isLimited = scratch === "memory";
    if (isLimited) database.exec("CREATE TABLE scratch.kv_saved AS SELECT 0 AS kv_bytes");
    for (const table of tables) scans.push(new TableScan(database, table, isLimited));
    database.exec("COMMIT");
    return scans;
  } catch (error) {
    for (const scan of scans) scan.release();
    try {
      database.exec("ROLLBACK");
    } catch {
      // SQLite has already rolled back, because the disk failed or is full.
    }
    throw error;
  }
}

interface PlaceRange {
  readonly scan: TableScan;
  /** Empty at the start of the table. */
  readonly after: readonly number[];
  readonly through: number;
}

/** Reads one table. */
class TableScan {
  readonly table: string;
  readonly #database: SqliteDatabase;
  readonly #columns: readonly string[];
  readonly #statements: ReturnType<typeof prepareScan>;
  readonly #triggers: readonly string[];
  /** The last place that was read. Null before the first one. */
  #last: number | null = null;
  /** Average size of the rows of the last slice. */
  #rowBytes = firstRowBytes;

  constructor(database: SqliteDatabase, table: StateTable, isLimited: boolean) {
    this.table = table.name;
    this.#database = database;
    this.#columns = table.columns;
    this.#triggers = createCapture(database, table, isLimited);
    this.#statements = prepareScan(database, table);
  }

  /** Returns null after the last row. A range may have no rows. */
  nextRange(bytesMax: number): PlaceRange | null {
    const { first, next } = this.#statements;
    const { sizes } = this.#last === null ? first : next;
    const from = this.#last === null ? [] : [this.#last];
    // The sizes are read first, because a row may have a hundred bytes or a megabyte.
    const limit = Math.min(scanRowsMax, Math.ceil(bytesMax / this.#rowBytes));
    const found = sizes.all(...from, ...from, limit);
    let count = 0;
    let bytes = 0;
    for (const { size } of found) {
      if (count > 0 && bytes + (size as number) > bytesMax) break;
      bytes += size as number;
      count++;
    }
    const end = found[count - 1];
    if (!end) return null;
    this.#rowBytes = Math.max(1, bytes / count);
    this.#last = end["kv_rowid"] as number;
    return { scan: this, after: from, through: this.#last };
  }

  rowsIn({ after, through }: PlaceRange): SqliteValue[][] {
    const { first, next } = this.#statements;
    const { rows } = after.length === 0 ? first : next;
    const whole = rows.all(...after, through, ...after, through);
    return whole.map((row) => valuesOf(row, this.#columns));
  }

  /** The triggers save no more rows up to this place. If this is rolled back, they only save more rows than necessary. */
  forgetThrough(place: number): void {
    this.#statements.moveOn.run(place);
  }

  close(): void {
    for (const trigger of this.#triggers) this.#database.exec(`DROP TRIGGER temp.${trigger}`);
    this.release();
  }

  release(): void {
    const { first, next, moveOn } = this.#statements;
    for (const each of [first.sizes, first.rows, next.sizes, next.rows, moveOn]) each.release();
  }
}

const valuesOf = (row: SqliteRow, columns: readonly string[]): SqliteValue[] =>
  columns.map((column) => row[column] as SqliteValue);

const list = (columns: readonly string[], before = ""): string =>
  columns.map((column) => before + column).join(", ");

/** SQL: the bytes in a column. The length of a text ends at its first NUL, so it is 0 for every hidden key. */
const bytesIn = (column: string): string => `ifnull(length(CAST(${column} AS BLOB)), 0)`;

/** SQL: the place of `row` has changed. The `+` removes the affinity of a column, which would keep SQLite from using the index. */
const hasChanged = ({ name }: StateTable, row: string): string =>
  `EXISTS (SELECT 1 FROM scratch.${name}_before WHERE kv_rowid = +${row}.rowid)`;

/** SQL: `row` is not after the last row that the table had at the moment of the view. */
const isWithinEnd = ({ name }: StateTable, row: string): string =>
  `${row}.rowid <= (SELECT kv_rowid FROM scratch.${name}_end)`;

/** Creates the tables for saved rows, and the triggers that fill them. Returns the names of the triggers. */
function createCapture(
  database: SqliteDatabase,
  table: StateTable,
  isLimited: boolean,
): readonly string[] {
  const { name, columns } = table;
  // `kv_was_there` is 0 if the place had no row at the moment of the view. The saved rows have rowids of their own, so that
  // a search reads no values.
  database.exec(
    `CREATE TABLE scratch.${name}_before (kv_rowid, kv_was_there, ${list(columns)}, UNIQUE (kv_rowid));
     CREATE TABLE scratch.${name}_reached (kv_one INTEGER PRIMARY KEY, kv_rowid);
     CREATE TABLE scratch.${name}_end (kv_rowid);
     INSERT INTO scratch.${name}_end
       SELECT rowid FROM main.${name} ORDER BY rowid DESC LIMIT 1`,
  );
  const trigger = (event: string, row: "NEW" | "OLD", values: string): string => {
    const at = `${row}.rowid`;
    const sizes = (row === "OLD" ? columns : ["rowid"]).map((each) => bytesIn(`${row}.${each}`));
    const count = `UPDATE kv_saved SET kv_bytes = kv_bytes + ${savedRowBytes} + ${sizes.join(" + ")};`;
    // Not "INSERT OR IGNORE": the conflict clause of the statement that runs the trigger would replace it.
    // Before SQLite 3.53, a trigger may not name the database of a table that it changes.
    database.exec(
      `CREATE TEMP TRIGGER ${name}_${event} AFTER ${event} ON main.${name}
       WHEN ${isWithinEnd(table, row)}
        AND NOT EXISTS (SELECT 1 FROM scratch.${name}_reached WHERE kv_rowid >= ${at})
        AND NOT ${hasChanged(table, row)}
        ${isLimited ? `AND NOT EXISTS (${overflowQuery})` : ""}
       BEGIN
         INSERT INTO ${name}_before VALUES (${at}, ${values});
         ${isLimited ? count : ""}
       END`,
    );
    return `${name}_${event}`;
  };
  const old = `1, ${list(columns, "OLD.")}`;
  return [
    trigger("insert", "NEW", `0, ${list(columns.map(() => "NULL"))}`),
    trigger("update", "OLD", old),
    trigger("delete", "OLD", old),
  ];
}

/** Both statements take their places twice: for the saved rows, and for the rows of the table. */
interface Scan {
  /** Places and sizes of the rows. A place that has changed may come a second time, with the size 0. */
  readonly sizes: SqliteStatement;
  /** Complete rows, up to and including a place. */
  readonly rows: SqliteStatement;
}

function prepareScan(database: SqliteDatabase, table: StateTable) {
  const { name, columns } = table;
  // The length of a blob is in the header of its row. To reach a column after a large blob, SQLite would read the blob.
  const size = columns
    .map((column, at) =>
      at < table.keyCount
        ? bytesIn(column)
        : `iif(typeof(${column}) = 'blob', length(${column}), 8)`,
    )
    .join(" + ");
  const scan = (after: (column: string) => string): Scan => {
    const before = `FROM scratch.${name}_before WHERE ${after("kv_rowid")}`;
    const main = `FROM main.${name} AS m WHERE ${after("rowid")}`;
    return {
      sizes: database.prepare(
        `SELECT kv_rowid, ${size} AS size ${before}
         UNION ALL
         SELECT rowid, iif(${hasChanged(table, "m")}, 0, ${size}) ${main} AND ${isWithinEnd(table, "m")}
         ORDER BY kv_rowid LIMIT +?`,
      ),
      rows: database.prepare(
        `SELECT kv_rowid, ${list(columns)} ${before} AND kv_rowid <= ? AND kv_was_there
         UNION ALL
         SELECT rowid, ${list(columns)} ${main} AND rowid <= ? AND NOT ${hasChanged(table, "m")}
         ORDER BY kv_rowid`,
      ),
    };
  };
  return {
    first: scan(() => "1"),
    next: scan((column) => `${column} > ?`),
    moveOn: database.prepare(`REPLACE INTO scratch.${name}_reached VALUES (1, ?)`),
  };
}
