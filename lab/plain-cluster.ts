/** The cluster of a story without a keyspace: the processes of a `LabCluster`, each with its server. */

import { LabCluster } from "./lab-cluster.ts";
import { LabServer, type ServerSetting } from "./lab-server.ts";
import type { Life, SimProcess } from "./process/process.ts";
import { watchingIn } from "./process/watching.ts";
import type { StoryCluster, StoryMachine } from "./story-cluster.ts";
import { StoryWaits } from "./story-waits.ts";
import type { Trace } from "./world/trace.ts";

type PlainOptions = Omit<ConstructorParameters<typeof LabCluster>[0], "died"> &
  Omit<ServerSetting, "waits">;

export class PlainCluster implements StoryCluster {
  readonly cluster: LabCluster;
  readonly waits: StoryWaits;
  readonly trace: Trace;
  readonly nodes: readonly StoryMachine[];
  readonly #setting: ServerSetting;
  readonly #servers = new Map<Life, LabServer>();

  constructor(options: PlainOptions) {
    const cluster = new LabCluster({ ...options, died: (life) => this.#servers.get(life)?.died() });
    this.cluster = cluster;
    this.waits = new StoryWaits(cluster.time);
    this.trace = cluster.trace;
    this.#setting = { ...options, waits: this.waits };
    this.nodes = cluster.processes.map((process) => ({
      id: process.id,
      server: () => this.serverOf(process),
      isRunning: () => process.life !== null,
      kill: () => process.kill(true),
      start: () => {
        process.start();
        this.#startRunner(process);
      },
      pause: (ms) => process.pause(ms),
      slowDisk: (syncMs) => cluster.slowDisk(process, syncMs),
      fullDisk: () => cluster.fullDisk(process),
      clock: process.clock,
    }));
  }

  /** Null while the node is down. */
  serverOf(process: SimProcess): LabServer | null {
    const { id, life } = process;
    if (life === null) return null;
    const known = this.#servers.get(life);
    if (known !== undefined) return known;
    const { store, clock, watches } = watchingIn(life);
    const server = new LabServer(this.#setting, {
      id,
      store,
      clock,
      watches,
      replica: life.replica,
      clusterId: this.cluster.clusterId,
      shards: null,
      enter: (run) => process.enter(life, run),
    });
    this.#servers.set(life, server);
    return server;
  }

  get isReady(): boolean {
    return this.cluster.isReady;
  }

  get leaderId(): number {
    return this.cluster.leader.id;
  }

  start(): void {
    this.cluster.start();
    for (const process of this.cluster.processes) this.#startRunner(process);
  }

  /** A server is made for the first request, but alarms need none. */
  #startRunner(process: SimProcess): void {
    if (this.#setting.kinds.length > 0) this.serverOf(process);
  }

  step(endMs: number): boolean {
    return this.cluster.time.step(endMs);
  }

  partition(groups: readonly (readonly number[])[]): void {
    this.cluster.partition(groups);
  }

  heal(): void {
    this.cluster.heal();
  }

  close(): void {
    for (const server of this.#servers.values()) server.close();
  }
}
