/**
 * Decides with which nodes this node connects. Until the cluster has formed, these are the nodes of
 * `--cluster` (the plan). After that, they are the members in the replicated log (the roster). This file
 * also decides what a rejected connection means: wait, warn, or stop this node.
 */

import { formatAddress, parseAddress } from "../../server/socket/address.ts";
import { lackOfBaseline } from "../../server/replica/members/features.ts";
import { featuresOfRelease, hasBaseline } from "../../server/state/features/known-features.ts";
import {
  Formation,
  judgePeer,
  namesOfNodes,
  type Formed,
} from "../../server/replica/members/formation.ts";
import type { BlockNotice } from "../../server/protocol/block-notice.ts";
import type { Contacts } from "../watchdog/watchdog-thread.ts";
import type { PeerIdentity } from "../../server/protocol/peer-identity.ts";
import type { PeerMessage } from "../../server/protocol/peer-message.ts";
import type { Random, ReplicaRoute, Timer } from "../../server/ports.ts";
import type { RelayMessage } from "../../server/protocol/relay-message.ts";
import type { PeerRejection } from "../../server/replica/members/rejection-reasons.ts";
import type { Replica } from "../../server/replica/loop/replica.ts";
import type { Configurations } from "../../server/raft/configuration.ts";
import type { NodeId } from "../../server/raft/entry.ts";
import { majority } from "../../server/raft/quorum.ts";
import {
  meaningOf,
  type RejectedHandshake,
} from "../../server/replica/members/rejection-reasons.ts";
import { must } from "../../server/base/assert.ts";
import { Roster, type RosterOptions } from "../../server/replica/members/roster.ts";
import type { SocketAddress, SocketRuntime } from "../../server/socket/socket.ts";
import { formationListenMs } from "../../server/replica/members/data-holders.ts";
import { PeerTransport } from "../../server/replica/peers/transport.ts";
import { addressOf } from "../config/flag-parsers.ts";
import { isLoopback } from "../config/node-config.ts";
import { StartError } from "../process/exit.ts";
import { RepeatedWarnings } from "../../server/replica/peers/repeated-warnings.ts";
import { untilTrue } from "../running/last-requests.ts";
import { MemberMoves } from "./member-moves.ts";
import { SecretFile } from "./secret-file.ts";
import { foreignDirectory } from "../config/start-errors.ts";
import type { NodeContext } from "../running/node-context.ts";

/** With `--bootstrap`: time to find nodes that already belong to a cluster. */
const bootstrapWaitMs = 2_000;
/**
 * Time between a change of the members and the end of connections to removed members. A removed node
 * learns of the change in this time, answers its clients, and stops.
 */
const partingMs = 500;
/** Members that are reachable connect within this time after a start. */
const firstContactMs = 1_000;
/** An empty node logs advice after this time. A healthy cluster adds a wiped node sooner. */
const adviceMs = 5_000;

export interface PeersOptions extends NodeContext {
  readonly random: Random;
  /** Default: the sockets of this runtime. */
  readonly sockets?: SocketRuntime;
  /** Null until the cluster has formed. */
  readonly replica: () => Replica | null;
  /** Called when the cluster has formed with this node, or when this node has joined it. */
  readonly formed: (formed: Formed) => void;
  /** Called when the cluster has removed this node. Each member that reports it causes another call. */
  readonly retired: (detail: string) => void;
  /** Gets an exception that has closed one connection. */
  readonly onBug: (error: unknown) => void;
  /** Whether this node follows a cluster at a distance. It has no connections to other nodes then. */
  readonly isStandby: () => boolean;
  /** Called when this node accepts other shared secrets than before. */
  readonly secretsChanged: () => void;
  /** Whether this node rejects requests without a token. */
  readonly asksForTokens: () => boolean;
  /** Gets a message for a replica of a shard. */
  readonly replicaMessage?: (from: NodeId, route: ReplicaRoute, message: PeerMessage) => void;
  /** Gets the notice of a member that is blocked by its program. */
  readonly notice?: (notice: BlockNotice) => void;
  /** A peer has connected to this node. It may have restarted. */
  readonly joined?: () => void;
  /** Gets a message of the relay. */
  readonly relayMessage?: (from: NodeId, message: RelayMessage) => void;
  /** Called when the connection for this node's messages to `peer` breaks. */
  readonly disconnected?: (peer: NodeId) => void;
}

