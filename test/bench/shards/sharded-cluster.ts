/** A cluster of real nodes with one shard for each node, the loads on it, and their cost. */

import { execFileSync } from "node:child_process";
import * as assert from "uvu/assert";
import { connect, type Client } from "../../../client/client.ts";
import { shardDepthDefault, shardOfKey } from "../../../client/wire/shard-key.ts";
import { must } from "../../../server/base/assert.ts";
import { nodeOrigins } from "../../e2e/client-scene.ts";
import { Cluster, type ClusterNode } from "../../e2e/cluster.ts";
import { createKeyspaceAt, shardsAt } from "../../e2e/keyspaces.ts";
import type { Scope } from "../../e2e/scope.ts";
import { until } from "../../e2e/wait.ts";
import { AwaitedConnection } from "../http-connection.ts";
import { cpuUs } from "../processor-time.ts";

const keyspace = "bench";
const replicas = 3;
const callersOfNode = 64;

/** The cost of some puts. */
export interface PutCost {
  readonly perSecond: number;
  /** Processor time for a put. */
  readonly busiestUs: number;
  readonly allUs: number;
  /** The puts that share a sync of one replica's log. */
  readonly putsInSync: number;
  /** The requests that a node has relayed. */
  readonly relayed: number;
}

const sumOf = (values: readonly number[]): number => values.reduce((a, b) => a + b, 0);

export class ShardedCluster {
  /** All requests of the client library for the keyspace, also those before it has the map. */
  readonly library = { requests: 0, relayed: 0 };
  readonly #nodes: readonly ClusterNode[];
  /** It is given one address. */
  readonly #kv: Client;

  private constructor(scope: Scope, nodes: readonly ClusterNode[]) {
    this.#nodes = nodes;
    this.#kv = connect(nodeOrigins(nodes.slice(0, 1)), {
      keyspace,
      timeout: "60s",
      onRequest: ({ route }) => void (route.startsWith("/keyspaces/") && this.library.requests++),
    });
    scope.onEnd(() => this.#kv.close());
  }

  static async start(scope: Scope, size: number): Promise<ShardedCluster> {
    const cluster = await Cluster.prepare(scope, { size, founders: 3 });
    cluster.startAll();
    for (const node of cluster.nodes.slice(3)) await cluster.join(node);
    await cluster.whole();
    await createKeyspaceAt(cluster.node(1), { name: keyspace, shards: size, replicas });
    return new ShardedCluster(scope, cluster.nodes);
  }

  get size(): number {
    return this.#nodes.length;
  }

  get processIds(): number[] {
    return this.#nodes.map(({ process }) => process.pid);
  }

  /** The space that the largest data directory takes. */
  get diskBytes(): number {
    const sizes = execFileSync("du", ["-sk", ...this.#nodes.map(({ directory }) => directory)]);
    return 1024 * Math.max(...sizes.toString().trim().split("\n").map(parseFloat));
  }

  /** Puts each key over HTTP at the leader of its shard. */
  async putAtLeaders(keys: readonly string[], value: string): Promise<PutCost> {
    const layout = { shards: this.size, depth: shardDepthDefault };
    const shares = (await this.#leaders()).map((node, shard) => ({
      node,
      keys: keys.filter((key) => shardOfKey(key, layout) === shard),
    }));
    return this.#putShares(shares, value);
  }

  /** Gives each node an equal share of the keys, as a load balancer does. */
  async putAtAnyNode(keys: readonly string[], value: string): Promise<PutCost> {
    await this.#leaders();
    const shares = this.#nodes.map((node, place) => ({
      node,
      keys: keys.filter((_, at) => at % this.size === place),
    }));
    return this.#putShares(shares, value);
  }

  /** The calls share requests. */
  async putByLibrary(keys: readonly string[], value: string): Promise<PutCost> {
    const left = [...keys];
    const caller = async (): Promise<void> => {
      for (let key = left.pop(); key !== undefined; key = left.pop())
        await this.#kv.put(key, value);
    };
    const callers = Array.from({ length: callersOfNode * this.size }, () => caller);
    const cost = await this.#costOf(keys.length, callers);
    this.library.relayed += cost.relayed;
    return cost;
  }

  /** By shard. Waits until each node leads one shard, because an overloaded machine may cause elections. */
  #leaders(): Promise<ClusterNode[]> {
    return until("each node leads one shard", 30_000, async () => {
      const shards = await shardsAt(must(this.#nodes[0], "there are nodes"), keyspace);
      const leaders = shards.flatMap(({ leader }) => this.#nodes.filter(({ id }) => id === leader));
      return new Set(leaders).size === this.size && leaders;
    });
  }

  async #putShares(
    shares: readonly { readonly node: ClusterNode; readonly keys: string[] }[],
    value: string,
  ): Promise<PutCost> {
    const connections: AwaitedConnection[] = [];
    const callers: (() => Promise<void>)[] = [];
    for (const { node, keys } of shares) {
      for (let count = 0; count < callersOfNode; count++) {
        const connection = await AwaitedConnection.open(node.httpPort);
        connections.push(connection);
        callers.push(async () => {
          for (let key = keys.pop(); key !== undefined; key = keys.pop()) {
            const status = await connection.put(key, value, `/keyspaces/${keyspace}`);
            assert.ok(status <= 201, `a put was answered with ${status}`);
          }
        });
      }
    }
    const cost = await this.#costOf(sumOf(shares.map(({ keys }) => keys.length)), callers);
    for (const connection of connections) connection.close();
    return cost;
  }

  async #costOf(puts: number, callers: readonly (() => Promise<void>)[]): Promise<PutCost> {
    const spentUs = (): number[] => this.#nodes.map(({ process }) => cpuUs([process.pid]));
    const before = await this.#counts();
    const beforeUs = spentUs();
    const startMs = performance.now();
    await Promise.all(callers.map((caller) => caller()));
    const perSecond = (1_000 * puts) / (performance.now() - startMs);
    const ofPutUs = spentUs().map((us, at) => (us - (beforeUs[at] ?? NaN)) / puts);
    const after = await this.#counts();
    return {
      perSecond,
      busiestUs: Math.max(...ofPutUs),
      allUs: sumOf(ofPutUs),
      putsInSync: (replicas * puts) / (after.syncs - before.syncs),
      relayed: after.relayed - before.relayed,
    };
  }

  /** The sum over all nodes since their start. */
  async #counts(): Promise<{ readonly syncs: number; readonly relayed: number }> {
    const answers = await Promise.all(this.#nodes.map((node) => node.ask("GET", "/metrics")));
    const lines = answers.flatMap(({ text }) => text.split("\n"));
    const total = (metric: string): number => {
      const samples = lines.filter((line) => line.startsWith(metric));
      assert.ok(samples.length > 0, `the nodes have the metric ${metric}`);
      return sumOf(samples.map((line) => Number(line.split(" ").at(-1))));
    };
    return {
      syncs: total("kv_shard_log_syncs_total"),
      relayed: total("kv_shard_relayed_requests_total"),
    };
  }
}
