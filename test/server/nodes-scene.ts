/**
 * A cluster of real replicas for scripted tests. Time, network, disks, state machines and the rules for connections are
 * those of `lab`. Unlike a `SimCluster`, the scene checks nothing by itself. So a test may forge messages, damage
 * files, choose the features of each node, and examine the error that has ended a node.
 */

import { memberNamed } from "../../lab/process/directories.ts";
import { Meetings, type MeetingNode } from "../../lab/process/meetings.ts";
import { SimNetwork } from "../../lab/world/network.ts";
import { SeededRandom } from "../../lab/world/random.ts";
import { Coverage } from "../../lab/world/trace.ts";
import { must } from "../../server/base/assert.ts";
import { defaultLimits, type Limits } from "../../server/limits.ts";
import type { Network } from "../../server/ports.ts";
import type { PeerIdentity } from "../../server/protocol/peer-identity.ts";
import type { PeerMessage } from "../../server/protocol/peer-message.ts";
import { nodeId, type Index, type NodeId } from "../../server/raft/entry.ts";
import type { WriteAnswer } from "../../server/replica/loop/pending-writes.ts";
import type { Replica } from "../../server/replica/loop/replica.ts";
import { Formation } from "../../server/replica/members/formation.ts";
import { Roster } from "../../server/replica/members/roster.ts";
import type { SharedResources } from "../../server/replica/sharing/shared-resources.ts";
import { encodeCommand } from "../../server/state/commands/command-codec.ts";
import type { HistoryStore } from "../../server/state/history/port.ts";
import type { StateMachine } from "../../server/state/port/port.ts";
import { TestTime } from "../test-time.ts";
import { SceneHost, type HostOptions } from "./scene-host.ts";

/** `Meetings` tells pairs of nodes apart up to this id. */
const idMax = 15;

/** With these numbers, each message takes exactly the latency of the network. */
class NoJitter extends SeededRandom {
  override float(): number {
    return 0.5;
  }
}

/** A host as the other nodes see it. */
class MemberHost extends SceneHost {
  roster: Roster | null = null;
  /** The nodes that an empty directory was started with. */
  plan: readonly NodeId[] = [];

  get identity(): PeerIdentity {
    if (this.roster) return this.roster.identity;
    const { id, incarnation, knownFeatures: features } = this;
    const members = this.plan.map((each) => ({ ...memberNamed(each, ""), incarnation: null }));
    return { nodeId: id, incarnation, clusterId: null, members, revision: 0, features };
  }
}

interface SceneOptions extends Pick<HostOptions, "logSizes" | "onOpened"> {
  readonly count: number;
  readonly seed?: number;
  readonly limits?: Partial<Limits>;
  /** Makes the `database` of each host. Default: the hosts have simulated state machines. */
  readonly database?: () => StateMachine;
  /** The features that all founders know at first, beside the baseline. */
  readonly features?: readonly string[];
  /** The time of another group on the same machines. */
  readonly time?: TestTime;
  /** The resources that a node shares with the replicas of other groups. */
  readonly sharedBy?: (id: NodeId) => SharedResources;
}

export class SimulatedNodes {
  readonly time: TestTime;
  /** The ids of all machines, members or not. */
  readonly ids: NodeId[];
  /**
   * A test may reject a message, let it pass, deliver it twice, or lose it on
   * its way, so that the sender does not know.
   */
  onMessage: (from: NodeId, to: NodeId, message: PeerMessage) => 0 | 1 | 2 | "lost" = () => 1;
  /** The last entry that the standbys of a node have. */
  followedIndex: (id: NodeId) => Index | null = () => null;
  /** When the oldest call of an object on a node began. */
  oldestCallMs: (id: NodeId) => number | null = () => null;
  /** Whether a node syncs its log in the background. `inBackground` of its disk decides when. */
  syncsInBackground: (id: NodeId) => boolean = () => false;
  /** Whether a client watches a node. */
  isWatched: (id: NodeId) => boolean = () => false;
  /** The history that a node gets at its next start. */
  readonly histories = new Map<NodeId, HistoryStore>();
  quotaBytes: number | null = null;
  readonly notices: string[] = [];
  readonly warnings: string[] = [];
  readonly random: SeededRandom;
  readonly #options: SceneOptions;
  readonly #hosts = new Map<NodeId, MemberHost>();
  /** In the order of `ids`. */
  readonly #meeting: MeetingNode[] = [];
  readonly #meetings: Meetings;
  readonly #network: SimNetwork;

