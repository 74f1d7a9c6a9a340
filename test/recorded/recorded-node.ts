/** One node of the executable, whose keyspace `default` has the data of a transcript. */

import { Cluster, type ClusterNode, formationMs } from "../e2e/cluster.ts";
import type { HttpQuestion } from "../e2e/http.ts";
import { freePorts } from "../e2e/ports.ts";
import type { Input } from "../e2e/process.ts";
import type { Scope } from "../e2e/scope.ts";
import { until } from "../e2e/wait.ts";
import { allowedOrigin, RecordedData } from "./recorded-data.ts";

export class RecordedNode extends RecordedData {
  readonly node: ClusterNode;
  readonly httpPort: number;
  readonly #cluster: Cluster;

  private constructor(cluster: Cluster) {
    super();
    this.#cluster = cluster;
    this.node = cluster.node(1);
    this.httpPort = this.node.httpPort;
    cluster.keepConnections();
  }

  static async start(scope: Scope, input: Input = "none"): Promise<RecordedNode> {
    const flags = ["--allowed-origins", allowedOrigin];
    const recorded = new RecordedNode(await Cluster.prepare(scope, { size: 1, flags }));
    const { node } = recorded;
    node.start({ input });
    await until("the node leads", formationMs, () => node.process.stderr.includes("leader, term"));
    const [spare1, spare2] = await freePorts(2);
    const ports = { http: node.httpPort, raft: node.raftPort, spare1, spare2 };
    for (const [name, port] of Object.entries(ports)) recorded.define(name, `127.0.0.1:${port}`);
    await recorded.prepare(scope, (await node.status()).clusterId ?? "");
    return recorded;
  }

  get token(): string | null {
    return this.#cluster.token;
  }

  set token(token: string | null) {
    this.#cluster.token = token;
  }

  ask(method: string, target: string, question?: HttpQuestion) {
    return this.node.ask(method, target, question);
  }

  targetOf(target: string): string {
    return target;
  }

  protected rightsOf(rights: object): object {
    return rights;
  }

  protected async appliedIndex(): Promise<number> {
    return (await this.node.status()).appliedIndex;
  }

  /** Starts a standby of this node, and waits until it is ready. */
  async startStandby(scope: Scope): Promise<ClusterNode> {
    const flags = ["--follow", `127.0.0.1:${this.node.httpPort}`];
    const standby = (await Cluster.prepare(scope, { size: 1, flags })).node(1);
    standby.start();
    await until("the standby is ready", formationMs, () => standby.isReady());
    this.define("standby", `127.0.0.1:${standby.httpPort}`);
    this.define("standbyRaft", `127.0.0.1:${standby.raftPort}`);
    return standby;
  }
}
