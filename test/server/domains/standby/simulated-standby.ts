/** A standby of simulated nodes: its machine, its process, and the checks that hold all the time. */

import * as assert from "uvu/assert";
import { defaultLimits, type Limits } from "../../../../server/limits.ts";
import { must } from "../../../../server/base/assert.ts";
import { nodeId } from "../../../../server/raft/entry.ts";
import type { SendRate } from "../../../../server/domains/standby/send-rate.ts";
import { Standby } from "../../../../server/domains/standby/standby.ts";
import { SceneHost } from "../../scene-host.ts";
import type { SimulatedNodes } from "../../nodes-scene.ts";
import { SimulatedSource } from "./simulated-source.ts";

const id = nodeId(9);

export const asError = (error: unknown): Error =>
  error instanceof Error ? error : new Error("the node has ended", { cause: error });

export class SimulatedStandby {
  readonly source: SimulatedSource;
  readonly host: SceneHost;
  /** What the standby has told its operator. */
  readonly told: string[] = [];
  /** The limit that the standby shares with others. */
  pace: SendRate | null = null;
  readonly #nodes: SimulatedNodes;
  readonly #limits: Limits;
  /** The hash of the state after each entry, as the first machine had it. */
  readonly #hashes = new Map<number, string>();
  #standby: Standby | null = null;

  constructor(nodes: SimulatedNodes, limits: Partial<Limits> = {}) {
    this.#nodes = nodes;
    this.#limits = { ...defaultLimits, diskReserveBytes: 0, ...limits };
    this.source = new SimulatedSource(nodes);
    this.host = new SceneHost({ id, incarnation: "far", random: nodes.random });
    const { members } = nodes.replica(must(nodes.running[0], "a node runs")).configuration;
    this.host.form({ clusterId: "c", members });
    for (const each of nodes.ids) this.#watch(nodes.host(each));
    this.#watch(this.host);
    this.start();
  }

  get standby(): Standby {
    return must(this.#standby, "the standby runs");
  }

  get isRunning(): boolean {
    return this.host.replica !== null;
  }

  start(): void {
    const time = this.#nodes.time.clock();
    const standby = new Standby({
      clock: time,
      source: this.source,
      features: this.host.knownFeatures,
      pace: () => this.pace,
      addresses: () => this.source.addresses,
      running: () => this.host.replica && { replica: this.host.replica, log: this.host.log },
      differs: (detail) => this.#ended(new Error(detail)),
      log: { info: (text) => this.told.push(text), warn: (text) => this.told.push(text) },
    });
    this.#standby = standby;
    const replica = this.host.open({
      limits: this.#limits,
      clock: time,
      network: standby,
      fatal: (error) => this.#ended(error),
      warn: (text) => this.told.push(text),
    });
    replica.start();
    standby.start();
  }

  /** Power loss. */
  crash(): void {
    this.#standby?.close();
    this.host.crash();
  }

  /** Runs until the standby has all entries of the source. */
  awaitEqual(limitMs = 60_000): void {
    this.#nodes.time.until(() => {
      this.assertAlive();
      const { leader } = this.#nodes;
      if (leader === null) return false;
      const { lastLogIndex, commitIndex } = this.#nodes.replica(leader).info;
      return lastLogIndex === commitIndex && this.appliedIndex === lastLogIndex;
    }, limitMs);
    this.assertEqual();
  }

  get appliedIndex(): number {
    return this.host.machine.applied.appliedIndex;
  }

  /** A copy replaces the state without applying entries, so it is compared here. */
  assertEqual(): void {
    const { appliedIndex, stateHash } = this.host.machine.digest();
    const known = this.#hashes.get(appliedIndex);
    if (known !== undefined) assert.is(stateHash, known, `the state after entry ${appliedIndex}`);
  }

  assertAlive(): void {
    const { died } = this.host;
    if (died !== null) throw asError(died);
  }

  #ended(error: unknown): void {
    this.host.died = error;
  }

  /** Compares the state after each entry with that of all other machines. */
  #watch(host: SceneHost): void {
    host.onApplied = () => {
      const { appliedIndex, stateHash } = host.machine.digest();
      const known = this.#hashes.get(appliedIndex);
      if (known === undefined) this.#hashes.set(appliedIndex, stateHash);
      else assert.is(stateHash, known, `the state after entry ${appliedIndex}`);
    };
  }
}
