/**
 * The tables of the state database `state.sqlite`.
 *
 * - `kv`: the rows of the users, and hidden rows for leases and queues.
 * - `request`: the results of idempotent requests.
 * - `meta`: one row with the applied index and term, the members, and hashes of the other two tables. Each
 *   flush writes it in the same transaction as the rows. So after a crash, the node knows which entry it
 *   has to apply next.
 *
 * Every row has a checksum, which is verified when the row is read, and every index has a twin
 * (`twin-indexes.ts`). So the checks at the start of a node take a time that does not depend on the size of
 * the data. Snapshots and backups contain `kv` and `request`, and have their own form of `meta`.
 */

import { openSync, readSync, statSync } from "node:fs";
import { dirname } from "node:path";
import { crc32 } from "node:zlib";
import { isBytes } from "../../client/wire/realms.ts";
import { syncDirectory } from "../disk/directory-sync.ts";
import { closeKeepingLocks } from "../disk/held-files.ts";
import {
  SqliteError,
  type SqliteDatabase,
  type SqliteRow,
  type SqliteStatement,
} from "../sqlite/port.ts";
import { StateHash } from "./state-hash.ts";
import { StateDamaged } from "./state-damaged.ts";

/** Increase this number if the meaning of the tables changes. `storage/migrate.ts` raises the earlier formats. */
export const currentFormat: number = 7;
const oldestFormat = 5;
const knownFormats = [oldestFormat, 6, currentFormat];

/** "kvst" in ASCII. It distinguishes the file from other SQLite databases. */
const applicationId = 0x6b767374;

/**
 * `checksum` is the result of `rowChecksum`.
 *
 * The table has rowids (no WITHOUT ROWID). Without rowids, inner pages would hold whole rows, and a row of
 * more than a quarter of a page would take a page of its own. With values of one kilobyte, such a table is
 * four times as large and six levels deep.
 */
const kvTable = `CREATE TABLE kv (
  key TEXT NOT NULL PRIMARY KEY,
  value BLOB NOT NULL,
  content_type TEXT,
  create_revision INTEGER NOT NULL,
  revision INTEGER NOT NULL,
  checksum INTEGER NOT NULL,
  expires_ms INTEGER,
  lease INTEGER
)`;

const expiresIndex = `CREATE INDEX kv_expires ON kv (expires_ms, key) WHERE expires_ms IS NOT NULL`;

const leaseIndex = `CREATE INDEX kv_lease ON kv (lease, key) WHERE lease IS NOT NULL`;

/** Results of idempotent requests. `checksum` covers all other columns. */
const requestTableSql = `CREATE TABLE request (
  number INTEGER PRIMARY KEY,
  key TEXT NOT NULL,
  fingerprint BLOB NOT NULL,
  answer BLOB NOT NULL,
  time_ms INTEGER NOT NULL,
  bytes_ever INTEGER NOT NULL,
  checksum INTEGER NOT NULL
)`;

/** The index is not unique: a key can be used again after its request has expired. */
const requestIndex = `CREATE INDEX request_key ON request (key)`;

/** SQLite's name for the primary key of `kv`. */
export const keyIndex = "sqlite_autoindex_kv_1";

/** The name of the twin of each index. The table `request` is itself the index of its numbers. */
export const twinNames = {
  [keyIndex]: "twin_key",
  kv_expires: "twin_expires",
  kv_lease: "twin_lease",
  request: "twin_number",
  request_key: "twin_request",
} as const;

export type TwinnedIndex = keyof typeof twinNames;

/** The columns of `kv` except the key and the value. */
export const headColumns = "content_type, create_revision, revision, checksum, expires_ms, lease";

export const largeValueBytes = 4096;

/** A value that is too large to be read only because the checksum of its row covers it. */
export const isLargeSql: string = `length(value) > ${largeValueBytes}`;

/** A copy of the other columns of rows with a large value. It proves them without the checksum. */
const largeIndex = `CREATE INDEX kv_large ON kv (key, ${headColumns}) WHERE ${isLargeSql}`;

