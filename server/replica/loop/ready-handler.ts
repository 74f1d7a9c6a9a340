/**
 * Steps 2 to 4 of a turn (`replica.ts`): sends, writes and syncs what the Raft core has decided.
 *
 * Turns go on while the log is synced (`log-sync.ts`). Only these things wait for a sync:
 *
 * - An acknowledgement waits for the sync of its entries.
 * - A new term or vote waits until the whole log is synced, and all messages wait with it.
 * - Entries that replace others, or begin a new file, wait because they change what is being synced.
 *
 * While a full disk cannot take a new term or vote, the replica sends no Raft message and writes no entry.
 *
 * The leader sends to all followers before its own sync, because delaying the second follower gains nothing. A node sleeps
 * while it waits, because polling makes a single client slower on two cores.
 */

import type { HardState } from "../../raft/entry.ts";
import type { Envelope } from "../../raft/message.ts";
import type { Ready } from "../../raft/ready.ts";
import type { LogWriter } from "./log-writer.ts";
import type { LogSync } from "./log-sync.ts";
import type { PendingReads } from "./pending-reads.ts";
import type { ReplicaParts } from "./replica-options.ts";

export interface ReadyHandlerOptions extends Pick<
  ReplicaParts,
  | "clock"
  | "comparison"
  | "conditions"
  | "disk"
  | "freshness"
  | "hardState"
  | "log"
  | "logTime"
  | "machine"
  | "maintenance"
  | "checksums"
  | "network"
  | "raft"
  | "tracer"
> {
  readonly logWriter: LogWriter;
  readonly reads: PendingReads;
  readonly sync: LogSync;
  /** Requests another turn. */
  readonly schedule: () => void;
}

export class ReadyHandler {
  readonly #options: ReadyHandlerOptions;
  #saveMs = 0;
  /** The disk had no room for term and vote. `resume` allows the next attempt. */
  #isHeld = false;

  constructor(options: ReadyHandlerOptions) {
    this.#options = options;
  }

  /** The duration of the last save of term and vote. */
  get saveMs(): number {
    return this.#saveMs;
  }

  /** Does all work of the Raft core that need not wait for a pending sync. */
  run(): void {
    const { raft, sync } = this.#options;
    for (;;) {
      const waits = raft.hasUnsavedHardState && !sync.isComplete;
      const ready = waits ? null : raft.ready(this.#mayWrite);
      if (ready && !this.#write(ready)) return raft.holdHardState(ready);
      const hasSynced = sync.begin();
      if (ready) this.#finish(ready);
      else if (!hasSynced) return;
    }
  }

  /** Called when the disk may have room again. */
  resume(): void {
    this.#isHeld = false;
  }

  /** During a sync, new entries gather in memory for one write. Committed ones are written at once, to be applied. */
  get #mayWrite(): boolean {
    const { log, raft, sync } = this.#options;
    if (sync.isComplete) return true;
    const { commitIndex, writtenIndex } = raft.log;
    if (writtenIndex < log.lastIndex) return false;
    return !sync.isPending || (commitIndex > writtenIndex && log.appendsDuringSync === true);
  }

  /** Steps 2 and 3, without the sync of the log. Returns false if the disk has no room for term and vote. */
  #write(ready: Ready): boolean {
    const { raft, logWriter, machine, maintenance, tracer, checksums, logTime, sync } =
      this.#options;
    this.#send(ready.messages);
    if (ready.hardState && !this.#save(ready.hardState)) return false;
    if (ready.snapshot) {
      maintenance.install(ready.snapshot);
      tracer.installed(ready.snapshot.lastIndex);
      checksums.note(machine);
      logTime.observe(machine.applied.appliedTimeMs);
    }
    if (ready.entries.length === 0) return true;
    const startMs = this.#options.clock.monotonicMs();
    if (logWriter.append(ready.entries) === "written") sync.wrote(ready.entries, startMs);
    else raft.holdWrites();
    return true;
  }

  #save(state: HardState): boolean {
    if (this.#isHeld) return false;
    const { clock, conditions, disk, hardState } = this.#options;
    const startMs = clock.monotonicMs();
    while (hardState.saveIfRoom(state) === "full") {
      this.#isHeld = !disk.foundFull("vote");
      if (this.#isHeld) return false;
    }
    disk.foundRoom("vote");
    this.#saveMs = clock.monotonicMs() - startMs;
    conditions.vitals.blocked(this.#saveMs);
    return true;
  }

  /** Step 4. */
  #finish(ready: Ready): void {
    const { raft, network, reads, freshness, comparison, maintenance, schedule } = this.#options;
    this.#send(raft.withoutUnsynced(ready.messagesAfterSync));
    network.flush();
    for (const { requestId, readIndex } of ready.reads) {
      reads.confirm(requestId, readIndex);
      freshness.confirmed(requestId, readIndex);
    }
    for (const to of ready.snapshotNeededBy) {
      // If the state may be wrong, nothing is sent. The core asks again.
      if (!comparison.isContradicted) maintenance.provideSnapshot(to);
    }
    // Reads that have gathered meanwhile share the next request. It leaves in the next turn, so that the reads
    // of this turn join it.
    if (ready.reads.length > 0 && reads.hasGathered) schedule();
  }

  #send(envelopes: readonly Envelope[]): void {
    if (envelopes.length === 0) return;
    const { maintenance, network } = this.#options;
    for (const { to, message } of envelopes) {
      if (message.type === "snapshot") maintenance.send(to, message);
      else network.send(to, message);
    }
    network.flush();
  }
}
