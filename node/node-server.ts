/**
 * One node, from the checked configuration to its orderly end. It knows no command line, no prompt and no signals, and
 * it never ends the process: `cmd/serve/run-node.ts` adds them, and `start-node.ts` puts a node into another program.
 *
 *   1. lock the directory, open the ports     nothing is created before the ports are open
 *   2. find the other nodes                   `peers.ts` waits until a cluster has formed or is joined
 *   3. open the files and start the `Replica` damage is repaired, or the node does not start
 *   4. serve                                  HTTP, the other nodes, and the program around the node
 *   5. shut down                              transfer the leadership, finish requests, close the files
 *
 * If a running node finds damaged files, it repeats step 3 in the same process. An exception in code that serves one
 * request or connection ends only that (`request-bugs.ts`). Any other unexpected error ends the node at once, and `failed`
 * is called.
 */

import { resolve as absolute } from "node:path";
import { formatAddress } from "../server/socket/address.ts";
import { admissionLimits } from "../server/api/http/admission-limit.ts";
import type { FormedReplica } from "../server/replica/requests/status.ts";
import { clusterIdOf, type Formed } from "../server/replica/members/formation.ts";
import type { ReplicaStore } from "../server/app/replica-store.ts";
import { shownHttp1Limits, type Http1Limits } from "../server/api/http/http-limits.ts";
import { leadershipText, type RoleStatus } from "../server/replica/loop/leadership.ts";
import type { Clock, Timer } from "../server/ports.ts";
import type { NodeId } from "../server/raft/entry.ts";
import { defaultKeyspace } from "../server/state/catalog/catalog.ts";
import { noObjects } from "../server/domains/objects/store/object-port.ts";
import { httpUrlOf, isLoopback, type NodeConfig } from "./config/node-config.ts";
import { Client } from "../client/client.ts";
import { localFetch, localOrigin } from "./http/local-fetch.ts";
import { NodeBackups } from "./backup/node-backups.ts";
import { HttpService } from "./http/http-service.ts";
import { keepClosed, warnOfAccess } from "./access/closed-clusters.ts";
import { requireSafeListener } from "./access/network-listener.ts";
import { OwnerSecret } from "./access/owner-secret.ts";
import { NeededCertificates } from "./access/needed-certificates.ts";
import { clientCertificates } from "./outbound/certificates.ts";
import { connectionsWithin } from "./process/descriptors.ts";
import { DirectoryRemoved } from "./process/exit.ts";
import { createLog, type Log } from "./process/log.ts";
import { becomeCluster } from "./directory/new-cluster.ts";
import { NodeDirectory } from "./directory/node-directory.ts";
import { Hooks } from "../server/replica/trace/hooks.ts";
import { Following } from "./standby/following.ts";
import { Peers } from "./peers/peers.ts";
import { RequestBugs } from "./http/request-bugs.ts";
import { portError } from "./config/start-errors.ts";
import { finishRelayed, finishRequests, untilTrue } from "./running/last-requests.ts";
import { DefaultKeeper } from "./default-keeper.ts";
import type { CommonStoreOptions, LocalReader } from "./running/replica-keeper.ts";
import type { RunningReplica } from "./running/running-replica.ts";
import { NodeShards } from "./shards/node-shards.ts";
import type { NodeObjects, NodeServerOptions } from "./running/server-options.ts";
import { processorMs, systemClock, systemRandom } from "./process/system.ts";
import { gitCommit, version } from "./process/version.ts";
import { removedAdvice } from "../server/replica/shards/kept-advice.ts";
import { SharedResources } from "../server/replica/sharing/shared-resources.ts";
import { requireSafeDisk } from "./directory/safe-disk.ts";
import type { NodeContext } from "./running/node-context.ts";
import { requireNoNeighbor, requireOwnCluster } from "./single/sole-member.ts";
import { BlockedNodes } from "./watchdog/blocked-nodes.ts";
import type { Contacts } from "./watchdog/watchdog-thread.ts";

/** Time between two checks that the data directory still exists. */
const directoryCheckMs = 1_000;

