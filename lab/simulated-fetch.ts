/** Requests of a story to the simulated nodes. They take their time, and fail if the node dies meanwhile. */

import { connect, type Client, type Fetch } from "../client/client.ts";
import type { AnyKind } from "../client/objects/object-run.ts";
import { localFetch, localOrigin } from "../node/local-fetch.ts";
import type { ClientPort, OperationsPort } from "../server/api/access/client-port.ts";
import { nodeId } from "../server/raft/entry.ts";
import { createApp } from "../server/app/app.ts";
import type { HttpOptions } from "../server/api/operations/http-options.ts";
import { StoreSessionLists } from "../server/features/leases/session-lists.ts";
import { DenoDatabases } from "../server/features/deno/databases.ts";
import type { Failure } from "../server/store/failure.ts";
import { noKeyspaces } from "../server/store/keyspaces.ts";
import { localData } from "../node/service/local-data.ts";
import { limitedDeadlinesOf } from "../server/state/keys/limited-deadlines.ts";
import { objectPort } from "../node/service/object-port.ts";
import { ObjectRegistry } from "../node/service/object-registry.ts";
import type { LabCluster } from "./lab-cluster.ts";
import type { Life, SimProcess } from "./process/process.ts";
import { watchingIn } from "./process/watching.ts";
import { epochMs } from "./simulated-globals.ts";
import type { SeededRandom } from "./world/random.ts";

/** Mean time of a message between a client and a node. */
const latencyMs = 0.5;

const unsimulated: Failure = {
  ok: false,
  code: "not_implemented",
  detail: "a simulated node has no metrics, no backups and no standby; use a real node",
};
const missing = async (): Promise<Failure> => unsimulated;
const operations: OperationsPort = {
  ...{ metrics: missing, backup: missing, source: missing, follow: missing, followers: missing },
  ...{ standby: missing, changeStandby: missing, promote: missing, nodes: missing },
  ...{ changeFollower: missing, uploadBackup: missing, restoreKeyspace: missing },
};

/** The host of a node in the requests of a story. */
export const originOf = (id: number): string => `http://node-${id}`;

interface Asked {
  readonly process: SimProcess;
  readonly life: Life;
  readonly signal: AbortSignal | null | undefined;
}

export class SimulatedFetch {
  readonly #cluster: LabCluster;
  readonly #random: SeededRandom;
  readonly #kinds: readonly AnyKind[];
  readonly #apps = new WeakMap<Life, Fetch>();
  /** Clients of the programs in the nodes. */
  readonly #clients: Client[] = [];
  readonly #objects = new WeakMap<Life, ObjectRegistry>();
  /** For each running process, functions that reject its open requests. */
  readonly #open = new Map<Life, Set<(error: Error) => void>>();
  /** Requests of the story, and calls in a node, without an answer. */
  #pending = 0;
  /** The story has opened a watch. Any event may bring it a change. */
  #hasWatched = false;
  /** A client has left a request. The node may still work on it after any event. */
  hasAbandoned = false;

  constructor(cluster: LabCluster, random: SeededRandom, kinds: readonly AnyKind[]) {
    this.#cluster = cluster;
    this.#random = random;
    this.#kinds = kinds;
  }

  readonly fetch: Fetch = async (url, init) => {
    const [, id = "", path = ""] = /^http:\/\/node-(\d+)(.*)$/.exec(url) ?? [];
    const process = this.#cluster.process(nodeId(Number(id)));
    this.#pending++;
    try {
      await this.#onTheWay();
      const { life } = process;
      if (!life) throw refused(process);
      const { signal } = init;
      const answer = await this.inLife({ process, life, signal }, (ask) =>
        ask(localOrigin + path, init),
      );
      await this.#onTheWay();
      this.#hasWatched ||= /^\/v1\/watch\b/.test(path);
      return answer;
    } finally {
      this.#pending--;
    }
  };

  /** Whether an answer may come. */
  get isBusy(): boolean {
    return this.#pending > 0 || this.#hasWatched;
  }

