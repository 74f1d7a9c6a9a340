/**
 * A simulated cluster that a story uses. The nodes are real nodes; time, disks and network are simulated. What must
 * hold in every cluster is checked after each event, as in the simulator that tests kv itself.
 */

import { must } from "../server/base/assert.ts";
import { clusterIdOf } from "../server/replica/members/formation.ts";
import { defaultLimits } from "../server/limits.ts";
import type { PeerMessage } from "../server/protocol/peer-message.ts";
import { configuration, type Configuration } from "../server/raft/configuration.ts";
import { nodeId, type NodeId } from "../server/raft/entry.ts";
import { automaticFeatures, isActive } from "../server/state/keys/known-features.ts";
import { defaultWatcherLimits } from "../server/replica/watch/watches.ts";
import { Checks } from "./checks/checks.ts";
import { incarnationOf, memberNamed } from "./process/directories.ts";
import { Meetings } from "./process/meetings.ts";
import type { ProcessOptions } from "./process/options.ts";
import { SimProcess, type Life } from "./process/process.ts";
import type { Surroundings } from "./process/surroundings.ts";
import { CommittedChanges } from "./state/changes.ts";
import { epochMs } from "./simulated-globals.ts";
import { SimNetwork } from "./world/network.ts";
import { SeededRandom } from "./world/random.ts";
import { SimTime } from "./world/time.ts";
import { Coverage, Trace } from "./world/trace.ts";

const latencyMs = 0.5;

export const labOptions: ProcessOptions = {
  limits: { ...defaultLimits, diskFreeBytesMin: 0, diskReserveBytes: 0 },
  logSizes: { segmentBytes: 1 << 20, preallocateBytes: 1 << 12, cacheBytes: 1 << 20 },
  watcherLimits: defaultWatcherLimits,
  firstVersion: "newer",
  historyVersions: ["newer"],
};

export class LabCluster {
  readonly time: SimTime;
  readonly clusterId: string;
  readonly changes = new CommittedChanges();
  readonly trace = new Trace();
  readonly processes: readonly SimProcess[];
  readonly #random: SeededRandom;
  readonly #network: SimNetwork;
  readonly #checks: Checks;
  readonly #meetings: Meetings;
  readonly #formed: Configuration;
  /** Time that a log sync takes, by node. */
  readonly #syncMs = new Map<SimProcess, number>();
  readonly #died: (life: Life) => void;
  /** The node that led last. */
  #leader: SimProcess;

