/**
 * A simulated machine that runs the real `Peers`, with its formation, transport and handshakes, and a real replica. The other
 * simulators replace the handshakes, and know only one cluster. Here, nodes may form any number of clusters.
 */

import { incarnationOf } from "../../../lab/process/directories.ts";
import { SimClock } from "../../../lab/world/clock.ts";
import type { RandomStreams } from "../../../lab/world/random.ts";
import type { SimTime } from "../../../lab/world/time.ts";
import { nodeConfig, type NodeConfig } from "../../../node/config/node-config.ts";
import type { NodeDirectory } from "../../../node/directory/node-directory.ts";
import { Peers } from "../../../node/peers/peers.ts";
import { createLog } from "../../../node/process/log.ts";
import { must } from "../../../server/base/assert.ts";
import type { Clock, Random } from "../../../server/ports.ts";
import type { NodeId } from "../../../server/raft/entry.ts";
import type { Replica } from "../../../server/replica/loop/replica.ts";
import { formedConfiguration, type Formed } from "../../../server/replica/members/formation.ts";
import { whyNotReady } from "../../../server/replica/requests/status.ts";
import { SharedResources } from "../../../server/replica/sharing/shared-resources.ts";
import { SceneHost } from "../../server/scene-host.ts";
import type { MemorySockets } from "./memory-sockets.ts";

export interface MachineWorld {
  readonly time: SimTime;
  readonly random: RandomStreams;
  readonly sockets: MemorySockets;
  /** Called before a node stores the cluster that it has formed or joined. */
  readonly forming: (formed: Formed) => void;
}

interface Run {
  readonly clock: Clock;
  readonly peers: Peers;
  /** The open files. They outlast the deletion of the directory. */
  readonly files: SceneHost;
  replica: Replica | null;
}

/** The time after which a node has noticed the deletion of its directory. */
const noticeMs = 1_000;

function rethrow(error: unknown): never {
  throw error;
}

export class RestartedMachine {
  readonly id: NodeId;
  /** The cluster whose data is in the directory. */
  clusterId: string | null = null;
  readonly #world: MachineWorld;
  readonly #config: NodeConfig;
  readonly #random: Random;
  #directory: SceneHost | null = null;
  #directories = 0;
  #run: Run | null = null;

  /** `plan` has the ids for `--cluster`. The peer port of a node equals its id. */
  constructor(world: MachineWorld, id: number, plan: readonly number[]) {
    const cluster = plan.map((each) => `${each}=127.0.0.1:${each}/127.0.0.1:8${each}`).join();
    this.#world = world;
    this.#config = nodeConfig({ nodeid: String(id), cluster }, {});
    this.id = this.#config.nodeId;
    const random = world.random.stream(`node ${id}`);
    this.#random = {
      fraction: () => random.float(),
      bytes: (count) => new Uint8Array(count).map(() => random.below(256)),
    };
  }

  get replica(): Replica | null {
    return this.#run?.replica ?? null;
  }

  get isReady(): boolean {
    return whyNotReady(this.replica, { self: this.id, isStandby: false }) === null;
  }

  get obstacle(): string | null {
    return this.#run?.peers.obstacle ?? null;
  }

  /** Does nothing if the node runs. */
  async start(): Promise<void> {
    if (this.#run) return;
    const { time, random, sockets } = this.#world;
    const config = this.#config;
    const files = (this.#directory ??= new SceneHost({
      id: this.id,
      incarnation: incarnationOf(this.id, ++this.#directories),
      random,
    }));
    const clock = new SimClock({ time, nowMs: () => time.nowMs }).port((task) => {
      if (this.#run === run) task();
    });
    const peers = new Peers({
      clock,
      config,
      hooks: null,
      log: createLog({ level: "error", format: "text", wallMs: () => 0, write: rethrow }),
      shared: new SharedResources(config.limits, clock),
      random: this.#random,
      sockets: sockets.of(this.id),
      directory: () => ({ identity: { incarnation: files.incarnation } }) as NodeDirectory,
      replica: () => run.replica,
      formed: (formed) => this.#form(run, formed),
      failed: rethrow,
      onBug: rethrow,
      retired: () => this.stop(),
      isStandby: () => false,
      asksForTokens: () => false,
      secretsChanged: () => {},
    });
    const run: Run = { clock, peers, files, replica: null };
    this.#run = run;
    await peers.transport.listen();
    if (files.formed) this.#open(run);
    else peers.seek(files.incarnation);
    peers.transport.dial();
  }

  stop(): void {
    this.#run?.replica?.stop();
    this.#run?.peers.close();
    this.#run = null;
  }

  /** Deletes the directory. A running node continues with its open files for a moment. */
  delete(): void {
    this.#directory = null;
    this.clusterId = null;
    this.#run?.clock.after(this.#world.random.stream("notices").below(noticeMs), () => this.stop());
  }

  #form(run: Run, formed: Formed): void {
    if (run.replica) return;
    if (run.files !== this.#directory) return this.stop();
    this.#world.forming(formed);
    this.clusterId = formed.clusterId;
    run.files.form(formed);
    this.#open(run);
    run.peers.transport.redial();
  }

  #open(run: Run): void {
    const { clock, peers } = run;
    const formed = must(run.files.formed, "the node is a member");
    const own = { self: this.id, incarnation: run.files.incarnation };
    run.replica = run.files.open({
      formed: formedConfiguration(formed),
      limits: { ...this.#config.limits, diskReserveBytes: 0 },
      clock,
      random: this.#random,
      network: peers.transport,
      fatal: rethrow,
      configurationChanged: (now) => peers.configurationChanged(now),
      warn: () => {},
    });
    const { configurations } = run.replica;
    peers.joined({ ...own, clusterId: formed.clusterId, configurations });
    run.replica.start();
  }
}
