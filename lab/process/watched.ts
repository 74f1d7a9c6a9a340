/**
 * Wrappers of the files that a node must not lose: its log, its hard state (term and vote) and its repair
 * note. They pass each call to the real file, and report changes to the checks of the simulation.
 */

import type { HardStateStore, LogStore, RepairStore } from "../../server/ports.ts";
import {
  index,
  type LogEntry,
  type HardState,
  type Index,
  type NodeId,
  type Term,
} from "../../server/raft/entry.ts";
import type { HardStateFile } from "../../storage/directory/hard-state.ts";
import type { RepairNote } from "../../storage/directory/repair-note.ts";
import type { LogBase } from "../../storage/log/reset.ts";
import type { RaftLog } from "../../storage/log/raft-log.ts";
import type { Checks } from "../checks/checks.ts";
import type { SimDisk } from "../world/disk.ts";
import type { SimMachine } from "../state/machine.ts";
import { SimFailure, type Coverage } from "../world/trace.ts";

export interface Watched {
  readonly id: NodeId;
  readonly checks: Checks;
  readonly coverage: Coverage;
  readonly disk: SimDisk;
  /** The directory of the group. */
  readonly directory: string;
}

interface LogSurroundings extends Watched {
  readonly machine: SimMachine;
  /** False after the end of the replica. The node may then have another directory of the group. */
  readonly isRunning: () => boolean;
}

export class WatchedLog implements LogStore {
  readonly #log: RaftLog;
  readonly #watched: LogSurroundings;
  #isSyncing = false;

  constructor(options: LogSurroundings & { log: RaftLog }) {
    this.#log = options.log;
    this.#watched = options;
  }

  get firstIndex(): Index {
    return this.#log.firstIndex;
  }

  get lastIndex(): Index {
    return this.#log.lastIndex;
  }

  term(at: Index): Term | null {
    return this.#log.term(at);
  }

  entries(from: Index, through: Index, bytesMax: number): LogEntry[] {
    return this.#log.entries(from, through, bytesMax);
  }

  append(entries: readonly LogEntry[]): "written" | "full" {
    const { id, checks, coverage } = this.#watched;
    const first = entries[0]?.index ?? index(0);
    if (first <= this.#log.lastIndex) coverage.add("conflicting entries were truncated");
    if (this.#isSyncing) coverage.add("entries were written during a sync");
    checks.appending(id, entries);
    const written = this.#log.append(entries);
    if (written === "full") {
      coverage.add("the log found no room");
      checks.refused(id, first, this.#log);
    }
    return written;
  }

  compact(through: Index): void {
    const { firstIndex } = this.#log;
    this.#log.compact(through);
    if (this.#log.firstIndex > firstIndex) this.#watched.coverage.add("the log was compacted");
  }

  prepareReset(base: LogBase): void {
    this.#log.prepareReset(base);
  }

  cancelReset(): void {
    this.#log.cancelReset();
  }

  reset(base: LogBase): void {
    const { id, checks, coverage, machine } = this.#watched;
    this.#log.reset(base);
    checks.installed(id, { ...machine.point, term: base.lastTerm });
    coverage.add("a snapshot was installed");
  }

  get bytes(): number {
    return this.#log.bytes;
  }

  lastBeyond(bytesMax: number): Index {
    return this.#log.lastBeyond(bytesMax);
  }

  tick(nowMs: number): void {
    this.#log.tick(nowMs);
  }

  get appendsDuringSync(): boolean {
    return this.#log.appendsDuringSync;
  }

  sync(): void {
    this.#log.sync();
    if (this.#isSyncing) this.#watched.coverage.add("a flush could not wait for a sync");
    else this.#synced();
  }

  syncInBackground(done: (error: Error | null) => void): void {
    const { id, checks, coverage, isRunning, machine } = this.#watched;
    const { lastIndex } = this.#log;
    this.#isSyncing = true;
    this.#log.syncInBackground((error) => {
      this.#isSyncing = false;
      coverage.add(`a background sync ${error === null ? "ended" : "failed"}`);
      if (machine.applied.appliedIndex >= lastIndex)
        coverage.add("entries were applied before their sync");
      if (error === null && isRunning()) {
        if (this.#log.lastIndex === lastIndex) this.#synced();
        else checks.synced(id, lastIndex);
      }
      done(error);
    });
  }

  #synced(): void {
    const { id, checks, disk, directory } = this.#watched;
    if (!disk.isSynced(`${directory}/log/`))
      throw new SimFailure(`node ${id} left its log unsynced`);
    checks.synced(id);
  }
}

export class WatchedHardState implements HardStateStore {
  readonly #file: HardStateFile;
  readonly #watched: Watched;

  constructor(options: Watched & { file: HardStateFile }) {
    this.#file = options.file;
    this.#watched = options;
  }

  get current(): HardState {
    return this.#file.current;
  }

  saveIfRoom(state: HardState): "saved" | "full" {
    const { id, checks, disk, directory } = this.#watched;
    checks.saving(id, state);
    if (this.#file.saveIfRoom(state) === "full") return "full";
    if (!disk.isSynced(`${directory}/hard-state`))
      throw new SimFailure(`node ${id} left its vote unsynced`);
    checks.saved(id, state);
    return "saved";
  }
}

/**
 * Wraps the repair note. The node clears the note when a repair is complete. Before the note is cleared, the
 * checks verify that the node has every committed entry that it had lost.
 */
export function watchedNote(note: RepairNote, { id, checks, coverage }: Watched): RepairStore {
  return {
    get current() {
      return note.current;
    },
    add: (part, detail) => note.add(part, detail),
    clear: () => {
      checks.recovered(id);
      note.clear();
      coverage.add("what was damaged is whole again");
    },
  };
}