/** Ordered by name. */
const twinIndexes = [
  expiresIndex.replace("kv_expires", twinNames.kv_expires),
  `CREATE INDEX ${twinNames[keyIndex]} ON kv (key)`,
  leaseIndex.replace("kv_lease", twinNames.kv_lease),
  `CREATE INDEX ${twinNames.request} ON request (number)`,
  requestIndex.replace("request_key", twinNames.request_key),
];

/** SQL that creates the indexes that the formats before 7 lack. */
export const twinsSql: string = [largeIndex, ...twinIndexes].join("; ");

const metaTable = `CREATE TABLE meta (
  id INTEGER PRIMARY KEY CHECK (id = 1),
  format INTEGER NOT NULL,
  applied_index INTEGER NOT NULL,
  applied_term INTEGER NOT NULL,
  applied_time_ms INTEGER NOT NULL,
  history INTEGER NOT NULL,
  hash_high INTEGER NOT NULL,
  hash_low INTEGER NOT NULL,
  book_high INTEGER NOT NULL,
  book_low INTEGER NOT NULL,
  configuration BLOB,
  checksum INTEGER NOT NULL
)`;

/** Page size of the database: SQLite's default. */
export const pageBytes = 4096;

/** A table in a snapshot. `columns` are all columns, first those of the primary key. */
export interface StateTable {
  readonly name: string;
  readonly columns: readonly string[];
  /** Number of columns in the primary key. They are never null. */
  readonly keyCount: number;
}

export const userTable: StateTable = {
  name: "kv",
  columns: [
    "key",
    "value",
    "content_type",
    "create_revision",
    "revision",
    "checksum",
    "expires_ms",
    "lease",
  ],
  keyCount: 1,
};

export const requestTable: StateTable = {
  name: "request",
  columns: ["number", "key", "fingerprint", "answer", "time_ms", "bytes_ever", "checksum"],
  keyCount: 1,
};

/** All tables except `meta`. A snapshot has this information in its head. */
export const stateTables: readonly StateTable[] = [userTable, requestTable];

/** SQL that inserts one row. Its parameters are the columns, in order. */
export const insertSql = ({ name, columns }: StateTable): string =>
  `INSERT INTO ${name} (${columns.join(", ")}) VALUES (${columns.map(() => "?").join(", ")})`;

/** SQL that creates these tables and their indexes. */
export const stateTablesSql: string = [
  kvTable,
  expiresIndex,
  leaseIndex,
  requestTableSql,
  requestIndex,
].join("; ");

/** The whole schema, ordered by name. */
function schemaOf(isTwinned: boolean): string {
  const [large, twins] = isTwinned ? [[largeIndex], twinIndexes] : [[], []];
  const others = [metaTable, requestTableSql, requestIndex];
  return [kvTable, expiresIndex, ...large, leaseIndex, ...others, ...twins].join(";");
}

/** The content of `meta` at one moment. Its hashes are never changed. */
export interface StateMeta {
  readonly appliedIndex: number;
  readonly appliedTerm: number;
  /** Log time of the last applied entry in milliseconds. */
  readonly appliedTimeMs: number;
  /** Checksum of all entries that were ever applied, in order. */
  readonly entryChain: number;
  readonly rowsHash: StateHash;
  /** Hash of the stored results of idempotent requests. */
  readonly requestsHash: StateHash;
  /** The result of `encodeConfiguration`. Null before the first configuration. */
  readonly configuration: Uint8Array | null;
  /** One of `knownFormats`. */
  readonly format: number;
}

const emptyMeta: StateMeta = {
  appliedIndex: 0,
  appliedTerm: 0,
  appliedTimeMs: 0,
  entryChain: 0,
  rowsHash: new StateHash(0, 0),
  requestsHash: new StateHash(0, 0),
  configuration: null,
  format: currentFormat,
};

/** Converts damage that SQLite has found to `StateDamaged`. Returns other errors unchanged. */
export function asDamage(path: string, error: unknown): unknown {
  if (!(error instanceof SqliteError) || !error.isDamage) return error;
  return new StateDamaged(path, error.detail);
}

