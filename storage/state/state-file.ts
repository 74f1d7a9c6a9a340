/** Opens the state database, and checks everything that can be checked in a short time. */

import { existsSync, rmSync } from "node:fs";
import { foreignDetail, type Owner, type Ownership } from "../disk/owner.ts";
import { isFullDatabase, type SqliteDatabase, type SqliteDriver } from "../sqlite/port.ts";
import { hashesOf, verifyRows } from "../tables/row-check.ts";
import {
  hasUnknownVersion,
  isTruncated,
  openSchema,
  ownerIn,
  saveOwner,
  type StateMeta,
} from "../tables/schema.ts";
import { StateDamaged } from "../tables/state-damaged.ts";
import { configure } from "../tables/statements.ts";
import { resumableProgress } from "./state-replacement.ts";
import { scratchPath } from "./state-view.ts";
import { beginWalDoubt, endWalDoubt, restoreWal } from "./wal-damage.ts";

export interface Found {
  /** The file did not exist. */
  readonly isNew: boolean;
  /**
   * The file contains its owner. False if it contains a former owner, and the disk has no space to change
   * that.
   */
  readonly isOwned: boolean;
}

export interface StateFile {
  readonly database: SqliteDatabase;
  readonly meta: StateMeta;
  readonly found: Found;
}

interface StateFileOptions {
  readonly driver: SqliteDriver;
  readonly path: string;
  readonly ownership: Ownership;
  readonly warn: (message: string) => void;
}

/**
 * Creates the file if it does not exist. Throws `StateDamaged`, or `SqliteError` if the file cannot be
 * accessed.
 */
export function openStateFile({ driver, path, ownership, warn }: StateFileOptions): StateFile {
  // After a crash, the temporary files are useless, except a new state that can be resumed.
  resumableProgress(driver, path);
  rmSync(scratchPath(path), { force: true });
  restoreWal(path);
  const isNew = !existsSync(path);
  if (isTruncated(path)) throw new StateDamaged(path, "its end is missing");
  if (hasUnknownVersion(path))
    throw new StateDamaged(path, "it is not a database, or its header is damaged");
  const isDoubted = beginWalDoubt(path);
  const database = driver.open(path);
  try {
    configure(database);
    const meta = openSchema(database, ownership.owner);
    const foreign = foreignDetail(ownership, ownerIn(database));
    if (foreign !== null) throw new StateDamaged(path, foreign);
    if (isDoubted) {
      if (!isNew)
        warn(
          `${path}-wal was damaged, so the node verifies all of ${path} before it starts; a power loss can cause this on a healthy disk`,
        );
      verifyRows(database, hashesOf(meta));
      endWalDoubt(path);
    }
    return { database, meta, found: { isNew, isOwned: adopt(database, ownership.owner) } };
  } catch (error) {
    database.close();
    throw error;
  }
}

/** Writes the owner to the file. Durable when this returns true. */
function adopt(database: SqliteDatabase, owner: Owner): boolean {
  if (ownerIn(database) === owner) return true;
  try {
    // With this setting, the commit also syncs the write-ahead log.
    database.exec("PRAGMA main.synchronous = FULL");
    saveOwner(database, owner);
    return true;
  } catch (error) {
    if (!isFullDatabase(error)) throw error;
    return false;
  } finally {
    database.exec("PRAGMA main.synchronous = NORMAL");
  }
}