export class Peers {
  readonly transport: PeerTransport;
  /** Null without a secret. */
  readonly secrets: SecretFile | null;
  readonly #options: PeersOptions;
  #formation: Formation | null = null;
  #advice: Timer | null = null;
  /** The members in the log. Null before the cluster has formed. */
  #roster: Roster | null = null;
  /** Resolves when a member has connected for the first time, or `firstContactMs` after it was first waited for. */
  #firstContact: Promise<void> | null = null;
  /** The number of changes for which `partingMs` has not passed. */
  #partings = 0;
  /** Nodes that report that this node belongs to another cluster. */
  readonly #foreignTo = new Set<NodeId>();
  /** Why this node has last rejected the version of a member. */
  readonly #wrongVersions = new Map<NodeId, string>();
  /** Limits repeated warnings, because each attempt to connect causes one. */
  readonly #warnings: RepeatedWarnings;
  readonly #moves: MemberMoves;

  constructor(options: PeersOptions) {
    this.#options = options;
    this.#warnings = new RepeatedWarnings(options.clock, (text) => options.log.warn(text));
    this.#moves = new MemberMoves({
      ...options,
      warnings: this.#warnings,
      roster: () => this.#roster,
      reachedAt: (id) => this.transport.addressOf(id),
    });
    const { secret } = options.config;
    const changed = (): void => {
      this.transport.secretsChanged();
      options.secretsChanged();
    };
    this.secrets =
      secret === null
        ? null
        : new SecretFile({ source: secret, clock: options.clock, log: options.log, changed });
    this.transport = this.#createTransport();
  }

  /**
   * Whether a connected member rejects requests without a token. A node without data, which cannot know it otherwise, waits
   * a moment for the first connection.
   */
  async othersAskForTokens(): Promise<boolean> {
    const { config, replica } = this.#options;
    const others = [...(this.#roster?.addresses.keys() ?? [])].filter((id) => id !== config.nodeId);
    const isConnected = (): boolean => others.some((id) => this.transport.isConnected(id));
    if (others.length > 0 && replica()?.appliedIndex === 0) {
      this.#firstContact ??= untilTrue(isConnected, firstContactMs);
      await this.#firstContact;
    }
    return others.some((id) => this.transport.identityOf(id)?.asksForTokens === true);
  }

  /** For a new directory: waits for the nodes of the plan, or for a cluster that accepts this node. */
  seek(incarnation: string): void {
    const { config, log } = this.#options;
    this.#formation = new Formation({ self: config.nodeId, incarnation, plan: config.plan });
    // No member of an existing cluster can connect to a single node.
    if (config.isSingle) return this.#mayForm();
    const { missing } = this.#formation;
    const waitMs = config.bootstrap ? bootstrapWaitMs : formationListenMs;
    this.#options.clock.after(waitMs, () => this.#mayForm());
    if (missing.length > 0) log.info(`waiting for ${namesOfNodes(missing)} to form a cluster`);
    // No warnings, because a user may take a minute to start the other nodes.
    const notes = new RepeatedWarnings(this.#options.clock, (text) => log.info(text));
    this.#advice = this.#options.clock.every(adviceMs, () => {
      const { obstacle } = this;
      if (obstacle !== null) this.#warnings.warn(obstacle);
      for (const text of [this.#listening, ...this.transport.failures]) notes.warn(text);
    });
  }

  get #listening(): string {
    const { host: given, port } = this.#options.config.raftListen;
    const { host } = this.transport;
    const fact = `this node listens for other nodes on ${formatAddress({ host, port })}`;
    if (!isLoopback(host) || isLoopback(given)) return fact;
    return `${fact}, which other machines cannot reach; in /etc/hosts, give ${given} the network address of this machine`;
  }

  /** Why this node has no cluster or no leader, with the remedy. Null if it only waits for missing nodes. */
  get obstacle(): string | null {
    return this.versionWarnings[0] ?? (this.#roster ? null : (this.#formation?.obstacle ?? null));
  }

  /** Names the members whose versions this node rejects, with the remedy. */
  get versionWarnings(): string[] {
    return [...this.#wrongVersions].filter(([id]) => this.#isExpected(id)).map(([, text]) => text);
  }

  #isExpected(id: NodeId): boolean {
    return (
      this.#roster?.addresses.has(id) ?? this.#options.config.plan.some((each) => each.id === id)
    );
  }

  /** Call it when the cluster has formed. From then on, the members of the log replace the plan. */
  joined(options: Omit<RosterOptions, "address" | "given">): void {
    const { featuresOf, isPlanGiven, plan, nodeId } = this.#options.config;
    const address = must(
      plan.find(({ id }) => id === nodeId),
      "a node is in its own plan",
    );
    const features = featuresOfRelease(featuresOf);
    const roster = new Roster({ ...options, address, features, given: isPlanGiven ? plan : [] });
    this.#roster = roster;
    this.#advice?.cancel();
    if (!this.#options.config.isSingle) this.#moves.compare(options.configurations.current);
    this.#dialMembers(roster);
    this.#moves.follow();
  }

  configurationChanged(now: Configurations): void {
    const roster = this.#roster;
    if (!roster) return;
    const before = roster.addresses;
    roster.update(now);
    const after = roster.addresses;
    const isParting = [...before].some(([id, address]) => after.get(id) !== address);
    if (isParting) this.#partings++;
    this.#options.clock.after(isParting ? partingMs : 0, () => {
      if (isParting) this.#partings--;
      if (this.#partings > 0) return;
      this.transport.readmit();
      this.#dialMembers(roster);
      this.#moves.follow();
    });
  }

  /** The other members, for the notices of the watchdog. Null until the cluster has formed, and on a standby. */
  get contacts(): Contacts | null {
    if (this.#roster === null || this.#options.isStandby()) return null;
    const { nodeId: from, clusterId } = this.#roster.identity;
    const peers = [...this.#roster.addresses].flatMap(([id, listed]) => {
      const address = id === from ? null : parseAddress(this.transport.addressOf(id) ?? listed);
      return address === null ? [] : [{ ...address, id }];
    });
    return { from, clusterId: clusterId ?? "", peers, secret: this.secrets?.current[0] ?? null };
  }

  close(): void {
    this.#advice?.cancel();
    this.secrets?.stop();
    this.transport.close();
  }

  /** Called after the time in which nodes of an existing cluster would have connected. */
  #mayForm(): void {
    const { config, formed } = this.#options;
    const listened = this.#formation?.listened();
    const found = listened ?? (config.bootstrap ? this.#formation?.bootstrap() : null);
    if (found) formed(found);
  }

  #createTransport(): PeerTransport {
    const { featuresOf, nodeId, plan, raftListen, zone } = this.#options.config;
    const peers = new Map(
      plan
        .filter(({ id }) => id !== nodeId)
        .map(({ id, raft }) => [id, [addressOf(raft, "--cluster")]] as const),
    );
    return new PeerTransport({
      self: nodeId,
      listen: raftListen,
      peers,
      secrets: () => this.secrets?.current ?? [],
      clock: this.#options.clock,
      random: this.#options.random,
      sockets: this.#options.sockets,
      identity: () => {
        const access = this.#options.asksForTokens() ? ({ asksForTokens: true } as const) : {};
        return {
          ...this.#identity(),
          ...access,
          ...(zone && { zone }),
          ...(featuresOf && { featuresOf }),
        };
      },
      events: {
        admit: (peer) => {
          const rejection = this.#admit(peer);
          if (rejection?.reason !== "wrongVersion") this.#wrongVersions.delete(peer.nodeId);
          else if (this.#isExpected(peer.nodeId))
            this.#wrongVersions.set(peer.nodeId, rejection.detail);
          return rejection;
        },
        joined: (peer) => {
          this.#welcome(peer);
          this.#options.joined?.();
        },
        connected: (peer) => this.#connected(peer),
        disconnected: (peer) => this.#disconnected(peer),
        rejected: (peer, rejected, at) => this.#rejected(peer, rejected, at),
        message: (from, message, incarnation) => {
          if (message.type === "relay") this.#options.relayMessage?.(from, message);
          else this.#options.replica()?.receive(from, message, incarnation);
        },
        replicaMessage: (from, route, message) =>
          this.#options.replicaMessage?.(from, route, message),
        notice: (notice) => {
          const roster = this.#roster;
          if (roster?.identity.clusterId === notice.clusterId && roster.addresses.has(notice.from))
            this.#options.notice?.(notice);
        },
        onBug: this.#options.onBug,
        warn: (text) => this.#options.log.warn(text),
      },
    });
  }

  #identity(): PeerIdentity {
    if (this.#roster) return this.#roster.identity;
    const { featuresOf, nodeId, plan } = this.#options.config;
    const incarnation = this.#options.directory()?.identity.incarnation ?? "0".repeat(32);
    const members = plan.map((member) => ({ ...member, incarnation: null }));
    const features = featuresOfRelease(featuresOf);
    return { nodeId, incarnation, clusterId: null, members, revision: 0, features };
  }

  #admit(peer: PeerIdentity): PeerRejection | null {
    if (!this.#options.directory()) return { reason: "malformed", detail: "still starting" };
    if (this.#options.isStandby()) return { reason: "malformed", detail: "this is a standby" };
    const roster = this.#roster;
    // With the baseline in force there is no way back, and the roster has the advice.
    const isFinal = hasBaseline(roster?.configurations.current ?? null);
    const outdated = isFinal ? null : lackOfBaseline(peer, this.#options.config.nodeId);
    if (outdated) {
      if (!roster && peer.clusterId !== null) this.#metCluster(peer);
      return outdated;
    }
    if (roster) {
      const rejection = roster.judge(peer);
      if (rejection) this.#noteNewcomer(peer, rejection);
      return rejection;
    }
    const own = this.#identity();
    const formation = this.#formation;
    const nowMs = this.#options.clock.monotonicMs();
    const rejection = formation ? formation.judge(own, peer, nowMs) : judgePeer(own, peer);
    if (rejection) return rejection;
    if (!formation || peer.clusterId === null) return null;
    // The other node belongs to a cluster. Either this node missed its formation, or it has lost its data.
    const formed = formation.adopt(peer);
    if (formed) this.#options.clock.soon(() => this.#options.formed(formed));
    else this.#metCluster(peer);
    return null;
  }

  /** An empty node that stayed connected would not learn of the cluster, and could form another one with this node. */
  #metCluster(peer: PeerIdentity, rejection?: PeerRejection): void {
    if (!this.#formation?.metCluster(peer, rejection)) return;
    this.#options.clock.soon(() => this.transport.readmit());
  }

  /** A member has connected and named its addresses. */
  #welcome(peer: PeerIdentity): void {
    const roster = this.#roster;
    if (!roster?.welcome(peer)) return;
    this.#moves.heard(peer.nodeId);
    this.#options.clock.soon(() => this.#dialMembers(roster));
    this.#moves.follow();
  }

  /** Reports a new directory to the leader, which decides whether it becomes a member. */
  #noteNewcomer(peer: PeerIdentity, { reason }: PeerRejection): void {
    const own = peer.members.find(({ id }) => id === peer.nodeId);
    if (own === undefined || (reason !== "wiped" && reason !== "unknownMember")) return;
    const { nodeId: id, incarnation } = peer;
    this.#options.replica()?.joinRequested({ id, incarnation, raft: own.raft, http: own.http });
  }

  #dialMembers(roster: Roster): void {
    const peers = new Map<NodeId, readonly SocketAddress[]>();
    for (const [id, places] of roster.places) {
      const addresses = places.map(parseAddress).filter((address) => address !== null);
      if (addresses.length > 0) peers.set(id, addresses);
      else this.#warnings.warn(`node ${id} cannot be reached: ${places.join()} is not an address`);
    }
    this.transport.setPeers(peers);
  }

  #connected(peer: PeerIdentity): void {
    this.#foreignTo.delete(peer.nodeId);
    this.#options.log.debug(`connected to node ${peer.nodeId}`);
    this.#options.hooks?.call("connected", peer.nodeId);
    this.#welcome(peer);
    if (this.#options.replica()) return;
    const formed = this.#formation?.connected(peer);
    if (formed) this.#options.formed(formed);
  }

  #disconnected(peer: NodeId): void {
    this.#options.log.debug(`lost the connection to node ${peer}`);
    this.#options.hooks?.call("disconnected", peer);
    this.#formation?.disconnected(peer);
    this.#options.replica()?.unreachable(peer);
    this.#options.disconnected?.(peer);
  }

  #rejected(peer: NodeId, rejected: RejectedHandshake, at: SocketAddress): void {
    const { config, failed } = this.#options;
    const { identity, rejection } = rejected;
    const { reason, detail } = rejection;
    const replica = this.#options.replica();
    switch (meaningOf(rejected, replica !== null)) {
      case "foreign":
        // Another cluster may use an old address of a member.
        if (this.#roster?.addresses.get(peer) !== formatAddress(at)) return;
        // If one node belongs to another cluster, that node is wrong. If a majority does, this node is.
        this.#foreignTo.add(peer);
        if (this.#foreignTo.size < majority(replica?.configuration.members.length ?? 1)) return;
        failed(foreignDirectory(config, detail));
        return;
      case "retired":
        this.#options.retired(detail);
        return;
      case "waiting":
        if (identity?.clusterId === null) this.#formation?.rejectedBy(identity.nodeId);
        else if (identity) this.#metCluster(identity, rejection);
        this.#warnings.warn(
          `${config.directory} is new: node ${config.nodeId} waits until the cluster accepts it (${detail})`,
        );
        return;
      case "differentMembers":
        this.#warnings.warn(detail);
        if (!this.#formation?.disagrees(peer, this.#options.clock.monotonicMs())) return;
        failed(new StartError(`${detail}; start all nodes with the same --cluster`));
        return;
      case "warnOnly":
        this.#warnings.warn(`node ${peer}: ${detail} (${reason})`);
    }
  }
}