  constructor(options: SceneOptions) {
    const { count, seed = 1, features = [], time = new TestTime() } = options;
    this.#options = options;
    this.time = time;
    this.random = new SeededRandom(seed);
    const network = new SimNetwork({
      ...{ time, random: new NoJitter(0), nodeCount: idMax, latencyMs: 1 },
      incarnationOf: (id) => this.#hosts.get(id)?.incarnation ?? "",
      deliver: ({ from, to, message, incarnation }) =>
        this.#hosts.get(to)?.replica?.receive(from, message, incarnation),
    });
    this.#network = network;
    const [processes, coverage] = [this.#meeting, new Coverage()];
    this.#meetings = new Meetings({ time, network, processes, coverage, everyMs: 100 });
    this.ids = Array.from({ length: count }, (_, at) => nodeId(at + 1));
    const members = this.ids.map((id) => memberNamed(id, String(id)));
    for (const { id, incarnation } of members) {
      const host = this.#newHost(id, incarnation);
      host.form({ clusterId: "c", members });
      host.features = features;
      this.start(id);
    }
    this.#meetings.start();
  }

  host(id: NodeId): MemberHost {
    return must(this.#hosts.get(id), "there is such a node");
  }

  replica(id: NodeId): Replica {
    return must(this.host(id).replica, `node ${id} runs`);
  }

  start(id: NodeId): void {
    const host = this.host(id);
    const shared = this.#options.sharedBy?.(id);
    const history = this.histories.get(id);
    const replica = host.open({
      ...(history && { history }),
      ...(shared && { shared }),
      limits: { ...defaultLimits, diskReserveBytes: 0, ...this.#options.limits },
      clock: this.time.clock(),
      network: this.#networkOf(id),
      syncsInBackground: () => this.syncsInBackground(id),
      isWatched: () => this.isWatched(id),
      quotaBytes: () => this.quotaBytes,
      followedIndex: () => this.followedIndex(id),
      oldestCallMs: () => this.oldestCallMs(id),
      fatal: (error) => {
        host.died = error;
        this.crash(id);
      },
      configurationChanged: (now) => {
        host.roster?.update(now);
        this.#meetings.changed();
      },
      inform: (text) => this.notices.push(text),
      warn: (text) => this.warnings.push(text),
    });
    const { incarnation, knownFeatures: features } = host;
    host.roster = new Roster({
      ...{ self: id, incarnation, features, address: memberNamed(id, "") },
      clusterId: must(host.formed, "the node is a member").clusterId,
      configurations: replica.configurations,
    });
    this.#meetings.changed();
    replica.start();
  }

  /** A machine nobody knows yet. */
  add(id: NodeId): void {
    this.ids.push(id);
    this.#newHost(id, `${id}`);
  }

  /** The directory is deleted, and the process starts again with an empty one. */
  wipe(id: NodeId): void {
    const { incarnation } = this.host(id);
    this.crash(id);
    this.#newHost(id, `${incarnation}'`);
  }

  #newHost(id: NodeId, incarnation: string): MemberHost {
    const database = this.#options.database?.();
    const host = new MemberHost({
      ...this.#options,
      id,
      incarnation,
      random: this.random,
      database,
    });
    host.plan = [...this.ids];
    const formation = new Formation({ self: id, incarnation, plan: host.identity.members });
    this.#hosts.set(id, host);
    this.#meeting[this.ids.indexOf(id)] = {
      id,
      get life() {
        const { replica, roster } = host;
        return replica && roster && { replica, roster };
      },
      get newcomer() {
        return host.formed ? null : { identity: host.identity, formation };
      },
      enter: (_life, run) => run(),
      form: (formed) => {
        host.form(formed);
        this.start(id);
      },
      // A removed node keeps running, so that tests can check that it does no harm.
      leave: () => {},
    };
    return host;
  }

  #isConnected(from: NodeId, to: NodeId): boolean {
    const [a, b] = [from, to].map((id) => this.#meeting[this.ids.indexOf(id)]);
    return a !== undefined && b !== undefined && this.#meetings.areConnected(a, b);
  }

  /** As if `from` had sent it. */
  deliver(to: NodeId, from: NodeId, message: PeerMessage): void {
    this.host(to).replica?.receive(from, message, this.host(from).incarnation);
  }

  /** Power loss. */
  crash(id: NodeId): void {
    this.host(id).crash();
  }

  get running(): NodeId[] {
    return this.ids.filter((id) => this.host(id).replica !== null);
  }

  get leader(): NodeId | null {
    return this.running.find((id) => this.replica(id).leadership.role === "leader") ?? null;
  }

  /** Runs until one node leads and all running ones follow it. */
  awaitLeader(limitMs = 10_000): NodeId {
    this.time.until(() => {
      const { leader } = this;
      return (
        leader !== null &&
        this.running.every((id) => this.replica(id).leadership.leaderId === leader)
      );
    }, limitMs);
    return must(this.leader, "there is a leader now");
  }

  put(id: NodeId, key: string, value: string): { answer: WriteAnswer | null } {
    const call: { answer: WriteAnswer | null } = { answer: null };
    const bytes = new TextEncoder().encode(value);
    const command = encodeCommand({ op: "put", key, value: bytes, contentType: null });
    this.replica(id).write(command, (answer) => {
      call.answer = answer;
    });
    return call;
  }

  /** The value a linearizable read finds: undefined without one, "error: …" where it is refused. */
  get(id: NodeId, key: string): { answer: string | undefined | null } {
    const call: { answer: string | undefined | null } = { answer: null };
    const replica = this.replica(id);
    replica.read((answer) => {
      if (!answer.ok) {
        call.answer = `error: ${answer.error}`;
        return;
      }
      const found = replica.machine.lookup({ type: "get", key });
      const value = found.type === "get" ? found.row?.value : undefined;
      call.answer = value && new TextDecoder().decode(value);
    });
    return call;
  }

  #networkOf(from: NodeId): Network {
    return {
      send: (to, message) => {
        if (this.#hosts.get(to)?.replica && !this.#isConnected(from, to)) return false;
        const fate = this.onMessage(from, to, message);
        const copies = fate === "lost" ? 0 : fate;
        for (let copy = 0; copy < copies; copy++)
          this.#network.send(from, to, { message, sentAtMs: this.time.nowMs });
        return fate !== 0;
      },
      flush: () => {},
      isConnected: (peer) => this.#isConnected(from, peer),
      identityOf: (peer) => (this.#isConnected(from, peer) ? this.host(peer).identity : null),
    };
  }
}
