/** One run of a node with group 0 and its replicas. All but the ports and the databases is the code of the product. */

import type { ServedReplica } from "../../server/app/keyspaces/replica-api.ts";
import { ShardStore } from "../../server/app/keyspaces/shard-store.ts";
import type { ReplicaStoreOptions } from "../../server/app/replica-store.ts";
import { ClusterKeyspaces } from "../../server/features/keyspaces/cluster-keyspaces.ts";
import type { OfferedReplica } from "../../server/features/standby/offer.ts";
import type { Limits } from "../../server/limits.ts";
import { encodeJson } from "../../server/protocol/peer-json.ts";
import type { PeerMessage } from "../../server/protocol/peer-message.ts";
import type { Clock, Random, ReplicaRoute, SharedNetwork } from "../../server/ports.ts";
import { must } from "../../server/base/assert.ts";
import {
  configuration,
  hasOtherVoter,
  type Configuration,
  type Member,
} from "../../server/raft/configuration.ts";
import type { NodeId } from "../../server/raft/entry.ts";
import type { Replica } from "../../server/replica/loop/replica.ts";
import { watchesOf } from "../../server/replica/requests/watching.ts";
import { CatalogAccess } from "../../server/replica/shards/catalog-access.ts";
import { reportOfReplicas } from "../../server/replica/shards/replica-report.ts";
import { Replicas, type ReplicaWiring } from "../../server/replica/shards/replicas.ts";
import { SharedResources } from "../../server/replica/sharing/shared-resources.ts";
import type { Watches } from "../../server/replica/watch/watches.ts";
import { CatalogTable } from "../../server/state/catalog/catalog-table.ts";
import { knownFeatures } from "../../server/state/keys/known-features.ts";
import { createGroup, type GroupFiles } from "../../storage/directory/group-files.ts";
import { beginLogAfter, foundingEntry } from "../../storage/directory/group-making.ts";
import { groupDirectory, ReplicaFiles } from "../../storage/directory/replica-directories.ts";
import { DiskError } from "../../storage/disk/disk.ts";
import { ownerOf } from "../../storage/disk/owner.ts";
import { HistoryFiles } from "../../storage/history/history-files.ts";
import { SnapshotFiles } from "../../storage/snapshots/snapshot-files.ts";
import { CheckedReplica, openFiles } from "../process/checked-replica.ts";
import { incarnationOf, nodePath } from "../process/directories.ts";
import { formatGroup } from "../process/formatting.ts";
import { MachineFile, type AppliedPoint, type SimMachine } from "../state/machine.ts";
import { unsimulated } from "../process/unsimulated.ts";
import type { SimClock } from "../world/clock.ts";
import type { SimDisk } from "../world/disk.ts";
import type { Delivery } from "../world/network.ts";
import { claim } from "../world/trace.ts";
import { inGroup, namingGroup } from "./group-checks.ts";
import type { GroupWorld } from "./group-world.ts";

/** What outlasts a process. */
interface Hardware {
  readonly id: NodeId;
  readonly disk: SimDisk;
  readonly clock: SimClock;
  readonly files: Map<number, MachineFile>;
  /** The replicas of the running process, by group. */
  readonly checked: Map<number, CheckedReplica>;
  readonly work: { entries: number; messages: number };
  drawIncarnation(): string;
  spend(ms: number): number;
}

interface ProcessLife {
  /** Runs an event, unless the process has ended. */
  readonly enter: (run: () => void) => void;
  readonly isAlive: () => boolean;
  readonly fatal: (error: unknown) => void;
}

interface GroupPlace {
  readonly group: number;
  readonly incarnation: string;
  readonly members: readonly Member[];
}

export interface SimReplica extends ServedReplica {
  readonly replica: Replica;
  readonly watches: Watches;
  readonly files: Pick<GroupFiles<SimMachine>, "machine" | "log" | "note">;
  /** The node, as standbys see it. Null after `abandon`. */
  readonly offered: OfferedReplica | null;
}

