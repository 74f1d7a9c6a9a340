/**
 * A backup is the state of one moment in an ordinary SQLite database. The tables `kv` and `request` are
 * those of the state database, with their checksums. The table `backup` has the position, the members and
 * the hashes of the state, as readable text.
 */

import { openSync } from "node:fs";
import { dirname } from "node:path";
import { crc32 } from "node:zlib";
import { configuration, decodeFeatures, decodeMembers } from "../../server/raft/configuration.ts";
import { index, term } from "../../server/raft/entry.ts";
import { catalogPrefix } from "../../server/state/catalog/catalog-command.ts";
import { CatalogTable } from "../../server/state/catalog/catalog-table.ts";
import { indexesOfShard, type Catalog } from "../../server/state/catalog/catalog.ts";
import type {
  AppliedState,
  RowBatch,
  StateDigest,
  StateView,
} from "../../server/state/port/port.ts";
import type { Row } from "../../server/state/commands/row.ts";
import type { RequestRecord } from "../../server/state/port/stored-requests.ts";
import { removeDatabase, WriteBack } from "../disk/large-file.ts";
import { NodeDisk } from "../disk/node-disk.ts";
import {
  isFullDatabase,
  type SqliteDatabase,
  type SqliteDriver,
  type SqliteStatement,
  type SqliteValue,
} from "../sqlite/port.ts";
import { sizeOf } from "../state/state-replacement.ts";
import { checkedRequest } from "../tables/request-row.ts";
import { readRow, rowBatches, verifyRows } from "../tables/row-check.ts";
import {
  asDamage,
  fileBytes,
  isTruncated,
  stateTables,
  stateTablesSql,
  insertSql,
  requestTable,
  userTable,
} from "../tables/schema.ts";
import { StateDamaged } from "../tables/state-damaged.ts";
import { rebuiltBytesOf, replicaBytesOf } from "./restored-size.ts";
import { SortedView } from "./sorted-view.ts";
import { isNoRoom } from "../disk/no-room.ts";

/** Increase this number if the meaning of the tables changes. */
const format = 3;
/**
 * The table `backup` has `features`. Versions without features reject this format, because they do not
 * understand all rows.
 */
const featuredFormat = 4;

/** "kvbk" in ASCII. It distinguishes a backup from a state database. */
const applicationId = 0x6b76626b;

const cacheKib = 8 << 10;
const headTable = `CREATE TABLE backup (name TEXT PRIMARY KEY, value TEXT NOT NULL) WITHOUT ROWID`;

/** The content of the table `backup`. */
export interface BackupHead {
  /** Id of the cluster that the backup was made from. */
  readonly clusterId: string;
  /** `configuration` is not null. */
  readonly applied: AppliedState;
  readonly digest: StateDigest;
  /** Set if the backup is of one of several shards. The applied index names the shard. */
  readonly layout?: { readonly shards: number; readonly depth: number };
  /** The wall clock when the cluster had this state. Missing in kept copies, and in backups before 2.0.0. */
  readonly madeMs?: number;
}

/** The time that a restore subtracts from times to live. Undefined if the backup records no time. */
export const ageOfBackup = (madeMs: number | undefined, wallMs: number): number | undefined =>
  madeMs === undefined ? undefined : Math.max(0, Math.floor(wallMs - madeMs));

export const shardOfBackup = ({ applied, layout }: BackupHead): number =>
  layout === undefined ? 0 : Math.floor(applied.appliedIndex / indexesOfShard);

/** The members of a shard have no addresses. */
export const isBackupOfShard = ({ applied }: BackupHead): boolean =>
  applied.configuration?.members.every(({ raft }) => raft === "") === true;

interface BackupWriterOptions {
  readonly driver: SqliteDriver;
  readonly path: string;
  readonly view: StateView;
  readonly head: BackupHead;
  /** Limits the growth of the file in which rows are sorted. */
  readonly spareBytes?: (() => number) | undefined;
}

/**
 * Writes a backup from a view of the state, in small slices. Nothing is synced. If the node crashes, the
 * next start deletes the incomplete file.
 */
export class BackupWriter {
  readonly #path: string;
  readonly #view: StateView;
  readonly #database: SqliteDatabase;
  readonly #inserts: ReadonlyMap<string, SqliteStatement>;
  readonly #writeBack: WriteBack;
  #isOpen = true;

