/** The cluster of a story, as `lab.ts` describes it. */

import { connect, type Client, type Duration } from "../client/client.ts";
import { pauseMsOf } from "../client/values/time.ts";
import { must } from "../server/raft/assert.ts";
import { copyOfArguments } from "../client/objects/argument-copy.ts";
import type { AnyKind } from "../client/objects/object-run.ts";
import type { Kind, Stub } from "../client/objects/kind.ts";
import type { LabCluster } from "./lab-cluster.ts";
import type { SimProcess } from "./process/process.ts";
import { originOf, type SimulatedFetch } from "./simulated-fetch.ts";
import type { SeededRandom } from "./world/random.ts";
import type { Lab, LabNode } from "./lab.ts";

export interface StoryLabOptions {
  readonly seed: number;
  readonly cluster: LabCluster;
  readonly fetch: SimulatedFetch;
  readonly random: SeededRandom;
  readonly kinds: readonly AnyKind[];
}

export class StoryLab implements Lab {
  readonly seed: number;
  readonly nodes: readonly StoryNode[];
  readonly kv: Client;
  readonly #options: StoryLabOptions;
  readonly #startMs: number;
  /** Calls of `sleep` that have not returned. */
  sleeping = 0;

  constructor(options: StoryLabOptions) {
    const { seed, cluster, fetch } = options;
    this.seed = seed;
    this.#options = options;
    this.#startMs = cluster.time.nowMs;
    this.nodes = cluster.processes.map((process) => new StoryNode(process, options));
    this.kv = clientOf(
      fetch,
      this.nodes.map(({ id }) => id),
    );
  }

  get now(): number {
    return this.#options.cluster.time.nowMs - this.#startMs;
  }

  get leader(): StoryNode {
    return this.#nodeOf(this.#options.cluster.leader);
  }

  get<S extends object, M>(kind: Kind<S, M>, id: string): Stub<M> {
    const running = this.nodes.filter(({ isRunning }) => isRunning);
    const node = running.length === 0 ? this.leader : this.#options.random.pick(running);
    return node.get(kind, id);
  }

  random(): number {
    return this.#options.random.float();
  }

  async sleep(time: Duration): Promise<void> {
    // With no time at all, a loop that polls would never see the next event.
    const ms = Math.max(1, pauseMsOf(time, "time"));
    this.sleeping++;
    await new Promise<void>((resolve) => void this.#options.cluster.after(ms, resolve));
    this.sleeping--;
  }

  times<T>(count: number, work: (number: number) => Promise<T>): Promise<T[]> {
    return Promise.all(Array.from({ length: count }, (_, number) => work(number)));
  }

  partition(...groups: readonly (readonly number[])[]): void {
    const ids = groups.flat();
    const unknown = ids.find((id) => this.nodes[id - 1] === undefined);
    const all = `the nodes are 1 to ${this.nodes.length}`;
    if (unknown !== undefined) throw new TypeError(`there is no node ${unknown}; ${all}`);
    if (new Set(ids).size < ids.length) throw new TypeError("a node is in one group at most");
    this.#options.cluster.partition(groups);
  }

  heal(): void {
    this.#options.cluster.heal();
  }

  close(): void {
    this.kv.close();
    for (const node of this.nodes) node.kv.close();
  }

  #nodeOf({ id }: SimProcess): StoryNode {
    return must(this.nodes[id - 1], "ids count from 1");
  }
}

class StoryNode implements LabNode {
  readonly id: number;
  readonly kv: Client;
  readonly #process: SimProcess;
  readonly #options: StoryLabOptions;

  constructor(process: SimProcess, options: StoryLabOptions) {
    this.id = process.id;
    this.#process = process;
    this.#options = options;
    this.kv = clientOf(options.fetch, [process.id]);
  }

  get isRunning(): boolean {
    return this.#process.life !== null;
  }

  get<S extends object, M>(kind: Kind<S, M>, id: string): Stub<M> {
    const { fetch, kinds } = this.#options;
    if (!kinds.includes(kind as unknown as AnyKind)) {
      throw new TypeError(`add ${kind.name} to \`objects\` in the options of \`simulate\``);
    }
    const { life } = this.#process;
    const call = async (method: string, given: readonly unknown[]): Promise<unknown> => {
      // A paused or busy node runs the call later.
      const args = copyOfArguments(given);
      if (!life) throw new Error(`node ${this.id} is down`);
      const asked = { process: this.#process, life, signal: undefined };
      return fetch.inLife(asked, async () => {
        const stub = fetch
          .objectsOf(this.#process, life)
          .objects.stub(kind as unknown as AnyKind, id);
        return must(stub[method], "the kind has this method")(...args);
      });
    };
    const methods = Object.keys(kind.methods as object).map((method) => {
      return [method, (...args: readonly unknown[]) => call(method, args)] as const;
    });
    return Object.fromEntries(methods) as Stub<M>;
  }

  kill(): void {
    if (this.isRunning) this.#process.kill(true);
  }

  start(): void {
    if (!this.isRunning) this.#process.start();
  }

  pause(time: Duration): void {
    this.#process.pause(pauseMsOf(time, "time"));
  }

  slowDisk(sync: Duration): void {
    this.#options.cluster.slowDisk(this.#process, pauseMsOf(sync, "sync"));
  }

  fullDisk(): void {
    this.#options.cluster.fullDisk(this.#process);
  }
}

function clientOf({ fetch }: SimulatedFetch, ids: readonly number[]): Client {
  return connect(ids.map(originOf), { discover: false, fetch, warn: () => {} });
}
