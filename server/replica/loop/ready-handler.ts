/**
 * Steps 2 to 4 of a turn (`replica.ts`): sends, writes and syncs what the Raft core has decided.
 *
 * The sync of the log either blocks the thread, or runs in the background. In the second case the turn *pauses* before
 * step 4, and the caller must leave the Raft core and the log unchanged until it has called `resume`.
 *
 * All input is queued meanwhile, so Raft sees the same order in both cases. A node with one Raft group blocks, because a
 * separate thread costs as much time as it saves. A node with keyspaces syncs in the background, so that its groups do not
 * wait for each other.
 *
 * The leader sends to all followers before its own sync, because delaying the second follower gains nothing. A node sleeps
 * while it waits, because polling makes a single client slower on two cores.
 */

import { must } from "../../base/assert.ts";
import type { Envelope } from "../../raft/message.ts";
import type { Ready } from "../../raft/ready.ts";
import type { LogWriter } from "./log-writer.ts";
import type { ReplicaMeasures } from "./replica-status.ts";
import type { PendingReads } from "./pending-reads.ts";
import type { ReplicaParts } from "./replica-options.ts";

export interface ReadyHandlerOptions extends Pick<
  ReplicaParts,
  | "clock"
  | "comparison"
  | "freshness"
  | "hardState"
  | "log"
  | "logTime"
  | "machine"
  | "maintenance"
  | "marks"
  | "network"
  | "raft"
  | "tracer"
> {
  readonly logWriter: LogWriter;
  readonly reads: PendingReads;
  readonly measures: ReplicaMeasures;
  /** Requests another turn. */
  readonly schedule: () => void;
  /** Called when a background sync has ended. Without an error, the caller calls `resume`. */
  readonly syncEnded: (error: Error | null) => void;
}

export class ReadyHandler {
  readonly #options: ReadyHandlerOptions;
  /** The work that waits for a background sync. Null if the turn is not paused. */
  #paused: Ready | null = null;
  #syncStartMs = 0;

  constructor(options: ReadyHandlerOptions) {
    this.#options = options;
  }

  get isPaused(): boolean {
    return this.#paused !== null;
  }

  /** Does all work of the Raft core, or the part before a background sync. Only with `mayPause` there is one. */
  run(mayPause: boolean): "done" | "paused" {
    const { raft, log, clock, syncEnded } = this.#options;
    for (let ready = raft.ready(); ready; ready = raft.ready()) {
      if (this.#write(ready)) {
        this.#syncStartMs = clock.monotonicMs();
        if (mayPause && log.syncInBackground) {
          this.#paused = ready;
          // If the sync ends within this call, so does the turn.
          log.syncInBackground(syncEnded);
          return "paused";
        }
        log.sync();
        this.#persisted(ready);
      }
      this.#finish(ready);
    }
    return "done";
  }

  /** Does the work that has waited for the background sync. Call `run` afterwards. */
  resume(): void {
    const ready = must(this.#paused, "a turn is paused");
    this.#paused = null;
    this.#persisted(ready);
    this.#finish(ready);
  }

  /** Steps 2 and 3, without the sync of the log. Returns whether entries were written. */
  #write(ready: Ready): boolean {
    const { raft, hardState, logWriter, machine, maintenance, tracer, marks, logTime } =
      this.#options;
    this.#send(ready.messages);
    if (ready.hardState) hardState.save(ready.hardState);
    if (ready.snapshot) {
      maintenance.install(ready.snapshot);
      tracer.installed(ready.snapshot.lastIndex);
      marks.note(machine);
      logTime.observe(machine.applied.appliedTimeMs);
    }
    if (ready.entries.length === 0) return false;
    if (logWriter.append(ready.entries) === "written") return true;
    raft.holdWrites();
    return false;
  }

  /** The entries of `ready` are durable. */
  #persisted({ entries }: Ready): void {
    const { raft, clock, measures, tracer } = this.#options;
    const endMs = clock.monotonicMs();
    measures.logSync.add(endMs - this.#syncStartMs);
    tracer.stored(entries, this.#syncStartMs, endMs);
    const last = must(entries[entries.length - 1], "entries were written");
    raft.persisted(last.index, last.term);
  }

  /** Step 4. */
  #finish(ready: Ready): void {
    const { raft, network, reads, freshness, comparison, maintenance, schedule } = this.#options;
    this.#send(raft.withoutHeld(ready.messagesAfterSync));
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
