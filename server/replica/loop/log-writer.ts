/**
 * Appends entries to the log on disk, after the checks that have to come before. The log itself, with its sync, is
 * `storage/log/raft-log.ts`.
 */

import { entryBytes, type LogEntry } from "../../raft/entry.ts";
import { refuseNewer } from "../../state/keys/newer-entry.ts";
import type { ReplicaParts } from "./replica-options.ts";

export type LogWriterOptions = Pick<ReplicaParts, "disk" | "log" | "logTime" | "machine" | "raft">;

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
    if (!this.#isStateReady()) return "full";
    while (log.append(entries) === "full") if (!disk.foundFull("log")) return "full";
    disk.foundRoom("log");
    const ownTerm = raft.role.kind === "leader" ? raft.term : null;
    logTime.observeEntries(entries, ownTerm, raft.log.commitIndex);
    let bytes = 0;
    for (const entry of entries) bytes += entryBytes(entry);
    disk.wrote(bytes);
    return "written";
  }

  /**
   * Marks the state before the log gets the configuration that brings the first feature into force. A version
   * without features then refuses to open the state, so it never meets entries that it would misread.
   */
  #isStateReady(): boolean {
    const { machine, disk, raft } = this.#options;
    if (raft.configuration.features === undefined) return true;
    while (machine.needFeatures() === "full") if (!disk.foundFull("log")) return false;
    return true;
  }
}