export class GroupProcess {
  readonly id: NodeId;
  readonly life: ProcessLife;
  readonly clock: Clock;
  readonly catalog: CatalogAccess;
  readonly replicas: Replicas<SimReplica>;
  readonly keyspaces: ClusterKeyspaces;
  readonly limits: Limits;
  readonly network: SharedNetwork;
  readonly random: Random;
  readonly directories: ReplicaFiles;
  readonly cluster: SimReplica;
  readonly #hardware: Hardware;
  readonly #world: GroupWorld;
  readonly #relay: ReturnType<GroupWorld["serve"]>;
  readonly #shared: SharedResources;

  constructor(hardware: Hardware, world: GroupWorld, life: ProcessLife) {
    const { id, disk } = hardware;
    const { clusterId, random } = world;
    this.id = id;
    this.life = life;
    this.#hardware = hardware;
    this.#world = world;
    this.random = {
      fraction: () => random.float(),
      bytes: (count) => Uint8Array.from({ length: count }, () => random.below(256)),
    };
    const clock = hardware.clock.port(life.enter);
    const network = this.#network();
    const table = new CatalogTable(() => this.replicas.follow());
    this.#shared = new SharedResources(world.options.limits, clock);
    this.clock = clock;
    this.network = network;
    this.limits = world.options.limits;
    this.catalog = new CatalogAccess({
      table,
      clock,
      random: this.random,
      replica: () => this.cluster.replica,
    });
    this.directories = this.#directories();
    const isStandby = world.linkOf !== undefined;
    const cluster = () => (isStandby ? null : { replica: this.cluster.replica, clusterId });
    const member = { self: id, zone: null, clock, network, catalog: this.catalog, cluster };
    this.keyspaces = new ClusterKeyspaces({
      ...member,
      whenMember: async () => null,
      ownReport: () => reportOfReplicas(this.replicas, this.cluster.replica),
    });
    this.replicas = new Replicas({
      ...member,
      fatal: life.fatal,
      directories: () => this.directories,
      followedCluster: () => (isStandby ? clusterId : null),
      run: (wiring) => this.#runUnlessFull(wiring),
      warn: (text) => world.trace.note(world.time.nowMs, "warns", id, text),
    });
    const place = { group: 0, incarnation: incarnationOf(id, 1), members: world.members.members };
    if (!disk.exists(groupDirectory(nodePath))) formatGroup(this.#groupOptions(place), false);
    this.cluster = this.#run({ ...place, network });
    this.directories.removeUnfinished();
    this.replicas.start();
    this.#relay = world.serve(this);
  }

  receive({ from, message, incarnation, route }: Delivery): void {
    this.#spendOn(message);
    if (message.type !== "relay")
      this.#hardware.checked.get(route?.group ?? 0)?.contact.heard(from);
    if (route !== undefined) this.replicas.receive(from, route, message);
    else if (message.type === "relay") this.#relay.receive(from, message);
    else this.cluster.replica.receive(from, message, incarnation);
  }

  disconnected(peer: NodeId): void {
    this.cluster.replica.unreachable(peer);
    this.replicas.unreachable(peer);
    this.#relay.disconnected(peer);
  }

  /** Returns the time at which the work on the message is done. */
  #spendOn({ type }: PeerMessage): number {
    const { appendMs = 0 } = this.#world.options.costs ?? {};
    this.#hardware.work.messages++;
    return this.#hardware.spend(type === "append" ? appendMs : 0);
  }