  /** `died` is called when a process has ended. */
  constructor(options: {
    readonly seed: number;
    readonly count: number;
    readonly died: (life: Life) => void;
    /** For a cluster that follows another one: the time of that cluster, and an id that differs from its id. */
    readonly time?: SimTime;
    readonly clusterId?: string;
  }) {
    const { seed, count, died } = options;
    this.time = options.time ?? new SimTime();
    this.#random = new SeededRandom(seed);
    this.#died = died;
    const ids = Array.from({ length: count }, (_, at) => nodeId(at + 1));
    this.#formed = configuration(ids.map((id) => memberNamed(id, incarnationOf(id, 1))));
    this.clusterId = options.clusterId ?? clusterIdOf(this.#formed.members);
    this.#checks = new Checks(() => this.processes, this.#formed);
    this.#network = new SimNetwork({
      time: this.time,
      random: this.#random,
      nodeCount: count,
      latencyMs,
      incarnationOf: (id) => this.process(id).shadow.incarnation,
      deliver: ({ from, to, message, incarnation }) => {
        const process = this.process(to);
        const { life } = process;
        if (!life) return;
        this.trace.note(this.time.nowMs, message.type, to, from);
        process.enter(life, () => {
          life.contact.heard(from);
          life.replica.receive(from, message, incarnation);
        });
      },
    });
    const surroundings = this.#surroundings();
    this.processes = ids.map((id) => new SimProcess(id, surroundings, this.#random.below(2 ** 32)));
    for (const { shadow, clock } of this.processes) {
      this.#checks.opened(shadow);
      clock.wallOffsetMs = epochMs;
    }
    this.#meetings = new Meetings({
      time: this.time,
      processes: this.processes,
      network: this.#network,
      coverage: surroundings.coverage,
      everyMs: defaultLimits.electionTimeoutMs / 4,
    });
    this.#leader = this.process(nodeId(1));
  }

  start(): void {
    for (const process of this.processes) {
      process.format();
      process.start();
    }
    this.#meetings.start();
  }

  process(id: NodeId): SimProcess {
    return must(this.processes[id - 1], "ids count from 1");
  }

  /** The node that leads the newest term. Null if no running node does. */
  get currentLeader(): SimProcess | null {
    let newest: SimProcess | null = null;
    let newestTerm = 0;
    for (const process of this.processes) {
      const leadership = process.life?.replica.leadership;
      if (leadership?.role !== "leader" || leadership.term <= newestTerm) continue;
      [newest, newestTerm] = [process, leadership.term];
    }
    this.#leader = newest ?? this.#leader;
    return newest;
  }

  /** Whether there is a leader, and every node accepts all requests. A new cluster first has to activate its features. */
  get isReady(): boolean {
    const hasFeatures = ({ life }: SimProcess): boolean =>
      automaticFeatures.every((name) =>
        isActive(life?.replica.configurations.committed ?? null, name),
      );
    return this.currentLeader !== null && this.processes.every(hasFeatures);
  }

  /** The leader, or the node that led last. */
  get leader(): SimProcess {
    return this.currentLeader ?? this.#leader;
  }

  // ------------------------------------------------------------------ faults

  partition(groups: readonly (readonly number[])[]): void {
    this.#network.partition(groups);
  }

  slowDisk(process: SimProcess, syncMs: number): void {
    this.#syncMs.set(process, syncMs);
  }

  fullDisk(process: SimProcess): void {
    process.disk.capacityBytes = process.disk.usedBytes;
    process.machineFile.isFull = true;
  }

  /** Ends partitions, pauses, and the faults of all disks. Nodes that are down stay down. */
  heal(): void {
    this.#network.heal();
    this.#syncMs.clear();
    for (const process of this.processes) {
      process.resume();
      process.disk.capacityBytes = Infinity;
      process.machineFile.isFull = false;
    }
  }

  // ------------------------------------------------------------------ the world around a process

  #surroundings(): Surroundings {
    return {
      options: labOptions,
      time: this.time,
      trace: this.trace,
      coverage: new Coverage(),
      checks: this.#checks,
      changes: this.changes,
      formed: this.#formed,
      clusterId: this.clusterId,
      metOthers: () => this.#meetings.changed(),
      isConnected: (from, to) => this.#isConnected(from, to),
      identityOf: (from, to) => (this.#isConnected(from, to) ? this.process(to).identity : null),
      send: (from, to, message) => this.#send(from, to, message),
      isAnythingDamaged: () => false,
      interfere: (process, operation) => {
        if (operation === "sync") process.stall(this.#syncMs.get(process) ?? 0);
        return { kind: "none" };
      },
      started: () => {},
      died: (process, life) => {
        if (!life) return;
        this.#died(life);
        for (const other of this.processes)
          if (other !== process) this.#disconnected(process, other);
      },
    };
  }

  #send(from: SimProcess, to: NodeId, message: PeerMessage): boolean {
    if (!this.#isConnected(from.id, to)) return false;
    this.#network.send(from.id, to, { message, sentAtMs: from.nowMs });
    return true;
  }

  #isConnected(from: NodeId, to: NodeId): boolean {
    const [a, b] = [this.process(from), this.process(to)];
    return this.#network.isUp(from, to) && this.#meetings.areConnected(a, b);
  }

  /** The other node hears that the connection to an ended process has broken. */
  #disconnected(ended: SimProcess, other: SimProcess): void {
    const { life } = other;
    if (!life || this.#network.link(ended.id, other.id).isCut) return;
    this.time.after(latencyMs, () => {
      if (other.life === life) other.enter(life, () => life.replica.unreachable(ended.id));
    });
  }
}
