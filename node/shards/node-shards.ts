/**
 * The catalog and the replicas of this process, on real files. `server/replica/shards/replicas.ts` decides which replicas
 * exist. If the files of one cannot be repaired, only that replica stops. A failing disk ends the process.
 */

import { relative } from "node:path";
import type { Metric } from "../../server/api/metrics/metrics.ts";
import { ControlCopy, type ControlCopyOptions } from "../../server/app/keyspaces/control-copy.ts";
import type { MonitoredReplica } from "../../server/domains/jobs/store/queue-monitor.ts";
import { ClusterKeyspaces } from "../../server/domains/keyspaces/cluster-keyspaces.ts";
import { nameOfShard } from "../../server/domains/keyspaces/placement/catalog-views.ts";
import type { Finding } from "../../server/domains/keyspaces/health/findings.ts";
import { FindingLog, findingLogMs } from "../../server/domains/keyspaces/health/finding-log.ts";
import {
  accessFindings,
  tokenUseIn,
} from "../../server/domains/keyspaces/health/token-findings.ts";
import { standbyFindings } from "../../server/domains/keyspaces/health/upkeep-findings.ts";
import { standbysOf } from "../../server/domains/standby/known-standbys.ts";
import type { FollowedShards } from "../../server/domains/standby/followed-shards.ts";
import type { SharedNetwork, Timer } from "../../server/ports.ts";
import { must } from "../../server/base/assert.ts";
import type { FormedReplica } from "../../server/replica/requests/status.ts";
import { CatalogAccess } from "../../server/replica/shards/catalog-access.ts";
import { cutOffMs, mayBeRemoved } from "../../server/replica/shards/last-removal.ts";
import {
  reportOfReplicas,
  type ReplicasReport,
} from "../../server/replica/shards/replica-report.ts";
import {
  Replicas,
  type ReplicaHalt,
  type ReplicaWiring,
} from "../../server/replica/shards/replicas.ts";
import type { FollowerInfo } from "../../server/store/standby.ts";
import { defaultKeyspace } from "../../server/state/catalog/catalog.ts";
import { CatalogTable } from "../../server/state/catalog/catalog-table.ts";
import { readLastEntry } from "../../storage/directory/last-entry.ts";
import { adviceForReplica, readReplica } from "../../storage/directory/replica-directories.ts";
import { LogDamaged } from "../../storage/log/damage.ts";
import { StateDamaged } from "../../storage/tables/state-damaged.ts";
import { groupIn } from "../directory/group-directory.ts";
import type { NodeDirectory } from "../directory/node-directory.ts";
import { growthWarnings } from "./idempotency-growth.ts";
import { descriptorShortage } from "../process/descriptors.ts";
import { exitCodes, StartError } from "../process/exit.ts";
import { diskErrorIn, isFull } from "../process/fatal-error.ts";
import { labelledLog } from "../process/log.ts";
import { systemRandom } from "../process/system.ts";
import { suspectOf, type ReplicaKeeper } from "../running/replica-keeper.ts";
import type { NodeContext } from "../running/node-context.ts";
import { ShardKeeper, type ShardKeeperOptions } from "./shard-keeper.ts";
import { shardMetrics } from "./shard-metrics.ts";

export interface NodeShardsOptions extends NodeContext, Pick<ShardKeeperOptions, "ofStores"> {
  readonly network: SharedNetwork;
  readonly relay: ControlCopyOptions["relay"];
  /** The replica of `default`. Null until the cluster has formed, and on a standby. */
  readonly cluster: () => FormedReplica | null;
  /** It has the replica of `default` also on a standby. */
  readonly ofDefault: ReplicaKeeper;
  /** The side of this node that is a standby. On a member, its fields are null or empty. */
  readonly following: () => {
    readonly clusterId: string | null;
    readonly shards: Pick<FollowedShards, "linkOf"> | null;
    readonly warnings: string[];
  };
  /** The warnings about methods and job handlers. */
  readonly programWarnings: () => readonly string[];
  /** The members whose versions this node rejects. */
  readonly versionWarnings: () => readonly string[];
  /** Null unless a certificate that the node needs is near its end. */
  readonly certificateWarning: () => string | null;
  /** It must not read the catalog at once. */
  readonly catalogChanged: () => void;
}

