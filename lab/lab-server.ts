/** Runs the HTTP interface and the objects of the product in one simulated process. They end with the process. */

import { connect, type Client, type Fetch } from "../client/client.ts";
import type { AnyKind } from "../client/objects/kind.ts";
import { localFetch, localOrigin } from "../node/http/local-fetch.ts";
import { guardSettings } from "../node/service/guard/guard-settings.ts";
import type { GuardOptions } from "../node/service/guard/method-guard.ts";
import type { Trials } from "../node/service/guard/trials.ts";
import { BlockedNodes } from "../node/watchdog/blocked-nodes.ts";
import { runWithin } from "../node/watchdog/interruption.ts";
import { keyspaceData, localData } from "../node/service/local-data.ts";
import { objectPort } from "../node/service/object-port.ts";
import { ObjectRegistry } from "../node/service/object-registry.ts";
import {
  defaultShard,
  keyspaceShards,
  ReplicaView,
  timeOfDayOn,
  type RunnerShard,
} from "../node/service/runner/runner-shard.ts";
import { Runner } from "../node/service/runner/runner.ts";
import type { ClientPort, OperationsPort } from "../server/api/access/client-port.ts";
import { Gate } from "../server/api/access/gate.ts";
import type { HttpOptions } from "../server/api/operations/http-options.ts";
import { createApp } from "../server/app/app.ts";
import { KeyspaceRequests } from "../server/app/keyspaces/keyspace-requests.ts";
import { portsOfStore, type ReplicaStore } from "../server/app/replica-store.ts";
import type { Clock } from "../server/ports.ts";
import type { NodeId } from "../server/raft/entry.ts";
import type { Replica } from "../server/replica/loop/replica.ts";
import type { Watches } from "../server/replica/watch/watches.ts";
import { noKeyspaces } from "../server/store/keyspaces.ts";
import { noObjects, type ObjectPort } from "../server/domains/objects/store/object-port.ts";
import type { GroupProcess } from "./groups/group-process.ts";
import type { StoryWaits } from "./story-waits.ts";
import { unsimulated } from "./process/unsimulated.ts";
import type { RandomStreams } from "./world/random.ts";

/** The parts that all servers of a cluster share. */
export interface ServerSetting {
  readonly kinds: readonly AnyKind[];
  readonly random: RandomStreams;
  readonly waits: StoryWaits;
  /** Called with each error that a route throws. Default: the route only answers 500. */
  readonly onBug?: (error: unknown) => void;
  /** Makes the surroundings of the method guard for each new process. Default: `instantMethods`. */
  readonly guardOf?: ((server: LabServer, kv: Client) => LabGuard) | undefined;
}

export interface LabGuard extends Omit<GuardOptions, "kv"> {
  readonly trials?: Trials;
}

/** Simulated time stands still while a method runs, so no node is blocked. The time limit counts real time. */
export const instantMethods = ({ clock }: Pick<ServedProcess, "clock">): LabGuard => ({
  clock,
  watchdog: { method: (run, work) => runWithin(run.timeoutMs, work), ended: () => {} },
  blocked: new BlockedNodes(clock, () => {}),
  settings: guardSettings({}, { KV_METHOD_TIMEOUT: process.env["KV_METHOD_TIMEOUT"] }),
  note: () => null,
  exit: () => {},
  logError: (text) => console.warn(text),
});

/** A running process. `replica`, `watches` and `store` belong to group 0. */
export interface ServedProcess {
  readonly id: NodeId;
  readonly clusterId: string;
  readonly clock: Clock;
  readonly replica: Replica;
  readonly watches: Watches;
  readonly store: ReplicaStore;
  /** Runs an event when the process is free. */
  readonly enter: (run: () => void) => void;
  /** The replicas of the process, and the keyspace that has the objects. Null if the cluster has only `default`. */
  readonly shards: { readonly process: GroupProcess; readonly keyspace: string } | null;
}

const operations: OperationsPort = {
  metrics: unsimulated,
  backup: unsimulated,
  source: unsimulated,
  follow: unsimulated,
  followers: unsimulated,
  standby: unsimulated,
  changeStandby: unsimulated,
  promote: unsimulated,
  nodes: unsimulated,
  reportStandby: unsimulated,
  changeFollower: unsimulated,
  uploadBackup: unsimulated,
  restoreKeyspace: unsimulated,
};

export const refusedBy = (id: number): TypeError =>
  Object.assign(new TypeError(`node ${id} is down`), { code: "ECONNREFUSED" });

export class LabServer {
  readonly process: ServedProcess;
  readonly registry: ObjectRegistry;
  readonly runner: Runner;
  readonly routes: HttpOptions;
  /** Null if the cluster has only `default`. */
  readonly keyspaces: KeyspaceRequests | null;
  readonly #setting: ServerSetting;
  readonly #ask: Fetch;
  /** The client with which objects reach their own node. */
  readonly #kv: Client;
  /** Functions that reject the open requests. Null when the process has ended. */
  #open: Set<(error: Error) => void> | null = new Set();