  /** Takes over the view, and closes it even if this throws. */
  constructor(options: BackupWriterOptions) {
    const { driver, path, view, head, spareBytes } = options;
    this.#path = path;
    this.#view = new SortedView(view, {
      disk: new NodeDisk(),
      directory: dirname(path),
      spareBytes,
    });
    removeDatabase(path);
    this.#database = driver.open(path);
    const database = this.#database;
    try {
      beginBackup(database, cacheKib);
      writeHead(database, head);
      database.exec("COMMIT");
      this.#writeBack = new WriteBack(openSync(path, "r+"), path);
    } catch (error) {
      this.#view.close();
      database.close();
      removeDatabase(path);
      throw error;
    }
    this.#inserts = new Map(
      stateTables.map((table) => [table.name, database.prepare(insertSql(table))]),
    );
  }

  get bytes(): number {
    return fileBytes(this.#path);
  }

  /**
   * Writes about `bytesMax` bytes. Call it as long as it returns "more". "lost": the state was replaced
   * during the backup.
   */
  runSlice(bytesMax: number): "more" | "done" | "full" | "lost" {
    if (this.#view.isClosed) return this.#end("lost");
    if (this.#writeBack.isBehind) return "more";
    try {
      const batch = this.#view.read(bytesMax);
      if (batch === null) return this.#finish();
      this.#add(batch);
      return "more";
    } catch (error) {
      // Also after a failed sync, because the file is discarded.
      if (!isFullDatabase(error) && !isNoRoom(error)) throw error;
      return this.#end("full");
    }
  }

  /** Deletes the backup if it is not complete. */
  close(): void {
    if (this.#isOpen) this.#end("lost");
  }

  #add({ table, rows }: RowBatch): void {
    const insert = this.#inserts.get(table);
    if (!insert) throw new Error(`a backup has no table ${table}`);
    this.#database.exec("BEGIN");
    let bytes = 0;
    for (const row of rows) {
      insert.run(...row);
      for (const value of row) bytes += sizeOf(value);
    }
    this.#database.exec("COMMIT");
    this.#writeBack.wrote(bytes);
  }

  #finish(): "done" {
    this.#isOpen = false;
    this.#view.close();
    this.#database.close();
    this.#writeBack.close();
    return "done";
  }

  #end<Why extends "full" | "lost">(why: Why): Why {
    this.#finish();
    removeDatabase(this.#path);
    return why;
  }
}

/** Creates the tables in an empty file, and leaves their transaction open. */
export function beginBackup(database: SqliteDatabase, kib: number): void {
  database.exec("PRAGMA locking_mode = EXCLUSIVE");
  database.prepare("PRAGMA journal_mode = MEMORY").all();
  database.exec("PRAGMA synchronous = OFF");
  database.exec(`PRAGMA cache_size = -${kib}; PRAGMA application_id = ${applicationId}`);
  database.exec(`BEGIN; ${headTable}; ${stateTablesSql}`);
}

export function writeHead(database: SqliteDatabase, head: BackupHead): void {
  const { clusterId, applied, digest, layout, madeMs } = head;
  const { members = [], features } = applied.configuration ?? {};
  const values: Record<string, string> = {
    format: String(features === undefined ? format : featuredFormat),
    clusterId,
    index: String(applied.appliedIndex),
    term: String(applied.appliedTerm),
    logTimeMs: String(applied.appliedTimeMs),
    members: JSON.stringify(members),
    ...(features && { features: JSON.stringify(features) }),
    ...(layout && { shards: String(layout.shards), shardDepth: String(layout.depth) }),
    ...(madeMs !== undefined && { madeMs: String(Math.ceil(madeMs)) }),
    stateHash: digest.stateHash,
    historyHash: digest.entryChainHash,
    bookHash: digest.bookHash,
  };
  const insert = database.prepare("INSERT INTO backup VALUES (?, ?)");
  for (const [name, value] of Object.entries(values)) insert.run(name, value);
  insert.run("checksum", checksumOf(values));
}

function checksumOf(values: Readonly<Record<string, string>>): string {
  const names = Object.keys(values).sort();
  return String(crc32(names.map((name) => `${name}=${values[name]}\n`).join("")));
}

/** Reads and verifies a backup. Does not change the file. */
export class BackupReader {
  readonly head: BackupHead;
  readonly #path: string;
  readonly #database: SqliteDatabase;
  #byKey: SqliteStatement | undefined;
  #byLease: SqliteStatement | undefined;

  private constructor(path: string, database: SqliteDatabase, madeMs: number | undefined) {
    this.#path = path;
    this.#database = database;
    this.head = { ...(madeMs !== undefined && { madeMs }), ...readHead(path, database) };
  }

  /**
   * `madeMs` counts if the file records no time. Throws `StateDamaged` if the file is not a valid backup, and `SqliteError` if
   * it cannot be read.
   */
  static open(driver: SqliteDriver, path: string, madeMs?: number): BackupReader {
    if (isTruncated(path)) throw new StateDamaged(path, "its end is missing");
    const database = driver.open(path);
    try {
      return new BackupReader(path, database, madeMs);
    } catch (error) {
      database.close();
      throw asDamage(path, error);
    }
  }

  /**
   * Verifies all pages, all rows and the hashes. Returns the number of rows in `kv`. Throws `StateDamaged`.
   */
  verify(): number {
    try {
      return verifyRows(this.#database, this.head.digest);
    } catch (error) {
      throw asDamage(this.#path, error);
    }
  }

  get isOfShard(): boolean {
    return isBackupOfShard(this.head);
  }

  /** The catalog in a backup of group 0. Call `verify` first. */
  catalog(): Catalog {
    const table = new CatalogTable();
    for (const row of this.rowsWith(catalogPrefix)) table.changed({ key: row.key, row });
    return table.current;
  }

  /** The rows whose keys are `prefix` and then an ASCII name. Throws `StateDamaged`. */
  rowsWith(prefix: string): Row[] {
    try {
      return this.#database
        .prepare("SELECT * FROM kv WHERE key >= ? AND key < ?")
        .all(prefix, `${prefix}~`)
        .map((found) => readRow(String(found["key"]), found));
    } catch (error) {
      throw asDamage(this.#path, error);
    }
  }

  /** Returns the rows of all tables. */
  batches(): Iterable<RowBatch> {
    return rowBatches(this.#database);
  }

  /** The rows in the order of their keys, and then the stored requests. Call `verify` first. */
  *records(): Generator<Row | RequestRecord> {
    for (const { table, rows } of this.batches()) {
      const { columns } = table === userTable.name ? userTable : requestTable;
      for (const values of rows) {
        const found: Record<string, SqliteValue> = {};
        for (const [at, column] of columns.entries()) found[column] = values[at] ?? null;
        yield table === userTable.name
          ? readRow(String(found["key"]), found)
          : checkedRequest(this.#path, found);
      }
    }
  }

  get(key: string): Row | null {
    const found = (this.#byKey ??= this.#database.prepare("SELECT * FROM kv WHERE key = ?")).get(
      key,
    );
    return found && readRow(key, found);
  }

  get replicaBytes(): number {
    return replicaBytesOf(this.#database);
  }

  rebuiltBytes(prefix: string): number {
    return rebuiltBytesOf(this.#database, prefix);
  }

  keysOfLease(lease: number): string[] {
    this.#byLease ??= this.#database.prepare("SELECT key FROM kv WHERE lease = ?");
    return this.#byLease.all(lease).map((found) => String(found["key"]));
  }

  close(): void {
    this.#database.close();
  }

  [Symbol.dispose](): void {
    this.close();
  }
}

function readHead(path: string, database: SqliteDatabase): BackupHead {
  const id = database.prepare("PRAGMA application_id").get()?.["application_id"];
  // A node reads uploaded backups, and the query of a view may never end.
  const tables = `SELECT 1 FROM sqlite_schema WHERE type = 'table' AND name IN ('backup', 'kv', 'request')`;
  if (id !== applicationId || database.prepare(tables).all().length !== 3)
    throw new StateDamaged(path, "it is not a backup of a kv cluster");
  const values: Record<string, string> = {};
  for (const row of database.prepare("SELECT name, value FROM backup").all()) {
    values[String(row["name"])] = String(row["value"]);
  }
  const { checksum, ...rest } = values;
  if (checksum !== checksumOf(rest)) {
    throw new StateDamaged(path, "its table backup does not match its checksum");
  }
  if (rest["format"] !== String(format) && rest["format"] !== String(featuredFormat)) {
    throw new StateDamaged(path, `its format ${rest["format"]} is unknown to this version`);
  }
  const text = (name: string): string => rest[name] ?? "";
  const appliedIndex = index(Number(text("index")));
  const members = decodeMembers(JSON.parse(text("members")));
  const features = decodeFeatures(JSON.parse(rest["features"] ?? "[]"));
  const layout = { shards: Number(text("shards")), depth: Number(text("shardDepth")) };
  return {
    clusterId: text("clusterId"),
    ...(layout.shards > 1 && { layout }),
    ...("madeMs" in rest && { madeMs: Number(text("madeMs")) }),
    applied: {
      appliedIndex,
      appliedTerm: term(Number(text("term"))),
      appliedTimeMs: Number(text("logTimeMs")),
      configuration: configuration(members, { features }),
    },
    digest: {
      appliedIndex,
      stateHash: text("stateHash"),
      entryChainHash: text("historyHash"),
      bookHash: text("bookHash"),
    },
  };
}
