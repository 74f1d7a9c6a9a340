/**
 * The part of a simulated process that only a cluster with keyspaces has: the catalog, the shards and the relay. It
 * connects the code of the product with the replicas of one life of a `SimProcess`.
 */

import type { ServedReplica } from "../../server/app/keyspaces/replica-api.ts";
import { ShardStore } from "../../server/app/keyspaces/shard-store.ts";
import type { ReplicaStoreOptions } from "../../server/app/replica-store.ts";
import { ClusterKeyspaces } from "../../server/domains/keyspaces/cluster-keyspaces.ts";
import type { OfferedReplica } from "../../server/domains/standby/offer.ts";
import type { Limits } from "../../server/limits.ts";
import { encodeJson } from "../../server/protocol/peer-json.ts";
import type { Clock, Random, SharedNetwork } from "../../server/ports.ts";
import { must } from "../../server/base/assert.ts";
import { configuration } from "../../server/raft/configuration.ts";
import type { NodeId } from "../../server/raft/entry.ts";
import type { Replica } from "../../server/replica/loop/replica.ts";
import { watchesOf } from "../../server/replica/requests/watching.ts";
import { CatalogAccess } from "../../server/replica/shards/catalog-access.ts";
import {
  reportOfReplicas,
  type ReplicasReport,
} from "../../server/replica/shards/replica-report.ts";
import { Replicas, type ReplicaWiring } from "../../server/replica/shards/replicas.ts";
import { SharedResources } from "../../server/replica/sharing/shared-resources.ts";
import type { Watches } from "../../server/replica/watch/watches.ts";
import { CatalogTable } from "../../server/state/catalog/catalog-table.ts";
import type { GroupFiles } from "../../storage/directory/group-files.ts";
import { beginLogAfter, foundingEntry } from "../../storage/directory/group-making.ts";
import { ReplicaFiles } from "../../storage/directory/replica-directories.ts";
import { DiskError } from "../../storage/disk/disk.ts";
import type { SnapshotFiles } from "../../storage/snapshots/snapshot-files.ts";
import { CheckedReplica, inGroup, type Host, type Wiring } from "../process/checked-replica.ts";
import { nodePath } from "../process/directories.ts";
import type { ProcessPart } from "../process/surroundings.ts";
import { unsimulated } from "../process/unsimulated.ts";
import type { SimMachine } from "../state/machine.ts";
import { SimulatedCrash } from "../world/disk.ts";
import type { Delivery } from "../world/network.ts";
import type { GroupWorld } from "./group-world.ts";

export interface SimReplica extends ServedReplica {
  readonly replica: Replica;
  readonly watches: Watches;
  readonly files: Pick<GroupFiles<SimMachine>, "machine" | "log" | "note">;
  /** The node, as standbys see it. Null after `abandon`. */
  readonly offered: OfferedReplica | null;
}

export class GroupProcess implements ProcessPart {
  readonly id: NodeId;
  /** These functions never throw, so promises may call them. An error ends the process or fails the simulation. */
  readonly life: Pick<Host, "enter" | "isAlive" | "fatal">;
  readonly clock: Clock;
  readonly catalog: CatalogAccess;
  readonly replicas: Replicas<SimReplica>;
  readonly keyspaces: ClusterKeyspaces;
  readonly limits: Limits;
  readonly network: SharedNetwork;
  readonly random: Random;
  readonly directories: ReplicaFiles;
  readonly cluster: SimReplica;
  readonly #host: Host;
  readonly #world: GroupWorld;
  readonly shared: SharedResources;
  /** Null until `start` has ended. */
  #relay: ReturnType<GroupWorld["serve"]> | null = null;

