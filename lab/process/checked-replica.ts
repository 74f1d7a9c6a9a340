/**
 * One run of a replica in a simulated process, under the checks of its Raft group. The replica is that of the
 * product. Its log, its hard state, its repair note, its clock and its network report to the checks.
 *
 *   1. `openFiles` opens the directory of the group, with a simulated database.
 *   2. The constructor compares the files with what the replica has promised in earlier runs.
 *   3. `create` makes the replica. The process calls `look` after each event, and `contact.heard` for each message.
 *   4. `end` is called when the process ends or abandons the replica. The checks then hear nothing more.
 */

import type { Network } from "../../server/ports.ts";
import { index, type NodeId } from "../../server/raft/entry.ts";
import type { Limits } from "../../server/limits.ts";
import type { ReplicaOptions } from "../../server/replica/loop/replica-options.ts";
import { Replica } from "../../server/replica/loop/replica.ts";
import {
  openGroup,
  type GroupFiles,
  type OpenGroupOptions,
} from "../../storage/directory/group-files.ts";
import { ReservedSpace } from "../../storage/disk/reserved-space.ts";
import type { Checks } from "../checks/checks.ts";
import { Contact } from "../checks/contact.ts";
import { observedIn } from "../checks/observed.ts";
import { SimMachine, type MachineFile, type MachineOptions } from "../state/machine.ts";
import type { SimDisk } from "../world/disk.ts";
import { claim, type Coverage } from "../world/trace.ts";
import { nodePath } from "./directories.ts";
import { simulatedNodeClock } from "./node-clock.ts";
import { WatchedHardState, WatchedLog, watchedNote } from "./watched.ts";

export function openFiles(
  options: Omit<OpenGroupOptions<SimMachine>, "openMachine" | "setMachineAside">,
  file: MachineFile,
  machine: MachineOptions,
): ReturnType<typeof openGroup<SimMachine>> {
  return openGroup({
    ...options,
    openMachine: (path) =>
      file.isDamaged
        ? { ok: false, damage: { path, detail: "a page is damaged" } }
        : { ok: true, store: new SimMachine(file, machine) },
    setMachineAside: () => file.wipe(),
  });
}

export interface CheckedReplicaOptions {
  readonly id: NodeId;
  readonly checks: Checks;
  readonly coverage: Coverage;
  readonly limits: Limits;
  readonly disk: SimDisk;
  /** The directory of the group. */
  readonly directory: string;
  readonly files: GroupFiles<SimMachine>;
  readonly machineFile: MachineFile;
  /** True if a replica of the group may have lost entries that it had acknowledged. */
  readonly isAnythingDamaged: () => boolean;
}

type OwnOptions =
  | "self"
  | "limits"
  | "log"
  | "hardState"
  | "machine"
  | "repairs"
  | "space"
  | "warn";

export class CheckedReplica {
  readonly log: WatchedLog;
  readonly contact: Contact;
  /** Null before `create` and after `end`. */
  replica: Replica | null = null;
  readonly #options: CheckedReplicaOptions;

  constructor(options: CheckedReplicaOptions) {
    const { id, checks, coverage, limits, files } = options;
    const { log, hardState, machine, note, verdict } = files;
    this.#options = options;
    if (verdict.includes("unfinished write")) coverage.add("a torn tail was dropped");
    const entries =
      log.lastIndex < log.firstIndex ? [] : log.entries(log.firstIndex, log.lastIndex, Infinity);
    checks.restarted(id, {
      firstIndex: log.firstIndex,
      baseTerm: log.term(index(log.firstIndex - 1)) ?? 0,
      entries,
      hardState: hardState.current,
      appliedIndex: machine.applied.appliedIndex,
      isRecovering: note.current.log !== null,
    });
    this.log = new WatchedLog({ ...options, machine, log, isRunning: () => this.replica !== null });
    this.contact = new Contact(id, limits);
  }

  create(given: Omit<ReplicaOptions, OwnOptions>): Replica {
    const options = this.#options;
    const { id, coverage, limits, disk, files } = options;
    const { contact } = this;
    const life = () => this.replica && { replica: this.replica, contact };
    this.replica = new Replica({
      ...given,
      self: id,
      limits,
      clock: simulatedNodeClock({ clock: given.clock, tickMs: limits.tickMs, coverage, life }),
      network: this.#watchedNetwork(given.network),
      log: this.log,
      hardState: new WatchedHardState({ ...options, file: files.hardState }),
      machine: files.machine,
      repairs: watchedNote(files.note, options),
      space: new ReservedSpace(disk, nodePath),
      warn: (text) => this.#warned(text),
    });
    return this.replica;
  }

  /** Passes the current state of the replica to the checks. */
  look(): void {
    const { id, checks, machineFile } = this.#options;
    if (this.replica) checks.observed(observedIn(id, this.replica, machineFile.syncedIndex));
  }

  /**
   * A leader may have committed entries in the event that ends it. Other replicas are skipped, because in the
   * middle of an event their log in memory may differ from the log that the checks know.
   */
  end(): void {
    const { id, checks, machineFile } = this.#options;
    const seen = this.replica && observedIn(id, this.replica, machineFile.syncedIndex);
    if (seen?.isLeader) checks.committed(seen);
    this.replica = null;
  }

  #watchedNetwork(network: Network): Network {
    const { id, checks } = this.#options;
    return {
      send: (to, message) => {
        if (this.replica === null) return false;
        checks.sent(id, to, message);
        return network.send(to, message);
      },
      flush: () => network.flush(),
      isConnected: (peer) => network.isConnected(peer),
      identityOf: (peer) => network.identityOf(peer),
    };
  }

  /** Counts a warning. Only damage may explain a message that cannot be true. */
  #warned(text: string): void {
    const { id, coverage, isAnythingDamaged } = this.#options;
    if (text.startsWith("the disk ")) coverage.add(text.replace(/ \(.*/, ""));
    if (!text.startsWith("rejected a message")) return;
    coverage.add("a message was refused");
    claim(isAnythingDamaged(), () => `node ${id}: ${text}`);
  }
}