export class NodeShards {
  readonly catalog: CatalogAccess;
  readonly controlCopy: ControlCopy;
  readonly replicas: Replicas<ShardKeeper>;
  readonly keyspaces: ClusterKeyspaces;
  readonly #options: NodeShardsOptions;
  #findingTimer: Timer | null = null;

  constructor(options: NodeShardsOptions) {
    const { clock, cluster, config, failed: fatal, log, network } = options;
    this.#options = options;
    this.catalog = new CatalogAccess({
      table: new CatalogTable(() => {
        this.replicas.follow();
        this.keyspaces.selfRepair.follow();
        options.catalogChanged();
      }),
      clock,
      random: systemRandom,
      replica: () => cluster()?.replica ?? null,
    });
    const { nodeId: self, zone } = config;
    const warn = (text: string): void => log.warn(text);
    const member = { self, zone, clock, network, cluster, catalog: this.catalog, warn, fatal };
    this.controlCopy = new ControlCopy({
      ...member,
      incarnation: () => this.#directory.identity.incarnation,
      tokens: options.ofDefault.store.tokenTable,
      catalog: this.catalog.table,
      replica: () => cluster()?.replica ?? null,
      relay: options.relay,
    });
    this.replicas = new Replicas({
      ...member,
      copyAgeMs: () => this.controlCopy.ageMs,
      directories: () => this.#directory.replicas,
      followedCluster: () => options.following().clusterId,
      run: (wiring) => {
        const link = options.following().shards?.linkOf(wiring.group);
        return this.#run(link ? { ...wiring, network: link } : wiring);
      },
      readLastEntry: (group) => {
        const { place, replicas } = this.#directory;
        const found = readReplica(place.disk, replicas.pathOf(group), config.nodeId);
        const hasLog = found.kind === "found" && found.clusterId !== null;
        return hasLog ? readLastEntry(groupIn(place, found, group)) : null;
      },
      obstacle: (replicas) => {
        const members = cluster()?.replica.configuration.members.length ?? 0;
        return descriptorShortage({ replicas, members });
      },
    });
    this.keyspaces = new ClusterKeyspaces({
      tokens: options.ofDefault.store.tokenTable,
      ...member,
      whenMember: () => options.ofDefault.store.becomeNewest(),
      ownReport: () => this.report,
      upkeep: (reports) => this.#upkeepFindings(reports),
      certificateWarning: options.certificateWarning,
      ownWarnings: () => [
        ...options.following().warnings,
        ...this.#growthWarnings,
        ...options.programWarnings(),
        ...options.versionWarnings(),
      ],
      archives: () => options.ofDefault.offer.archiveLags,
    });
  }

  get report(): ReplicasReport {
    const { clock, config, ofDefault, network } = this.#options;
    const certificateWarning = this.#options.certificateWarning();
    const report = reportOfReplicas(
      this.replicas,
      ofDefault.replica,
      (id) => id === config.nodeId || network.identityOf(id) !== null,
    );
    return {
      ...report,
      ...tokenUseIn(ofDefault.store.tokenTable, clock.wallMs()),
      ...(config.isOpen && { isOpenOnPurpose: true }),
      backupRoomBytes: this.#options.shared.diskRoom.backupDataBytes,
      ...(certificateWarning !== null && { certificateWarning }),
    };
  }