/** Returns the row of `meta`. Creates the tables if the file is empty. Throws `StateDamaged`. */
export function openSchema(database: SqliteDatabase, owner = 0): StateMeta {
  const id = database.prepare("PRAGMA application_id").get()?.["application_id"];
  const tables = database
    .prepare("SELECT sql FROM sqlite_schema WHERE sql IS NOT NULL ORDER BY name")
    .all();
  if (id === 0 && tables.length === 0) {
    createSchema(database, emptyMeta, owner);
  } else {
    const found = tables.map((table) => table["sql"]).join(";");
    if (id === applicationId) rejectOtherFormat(database);
    if (id !== applicationId || found !== schemaOf(hasTwins(database))) {
      throw new StateDamaged(database.path, "it is not a state database of kv");
    }
  }
  const rows = database.prepare("SELECT * FROM meta").all();
  const [row] = rows;
  if (row === undefined) throw new StateDamaged(database.path, "its table meta is empty");
  return readMeta(database.path, row);
}

/**
 * Throws if the file has a format of another version, because it may be intact. If the format cannot be
 * read, the file is damaged, and a later check reports that.
 */
function rejectOtherFormat(database: SqliteDatabase): void {
  let row: SqliteRow | null;
  try {
    row = database.prepare("SELECT * FROM meta").get();
  } catch (error) {
    // The table does not exist.
    if (error instanceof SqliteError && error.code === "SQLITE_ERROR") return;
    throw error;
  }
  const format = row?.["format"];
  if (row === null || typeof format !== "number" || format < 1) return;
  // A flipped bit in the number of a known format leaves the checksum of that format.
  const isKnown = (known: number): boolean =>
    known === format ||
    (differInOneBit(known, format) && metaChecksum(metaOf(row, known)) === row["checksum"]);
  if (knownFormats.some(isKnown)) return;
  const detail =
    format > oldestFormat
      ? `its format ${format} needs a newer version of this program`
      : `its format ${format} is of an older version, which this version cannot read; ` +
        "use the older version, or start with an empty directory";
  throw new StateDamaged(database.path, detail, false);
}

const differInOneBit = (a: number, b: number): boolean => Number.isInteger(Math.log2(a ^ b));

export const hasTwins = (database: SqliteDatabase): boolean =>
  database.prepare("SELECT 1 FROM sqlite_schema WHERE name = ?").get(twinNames[keyIndex]) !== null;

/**
 * Allows the file to become smaller. This is possible only before the first write to a new file. It is not
 * tried with an existing file, because that would write at every start, even on a full disk.
 */
export function makeShrinkable(database: SqliteDatabase): void {
  const pages = database.prepare("PRAGMA main.page_count").get()?.["page_count"];
  if (pages === 0) database.exec("PRAGMA auto_vacuum = INCREMENTAL");
}

/**
 * The owner of the file (`storage/disk/owner.ts`). SQLite stores this number outside the tables, so
 * snapshots and backups do not contain it.
 */
export const ownerIn = (database: SqliteDatabase): number =>
  Number(database.prepare("PRAGMA user_version").get()?.["user_version"] ?? 0) >>> 0;

export const saveOwner = (database: SqliteDatabase, owner: number): void =>
  // SQLite stores a signed number of 32 bits.
  database.exec(`PRAGMA user_version = ${owner | 0}`);

/** Creates everything in one transaction. `meta` has the current format. After a crash, the file is either empty or complete. */
export function createSchema(database: SqliteDatabase, meta: StateMeta, owner: number): void {
  database.exec("BEGIN IMMEDIATE");
  saveOwner(database, owner);
  database.exec(`PRAGMA application_id = ${applicationId}`);
  database.exec(`${stateTablesSql}; ${metaTable}; ${twinsSql}`);
  database.exec(`INSERT INTO meta VALUES (1, 0, 0, 0, 0, 0, 0, 0, 0, 0, NULL, 0)`);
  saveMeta(prepareSaveMeta(database), meta);
  database.exec("COMMIT");
  syncDirectory(dirname(database.path));
}

