/** The addresses of the nodes, and the cluster that has them at the moment. Each node runs the real HTTP server. */

import type { AnyKind } from "../../../client/objects/kind.ts";
import type { SimProcess } from "../../../lab/process/process.ts";
import type { LabServer } from "../../../lab/lab-server.ts";
import { PlainCluster } from "../../../lab/plain-cluster.ts";
import type { CommittedChanges } from "../../../lab/state/changes.ts";
import { listen } from "../../../server/api/http/server.ts";
import { must } from "../../../server/base/assert.ts";
import { bodyBytesMax, createApp, createDirect } from "../../../server/app/app.ts";
import { sockets } from "../../../server/socket/runtime.ts";
import type { SimConnections } from "./connections.ts";

/** The address that `memberNamed` gives a node has this host. */
export const hostOf = (id: number): string => `http-${id}`;

/** Opens the HTTP port of a simulated node. */
export async function listenOn(connections: SimConnections, server: LabServer): Promise<void> {
  const { routes, process } = server;
  const app = createApp(routes);
  sockets.listen = async ({ host, port }, accept) => {
    connections.ports.set(host, { accept, enter: process.enter });
    return { port, close() {} };
  };
  await listen({
    ...{ hostname: hostOf(process.id), port: 1, clock: process.clock, bodyBytesMax },
    direct: createDirect(routes),
    fetch: (request, env) => app.fetch(request, env),
  });
}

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
  #current: PlainCluster;

  constructor(options: SiteOptions) {
    this.#options = options;
    this.#current = this.#newCluster();
  }

  get cluster(): PlainCluster {
    return this.#current;
  }

  get endpoints(): string[] {
    return this.cluster.machines.map(({ id }) => `${hostOf(id)}:1`);
  }

  start(): void {
    this.cluster.start();
    for (const process of this.cluster.machines) this.#serve(process);
  }

  /** Ends all nodes, and starts an empty cluster at their addresses. */
  replace(): void {
    for (const process of this.cluster.machines) if (process.life) this.kill(process);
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
    this.#current.close();
  }

  #newCluster(): PlainCluster {
    const { connections, nodeCount, kinds, onBug } = this.#options;
    const { time, random } = connections;
    const made = new PlainCluster({
      ...{ nodeCount, time, kinds, random, onBug },
      clusterId: String(this.histories.length + 1)
        .repeat(32)
        .slice(0, 32),
    });
    this.histories.push(made.changes);
    return made;
  }

  #serve(process: SimProcess): void {
    const { connections, onBug } = this.#options;
    listenOn(connections, must(this.#current.serverOf(process.id), "the node runs")).catch(onBug);
  }
}