  /** A node with old data reports no such findings, because it may have missed a new token or a report. */
  #upkeepFindings(reports: readonly ReplicasReport[]): Finding[] {
    const { clock, ofDefault } = this.#options;
    const cluster = this.#options.cluster();
    if (cluster === null) return [];
    const { info, leadership } = cluster.replica;
    if (info.isLeftBehind || (leadership.role !== "leader" && ofDefault.store.notReady !== null))
      return [];
    const ofTokens = accessFindings(ofDefault.store.tokenTable, reports, clock.wallMs());
    try {
      return [...ofTokens, ...standbyFindings(standbysOf(cluster))];
    } catch (error) {
      ofDefault.failed(error);
      return ofTokens;
    }
  }

  /** The disk as the replica sees it that needs most of it. */
  get disk(): { readonly isLow: boolean; readonly neededBytes: number } {
    const nodes = [...this.replicas.running.values()].map(({ replica }) => replica);
    const disks = [this.#options.ofDefault.replica, ...nodes].flatMap(
      (replica) => replica?.info.disk ?? [],
    );
    return {
      isLow: disks.some(({ room }) => room !== "ok"),
      neededBytes: Math.max(0, ...disks.map(({ neededBytes }) => neededBytes)),
    };
  }

  /**
   * The leader of group 0 shows all findings, so that each has one series. A node without a leader may itself be
   * disconnected, so it shows only why `default` does not serve. A standby shows its own findings.
   */
  async findingsForMetrics(): Promise<readonly Finding[]> {
    const { role, leaderId } = this.#options.cluster()?.replica.leadership ?? {};
    const showsAll = role === "leader" || role === undefined;
    if (!showsAll && leaderId !== null) return [];
    const { findings } = await this.keyspaces.checks.check();
    return findings.filter(({ place }) => showsAll || place?.shard?.group === 0);
  }

  get #growthWarnings(): string[] {
    const { config, ofDefault } = this.#options;
    const catalog = this.catalog.table.current;
    const ofShards = catalog.shards.map((shard) => {
      const isSharded = catalog.keyspaces.some(
        ({ id, shardDepth }) => id === shard.keyspace && shardDepth,
      );
      const name = `keyspace ${nameOfShard(catalog, shard)}${isSharded ? `, shard ${shard.number}` : ""}`;
      return { name, replica: this.replicas.running.get(shard.group)?.replica };
    });
    const all = [{ name: "keyspace default", replica: ofDefault.replica }, ...ofShards];
    return growthWarnings(
      config.nodeId,
      all.flatMap(({ name, replica }) => (replica ? [{ name, replica }] : [])),
    );
  }

  /** Whether this member must not serve keyspaces, because the cluster may have removed it without its knowledge. */
  get isCutOff(): boolean {
    const cluster = this.#options.cluster();
    return (
      cluster !== null && mayBeRemoved(cluster.replica.info) && this.controlCopy.ageMs > cutOffMs
    );
  }

  metrics(relayed: number): Metric[] {
    const role = this.#options.cluster()?.replica.leadership.role;
    if (role === undefined) return [];
    const topology = role === "leader" ? this.keyspaces.topology() : null;
    return shardMetrics({
      catalog: this.catalog.table.current,
      replicas: this.replicas,
      topology,
      relayed,
    });
  }

  /** The stores of all replicas that run, `default` included. */
  get stores(): MonitoredReplica[] {
    const { current } = this.catalog.table;
    const { ofDefault } = this.#options;
    const ofShards = current.shards.flatMap((shard) => {
      const keeper = shard.isDeleted ? undefined : this.replicas.running.get(shard.group);
      const own = current.keyspaces.find(({ id }) => id === shard.keyspace);
      if (!keeper?.replica || own === undefined) return [];
      return { keyspace: own.name, shardDepth: own.shardDepth ?? 0, store: keeper.store };
    });
    if (ofDefault.replica === null) return ofShards;
    return [{ keyspace: defaultKeyspace, store: ofDefault.store }, ...ofShards];
  }

  /** The streams of the replicas to standbys. */
  get followers(): FollowerInfo[] {
    const { current } = this.catalog.table;
    return current.shards.flatMap((shard) =>
      (this.replicas.at(shard.group)?.offer.list ?? []).map((follower) => {
        return { ...follower, keyspace: nameOfShard(current, shard), shard: shard.number };
      }),
    );
  }

  get #directory(): NodeDirectory {
    return must(this.#options.directory(), "the directory is open");
  }

  /** Call it when group 0 runs as a member of a cluster. */
  start(): void {
    this.#directory.replicas.removeUnfinished();
    this.replicas.start();
    if (this.replicas.isStopped) return;
    this.controlCopy.start();
  }

  /** Call it when the directory is open, also on a standby. */
  startFindingLog(): void {
    const { clock, log } = this.#options;
    const findingLog = new FindingLog(clock, (text) => log.warn(text));
    const logFindings = async () => findingLog.note(await this.findingsForMetrics());
    this.#findingTimer ??= clock.every(findingLogMs, () => {
      // The replica may stop, or replace its files, while the check waits for the reports.
      logFindings().catch((error: unknown) => log.debug(`no health check: ${String(error)}`));
    });
  }

  #run(wiring: ReplicaWiring): ShardKeeper | null {
    const { place, replicas, space } = this.#directory;
    const isConfined = (error: unknown): boolean => {
      const halt = haltFor(error, replicas.pathOf(wiring.group));
      if (halt !== null) wiring.halted(halt);
      return halt !== null;
    };
    const keeper = new ShardKeeper({
      ...this.#options,
      offer: this.#options.ofDefault.offer,
      wiring,
      place,
      space,
      lowDisks: () => this.keyspaces.checks.lowDisksOf(wiring.group),
      log: labelledLog(this.#options.log, wiring.label),
      failed: (error) => void (isConfined(error) || this.#options.failed(error)),
    });
    try {
      keeper.start(wiring);
      return keeper;
    } catch (error) {
      if (!isConfined(error)) throw error;
      keeper.abandon();
      return null;
    }
  }

  /** Returns true if the error says that files of a replica are damaged. That replica is repaired, if it still runs. */
  repairs(error: unknown): boolean {
    const file =
      error instanceof LogDamaged ? error.damage : error instanceof StateDamaged && error;
    if (file === false) return false;
    const name = relative(this.#directory.place.path, file.path);
    const group = Number(/^group-(\d+)/.exec(name)?.[1] ?? 0);
    this.replicas.running.get(group)?.repairs(error);
    return group > 0;
  }

  /** From now on no replica starts or is deleted. Returns those that run. */
  freeze(): ShardKeeper[] {
    this.replicas.stop();
    this.controlCopy.stop();
    this.#findingTimer?.cancel();
    this.keyspaces.selfRepair.stop();
    return [...this.replicas.running.values()];
  }

  /** Ends all replicas at once. Their files stay open. */
  halt(): void {
    for (const replica of this.freeze()) replica.halt();
  }

  /** Throws if the last flush of a replica fails. All replicas are closed then too. */
  close(): void {
    const errors: unknown[] = [];
    for (const replica of this.freeze()) {
      try {
        replica.close();
      } catch (error) {
        errors.push(error);
      }
    }
    if (errors.length > 0) throw errors[0];
  }
}

/** Null if the error concerns the whole process: a bug, or a failing disk. `path` is the directory of the replica. */
function haltFor(error: unknown, path: string): ReplicaHalt | null {
  const { message, cause } = error as Error;
  if (suspectOf(error) !== null)
    return { detail: `${message}; ${adviceForReplica(path)}`, mayPass: false };
  if (isFull(error)) return { detail: `${message}; free space on its disk`, mayPass: true };
  if (!(error instanceof StartError)) return null;
  if (/^(?:EIO|SQLITE_IOERR)/.test(diskErrorIn(cause)?.code ?? "")) return null;
  return { detail: message, mayPass: error.exitCode === exitCodes.refused };
}