  #network(): SharedNetwork {
    const { network, clusterId } = this.#world;
    const isConnected = (peer: NodeId): boolean =>
      this.life.isAlive() && this.#world.isUp(peer) && network.isUp(this.id, peer);
    const send = (to: NodeId, message: PeerMessage, route?: ReplicaRoute): boolean => {
      if (!isConnected(to)) return false;
      network.send(this.id, to, { message, route, sentAtMs: this.#spendOn(message) });
      return true;
    };
    const about = { clusterId, members: [], revision: 0, features: knownFeatures };
    return {
      send,
      isConnected,
      flush: () => {},
      sendToReplica: (to, route, message) => send(to, message, route),
      identityOf: (nodeId) =>
        isConnected(nodeId) ? { ...about, nodeId, incarnation: incarnationOf(nodeId, 1) } : null,
    };
  }

  #directories(): ReplicaFiles {
    const { disk, files, id: nodeId } = this.#hardware;
    const { checks, coverage } = this.#world;
    const directories = new ReplicaFiles({
      disk,
      path: nodePath,
      nodeId,
      drawIncarnation: () => this.#hardware.drawIncarnation(),
      createFiles: (group, identity, start) => {
        const place = { ...identity, group };
        const options = { ...this.#groupOptions(place), members: configuration(identity.members) };
        files.set(group, new MachineFile());
        createGroup(options);
        coverage.add(start === null ? "a replica joins" : "a replica is a founder");
        if (start !== null) beginLogAfter(this.#open(place), foundingEntry(options, start));
      },
    });
    const remove = directories.remove.bind(directories);
    directories.remove = (group) => {
      const found = directories.read(group);
      const isUnusedSeed =
        directories.provisionalGroups().includes(group) && this.catalog.table.shard(group) === null;
      if (found.kind === "found" && found.clusterId !== null && !isUnusedSeed) {
        checks.deletes(group, { ...found, catalog: this.catalog.table.current });
      }
      coverage.add("a replica is deleted");
      remove(group);
    };
    return directories;
  }

  #groupOptions({ group, incarnation }: GroupPlace) {
    const { clusterId, options, random } = this.#world;
    const { logSizes } = options;
    return {
      disk: this.#hardware.disk,
      directory: groupDirectory(nodePath, group),
      group,
      logSizes,
      owner: ownerOf(clusterId, incarnation),
      drawSalt: () => random.below(2 ** 32),
    };
  }

  #fileOf(group: number): MachineFile {
    return must(this.#hardware.files.get(group), "the group has a database");
  }

  #open(place: GroupPlace, applied?: (point: AppliedPoint) => void) {
    const { group } = place;
    const { options } = this.#world;
    const formed = configuration(place.members);
    const hasPeers = (newest: Configuration | null): boolean =>
      this.#world.linkOf !== undefined || hasOtherVoter(newest ?? formed, this.id);
    const opened = openFiles({ ...this.#groupOptions(place), hasPeers }, this.#fileOf(group), {
      formed,
      changes: this.#world.changesOf(group),
      version: "newer",
      onApplied: (point) => {
        if (options.costs !== undefined) this.#hardware.spend(options.costs.entryMs);
        this.#hardware.work.entries++;
        applied?.(point);
      },
    });
    claim(opened.ok, () => `node ${this.id} cannot open group ${group}: ${JSON.stringify(opened)}`);
    const { log: lost } = opened.files.note.current;
    claim(
      group === 0 || lost === null,
      () => `node ${this.id} finds damage without a fault: ${lost}`,
    );
    return opened.files;
  }

