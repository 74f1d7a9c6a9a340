/**
 * One run of a replica in a simulated process. The replica is the `Replica` of the product. Its log, its hard state,
 * its repair note, its clock and its network report to the checks of its Raft group.
 *
 *   1. `SimProcess.openFiles` opens the directory of the group, with a simulated database.
 *   2. The constructor compares the files with what the replica has promised in earlier runs.
 *   3. `openHistory` opens the history on disk, if the replica has watchers.
 *   4. `create` makes the replica. The process calls `look` after each event, and `contact.heard` for each message.
 *   5. `end` is called when the process ends or abandons the replica. After that, nothing is reported to the checks.
 */

import type { Clock, Network, SharedNetwork } from "../../server/ports.ts";
import { configuration, type Member } from "../../server/raft/configuration.ts";
import { index } from "../../server/raft/entry.ts";
import type { SnapshotProgress } from "../../server/protocol/peer-message.ts";
import type { Limits } from "../../server/limits.ts";
import type { ReplicaOptions } from "../../server/replica/loop/replica-options.ts";
import { Replica } from "../../server/replica/loop/replica.ts";
import type { GroupFiles } from "../../storage/directory/group-files.ts";
import { ReservedSpace } from "../../storage/disk/reserved-space.ts";
import { HistoryFiles } from "../../storage/history/history-files.ts";
import { SnapshotFiles } from "../../storage/snapshots/snapshot-files.ts";
import type { Checks } from "../checks/checks.ts";
import { Contact } from "../checks/contact.ts";
import { observedIn, type Observed } from "../checks/observed.ts";
import type { MachineFile, SimMachine } from "../state/machine.ts";
import { versionFeatures, type Version } from "../state/versions.ts";
import type { SeededRandom } from "../world/random.ts";
import { claim, SimFailure } from "../world/trace.ts";
import { nodePath } from "./directories.ts";
import { simulatedNodeClock } from "./node-clock.ts";
import type { SimProcess } from "./process.ts";
import type { Surroundings } from "./surroundings.ts";
import { WatchedHardState, WatchedLog, watchedNote, type Watched } from "./watched.ts";

/** The ports that one life of a process gives to its replicas. */
export interface Host {
  readonly machine: SimProcess;
  readonly world: Surroundings;
  readonly random: SeededRandom;
  readonly version: Version;
  /** Its timers do not fire after the end of this life. */
  readonly clock: Clock;
  readonly network: SharedNetwork;
  /** The running replicas, by group. */
  readonly replicas: Map<number, CheckedReplica>;
  readonly isAlive: () => boolean;
  /** Runs an event when the process is free, unless this life has ended. */
  readonly enter: (run: () => void) => void;
  /** Ends the process. Throws `error` if no simulated fault explains it. */
  readonly fatal: (error: unknown) => void;
}

/** Names the files of one replica. */
export interface GroupPlace {
  readonly group: number;
  readonly incarnation: string;
  /** The founders of the group. */
  readonly members: readonly Member[];
  /** Default: the usual directory of the group. */
  readonly directory?: string;
}

/** The options of a replica that depend on its role in the process. The default of `limits` is the whole node's. */
export type Wiring = Pick<ReplicaOptions, "network" | "fatal" | "configurationChanged"> &
  Partial<ReplicaOptions>;

/** The checks name only the node. This adds the group of a shard to their failure. */
function namingGroup(group: number, error: unknown): unknown {
  if (group === 0 || !(error instanceof SimFailure) || error.message.startsWith("group "))
    return error;
  const named = new SimFailure(`group ${group}: ${error.message}`);
  named.stack = `${named.name}: ${named.message}${error.stack?.replace(/.*/, "") ?? ""}`;
  return named;
}

export function inGroup<T>(group: number, run: () => T): T {
  try {
    return run();
  } catch (error) {
    throw namingGroup(group, error);
  }
}

/** The id of the last snapshot that was received from its first byte. */
const begunSnapshots = new WeakMap<MachineFile, number>();

export class CheckedReplica {
  readonly place: GroupPlace;
  readonly files: GroupFiles<SimMachine>;
  readonly log: WatchedLog;
  readonly contact: Contact;
  /** Null before `create` and after `end`. */
  replica: Replica | null = null;
  #history: HistoryFiles | null = null;
  readonly #host: Host;
  readonly #watched: Watched;

