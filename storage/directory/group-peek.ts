/** Reads a little of a stopped group before it is opened. Does not change its files. */

import { existsSync } from "node:fs";
import { index, type Index } from "../../server/raft/entry.ts";
import type { LogReader } from "../../server/raft/log-view.ts";
import type { KeyRange } from "../../server/state/commands/key-range.ts";
import { DiskError } from "../disk/disk.ts";
import { ownershipOf } from "../disk/owner.ts";
import { ReadOnlyDisk } from "../disk/read-only-disk.ts";
import { RaftLog } from "../log/raft-log.ts";
import { SqliteError } from "../sqlite/port.ts";
import { hasKeptWal } from "../state/wal-damage.ts";
import { fileBytes, openSchema } from "../tables/schema.ts";
import { StateDamaged } from "../tables/state-damaged.ts";
import type { GroupCheckOptions } from "./group-check.ts";
import { NoRoomForCopy, withCopy } from "./state-copy.ts";

export interface SoughtRows {
  readonly range: KeyRange;
  /** Whether the entries after `appliedIndex` add such a row. */
  readonly isInLog: (log: LogReader, appliedIndex: Index) => boolean;
}

/** Whether the state or the log has such a row. Null if the group has no data yet, or if its files cannot be read. */
export function hasRows(options: GroupCheckOptions, sought: SoughtRows): boolean | null {
  try {
    const state = peekState(options, sought.range);
    if (state === null || state.hasRow) return state && true;
    const opened = RaftLog.open({
      disk: new ReadOnlyDisk(options.disk),
      directory: `${options.directory}/log`,
      group: options.group,
      drawSalt: () => 0,
      replayFrom: index(state.appliedIndex + 1),
      ...ownershipOf(options, null),
    });
    if (!opened.ok) return null;
    try {
      return opened.log.lastIndex === 0 ? null : sought.isInLog(opened.log, state.appliedIndex);
    } finally {
      opened.log.close();
    }
  } catch (error) {
    // The start repairs or reports such files.
    const unreadable = [DiskError, NoRoomForCopy, SqliteError, StateDamaged];
    if (unreadable.some((kind) => error instanceof kind)) return null;
    throw error;
  }
}

function peekState({ directory, driver }: GroupCheckOptions, { start, end }: KeyRange) {
  const read = (path: string) => {
    using database = driver.open(path);
    database.exec("PRAGMA locking_mode = EXCLUSIVE");
    const appliedIndex = index(openSchema(database).appliedIndex);
    const row = database.prepare("SELECT 1 FROM kv WHERE key >= ? AND key < ?").get(start, end);
    return { appliedIndex, hasRow: row !== null };
  };
  const path = `${directory}/state.sqlite`;
  if (!existsSync(path)) return null;
  // SQLite would move a write-ahead log into the database, and delete it.
  if (existsSync(`${path}-wal`) || hasKeptWal(path)) return withCopy(path, read);
  return fileBytes(path) === 0 ? null : read(path);
}