  /** Opens the files of a replica, and puts it under the checks of its group. */
  #openChecked(place: GroupPlace) {
    const { group, incarnation } = place;
    const { id, disk } = this.#hardware;
    const checks = this.#world.checks.of(group, configuration(place.members));
    const files = this.#open(place, (point) => checks.applied(id, point));
    const opened = this.#world.checks.opened(group, { id, incarnation, files });
    const checked = new CheckedReplica({
      id,
      checks,
      coverage: this.#world.coverage,
      limits: this.#shared.limits,
      disk,
      directory: groupDirectory(nodePath, group),
      files,
      machineFile: this.#fileOf(group),
      isAnythingDamaged: () => false,
    });
    opened.life = checked;
    this.#hardware.checked.set(group, checked);
    return { checked, files };
  }

  #runUnlessFull(wiring: ReplicaWiring): SimReplica | null {
    try {
      return this.#run(wiring);
    } catch (error) {
      if (!(error instanceof DiskError) || error.code !== "ENOSPC") throw error;
      wiring.halted({ detail: error.message, mayPass: true });
      return null;
    }
  }

  #history(group: number, machine: SimMachine): HistoryFiles | undefined {
    if (this.#world.options.hasHistory !== true) return undefined;
    return new HistoryFiles({
      disk: this.#hardware.disk,
      machine,
      limits: this.#shared.limits,
      warn: () => {},
      directory: `${groupDirectory(nodePath, group)}/history`,
      wallMs: () => this.clock.wallMs(),
    });
  }

  #run(wiring: GroupPlace & Pick<ReplicaWiring, "network"> & Partial<ReplicaWiring>): SimReplica {
    const { group, changed } = wiring;
    const { checks, clusterId, coverage, random, time, trace } = this.#world;
    const { clock, id: self, life } = this;
    const shared = this.#shared;
    const { limits } = shared;
    const sharer = { watcherCount: () => 0, historyBytes: () => 0, resize: () => {} };
    const { checked, files } = inGroup(group, () => this.#openChecked(wiring));
    const { machine, members } = files;
    const { log } = checked;
    const history = this.#history(group, machine);
    const formed = configuration(wiring.members);
    const drawId = (): number => random.below(2 ** 48);
    const ofSnapshots = { ...this.#groupOptions(wiring), clusterId, drawId, machine, log, formed };
    const replica = checked.create({
      ...wiring,
      formed,
      clock: this.#hardware.clock.port((run) => life.enter(() => inGroup(group, run))),
      fatal: (error) => life.fatal(namingGroup(group, error)),
      network: this.#world.linkOf?.(this, group) ?? wiring.network,
      random: this.random,
      ...(history && { history }),
      report: async () =>
        encodeJson({ shards: reportOfReplicas(this.replicas, this.cluster.replica) }),
      shared: group === 0 ? { writes: shared.writes } : shared,
      snapshots: new SnapshotFiles(ofSnapshots),
      syncsInBackground: () => shared.hasSeveral && !this.#world.options.costs?.blocksForSyncs,
      configurationChanged: (now) => {
        members.update(now.committed);
        checks.committed(group, now.committed);
        changed?.();
      },
      leadershipChanged: ({ role, term }) => {
        trace.note(time.nowMs, `group ${group}: ${role} in term`, self, term);
        if (role === "leader" && group > 0) coverage.add("a shard has elected");
        changed?.();
      },
    });
    const catalog = group === 0 ? this.catalog.table : undefined;
    const watches = watchesOf(replica, {
      clock,
      limits,
      catalog,
      ...(history && { stored: history }),
    });
    const ofStore: ReplicaStoreOptions = {
      self,
      version: "",
      limits,
      clock,
      plan: [],
      random: this.random,
      failed: life.fatal,
      responses: shared.responses,
      identityOf: (peer) => wiring.network.identityOf(peer),
      emptyRevision: () => wiring.emptyRevision?.() ?? 0,
    };
    const store = new ShardStore(ofStore, () => wiring.place?.() ?? null);
    shared.join(sharer);
    replica.start();
    store.formed(replica, clusterId, watches);
    let [copies, isAbandoned] = [null as SnapshotFiles | null, false];
    const abandon = (): void => {
      isAbandoned = true;
      checked.end();
      this.#hardware.checked.delete(group);
      store.endWatches();
      replica.stop();
      history?.close();
      shared.leave(sharer);
    };
    return {
      replica,
      watches,
      store,
      abandon,
      files,
      backups: { make: unsimulated },
      repairs: () => false,
      get offered() {
        if (isAbandoned) return null;
        const directory = `${ofSnapshots.directory}/standbys`;
        return {
          replica,
          watches,
          log,
          copies: (copies ??= new SnapshotFiles({ ...ofSnapshots, directory })),
        };
      },
    };
  }
}
