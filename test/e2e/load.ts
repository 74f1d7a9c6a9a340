/**
 * Clients that write and read while nodes are killed, and remember outside of the cluster what they
 * were told. Each key has a single writer, which uses it no more once the fate of a write to it is
 * unknown; so at every moment it is known which values a read may give.
 */

import { Agent } from "node:http";
import * as assert from "uvu/assert";
import { type Cluster, type ClusterNode, kvPath } from "./cluster.ts";
import { type ReceivedAnswer, askPort, NoAnswer } from "./http.ts";
import { Pace } from "./pace.ts";
import { until, untilMoreWrites } from "./wait.ts";

interface LoadOptions {
  readonly clients?: number;
  readonly keysPerClient?: number;
  /** Whether the load is slow while the test does not wait for its progress. Default: it is always fast. */
  readonly isPaced?: boolean;
  /** Of all keys. Two loads of one cluster need different ones. */
  readonly prefix?: string;
}

interface Acknowledged {
  readonly value: string;
  readonly revision: number;
}

/** What is known of one key. `unknown`: the value of a last write that may or may not have happened. */
interface Register {
  readonly key: string;
  acknowledged: Acknowledged | null;
  unknown: string | null;
}

/** Violations that are kept; one is enough to fail. */
const violationsMax = 20;

export class CheckedLoad {
  acknowledged = 0;
  notApplied = 0;
  unknown = 0;
  /** Reads that gave a value, or rightly none. */
  read = 0;
  readonly #violations: string[] = [];
  readonly #cluster: Cluster;
  readonly #prefix: string;
  readonly #pace: Pace;
  readonly #registers: Register[] = [];
  readonly #clients: Promise<void>[];
  #stopped = false;

