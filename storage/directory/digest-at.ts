/**
 * Reads the state that a stopped node would have after more entries of its log: its hashes, or its catalog. Does not
 * change the node's files.
 */

import { index } from "../../server/raft/entry.ts";
import { CatalogTable } from "../../server/state/catalog/catalog-table.ts";
import type { Catalog } from "../../server/state/catalog/catalog.ts";
import type { StateDigest } from "../../server/state/port/port.ts";
import { ownershipOf } from "../disk/owner.ts";
import { ReadOnlyDisk } from "../disk/read-only-disk.ts";
import { RaftLog } from "../log/raft-log.ts";
import { KeyValueStore } from "../state/key-value-store.ts";
import type { GroupCheckOptions } from "./group-check.ts";
import { withCopy } from "./state-copy.ts";

interface Position {
  readonly index: number;
  readonly term: number;
}

/** Bytes of log entries that are read at a time. */
const applyBytes = 2 << 20;

/**
 * Returns the hashes at the entry `committed`, which must come after the state. Null if the log ends
 * earlier, or has another entry there. Throws `NoRoomForCopy`.
 */
export const digestAt = (options: GroupCheckOptions, committed: Position): StateDigest | null =>
  readAt(options, committed, (store, isThere) => (isThere ? store.digest() : null));

/** Returns the catalog at the entry `last`. If the log is damaged, it is that of the state. Throws `NoRoomForCopy`. */
export function catalogAt(options: GroupCheckOptions, last: Position): Catalog {
  const table = new CatalogTable();
  readAt(options, last, (store) => table.load(store));
  return table.current;
}

/** Null if the state cannot be opened. `isThere` is false if the log does not have the entry. */
function readAt<T>(
  options: GroupCheckOptions,
  committed: Position,
  read: (store: KeyValueStore, isThere: boolean) => T,
): T | null {
  const { disk, driver, directory, group } = options;
  return withCopy(`${directory}/state.sqlite`, (path) => {
    const ownership = ownershipOf(options, null);
    const state = KeyValueStore.open({ driver, path, ownership, keepsFormat: true });
    if (!state.ok) return null;
    const { store } = state;
    try {
      const log = RaftLog.open({
        disk: new ReadOnlyDisk(disk),
        directory: `${directory}/log`,
        group,
        drawSalt: () => 0,
        replayFrom: index(store.applied.appliedIndex + 1),
        ...ownership,
      });
      if (!log.ok) return read(store, false);
      const isThere = log.log.term(index(committed.index)) === committed.term;
      if (isThere) applyThrough(store, log.log, committed.index);
      log.log.close();
      return read(store, isThere);
    } finally {
      store.close();
    }
  });
}

function applyThrough(store: KeyValueStore, log: RaftLog, last: number): void {
  while (store.applied.appliedIndex < last) {
    const from = index(store.applied.appliedIndex + 1);
    for (const entry of log.entries(from, index(last), applyBytes)) store.apply(entry);
  }
}
