/**
 * Returns the space of deleted rows to the disk, a few pages at a time. SQLite alone never makes a file
 * smaller.
 *
 * This needs a database that was created with `auto_vacuum = INCREMENTAL`. Databases of earlier versions
 * keep their size until the node gets a snapshot, which creates a new file.
 */

import { must } from "../../server/base/assert.ts";
import { isFullDatabase, type SqliteDatabase, type SqliteStatement } from "../sqlite/port.ts";
import { pageBytes } from "../tables/schema.ts";

/**
 * Shrinking starts if more than this part of the pages is free, and stops at the second value. Between the
 * two, free pages are soon used again.
 */
const beginPart = 1 / 4;
const enoughPart = 1 / 8;
/** With fewer free pages, shrinking is not worth the work. */
const freePagesMin = 1_024;

export class StateShrinking {
  readonly #database: SqliteDatabase;
  readonly #pageCount: SqliteStatement;
  readonly #freeCount: SqliteStatement;
  readonly #isPossible: boolean;
  #isUnderWay = false;

  constructor(database: SqliteDatabase) {
    this.#database = database;
    this.#pageCount = database.prepare("PRAGMA main.page_count");
    this.#freeCount = database.prepare("PRAGMA main.freelist_count");
    const mode = database.prepare("PRAGMA main.auto_vacuum").get()?.["auto_vacuum"];
    this.#isPossible = mode === 2;
  }

  /** Number of pages without data. */
  get freePages(): number {
    return count(this.#freeCount, "freelist_count");
  }

  /** Number of pages with data, including those that are only in the write-ahead log. */
  get usedPages(): number {
    return this.lastPage - this.freePages;
  }

  get lastPage(): number {
    return count(this.#pageCount, "page_count");
  }

  isDue(): boolean {
    if (!this.#isPossible) return false;
    const { freePages } = this;
    const part = this.#isUnderWay ? enoughPart : beginPart;
    this.#isUnderWay = freePages >= freePagesMin && freePages > part * this.lastPage;
    return this.#isUnderWay;
  }

  /**
   * Runs one transaction. Returns the number of bytes that were freed. 0 if there is nothing to do, or the
   * disk is full.
   */
  runSlice(bytesMax: number): number {
    if (!this.isDue()) return 0;
    const before = this.freePages;
    const pages = Math.max(1, Math.floor(bytesMax / pageBytes));
    try {
      this.#database.exec(`PRAGMA main.incremental_vacuum(${pages})`);
    } catch (error) {
      if (!isFullDatabase(error)) throw error;
      return 0;
    }
    return pageBytes * (before - this.freePages);
  }
}

const count = (statement: SqliteStatement, name: string): number =>
  must(statement.get(), "a pragma has a value")[name] as number;