export const prepareSaveMeta = (database: SqliteDatabase): SqliteStatement =>
  database.prepare(
    `UPDATE meta SET format = ?, applied_index = ?, applied_term = ?, applied_time_ms = ?,
       history = ?, hash_high = ?, hash_low = ?, book_high = ?, book_low = ?, configuration = ?,
       checksum = ?`,
  );

/** `statement` is the result of `prepareSaveMeta`. */
export function saveMeta(statement: SqliteStatement, meta: StateMeta): void {
  statement.run(
    meta.format,
    meta.appliedIndex,
    meta.appliedTerm,
    meta.appliedTimeMs,
    meta.entryChain,
    meta.rowsHash.high,
    meta.rowsHash.low,
    meta.requestsHash.high,
    meta.requestsHash.low,
    meta.configuration,
    metaChecksum(meta),
  );
}

function metaChecksum(meta: StateMeta): number {
  const { appliedIndex, appliedTerm, appliedTimeMs, configuration } = meta;
  const { entryChain, rowsHash, requestsHash } = meta;
  const hashes = `${entryChain} ${rowsHash.high} ${rowsHash.low} ${requestsHash.high} ${requestsHash.low}`;
  const head = `${appliedIndex} ${appliedTerm} ${appliedTimeMs} ${hashes}`;
  const checksum = crc32(`${meta.format} ${head} ${configuration === null ? "-" : "+"}`);
  return isBytes(configuration) ? crc32(configuration, checksum) : checksum;
}

/** The content of `row`, if it has this format. Nothing is verified. */
function metaOf(row: SqliteRow, format: unknown): StateMeta {
  return {
    appliedIndex: row["applied_index"],
    appliedTerm: row["applied_term"],
    appliedTimeMs: row["applied_time_ms"],
    entryChain: row["history"],
    rowsHash: new StateHash(row["hash_high"] as number, row["hash_low"] as number),
    requestsHash: new StateHash(row["book_high"] as number, row["book_low"] as number),
    configuration: row["configuration"],
    format,
  } as StateMeta;
}

function readMeta(path: string, row: SqliteRow): StateMeta {
  const { format, checksum } = row;
  const meta = metaOf(row, format);
  if (!knownFormats.includes(meta.format) || checksum !== metaChecksum(meta)) {
    throw new StateDamaged(path, "its table meta does not match its checksum");
  }
  return meta;
}

/**
 * True if the file at `path` is shorter than its header says. SQLite would notice that only when it reads a
 * missing page. If there is a write-ahead log, it may contain the missing pages.
 */
export function isTruncated(path: string): boolean {
  if (statSync(path, { throwIfNoEntry: false })?.isDirectory() === true) {
    throw new SqliteError(path, "SQLITE_CANTOPEN", "it is a directory");
  }
  const bytes = fileBytes(path);
  if (bytes === 0 || walBytes(path) > 0) return false;
  const header = readHeader(path);
  if (header === null) return true;
  const ownPageBytes = header.getUint16(16) === 1 ? 65_536 : header.getUint16(16);
  return header.getUint32(28) * ownPageBytes > bytes;
}

/**
 * True if the header names a write version or a schema format that no SQLite has. SQLite would not report
 * damage, but call the file read-only or unsupported.
 */
export function hasUnknownVersion(path: string): boolean {
  const header = fileBytes(path) === 0 ? null : readHeader(path);
  return header !== null && (header.getUint8(18) > 2 || header.getUint32(44) > 4);
}

/** https://www.sqlite.org/fileformat2.html#the_database_header. Null if the file is too short. */
function readHeader(path: string): DataView | null {
  const header = new DataView(new ArrayBuffer(100));
  const file = openSync(path, "r");
  try {
    return readSync(file, header, 0, header.byteLength, 0) < header.byteLength ? null : header;
  } finally {
    closeKeepingLocks(file);
  }
}

/** Size of the file, 0 if it does not exist. */
export const fileBytes = (path: string): number =>
  statSync(path, { throwIfNoEntry: false })?.size ?? 0;

/** Size of the write-ahead log of the database at `path`, 0 if it does not exist. */
export const walBytes = (path: string): number => fileBytes(`${path}-wal`);
