/** The cluster of a story without a keyspace. Each process runs only group 0, and has a server. */

import { nodeId, type NodeId } from "../server/raft/entry.ts";
import { automaticFeatures, isActive } from "../server/state/features/known-features.ts";
import { LabServer, type ServerSetting } from "./lab-server.ts";
import { SimCluster, type SimClusterOptions } from "./process/cluster.ts";
import { Meetings } from "./process/meetings.ts";
import { labOptions } from "./process/options.ts";
import type { Life, SimProcess } from "./process/process.ts";
import type { Surroundings } from "./process/surroundings.ts";
import { watchingIn } from "./process/watching.ts";
import { epochMs } from "./simulated-globals.ts";
import { CommittedChanges } from "./state/changes.ts";
import { versionFeatures } from "./state/versions.ts";
import type { StoryCluster } from "./story-cluster.ts";
import { StoryWaits } from "./story-waits.ts";
import type { Delivery } from "./world/network.ts";

export type PlainClusterOptions = Omit<ServerSetting, "waits"> &
  Pick<SimClusterOptions, "nodeCount" | "time" | "clusterId"> &
  Pick<Surroundings, "backgroundSyncs">;

export class PlainCluster extends SimCluster implements StoryCluster {
  readonly waits = new StoryWaits(this.time);
  readonly changes = new CommittedChanges();
  readonly machines: readonly SimProcess[];
  readonly #setting: ServerSetting;
  readonly #servers = new Map<Life, LabServer>();
  readonly #meetings: Meetings;
  /** The node that led last. */
  #leader: SimProcess;

  constructor(options: PlainClusterOptions) {
    super(options.random, { ...options, latencyMs: 0.5, process: labOptions });
    const { changes, coverage, network, time } = this;
    const { backgroundSyncs } = options;
    const metOthers = (): void => this.#meetings.changed();
    this.#setting = { ...options, waits: this.waits };
    this.machines = this.members.members.map(({ id }) =>
      this.newMachine(id, { changes, metOthers, ...(backgroundSyncs && { backgroundSyncs }) }),
    );
    for (const { clock } of this.machines) clock.wallOffsetMs = epochMs;
    const everyMs = labOptions.limits.electionTimeoutMs / 4;
    this.#meetings = new Meetings({ time, processes: this.machines, network, coverage, everyMs });
    this.#leader = this.machine(nodeId(1));
  }

  start(): void {
    for (const machine of this.machines) machine.start();
    this.#meetings.start();
    for (const { id } of this.machines) this.#startRunner(id);
  }

  override startNode(id: number): void {
    super.startNode(id);
    this.#startRunner(id);
  }

  /** A server is made for the first request, but alarms must run without any request. */
  #startRunner(id: number): void {
    if (this.#setting.kinds.length > 0) this.serverOf(id);
  }

  serverOf(id: number): LabServer | null {
    const { life } = this.machine(id);
    if (life === null) return null;
    const known = this.#servers.get(life);
    if (known !== undefined) return known;
    const { store, clock, watches } = watchingIn(life);
    const server = new LabServer(this.#setting, {
      id: nodeId(id),
      store,
      clock,
      watches,
      replica: life.replica,
      clusterId: this.clusterId,
      shards: null,
      enter: life.host.enter,
    });
    this.#servers.set(life, server);
    return server;
  }

  /** The node that leads the newest term. Null if no running node does. */
  get currentLeader(): SimProcess | null {
    let newest: SimProcess | null = null;
    let newestTerm = 0;
    for (const machine of this.machines) {
      const leadership = machine.life?.replica.leadership;
      if (leadership?.role !== "leader" || leadership.term <= newestTerm) continue;
      [newest, newestTerm] = [machine, leadership.term];
    }
    this.#leader = newest ?? this.#leader;
    return newest;
  }

  /** The leader, or the node that led last. */
  get leader(): SimProcess {
    return this.currentLeader ?? this.#leader;
  }

  get leaderId(): number {
    return this.leader.id;
  }

  /** Whether there is a leader, and every node accepts all requests. A new cluster first has to activate its features. */
  get isReady(): boolean {
    const hasFeatures = ({ life, installed }: SimProcess): boolean =>
      automaticFeatures
        .filter((name) => versionFeatures(installed).includes(name))
        .every((name) => isActive(life?.replica.configurations.committed ?? null, name));
    return this.currentLeader !== null && this.machines.every(hasFeatures);
  }

  close(): void {
    for (const server of this.#servers.values()) server.close();
  }

  protected areConnected(a: SimProcess, b: SimProcess): boolean {
    return this.#meetings.areConnected(a, b);
  }

  protected deliver(delivery: Delivery): void {
    const { from, to, message } = delivery;
    const machine = this.machine(to);
    if (machine.life) this.trace.note(this.time.nowMs, message.type, to, from);
    machine.receive(delivery);
  }

  protected override died(_id: NodeId, life: Life | null): void {
    if (life) this.#servers.get(life)?.died();
  }
}
