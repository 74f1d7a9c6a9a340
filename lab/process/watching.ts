/** Watches on one simulated node, its history on disk, and the changes in memory that it saves for its next process. */

import type { Replica } from "../../server/replica/loop/replica.ts";
import { ReplicaStore } from "../../server/app/replica-store.ts";
import type { Clock } from "../../server/ports.ts";
import { must } from "../../server/base/assert.ts";
import type { Index } from "../../server/raft/entry.ts";
import type { ChangeSink } from "../../server/state/port/changes.ts";
import { Watches } from "../../server/replica/watch/watches.ts";
import type { HistoryFiles } from "../../storage/history/history-files.ts";
import { HistoryFile } from "../../storage/snapshots/history-file.ts";
import type { CommittedChange, CommittedChanges } from "../state/changes.ts";
import type { SimMachine } from "../state/machine.ts";
import type { CheckedReplica, Host } from "./checked-replica.ts";
import { simulatedGroup } from "./directories.ts";
import type { Surroundings } from "./surroundings.ts";

/** Upper limit for the bytes of one change in the history, without its key and its values. */
const changeBytesMax = 1_000;

/** The watches of one process, from its start to its end. */
export class Watching {
  readonly watches: Watches;
  /** Null if the version of this process keeps no history on disk. */
  readonly history: HistoryFiles | null;
  readonly clock: Clock;
  /** The store API of this node. Simulated HTTP requests use it. */
  readonly store: ReplicaStore;
  /** Index of the last entry in the state when this process started. 0 if the state was empty. */
  readonly startIndex: Index;
  /** Index of the last snapshot that this process has installed, or 0. */
  snapshotIndex = 0;
  readonly #file: HistoryFile;
  readonly #machine: SimMachine;
  readonly #world: Surroundings;
  readonly #changes: CommittedChanges;
  /** The history has no changes up to and including this revision, whatever its limits are. */
  #base: number;

  constructor(host: Host, checked: CheckedReplica, changes: CommittedChanges) {
    const { clock, world } = host;
    const { id, disk } = host.machine;
    const { clusterId, coverage } = world;
    const { limits, watcherLimits } = world.options;
    const { machine } = checked.files;
    const hasLeader = (): boolean => (checked.replica?.leadership.leaderId ?? null) !== null;
    this.#world = world;
    this.#changes = changes;
    const { appliedIndex } = machine.applied;
    this.#file = new HistoryFile({ disk, directory: simulatedGroup, clusterId });
    this.#machine = machine;
    this.startIndex = appliedIndex;
    const savedHistory = this.#file.take(machine.digest());
    this.history = checked.openHistory(limits);
    const own = {
      clock,
      limits,
      watcherLimits,
      hasLeader,
      ...(this.history && { stored: this.history }),
    };
    this.watches = new Watches({ ...own, appliedIndex, savedHistory });
    if (this.watches.oldestRevision < appliedIndex) coverage.add("a history outlived its process");
    this.#base = savedHistory?.floor ?? appliedIndex;
    machine.watch(this.#sink());
    this.clock = clock;
    this.store = new ReplicaStore({
      self: id,
      version: "",
      limits,
      clock,
      plan: [],
      identityOf: () => null,
      random: { bytes: (count) => new Uint8Array(count) },
      failed: (error) => {
        throw error;
      },
    });
  }

  /** Connects the store with the node. The node is created after this object. */
  formed(replica: Replica): void {
    this.store.formed(replica, this.#world.clusterId, this.watches);
  }

  #sink(): ChangeSink {
    const { watches } = this;
    return {
      wantsRowBefore: (key, revisions) => watches.wantsRowBefore(key, revisions),
      touched: (row) => watches.touched(row),
      tell: (listener, news) => watches.tell(listener, news),
      flushing: () => watches.flushing(),
      changed: (change) => watches.changed(change),
      applied: (at) => watches.applied(at),
      replaced: (at) => {
        this.#base = this.snapshotIndex = at;
        watches.replaced(at);
      },
    };
  }

  /** Drops the changes up to `revision` from the history, as when an operator compacts it. */
  forget(revision: Index): void {
    this.#base = Math.max(this.#base, revision);
    this.watches.compact(revision);
  }

  /** The history must still have every change after this revision, because its limits have room for them. */
  get oldestDue(): number {
    const { watchChangesMax, watchBytesMax } = this.#world.options.limits;
    let [count, bytes] = [0, 0];
    for (let at: number = this.watches.appliedIndex; at > this.#base; at--) {
      for (const change of this.#changes.of(at)) {
        count++;
        bytes += bytesMaxOf(change);
        // If the changes of one revision do not all fit, the history may drop all of them.
        if (count > watchChangesMax || bytes > watchBytesMax) return at;
      }
    }
    return this.#base;
  }

  /** Ends all watches. Their clients continue at another node. */
  close(): void {
    this.watches.close();
  }

  /**
   * Saves the history for the next process. Call at an orderly end, when the node has stopped. If the disk
   * is full or fails, the next process starts with an empty history.
   */
  save(): void {
    this.#file.save(this.#machine.digest(), this.watches.savedHistory);
  }
}

const bytesMaxOf = ({ key, before, after }: CommittedChange): number =>
  changeBytesMax +
  2 * key.length +
  (before?.value.byteLength ?? 0) +
  (after?.value.byteLength ?? 0);

/** Returns the watches of a process. Throws if the simulation has no watchers. */
export const watchingIn = (life: { readonly watching: Watching | null }): Watching =>
  must(life.watching ?? undefined, "it can be watched");