  constructor(
    host: Host,
    { place, files, checks }: { place: GroupPlace; files: GroupFiles<SimMachine>; checks: Checks },
  ) {
    const { id, disk } = host.machine;
    const { coverage, options } = host.world;
    const { log, hardState, machine, note, verdict } = files;
    const { directory } = host.machine.groupOptions(place);
    this.place = place;
    this.files = files;
    this.#host = host;
    this.#watched = { id, checks, coverage, disk, directory };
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
    const isRunning = (): boolean => this.replica !== null;
    this.log = new WatchedLog({ ...this.#watched, machine, log, isRunning });
    this.contact = new Contact(id, options.limits);
  }

  /** Call before `create`. Returns null if this version of kv keeps no history on disk. */
  openHistory(limits: Limits): HistoryFiles | null {
    const { clock, version, world } = this.#host;
    const { coverage, directory, disk } = this.#watched;
    if (!world.options.historyVersions.includes(version)) return null;
    this.#history = new HistoryFiles({
      disk,
      machine: this.files.machine,
      directory: `${directory}/history`,
      limits,
      hasCopies: world.options.copiesHistory === true,
      wallMs: () => clock.wallMs(),
      warn: (text) => {
        if (text.includes("now begins after"))
          coverage.add("a damaged part of a history was deleted");
      },
    });
    if (this.#history.bytes > 0) coverage.add("a history on disk outlived its process");
    return this.#history;
  }

  /** Opens the snapshots in the directory of the group, or in a `folder` within it. */
  openSnapshots(folder?: string): SnapshotFiles {
    const { machine, random, world } = this.#host;
    const options = machine.groupOptions(this.place);
    return new SnapshotFiles({
      ...options,
      ...(folder !== undefined && { directory: `${options.directory}/${folder}` }),
      clusterId: world.clusterId,
      drawId: () => random.below(2 ** 48),
      machine: this.files.machine,
      log: this.log,
      formed: configuration(this.place.members),
    });
  }

  create(wiring: Wiring): Replica {
    const { enter, machine, random, replicas, version, world } = this.#host;
    const { id, coverage, disk } = this.#watched;
    const { contact, files } = this;
    const { group, incarnation, members } = this.place;
    const { limits = world.options.limits } = wiring;
    const enterGroup = (run: () => void): void => enter(() => inGroup(group, run));
    const clock = machine.clock.port(enterGroup);
    const ticks = machine.clock.port(enterGroup, "tick");
    const life = () => this.replica && { replica: this.replica, contact };
    const ofGroup = group === 0 ? "" : `group ${group}: `;
    this.replica = new Replica({
      ...wiring,
      self: id,
      incarnation,
      features: versionFeatures(version),
      formed: configuration(members),
      limits,
      clock,
      tickClock: simulatedNodeClock({ clock: ticks, tickMs: limits.tickMs, coverage, life }),
      random: { fraction: () => random.float(), bytes: (count) => new Uint8Array(count) },
      network: this.#watchedNetwork(wiring.network),
      log: this.log,
      hardState: new WatchedHardState({ ...this.#watched, file: files.hardState }),
      machine: files.machine,
      snapshots: this.openSnapshots(),
      ...(this.#history && { history: this.#history }),
      repairs: watchedNote(files.note, this.#watched),
      space: new ReservedSpace(disk, nodePath, {
        nowMs: () => clock.monotonicMs(),
        limits,
        warn: (text) => this.#warned(text),
      }),
      fatal: (error) => wiring.fatal(namingGroup(group, error)),
      warn: (text) => this.#warned(text),
      leadershipChanged: (now) => {
        coverage.add(`${group === 0 ? "" : "a replica of a shard "}became ${now.role}`);
        world.trace.note(world.time.nowMs, `${ofGroup}${now.role} in term`, id, now.term);
        wiring.leadershipChanged?.(now);
      },
    });
    replicas.set(group, this);
    return this.replica;
  }

  /** Passes the current state of the replica to the checks. */
  look(): void {
    const seen = this.#observe();
    if (seen) inGroup(this.place.group, () => this.#watched.checks.observed(seen));
  }

  /**
   * A leader may have committed entries in the event that ends it, so the checks get its commit index. They get
   * nothing from a follower, because in the middle of an event its log in memory may differ from its log on disk.
   */
  end(): void {
    const seen = this.#observe();
    if (seen?.isLeader) inGroup(this.place.group, () => this.#watched.checks.committed(seen));
    if (this.#history?.isSealing) this.#watched.coverage.add("ended during a seal of the history");
    this.replica = null;
    this.#host.replicas.delete(this.place.group);
  }

  #observe(): Observed | null {
    const { machine } = this.#host;
    const { syncedIndex } = machine.machineFileOf(this.place.group);
    return this.replica && observedIn(machine.id, this.replica, syncedIndex);
  }

  #watchedNetwork(network: Network): Network {
    const { id, checks } = this.#watched;
    return {
      send: (to, message) => {
        if (this.replica === null) return false;
        checks.sent(id, to, message);
        if (message.type === "snapshotProgress") this.#checkProgress(message);
        return network.send(to, message);
      },
      flush: () => network.flush(),
      isConnected: (peer) => network.isConnected(peer),
      identityOf: (peer) => network.identityOf(peer),
    };
  }

  /** A replica may report bytes of a snapshot only if it has begun that snapshot, in this run or an earlier one. */
  #checkProgress({ id: snapshot, offset, phase }: SnapshotProgress): void {
    if (phase !== "receiving" && phase !== "building") return;
    const { id } = this.#watched;
    const machineFile = this.#host.machine.machineFileOf(this.place.group);
    if (offset === 0) begunSnapshots.set(machineFile, snapshot);
    claim(
      begunSnapshots.get(machineFile) === snapshot,
      () => `node ${id} continues a snapshot at byte ${offset} that it has not begun`,
    );
  }

  /** Counts a warning. A replica may reject a message of a peer only if a fault has damaged files. */
  #warned(text: string): void {
    const { id, coverage } = this.#watched;
    if (text.startsWith("the disk ")) coverage.add(text.replace(/ \(.*/, ""));
    if (/^the snapshot from node \d+ continues/.test(text)) coverage.add("a snapshot continues");
    // No fault of the simulation damages a part.
    claim(!text.startsWith("the saved part of a snapshot"), () => `node ${id}: ${text}`);
    if (!text.startsWith("rejected a message")) return;
    coverage.add("a message was refused");
    claim(this.#host.world.isAnythingDamaged(), () => `node ${id}: ${text}`);
  }
}