  private constructor(cluster: Cluster, options: LoadOptions) {
    const { clients = 4, keysPerClient = 16, isPaced = false } = options;
    this.#pace = new Pace({ fastMs: 10, slowMs: isPaced ? 150 : 0 });
    this.#cluster = cluster;
    this.#prefix = options.prefix ?? "load";
    this.#clients = Array.from({ length: clients }, (_, client) =>
      this.#run(client, keysPerClient),
    );
  }

  static start(cluster: Cluster, options: LoadOptions = {}): CheckedLoad {
    return new CheckedLoad(cluster, options);
  }

  /** Waits until so many more writes are acknowledged: the cluster serves. */
  async progresses(writes: number, within: number): Promise<void> {
    await untilMoreWrites(writes, within, () => {
      this.#pace.hurry();
      return this.acknowledged;
    });
    this.assertClean();
  }

  /** Waits for the answers that are still out. */
  async stop(): Promise<void> {
    this.#stopped = true;
    await Promise.all(this.#clients);
  }

  /** No read and no answer so far contradicted what was known. */
  assertClean(): void {
    assert.equal(this.#violations, []);
  }

  /** After `stop`: every node gives for every key what its acknowledged writes allow. */
  async verify(): Promise<void> {
    for (const node of this.#cluster.running) {
      const agent = new Agent({ keepAlive: true, maxSockets: 1 });
      for (const register of this.#registers) {
        await until(`a read of ${register.key} on node ${node.id}`, 10_000, async () => {
          const answer = await askPort(node.httpPort, "GET", kvPath(register.key), { agent });
          return this.#judge(register, answer, node);
        });
      }
      agent.destroy();
    }
    this.assertClean();
    assert.ok(this.acknowledged > 0, "the load wrote something");
  }

  summary(): string {
    const { acknowledged, notApplied, unknown, read } = this;
    return `${acknowledged} writes acknowledged, ${notApplied} refused, ${unknown} unknown, ${read} reads`;
  }

  async #run(client: number, keys: number): Promise<void> {
    const agent = new Agent({ keepAlive: true, maxSockets: 1 });
    const current: Register[] = [];
    for (let nth = 0; !this.#stopped; nth++) {
      let register = current[nth % keys];
      if (register === undefined || register.unknown !== null) {
        register = { key: `${this.#prefix}/${client}/${nth}`, acknowledged: null, unknown: null };
        current[nth % keys] = register;
        this.#registers.push(register);
      }
      await this.#read(register, this.#pick(client + nth), agent);
      await this.#write(register, `${client}.${nth}`, this.#pick(client + nth + 1), agent);
      await this.#pace.pause();
    }
    agent.destroy();
  }

  /** Any node, also one that does not run: its clients notice for themselves. */
  #pick(nth: number): ClusterNode {
    const { nodes } = this.#cluster;
    const node = nodes[nth % nodes.length];
    assert.ok(node, "a cluster has nodes");
    return node;
  }

  async #read(register: Register, node: ClusterNode, agent: Agent): Promise<void> {
    try {
      const answer = await askPort(node.httpPort, "GET", kvPath(register.key), { agent });
      this.#judge(register, answer, node);
    } catch (error) {
      if (!(error instanceof NoAnswer)) throw error;
    }
  }

  /** Whether the answer told what the key holds. */
  #judge(register: Register, answer: ReceivedAnswer, node: ClusterNode): boolean {
    const { key, acknowledged, unknown } = register;
    const told = `node ${node.id} answered GET ${key} with ${answer.status} ${answer.text}`;
    const known = `acknowledged: ${JSON.stringify(acknowledged)}, unknown: ${unknown}`;
    if (answer.status === 404) {
      if (acknowledged !== null) this.#violation(`${told}; ${known}`);
    } else if (answer.status === 200) {
      const isAcknowledged = answer.text === acknowledged?.value;
      const revision = Number(answer.headers["x-kv-revision"]);
      if (!isAcknowledged && answer.text !== unknown) this.#violation(`${told}; ${known}`);
      if (isAcknowledged && revision !== acknowledged.revision) {
        this.#violation(`${told} at revision ${revision}; ${known}`);
      }
    } else {
      if (![429, 503, 504].includes(answer.status)) this.#violation(told);
      return false;
    }
    this.read++;
    return true;
  }

  async #write(register: Register, value: string, node: ClusterNode, agent: Agent): Promise<void> {
    let answer: ReceivedAnswer;
    try {
      answer = await askPort(node.httpPort, "PUT", kvPath(register.key), { agent, body: value });
    } catch (error) {
      if (!(error instanceof NoAnswer)) throw error;
      if (error.neverSent) this.notApplied++;
      else this.#doubt(register, value);
      return;
    }
    if (answer.status === 200 || answer.status === 201) {
      this.#acknowledge(register, value, answer);
      return;
    }
    const { outcome } = answer.json();
    if (answer.status === 504 && outcome === "unknown") this.#doubt(register, value);
    else if ([429, 503].includes(answer.status) && outcome === "not_applied") this.notApplied++;
    else {
      this.#violation(`node ${node.id} answered a PUT with ${answer.status} ${answer.text}`);
      this.#doubt(register, value);
    }
  }

  #acknowledge(register: Register, value: string, answer: ReceivedAnswer): void {
    const revision = Number(answer.json()["revision"]);
    const before = register.acknowledged;
    const told = `PUT ${register.key} was answered with ${answer.status}, revision ${revision}`;
    if (answer.status !== (before === null ? 201 : 200)) {
      this.#violation(`${told}; before: ${JSON.stringify(before)}`);
    }
    if (!(revision > (before?.revision ?? 0))) {
      this.#violation(`${told}; before: ${JSON.stringify(before)}`);
    }
    register.acknowledged = { value, revision };
    this.acknowledged++;
  }

  #doubt(register: Register, value: string): void {
    register.unknown = value;
    this.unknown++;
  }

  #violation(text: string): void {
    if (this.#violations.length < violationsMax) this.#violations.push(text);
  }
}