  constructor(setting: ServerSetting, process: ServedProcess) {
    const { clock, shards, store } = process;
    this.#setting = setting;
    this.process = process;
    this.#kv = connect(localOrigin, {
      discover: false,
      fetch: this.fetch,
    });
    const timeOfDay = timeOfDayOn(store, clock);
    const stored = this.#objectHost(timeOfDay.nowMs);
    const guard = setting.guardOf?.(this, stored.kv) ?? instantMethods(process);
    const { logError, trials } = guard;
    const host = { ...stored, clock: guard.clock, randomBytes: this.#randomBytes };
    this.registry = new ObjectRegistry({ ...setting, host, guard, warn: () => {} });
    this.runner = new Runner({
      ...host,
      timeOfDay,
      kinds: setting.kinds,
      objects: this.registry.objects,
      logError,
      ...(trials && { trials }),
      shards: () => this.#runnerShards(host.kv),
    });
    const objects = objectPort(this.registry, logError, trials);
    const port: ClientPort = {
      ...portsOfStore(store),
      operations,
      objects: shards === null ? objects : noObjects,
      keyspaces: shards?.process.keyspaces ?? noKeyspaces,
    };
    const gate = new Gate({
      clock,
      isOpen: true,
      open: port,
      table: store.tokenTable,
      storeOf: () => store,
      refresh: () => store.refresh(),
    });
    const node = this.#nodeOptions(port);
    this.keyspaces = shards && keyspaceRequestsOf(shards, { gate, node, objects, port });
    this.routes = { ...node, ...(this.keyspaces && { keyspaces: this.keyspaces.port(true) }) };
    const app = createApp(this.routes);
    this.#ask = localFetch(() => app);
    // The runner starts in a later event, because the process is still starting.
    if (setting.kinds.length > 0) clock.soon(() => this.runner.start());
  }

  /** Takes URLs that begin with `localOrigin`. */
  readonly fetch: Fetch = async (url, init) => this.run(() => this.#ask(url, init), init.signal);

  /** Runs `work` as an event of the process. Rejects if the process ends first, or if `signal` aborts. */
  async run<T>(work: () => Promise<T>, signal?: AbortSignal | null): Promise<T> {
    const [open, { waits }] = [this.#open, this.#setting];
    if (open === null) throw refusedBy(this.process.id);
    const { promise, resolve, reject } = Promise.withResolvers<T>();
    open.add(reject);
    waits.requests++;
    const abort = (): void => {
      waits.hasAbandoned = true;
      reject(signal?.reason);
    };
    signal?.addEventListener("abort", abort);
    this.process.enter(() => void work().then(resolve, reject));
    return promise.finally(() => {
      open.delete(reject);
      waits.requests--;
      signal?.removeEventListener("abort", abort);
    });
  }

  /** Call when the process has ended. Rejects all open requests. */
  died(): void {
    const open = this.#open ?? [];
    this.#open = null;
    this.runner.stop();
    for (const reject of open) reject(new TypeError("the connection was closed"));
  }

  /** Call when the simulation has ended. Otherwise an open or relayed request keeps the whole cluster in memory. */
  close(): void {
    this.runner.stop();
    this.#kv[Symbol.dispose]();
    this.keyspaces?.relay.close();
  }

  readonly #randomBytes = (length: number): Uint8Array =>
    Uint8Array.from({ length }, () => this.#setting.random.stream("servers").below(256));

  #objectHost(nowMs: () => number) {
    const { replica, shards, store } = this.process;
    if (shards === null)
      return {
        kv: this.#kv,
        data: localData(this.#kv, () => this.#readerOf(replica, store)),
      };
    const { catalog, replicas } = shards.process;
    const kv = this.#kv.keyspace(shards.keyspace);
    const find = () => catalog.table.find(shards.keyspace);
    const stored = keyspaceData(kv, { find, nowMs }, (shard) => {
      const keeper = replicas.preferred(shard);
      return keeper ? this.#readerOf(keeper.replica, keeper.store) : null;
    });
    return { kv, ...stored };
  }

  #readerOf({ conditions, machine, logTime }: Replica, store: ReplicaStore | null = null) {
    return {
      store,
      lookup: (query: Parameters<typeof machine.lookup>[0]) => machine.lookup(query),
      logTimeMs: logTime.ms,
      wallMs: conditions.agreedWallMs(this.process.clock.wallMs()),
    };
  }

  #runnerShards(kv: Client): RunnerShard[] {
    const { id, shards } = this.process;
    const viewOf = (group: Pick<ServedProcess, "replica" | "watches"> | null) =>
      group && new ReplicaView(id, group, this.#readerOf(group.replica));
    if (shards === null) return [defaultShard(() => viewOf(this.process))];
    const { catalog, replicas } = shards.process;
    const find = () => catalog.table.find(shards.keyspace);
    return keyspaceShards(kv, find, (shard) => viewOf(replicas.preferred(shard)));
  }

  #nodeOptions(port: ClientPort): HttpOptions {
    const { id, clock, clusterId, store } = this.process;
    const { onBug } = this.#setting;
    return {
      gate: { admit: () => ({ ok: true, port, hasToken: true }), isOpen: true },
      nodeId: id,
      version: "",
      hosts: new Set(["localhost"]),
      origins: new Set(),
      ...(onBug && { onBug }),
      wallMs: () => clock.wallMs(),
      clusterId: () => clusterId,
      responses: store.responses,
      lead: () => store.lead,
      notReady: () => store.notReady,
      random: { bytes: this.#randomBytes },
      replica: store,
    };
  }
}

function keyspaceRequestsOf(
  { process, keyspace }: NonNullable<ServedProcess["shards"]>,
  parts: { gate: Gate; node: HttpOptions; objects: ObjectPort; port: ClientPort },
): KeyspaceRequests {
  const { id: self, catalog, clock, limits, network, random, replicas } = process;
  return new KeyspaceRequests({
    ...parts,
    self,
    catalog,
    clock,
    limits,
    network,
    random,
    replicas,
    isStandby: () => false,
    hostedIn: (name) => (name === keyspace ? { objects: parts.objects } : null),
  });
}
