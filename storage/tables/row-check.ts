/** Reads and verifies rows: one row, or all rows of a database. */

import { isBytes } from "../../client/wire/realms.ts";
import type { Row } from "../../server/state/commands/row.ts";
import type { Index } from "../../server/raft/entry.ts";
import type { RowBatch, StateDigest } from "../../server/state/port/port.ts";
import { rowOf } from "../../server/state/rows/rows.ts";
import type { SqliteDatabase, SqliteRow, SqliteValue } from "../sqlite/port.ts";
import { addRequest, requestDamage } from "./request-row.ts";
import { stateTables, userTable, type StateMeta, type StateTable } from "./schema.ts";
import { StateDamaged } from "./state-damaged.ts";
import { rowChecksum, StateHash } from "./state-hash.ts";

/**
 * Returns an error text if a row of `kv` is invalid or does not match its checksum, otherwise null. `columns`
 * are in the order of the table.
 */
export function rowDamage(columns: readonly SqliteValue[]): string | null {
  const [
    key,
    value,
    contentType,
    createRevision,
    revision,
    checksum,
    expires = null,
    lease = null,
  ] = columns;
  const isRow =
    typeof key === "string" &&
    isBytes(value) &&
    (contentType === null || typeof contentType === "string") &&
    typeof revision === "number" &&
    typeof createRevision === "number" &&
    (expires === null || typeof expires === "number") &&
    (lease === null || typeof lease === "number");
  if (!isRow) return "a row has a column with a wrong type";
  const times = { expiresMs: expires ?? undefined, lease: lease ?? undefined };
  const row = { key, value, contentType, ...times };
  if (rowChecksum(row, revision, createRevision) === checksum) return null;
  return `the row of key ${JSON.stringify(key)} does not match its checksum`;
}

export function readRow(key: string, found: SqliteRow, value = found["value"] as Uint8Array): Row {
  const lasts = found["expires_ms"] as number | null;
  const lease = found["lease"] as number | null;
  const row = {
    key,
    value,
    contentType: found["content_type"] as string | null,
    expiresMs: lasts ?? undefined,
    lease: lease ?? undefined,
  };
  const revision = found["revision"] as Index;
  return rowOf(row, revision, found["create_revision"] as Index);
}

/** `rowDamage` or `requestDamage`, depending on the table. */
export const damageInRow = (table: string, row: readonly SqliteValue[]): string | null =>
  table === userTable.name ? rowDamage(row) : requestDamage(row);

/** Adds up the hashes of all rows, to compare the sum with the hashes of the state. */
export class StateTally {
  readonly #rows: StateHash;
  readonly #book: StateHash;
  /** Number of rows of `kv` that `add` was given. */
  rowCount = 0;

  /** `before` is the `sum` of a tally that this one continues. */
  constructor(before?: StateTally["sum"]) {
    this.#rows = before ? StateHash.parse(before.stateHash) : new StateHash(0, 0);
    this.#book = before ? StateHash.parse(before.bookHash) : new StateHash(0, 0);
  }

  get sum(): Pick<StateDigest, "stateHash" | "bookHash"> {
    return { stateHash: this.#rows.toString(), bookHash: this.#book.toString() };
  }

  /** Adds a row to the sum. Returns an error text if the row is invalid, otherwise null. */
  add(table: string, row: readonly SqliteValue[]): string | null {
    const detail = damageInRow(table, row);
    if (detail !== null) return detail;
    if (table !== userTable.name) {
      addRequest(this.#book, row);
      return null;
    }
    const [, , , createRevision, revision, checksum] = row;
    this.#rows.add(checksum as number, revision as number, createRevision as number);
    this.rowCount++;
    return null;
  }

  /**
   * Compares the sum of all rows with the expected hashes. Returns an error text if they differ, otherwise
   * null.
   */
  contradiction(digest: Pick<StateDigest, "stateHash" | "bookHash">): string | null {
    if (this.#rows.toString() !== digest.stateHash) return "its rows do not match their hash";
    if (this.#book.toString() === digest.bookHash) return null;
    return "its stored requests do not match their hash";
  }
}

/** Each row may have a megabyte. */
const rowsPerBatch = 16;

/** Names a row by its table and its primary key. */
export interface RowPlace {
  readonly table: string;
  readonly key: readonly SqliteValue[];
}

/** All rows, or the rows that follow `after`. */
export function* rowBatches(database: SqliteDatabase, after?: RowPlace): Generator<RowBatch> {
  const first = stateTables.findIndex(({ name }) => name === after?.table);
  for (const [at, table] of stateTables.entries()) {
    if (at >= first) yield* tableBatches(database, table, at === first ? after?.key : undefined);
  }
}

function* tableBatches(
  database: SqliteDatabase,
  { name, columns, keyCount }: StateTable,
  afterKey?: readonly SqliteValue[],
): Generator<RowBatch> {
  const keys = columns.slice(0, keyCount);
  const placeholders = keys.map(() => "?").join(", ");
  const select = (where: string) =>
    database.prepare(
      `SELECT ${columns.join(", ")} FROM ${name} ${where}
       ORDER BY ${keys.join(", ")} LIMIT ${rowsPerBatch}`,
    );
  const next = select(`WHERE (${keys.join(", ")}) > (${placeholders})`);
  const values = (row: SqliteRow) => columns.map((column) => row[column] ?? null);
  for (let found = afterKey ? next.all(...afterKey) : select("").all(); ;) {
    const rows = found.map(values);
    const end = rows.at(-1);
    if (!end) return;
    yield { table: name, rows };
    found = next.all(...end.slice(0, keyCount));
  }
}

export const hashesOf = (meta: StateMeta): Pick<StateDigest, "stateHash" | "bookHash"> => ({
  stateHash: meta.rowsHash.toString(),
  bookHash: meta.requestsHash.toString(),
});

/**
 * Verifies all pages, all rows, and the hashes of all rows. Returns the number of rows in `kv`. Throws
 * `StateDamaged`.
 */
export function verifyRows(
  database: SqliteDatabase,
  digest: Pick<StateDigest, "stateHash" | "bookHash">,
): number {
  const [first] = database.prepare("PRAGMA integrity_check(1)").all();
  const verdict = String(first?.["integrity_check"] ?? "the integrity check has no result");
  if (verdict !== "ok") throw new StateDamaged(database.path, verdict.replaceAll(/\s+/g, " "));
  let count = 0;
  for (count of verifyingRows(database, digest));
  return count;
}

/** Verifies all rows and their hashes in slices. Yields the number of rows of `kv` so far. Throws `StateDamaged`. */
export function* verifyingRows(
  database: SqliteDatabase,
  digest: Pick<StateDigest, "stateHash" | "bookHash">,
): Generator<number, void> {
  const tally = new StateTally();
  for (const { table, rows } of rowBatches(database)) {
    for (const row of rows) {
      const detail = tally.add(table, row);
      if (detail !== null) throw new StateDamaged(database.path, detail);
    }
    yield tally.rowCount;
  }
  const detail = tally.contradiction(digest);
  if (detail !== null) throw new StateDamaged(database.path, detail);
}