export class NodeServer {
  readonly id: NodeId;
  readonly clock: Clock;
  readonly log: Log;
  readonly store: ReplicaStore;
  readonly http: HttpService;
  readonly shards: NodeShards;
  readonly blocked: BlockedNodes;
  readonly #options: NodeServerOptions;
  readonly #config: NodeConfig;
  readonly #context: NodeContext;
  readonly #hooks: Hooks | null;
  readonly #peers: Peers;
  readonly #bugs: RequestBugs;
  readonly #following: Following;
  /** Null if the node has a shared secret, or no HTTP port. */
  readonly #ownerSecret: OwnerSecret | null;
  #directory: NodeDirectory | null = null;
  #directoryCheck: Timer | null = null;
  #hasLoggedFirstLines = false;
  #isRemoved = false;
  readonly #removal = Promise.withResolvers<"removed">();
  /** Whether this process has known a leader. */
  #hasServed = false;
  readonly #backups: NodeBackups;
  readonly #keeper: DefaultKeeper;
  #objects: NodeObjects = { keyspace: defaultKeyspace, port: noObjects, metrics: () => [] };
  /** The shutdown has begun, or an error has ended the node. */
  #isOver = false;

  /**
   * Each part is given the parts before it. Three cycles remain, and a part reaches a later one only through a function:
   *
   * - The replica of `default` tells the other parts about members, tokens and the catalog, and they read from it.
   * - The connections deliver messages to the shards and to the relay, which send through the connections.
   * - A standby opens the replicas of shards, and they take their entries from it.
   */
  constructor(options: NodeServerOptions) {
    const { config, failed, observe, print, replace, ownClock = systemClock } = options;
    const clock = replace?.clock?.(ownClock) ?? ownClock;
    this.#options = options;
    this.#config = config;
    this.id = config.nodeId;
    this.clock = clock;
    this.log = createLog({
      level: config.logLevel,
      format: config.logFormat,
      wallMs: () => clock.wallMs(),
      write: print,
    });
    this.blocked = new BlockedNodes(clock, (text) => this.log.warn(text));
    this.#ownerSecret =
      options.hasHttp && config.secret === null
        ? new OwnerSecret(absolute(config.directory), (text) => this.log.warn(text))
        : null;
    this.#hooks = observe ? new Hooks(observe, (text) => this.log.warn(text)) : null;
    this.#context = {
      shared: new SharedResources(config.limits, clock, processorMs),
      clock,
      config,
      failed: (error) => failed(this.#causeOf(error)),
      hooks: this.#hooks,
      log: this.log,
      directory: () => this.#directory,
    };
    this.#bugs = new RequestBugs({
      log: this.log,
      repairs: (error) => this.shards.repairs(error) || this.#keeper.repairs(error),
    });
    const connectionsMax = connectionsWithin(config.httpLimits.connectionsMax);
    const httpLimits = { ...config.httpLimits, connectionsMax };
    const ofStores = this.#storeOptions(httpLimits);
    this.#keeper = this.#createKeeper(ofStores);
    this.store = this.#keeper.store;
    this.#peers = this.#createPeers();
    this.shards = this.#createShards(ofStores);
    this.#following = this.#createFollowing();
    this.#backups = this.#createBackups();
    this.http = this.#createHttp(httpLimits);
  }

  #storeOptions(httpLimits: Http1Limits): CommonStoreOptions {
    const { clock, config, shared } = this.#context;
    const { programLimits } = this.#options;
    return {
      self: config.nodeId,
      version,
      gitCommit,
      featuresOf: config.featuresOf,
      limits: config.limits,
      clock,
      random: systemRandom,
      otherLimits: { ...shownHttp1Limits(httpLimits), ...admissionLimits, ...programLimits },
      onBug: this.#bugs.report,
      responses: shared.responses,
      standbyFailure: () => this.#following.failure,
    };
  }

  #createKeeper(ofStores: CommonStoreOptions): DefaultKeeper {
    return new DefaultKeeper({
      ...this.#context,
      replace: this.#options.replace,
      store: {
        ...ofStores,
        plan: this.#config.plan,
        isSingle: this.#config.isSingle,
        formationObstacle: () => this.#peers.obstacle,
        isDiskLow: () => this.shards.disk.isLow,
        lowDisks: () => this.shards.keyspaces.checks.lowDisksOf(0),
        identityOf: (peer) => this.#peers.transport.identityOf(peer),
        keyspaces: () => this.shards.keyspaces,
        hasKeyspace: (name) => this.shards.catalog.table.find(name) !== null,
        lastFormerToken: (name) => this.shards.catalog.table.lastFormerToken(name),
      },
      offer: {
        clock: this.clock,
        clusterId: () => this.#directory?.identity.clusterId ?? null,
        origin: () => this.#following.origin,
        suspensions: () => this.#directory?.suspensions ?? null,
        ofShards: () => this.shards.followers,
        catalog: () => this.shards.catalog.table,
        directories: () => [
          this.#directory?.identity.incarnation ?? "",
          ...this.#following.through,
        ],
        asksForTokens: () => !this.http.gate.isOpen,
        usesHttps: () => this.#usesHttps,
      },
      parts: () => ({
        following: this.#following,
        http: this.http,
        peers: this.#peers,
        catalog: this.shards.catalog.table,
      }),
      opened: () => this.#logFirstLines(),
      leadershipChanged: (now) => this.#leadershipChanged(now),
      retired: (detail) => this.#retired(detail),
    });
  }

  #createPeers(): Peers {
    return new Peers({
      ...this.#context,
      random: systemRandom,
      replica: () => this.#keeper.replica,
      formed: (formed) => this.#form(formed),
      retired: (detail) => this.#retired(detail),
      onBug: this.#bugs.report,
      isStandby: () => this.#following.isActive,
      secretsChanged: () => this.http.gate.secretsChanged(),
      asksForTokens: () => !this.http.gate.isOpen,
      replicaMessage: (from, route, message) => this.shards.replicas.receive(from, route, message),
      notice: (notice) => this.blocked.receive(notice),
      joined: () => this.blocked.onJoined(),
      relayMessage: (from, message) => this.http.keyspaces.relay.receive(from, message),
      disconnected: (peer) => {
        this.shards.replicas.unreachable(peer);
        this.http.keyspaces.relay.disconnected(peer);
      },
    });
  }

  #createShards(ofStores: CommonStoreOptions): NodeShards {
    const needed = new NeededCertificates(this.#context.clock, () => ({
      server: this.http.certificates?.current,
      client: clientCertificates(),
      followsHttps: this.#following.usesHttps,
    }));
    return new NodeShards({
      ...this.#context,
      ofStores,
      network: this.#peers.transport,
      ofDefault: this.#keeper,
      cluster: () => this.#member,
      relay: () => this.http.keyspaces.relay,
      following: () => this.#following,
      versionWarnings: () => this.#peers.versionWarnings,
      programWarnings: () => [...this.blocked.warnings, ...(this.#objects.warnings?.() ?? [])],
      certificateWarning: () => this.http.certificates?.warning ?? needed.warning,
      catalogChanged: () => this.#following.shards?.follow(),
    });
  }

  #createFollowing(): Following {
    return new Following({
      ...this.#context,
      keeper: this.#keeper,
      shards: this.shards,
      formed: (formed) => this.#isOver || this.#keeper.start(formed),
      promote: (own, promotion) => {
        try {
          const clusterId = this.#keeper.promote(own, promotion);
          this.#keepClosed();
          this.#startShards();
          return clusterId;
        } catch (error) {
          // A request has asked for it, but the files of the node may be changed in part.
          this.#context.failed(error);
          throw error;
        }
      },
    });
  }

  #createBackups(): NodeBackups {
    return new NodeBackups({
      ...this.#context,
      shards: this.shards,
      ofDefault: this.#keeper.backups,
      cluster: () => this.#member,
      standbyFailure: () => this.#following.failure,
      relay: () => this.http.keyspaces.relay,
      objects: () => this.#objects,
      connect: () => {
        const fetch = localFetch(() => this.http.own.app);
        return new Client(localOrigin, { discover: false, eachNodeOnce: true, fetch });
      },
    });
  }

  #createHttp(limits: Http1Limits): HttpService {
    return new HttpService({
      ...this.#context,
      limits,
      keeper: this.#keeper,
      peers: this.#peers,
      shards: this.shards,
      objects: () => this.#objects,
      backups: this.#backups,
      following: this.#following,
      usesHttps: () => this.#usesHttps,
      bugs: this.#bugs,
      isOnNetwork: this.#isOnNetwork,
      ownerTokens: () => this.#ownerSecret?.tokens ?? [],
    });
  }

  /** Whether other machines may reach the HTTP port. */
  get #isOnNetwork(): boolean {
    return this.#options.hasHttp && !isLoopback(this.#config.httpListen.host);
  }

  /** The replica of `default`. Null until the cluster has formed, and on a standby. */
  get #member(): FormedReplica | null {
    const { running } = this.#keeper;
    if (running === null || this.#following.link !== null) return null;
    return { replica: running.replica, clusterId: running.formed.clusterId };
  }

  /** The members that a standby knows are those of its source. */
  get #usesHttps(): boolean {
    return this.#following.link === null ? this.#config.tls !== null : this.#following.usesHttps;
  }

  /** Call it after the start, if a program around the node could read its files. */
  guardLock(): void {
    this.#directory?.guardLock((text) => this.log.warn(text));
  }

  get directoryPath(): string {
    return this.#config.directory;
  }

  /** The ports are opened before the directory is created, so that a failed start leaves no files behind. */
  async start(): Promise<void> {
    if (this.#config.isSingle) requireNoNeighbor(this.#config);
    const diskWarning = requireSafeDisk(this.#config);
    const opened = await NodeDirectory.open({
      path: this.#config.directory,
      nodeId: this.#config.nodeId,
      probing: {
        nowMs: () => this.clock.monotonicMs(),
        limits: this.#config.limits,
        warn: (text) => this.log.warn(text),
      },
      beforeCreation: (place, identity) => {
        if (this.#isOnNetwork) requireSafeListener(this.#config, place, identity);
        return this.#openPorts();
      },
    });
    this.#directory = opened;
    if (this.#config.isSingle) requireOwnCluster(this.#config, opened);
    this.#ownerSecret?.renew();
    this.#directoryCheck = this.clock.every(directoryCheckMs, () => {
      const deletion = opened.deletionError();
      if (deletion) this.#options.failed(deletion);
    });
    if (diskWarning !== null) this.log.warn(diskWarning);
    const {
      formerOwner,
      members: [own],
    } = opened.identity;
    if (formerOwner !== undefined && own !== undefined) {
      opened.become((place) => becomeCluster({ ...place, own }));
      this.log.info("the interrupted promotion is completed");
    }
    this.shards.startFindingLog();
    const { identity } = opened;
    if (this.#following.isWanted(identity)) {
      this.#logFirstLines();
      void this.#following.begin(opened);
      return;
    }
    if (identity.clusterId !== null) {
      this.#keeper.start({ clusterId: identity.clusterId, members: identity.members });
      this.#startShards();
    } else {
      this.#logFirstLines();
      this.#peers.seek(identity.incarnation);
    }
    this.#peers.transport.dial();
  }

  /** If the data directory is gone, any file operation may be the first to fail, and its error would blame the disk. */
  #causeOf(error: unknown): unknown {
    return this.#directory?.deletionError() ?? error;
  }

  /** Call it when group 0 runs as a member of a cluster. */
  #startShards(): void {
    this.shards.start();
    this.#backups.start();
  }

  /** Prints the first lines of the log. If the start fails earlier, the error is the only line. */
  #logFirstLines(): void {
    if (this.#hasLoggedFirstLines) return;
    this.#hasLoggedFirstLines = true;
    const { nodeId, directory } = this.#config;
    this.log.info(`node ${nodeId} stores its data in ${absolute(directory)}`);
    for (const warning of this.#options.warnings) this.log.warn(warning);
    const ofSuspensions = this.#directory?.suspensions.warning;
    if (ofSuspensions) this.log.warn(ofSuspensions);
    if (!this.#options.hasHttp) return;
    const url = httpUrlOf(this.#config);
    this.log.info(`console: ${url}/  HTTP API: curl ${url}/v1/kv/greeting`);
  }

  /** Releases the ports and the directory after a failed start. */
  async abandon(): Promise<void> {
    this.#directoryCheck?.cancel();
    await this.http.listener?.close(0);
    this.http.stop();
    this.#peers.close();
    this.#closeFiles();
  }

  #closeFiles(): void {
    try {
      this.shards.close();
    } finally {
      this.#directory?.close();
    }
  }

  /** Reads the files of the certificate and of the shared secret again, after SIGHUP. */
  reloadFiles(): void {
    this.log.info(
      "SIGHUP: reading the certificate and the shared secret again, if they are in files",
    );
    this.http.certificates?.reload();
    this.#peers.secrets?.reload();
  }

  /** Resolves when this node learns that it was removed from the cluster. */
  get removed(): Promise<"removed"> {
    return this.#removal.promise;
  }

  /** Resolves when this node knows a leader, or when it has stopped. */
  ready(): Promise<void> {
    return untilTrue(() => this.store.notReady?.code !== "no_leader" || this.#isOver, Infinity);
  }

  /** Call it before `start`. */
  host(objects: NodeObjects): void {
    this.#objects = objects;
  }

  /** Reads the data of this node at this moment. Null if this node has no data that it can vouch for. */
  reader(): LocalReader | null {
    return this.#isOver ? null : this.#keeper.reader();
  }

  get conditions(): SharedResources["conditions"] {
    return this.#context.shared.conditions;
  }

  get contacts(): Contacts | null {
    return this.#peers.contacts;
  }

  /** Whether the shutdown has begun, or an error has ended the node. */
  get isOver(): boolean {
    return this.#isOver;
  }

  get config(): NodeConfig {
    return this.#config;
  }

  /** Group 0 on this node. Null before the cluster has formed. */
  get running(): RunningReplica | null {
    return this.#keeper.running;
  }

  /** The role of this node. `forming` before the cluster has formed. */
  get role(): RoleStatus["role"] | "forming" {
    return this.#keeper.replica?.leadership.role ?? "forming";
  }

  /** Transfers the leadership, finishes pending requests and closes the files. Takes at most three seconds, unless the disk hangs. */
  async shutDown(): Promise<void> {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#directoryCheck?.cancel();
    this.log.info("stopping");
    if (this.#context.shared.conditions.hasHungSync)
      this.log.warn(
        `the disk of ${absolute(this.directoryPath)} hangs, so the stop waits for it; SIGKILL loses no acknowledged write`,
      );
    this.http.listener?.drain();
    const { listener } = this.http;
    await Promise.all([
      ...[this.#keeper, ...this.shards.freeze()].map((each) => finishRequests(each, listener)),
      finishRelayed(this.http.keyspaces),
    ]);
    this.#keeper.halt();
    this.shards.halt();
    await this.http.listener?.close(200);
    this.http.stop();
    this.#peers.close();
    try {
      this.#keeper.finish();
      this.#following.close();
      this.#closeFiles();
    } catch (error) {
      throw this.#causeOf(error);
    }
  }

  async #openPorts(): Promise<void> {
    if (!this.#config.isSingle) {
      await this.#peers.transport.listen().catch((error: unknown) => {
        throw portError(error, formatAddress(this.#config.raftListen), "peers (--raft)");
      });
    }
    if (this.#options.hasHttp) await this.http.open();
  }

  /** A removed node that was serving ends normally. A start with the directory of a removed node is an error. */
  #retired(reason: string): void {
    const groups = this.#directory?.replicas.groups() ?? [];
    const advice = removedAdvice(this.shards.catalog.table.current, this.id, groups);
    const detail = `${reason}: ${advice}`;
    if (!this.#hasServed) {
      this.#options.failed(new DirectoryRemoved(`${this.#config.directory}: ${detail}`));
      return;
    }
    if (!this.#isRemoved) this.log.warn(`${detail}; this node stops`);
    this.#isRemoved = true;
    this.#removal.resolve("removed");
  }

  #form(formed: Formed): void {
    if (this.#keeper.replica || !this.#directory) return;
    try {
      const { incarnation } = this.#directory.identity;
      const isFounder = clusterIdOf(formed.members) === formed.clusterId;
      const isOwn = isFounder && formed.members.some((each) => each.incarnation === incarnation);
      const asks = isOwn && !isLoopback(this.#config.httpListen.host);
      this.#directory.saveFormation(formed, asks ? { asksForTokens: true } : {});
      this.log.info(`cluster ${formed.clusterId} has formed`);
      this.#keeper.start(formed);
      this.#startShards();
      // New connections carry the new identity, which tells nodes that still wait that the cluster has formed.
      this.#peers.transport.redial();
    } catch (error) {
      this.#context.failed(error);
    }
  }

  #leadershipChanged(now: RoleStatus): void {
    if (!this.#hasServed && now.leaderId !== null) void this.#startAccess();
    this.#hasServed ||= now.leaderId !== null;
    this.#hooks?.leader(now.leaderId);
    if (this.#following.link !== null) return;
    this.log.info(leadershipText(now));
    this.#options.leadershipChanged();
  }

  /** Runs once, when the node can serve. */
  async #startAccess(): Promise<void> {
    const { tokenTable } = this.store;
    await this.store.refresh();
    // The tokens of a standby arrive with its first entries.
    const hasTokens = this.#following.isActive || tokenTable.hasKnown;
    if (this.#options.hasHttp) warnOfAccess(this.#context, hasTokens);
    this.#keepClosed();
  }

  #keepClosed(): void {
    keepClosed(this.store, {
      config: this.#config,
      identity: this.#directory?.identity,
      clock: this.clock,
      isOver: () => this.#isOver,
      closed: () => {
        this.#ownerSecret?.provide();
        if (this.#isOnNetwork) this.#directory?.noteClosed();
      },
    });
  }

  /**
   * Ends everything at once after an error, in a process that continues. Pending requests fail. The files stay open
   * and the directory stays locked until the process ends.
   */
  halt(): void {
    this.#isOver = true;
    this.#directoryCheck?.cancel();
    this.#keeper.halt();
    this.shards.halt();
    this.#following.close();
    void this.http.listener?.close(0);
    this.http.stop();
    this.#peers.close();
  }
}
