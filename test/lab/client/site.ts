/** The addresses of the nodes, and the cluster that has them at the moment. Each node runs the real HTTP server. */

import type { AnyKind } from "../../../client/objects/object-run.ts";
import { LabCluster } from "../../../lab/lab-cluster.ts";
import type { SimProcess } from "../../../lab/process/process.ts";
import { watchingIn } from "../../../lab/process/watching.ts";
import { SimulatedFetch } from "../../../lab/simulated-fetch.ts";
import type { CommittedChanges } from "../../../lab/state/changes.ts";
import { listen } from "../../../server/api/http/server.ts";
import { must } from "../../../server/raft/assert.ts";
import { bodyBytesMax, createApp, createDirect } from "../../../server/app/app.ts";
import { sockets } from "../../../server/socket/runtime.ts";
import type { SimConnections } from "./connections.ts";

/** The address that `memberNamed` gives a node has this host. */
const hostOf = (id: number): string => `http-${id}`;

export interface SiteOptions {
  readonly connections: SimConnections;
  readonly nodeCount: number;
  readonly kinds: readonly AnyKind[];
  /** Called with each error that a route throws. */
  readonly onBug: (error: unknown) => void;
}

export class Site {
  /** The committed changes of each cluster, oldest cluster first. */
  readonly histories: CommittedChanges[] = [];
  readonly #options: SiteOptions;
  #current: { readonly cluster: LabCluster; readonly programs: SimulatedFetch };

  constructor(options: SiteOptions) {
    this.#options = options;
    this.#current = this.#newCluster();
  }

  get cluster(): LabCluster {
    return this.#current.cluster;
  }

  get endpoints(): string[] {
    return this.cluster.processes.map(({ id }) => `${hostOf(id)}:1`);
  }

  start(): void {
    this.cluster.start();
    for (const process of this.cluster.processes) this.#serve(process);
  }

  /** Ends all nodes, and starts an empty cluster at their addresses. */
  replace(): void {
    for (const process of this.cluster.processes) if (process.life) this.kill(process);
    this.close();
    this.#current = this.#newCluster();
    this.start();
  }

  kill(process: SimProcess): void {
    process.kill(true);
    this.#options.connections.closePort(hostOf(process.id));
  }

  restart(process: SimProcess): void {
    process.start();
    this.#serve(process);
  }

  close(): void {
    this.#current.programs.close();
  }

  #newCluster(): { readonly cluster: LabCluster; readonly programs: SimulatedFetch } {
    const { connections, nodeCount: count, kinds } = this.#options;
    const { time, random } = connections;
    const cluster = new LabCluster({
      ...{ seed: random.below(2 ** 32), count, time },
      clusterId: String(this.histories.length + 1)
        .repeat(32)
        .slice(0, 32),
      died: (life) => programs.died(life),
    });
    const programs: SimulatedFetch = new SimulatedFetch(cluster, random, kinds);
    this.histories.push(cluster.changes);
    return { cluster, programs };
  }

  #serve(process: SimProcess): void {
    const { connections, onBug } = this.#options;
    const life = must(process.life ?? undefined, "the node runs");
    const routes = { ...this.#current.programs.routesOf(process, life), onBug };
    const app = createApp(routes);
    sockets.listen = async ({ host, port }, accept) => {
      connections.ports.set(host, { accept, enter: (run) => process.enter(life, run) });
      return { port, close() {} };
    };
    listen({
      ...{ hostname: hostOf(process.id), port: 1, clock: watchingIn(life).clock, bodyBytesMax },
      direct: createDirect(routes),
      fetch: (request, env) => app.fetch(request, env),
    }).catch(onBug);
  }
}
