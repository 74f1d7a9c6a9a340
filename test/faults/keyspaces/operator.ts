/**
 * An operator that keeps replicas moving: it drains nodes, takes that back, rebalances, and changes numbers of replicas. It asks
 * any node, whatever faults there are, and often gives the next order before the moves of the last one have ended.
 */

import * as assert from "uvu/assert";
import type { KeyspaceInfo } from "../../../server/store/keyspaces.ts";
import type { Cluster } from "../../e2e/cluster.ts";
import { NoAnswer } from "../../e2e/http.ts";
import { glanceMs, keyspacesAt, movesEnded, nodesInMove } from "../../e2e/keyspaces.ts";
import { pauseFor } from "../../e2e/wait.ts";
import type { Random } from "../../raft/random.ts";

const lookEveryMs = 100;
/** The next order comes when all moves have ended, or after a random time up to this one. */
const patienceMsMax = 5_000;
/** An order may be impossible, or meet a fault. */
const expectedStatuses = [200, 409, 429, 503, 504];

export class BusyOperator {
  /** Orders that were answered with 200. */
  orders = 0;
  /** How often a keyspace was seen to be ready on other nodes than before. */
  endedMoves = 0;
  readonly #cluster: Cluster;
  readonly #random: Random;
  readonly #drained = new Set<number>();
  /** The nodes of each keyspace when it was last seen to be ready. */
  readonly #places = new Map<string, string>();
  readonly #unexpected: string[] = [];
  #keyspaces: readonly KeyspaceInfo[];
  #counts: readonly number[] = [];
  #running: Promise<void> | null = null;
  #isPaused = true;

  constructor(cluster: Cluster, keyspaces: readonly KeyspaceInfo[], random: Random) {
    this.#cluster = cluster;
    this.#keyspaces = keyspaces;
    this.#random = random;
  }

  /** The keyspaces whose directories are not where the last known plan wants them. It needs no node that runs. */
  get moving(): KeyspaceInfo[] {
    return this.#keyspaces.filter((each) => nodesInMove(this.#cluster, each).length > 0);
  }

  /** `counts`: the numbers of replicas that it chooses from. */
  resume(counts = [1, 3, 3, 5]): void {
    this.#counts = counts;
    this.#isPaused = false;
    this.#running ??= this.#run().catch(
      (error: unknown) => void this.#unexpected.push(String(error)),
    );
  }

  async pause(): Promise<void> {
    this.#isPaused = true;
    await this.#running;
    this.#running = null;
  }

  /** Pauses, and waits until all moves have ended. All nodes must run. */
  async settle(): Promise<void> {
    await this.pause();
    assert.equal(this.#unexpected, []);
    this.#note(await movesEnded(this.#cluster));
  }

  /** From its return until the next `resume`, every shard has at least three voters. The moves continue. */
  async keepThreeCopies(): Promise<void> {
    for (;;) {
      await this.settle();
      const single = this.#keyspaces.find(({ replicas }) => replicas === 1);
      if (single === undefined) break;
      await this.#undrain();
      await this.#order("PATCH", `/v1/keyspaces/${single.name}`, { replicas: 3 });
    }
    this.resume([3, 5]);
  }

  async #run(): Promise<void> {
    while (!this.#isPaused) {
      await this.#giveOrder();
      const endMs = performance.now() + this.#random.below(patienceMsMax);
      do await this.#look();
      while (
        !this.#isPaused &&
        performance.now() < endMs &&
        this.#keyspaces.some(({ state }) => state !== "ready")
      );
    }
  }

  async #giveOrder(): Promise<void> {
    const random = this.#random;
    const choice = random.float();
    if (choice < 0.4) {
      const { name } = random.pick(this.#keyspaces);
      await this.#order("PATCH", `/v1/keyspaces/${name}`, { replicas: random.pick(this.#counts) });
    } else if (choice < 0.7) {
      const { id } = random.pick(this.#cluster.nodes);
      // A keyspace on all nodes would prevent it.
      for (const { name, nodes } of this.#keyspaces) {
        if (nodes.length === this.#cluster.nodes.length)
          await this.#order("PATCH", `/v1/keyspaces/${name}`, { replicas: 3 });
      }
      this.#drained.add(id);
      await this.#order("PUT", `/v1/members/${id}/drain`);
    } else {
      await this.#undrain();
      await this.#order("POST", "/v1/rebalance");
    }
  }

  async #undrain(): Promise<void> {
    for (const id of this.#drained) {
      if (await this.#order("DELETE", `/v1/members/${id}/drain`)) this.#drained.delete(id);
    }
  }

  /** Whether it was certainly executed. It waits for the node's answer, so that no order takes effect much later. */
  async #order(method: string, path: string, fields?: object): Promise<boolean> {
    const node = this.#random.pick(this.#cluster.nodes);
    const question = fields && {
      headers: { "Content-Type": "application/json" },
      body: JSON.stringify(fields),
    };
    try {
      const { status, text } = await node.ask(method, path, { ...question, timeoutMs: 30_000 });
      if (!expectedStatuses.includes(status))
        this.#unexpected.push(`${method} ${path}: ${status} ${text}`);
      if (status === 200) this.orders++;
      return status === 200;
    } catch (error) {
      if (error instanceof NoAnswer) return false;
      throw error;
    }
  }

  async #look(): Promise<void> {
    const seen = await keyspacesAt(this.#random.pick(this.#cluster.nodes), glanceMs).catch(
      () => null,
    );
    if (seen !== null) this.#note(seen);
    await pauseFor(lookEveryMs);
  }

  #note(keyspaces: readonly KeyspaceInfo[]): void {
    this.#keyspaces = keyspaces;
    for (const { name, nodes } of keyspaces.filter(({ state }) => state === "ready")) {
      const place = nodes.toSorted((a, b) => a - b).join();
      if (place !== (this.#places.get(name) ?? place)) this.endedMoves++;
      this.#places.set(name, place);
    }
  }
}
