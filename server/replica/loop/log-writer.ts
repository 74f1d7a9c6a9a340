/**
 * Appends entries to the log on disk, after the checks that have to come before. The log itself, with its sync, is
 * `storage/log/raft-log.ts`.
 */

import { entryBytes, type LogEntry } from "../../raft/entry.ts";
import { refuseNewer } from "../../state/features/newer-entry.ts";
import type { ReplicaParts } from "./replica-options.ts";

export type LogWriterOptions = Pick<ReplicaParts, "disk" | "log" | "logTime" | "raft">;

export class LogWriter {
  readonly #options: LogWriterOptions;

  constructor(options: LogWriterOptions) {
    this.#options = options;
  }

  /**
   * Returns "full" if the disk is full: then it holds none of the entries. Throws `NewerEntry` if this version
   * does not know one of them.
   */
  append(entries: readonly LogEntry[]): "written" | "full" {
    const { log, disk, logTime, raft } = this.#options;
    refuseNewer(entries);
    while (log.append(entries) === "full") if (!disk.foundFull("log")) return "full";
    disk.foundRoom("log");
    const ownTerm = raft.role.kind === "leader" ? raft.term : null;
    logTime.observeEntries(entries, ownTerm, raft.log.commitIndex);
    let bytes = 0;
    for (const entry of entries) bytes += entryBytes(entry);
    disk.wrote(bytes);
    return "written";
  }
}