  /** `first` and `wiring` are for the replica of group 0. */
  constructor(
    host: Host,
    world: GroupWorld,
    { first, wiring }: { first: CheckedReplica; wiring: Wiring },
  ) {
    const { isAlive, machine, network, random } = host;
    const { clusterId, options, time, trace } = host.world;
    const { id } = machine;
    const enter = (run: () => void): void =>
      this.#guarded(() => host.enter(() => this.#guarded(run)));
    const clock = machine.clock.port(enter);
    this.id = id;
    this.#host = host;
    this.#world = world;
    this.life = { enter, isAlive, fatal: (error) => this.#fatal(error) };
    this.random = {
      fraction: () => random.float(),
      bytes: (count) => Uint8Array.from({ length: count }, () => random.below(256)),
    };
    this.clock = clock;
    this.network = network;
    this.limits = options.limits;
    this.shared = new SharedResources(options.limits, clock);
    this.catalog = new CatalogAccess({
      table: new CatalogTable(() => {
        // The table may lack further rows of the entry, but each row that it has is committed.
        world.checks.applied(this.catalog.table.current);
        this.replicas.follow();
        this.keyspaces.selfRepair.follow();
      }),
      clock,
      random: this.random,
      replica: () => this.cluster.replica,
    });
    this.directories = this.#directories();
    const isStandby = world.linkOf !== undefined;
    const cluster = () => (isStandby ? null : { replica: this.cluster.replica, clusterId });
    const zone = world.zoneOf?.(id) ?? null;
    const warn = (text: string): void => trace.note(time.nowMs, "warns", id, text);
    const { fatal } = this.life;
    const member = { self: id, zone, clock, network, catalog: this.catalog, cluster, warn, fatal };
    this.keyspaces = new ClusterKeyspaces({
      ...member,
      network: {
        identityOf(peer) {
          const [identity, its] = [network.identityOf(peer), world.zoneOf?.(peer)];
          return identity && its !== undefined ? { ...identity, zone: its } : identity;
        },
      },
      whenMember: async () => null,
      ownReport: () => this.#report(),
    });
    this.replicas = new Replicas({
      ...member,
      directories: () => this.directories,
      followedCluster: () => (isStandby ? clusterId : null),
      run: (ofShard) => this.#runUnlessFull(ofShard),
    });
    this.cluster = this.#served(first, {
      ...wiring,
      leaderPlan: this.catalog.table.leaderPlanOf(0),
    });
  }

  start(): void {
    this.#guarded(() => {
      this.cluster.replica.start();
      this.#throwIfEnded();
      this.directories.removeUnfinished();
      this.replicas.start();
      this.#throwIfEnded();
      this.#relay = this.#world.serve(this);
    });
  }

  receive({ from, message, incarnation, route }: Delivery): void {
    this.#world.receiving?.(this.#host.machine, message);
    this.#guarded(() => {
      if (route !== undefined) this.replicas.receive(from, route, message);
      else if (message.type === "relay") this.#relay?.receive(from, message);
      else this.cluster.replica.receive(from, message, incarnation);
    });
  }

  unreachable(peer: NodeId): void {
    this.cluster.replica.unreachable(peer);
    this.replicas.unreachable(peer);
    this.#relay?.disconnected(peer);
  }

  #report(): ReplicasReport {
    const reaches = (id: NodeId): boolean => id === this.id || this.network.isConnected(id);
    return reportOfReplicas(this.replicas, this.cluster.replica, reaches);
  }

  /** The code of keyspaces uses the disk outside the loops of the replicas, so a fault may interrupt it anywhere. */
  #guarded(run: () => void): void {
    try {
      run();
    } catch (error) {
      this.#fatal(error);
    }
  }

  #fatal(error: unknown): void {
    try {
      if (this.#host.isAlive()) this.#host.fatal(error);
    } catch (bug) {
      this.#world.fail(bug);
    }
  }

  /** If a fault ends the process within a replica, the caller of that replica continues. It must open no files. */
  #throwIfEnded(): void {
    if (!this.#host.isAlive()) throw new SimulatedCrash("the process is gone");
  }

  #directories(): ReplicaFiles {
    const { machine, world } = this.#host;
    const { coverage } = world;
    const { checks } = this.#world;
    const directories = new ReplicaFiles({
      disk: machine.disk,
      path: nodePath,
      nodeId: machine.id,
      drawIncarnation: () => machine.nextIncarnation(),
      createFiles: (group, identity, start) => {
        const place = { ...identity, group };
        const members = configuration(identity.members);
        machine.createFiles(place);
        coverage.add(start === null ? "a replica joins" : "a replica is a founder");
        if (start === null) return;
        const entry = foundingEntry({ ...machine.groupOptions(place), members }, start);
        beginLogAfter(must(machine.openFiles(place), "new files have no damage"), entry);
      },
    });
    const remove = directories.remove.bind(directories);
    directories.remove = (group) => {
      const found = directories.read(group);
      const isUnusedSeed =
        directories.provisionalGroups().includes(group) && this.catalog.table.shard(group) === null;
      if (found.kind === "found" && found.clusterId !== null && !isUnusedSeed) {
        checks.deletes(group, found.incarnation);
      }
      coverage.add("a replica is deleted");
      remove(group);
    };
    return directories;
  }

  #runUnlessFull(wiring: ReplicaWiring): SimReplica | null {
    try {
      return inGroup(wiring.group, () => this.#runShard(wiring));
    } catch (error) {
      if (!(error instanceof DiskError) || error.code !== "ENOSPC") throw error;
      wiring.halted({ detail: error.message, mayPass: true });
      return null;
    }
  }

  /** Opens the files of a shard, and starts its replica under the checks of its group. */
  #runShard(wiring: ReplicaWiring): SimReplica {
    const { group, incarnation, members, changed } = wiring;
    const { machine, world } = this.#host;
    const all = this.#world.checks;
    this.#throwIfEnded();
    const place = { group, incarnation, members };
    const checks = all.of(group, configuration(members));
    const changes = this.#world.changesOf(group);
    const files = must(machine.openFiles(place, { checks, changes }), "shards have no damage");
    const directory = all.opened(group, { id: this.id, incarnation, files });
    const checked = new CheckedReplica(this.#host, { place, files, checks });
    directory.life = checked;
    const served = this.#served(checked, {
      ...wiring,
      fatal: this.life.fatal,
      syncsInBackground: (lastSyncMs) => world.backgroundSyncs?.isUsed(lastSyncMs) ?? false,
      leadershipChanged: changed,
      configurationChanged: (now) => {
        files.members.update(now.committed);
        all.committed(group, now.committed);
        changed();
      },
    });
    served.replica.start();
    return served;
  }

  /** Creates a replica that shares the resources of the process, with its watches and its store. */
  #served(checked: CheckedReplica, wiring: Wiring & Partial<ReplicaWiring>): SimReplica {
    const { files, log } = checked;
    const { group } = checked.place;
    const { clock, life, shared } = this;
    const { limits } = shared;
    const history = checked.openHistory(limits);
    const replica = checked.create({
      ...wiring,
      limits,
      fatal: life.fatal,
      network: this.#world.linkOf?.(this, group) ?? wiring.network,
      report: async () => encodeJson({ shards: this.#report() }),
      shared: group === 0 ? shared.ofFirstGroup : shared,
      isWatched: (): boolean => watches.isAwaited,
      syncsInBackground: (...recent) =>
        shared.hasSeveral && wiring.syncsInBackground?.(...recent) === true,
    });
    const catalog = group === 0 ? this.catalog.table : undefined;
    const watches = watchesOf(replica, {
      clock,
      limits,
      catalog,
      ...(history && { stored: history }),
    });
    const ofStore: ReplicaStoreOptions = {
      self: this.id,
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
    const sharer = {
      watcherCount: () => 0,
      historyBytes: () => 0,
      resize: () => {},
      disk: replica.info.diskShare,
    };
    shared.join(sharer);
    store.formed(replica, this.#host.world.clusterId, watches);
    let copies: SnapshotFiles | null = null;
    let isAbandoned = false;
    const abandon = (): void => {
      isAbandoned = true;
      checked.end();
      store.endWatches();
      replica.stop();
      history?.close();
      files.log.close();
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
        return { replica, watches, log, copies: (copies ??= checked.openSnapshots("standbys")) };
      },
    };
  }
}