  /** The process has ended, and its connections with it. */
  died(life: Life): void {
    const open = this.#open.get(life) ?? [];
    this.#open.delete(life);
    for (const reject of open) reject(new TypeError("the connection was closed"));
  }

  #onTheWay(): Promise<void> {
    const ms = latencyMs * (0.5 + this.#random.float());
    return new Promise((resolve) => void this.#cluster.after(ms, resolve));
  }

  /** The client of a program that runs in the process of a node. It ends with the process. */
  clientIn(process: SimProcess, life: Life): Client {
    const fetch: Fetch = async (url, init) =>
      this.inLife({ process, life, signal: init.signal }, (ask) => ask(url, init));
    const client = connect(localOrigin, { discover: false, fetch });
    this.#clients.push(client);
    return client;
  }

  /** The story has ended. An open request would keep the whole cluster in memory. */
  close(): void {
    for (const client of this.#clients) client.close();
  }

  /** Runs in the process when it is free, as all its work does. Rejects if the process ends before. */
  async inLife<T>({ process, life, signal }: Asked, ask: (fetch: Fetch) => Promise<T>): Promise<T> {
    if (process.life !== life) throw refused(process);
    const open = this.#open.get(life) ?? new Set();
    this.#open.set(life, open);
    const { promise, resolve, reject } = Promise.withResolvers<T>();
    open.add(reject);
    this.#pending++;
    const abort = (): void => {
      this.hasAbandoned = true;
      reject(signal?.reason);
    };
    signal?.addEventListener("abort", abort);
    process.enter(life, () => {
      ask(this.#appOf(life, process)).then(resolve, reject);
    });
    return promise.finally(() => {
      open.delete(reject);
      this.#pending--;
      signal?.removeEventListener("abort", abort);
    });
  }

  #bytes(count: number): Uint8Array {
    return Uint8Array.from({ length: count }, () => this.#random.below(256));
  }

  /** The objects that a process serves. They end with it. */
  objectsOf(process: SimProcess, life: Life): ObjectRegistry {
    const known = this.#objects.get(life);
    if (known !== undefined) return known;
    const { time } = this.#cluster;
    const { machine } = life.node;
    const kv = this.clientIn(process, life);
    const data = localData(kv, () => ({
      lookup: (query) => machine.lookup(query),
      limitedDeadlines: () => limitedDeadlinesOf(machine),
      appliedTimeMs: machine.applied.appliedTimeMs,
      wallMs: epochMs + Math.floor(time.nowMs),
    }));
    const clock = { monotonicMs: () => time.nowMs };
    const warn = (): void => {};
    const registry = new ObjectRegistry({ kinds: this.#kinds, host: { kv, data, clock }, warn });
    this.#objects.set(life, registry);
    return registry;
  }

  #appOf(life: Life, process: SimProcess): Fetch {
    const known = this.#apps.get(life);
    if (known !== undefined) return known;
    const app = createApp(this.routesOf(process, life));
    const ask = localFetch(() => app);
    this.#apps.set(life, ask);
    return ask;
  }

  /** The parts of a process that its HTTP routes use. */
  routesOf(process: SimProcess, life: Life): HttpOptions {
    const { store, clock } = watchingIn(life);
    const lists = new StoreSessionLists(store, (lease) => life.node.machine.leaseContent(lease));
    const objects = objectPort(this.objectsOf(process, life), (text) => console.warn(text));
    const deno = new DenoDatabases(store, clock);
    const port: ClientPort = { keyspaces: noKeyspaces, store, objects, deno, operations, lists };
    return {
      gate: { admit: () => ({ ok: true, port, hasToken: true }), isOpen: true },
      ...{ nodeId: process.id, version: "", hosts: new Set(["localhost"]), origins: new Set() },
      wallMs: () => clock.wallMs(),
      clusterId: () => this.#cluster.clusterId,
      live: () => true,
      notReady: () => store.notReady,
      jobs: { time: () => store.logTime, random: { bytes: (count) => this.#bytes(count) } },
    };
  }
}

const refused = ({ id }: SimProcess): TypeError =>
  Object.assign(new TypeError(`node ${id} is down`), { code: "ECONNREFUSED" });
