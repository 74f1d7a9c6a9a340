/** A cluster of real nodes over simulated time, network and storage, for tests of the loop. */

import { SeededRandom } from "../../lab/world/random.ts";
import { defaultLimits, type Limits } from "../../server/limits.ts";
import { Replica } from "../../server/replica/loop/replica.ts";
import type { WriteAnswer } from "../../server/replica/loop/pending-writes.ts";
import type { SharedResources } from "../../server/replica/sharing/shared-resources.ts";
import type { Clock, Network, Random, Timer } from "../../server/ports.ts";
import type { PeerMessage } from "../../server/protocol/peer-message.ts";
import { must } from "../../server/base/assert.ts";
import { configuration, type Member } from "../../server/raft/configuration.ts";
import { nodeId, type Index, type NodeId } from "../../server/raft/entry.ts";
import { encodeCommand } from "../../server/state/commands/command-codec.ts";
import type { HistoryStore } from "../../server/state/history/port.ts";
import { MemoryMachine } from "./memory-machine.ts";
import { SimulatedHost, type HostLogSizes } from "./simulated-host.ts";

interface Task {
  readonly atMs: number;
  readonly number: number;
  readonly run: () => void;
}

/** Time that moves only when somebody runs it. */
export class VirtualTime {
  nowMs = 0;
  /** The system's clock is ahead of the monotonic one by this. */
  wallOffsetMs = 0;
  #lastNumber = 0;
  #due: Task[] = [];

  at(atMs: number, run: () => void): Timer {
    this.#lastNumber++;
    const task = { atMs, number: this.#lastNumber, run };
    this.#due.push(task);
    return {
      cancel: () => {
        this.#due = this.#due.filter((other) => other !== task);
      },
    };
  }

  clock(): Clock {
    return {
      monotonicMs: () => this.nowMs,
      wallMs: () => this.nowMs + this.wallOffsetMs,
      after: (ms, run) => this.at(this.nowMs + ms, run),
      every: (ms, run) => this.#every(ms, run),
      soon: (run) => void this.at(this.nowMs, run),
    };
  }

  /** Runs what is due until `done` holds; throws after `limitMs` of simulated time. */
  until(done: () => boolean, limitMs: number): void {
    const endMs = this.nowMs + limitMs;
    while (!done()) {
      const next = this.#due.reduce<Task | null>(
        (best, task) =>
          best === null ||
          task.atMs < best.atMs ||
          (task.atMs === best.atMs && task.number < best.number)
            ? task
            : best,
        null,
      );
      if (!next || next.atMs > endMs)
        throw new Error(`not within ${limitMs} ms: ${done.toString()}`);
      this.#due.splice(this.#due.indexOf(next), 1);
      this.nowMs = Math.max(this.nowMs, next.atMs);
      next.run();
    }
  }

  run(ms: number): void {
    let over = false;
    this.at(this.nowMs + ms, () => {
      over = true;
    });
    this.until(() => over, ms);
  }

  #every(ms: number, run: () => void): Timer {
    let timer: Timer | null = null;
    const schedule = (): void => {
      timer = this.at(this.nowMs + ms, () => {
        schedule();
        run();
      });
    };
    schedule();
    return { cancel: () => timer?.cancel() };
  }
}

/** How often an empty directory asks to be let in. */
const knockEveryMs = 100;

const memberNamed = (id: NodeId, incarnation: string): Member => ({
  id,
  role: "voter",
  raft: `raft-${id}:1`,
  http: `http-${id}:1`,
  incarnation,
});

export class SimulatedNodes {
  readonly time: VirtualTime;
  /** Of all machines, members or not. */
  readonly ids: NodeId[];
  /**
   * What a test may do to a message: refuse to send it, let it pass, deliver it twice, or lose it on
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
  readonly #hosts = new Map<NodeId, SimulatedHost>();
  readonly #members: readonly Member[];
  readonly #limits: Limits;
  readonly #logSizes: HostLogSizes | undefined;
  readonly #machine: () => MemoryMachine;
  /** What a node shares with the replicas of other groups. */
  readonly #sharedBy: ((id: NodeId) => SharedResources) | undefined;
  readonly #streams: SeededRandom;

  /** `logSizes`: small ones where nothing else is given, so that segments come and go. */
  constructor(options: {
    count: number;
    seed?: number;
    limits?: Partial<Limits>;
    logSizes?: HostLogSizes;
    /** Makes the state machine of each machine. */
    machine?: () => MemoryMachine;
    /** Features that the version on every machine knows at first. */
    features?: readonly string[];
    /** The time of another group on the same machines. */
    time?: VirtualTime;
    sharedBy?: (id: NodeId) => SharedResources;
  }) {
    this.time = options.time ?? new VirtualTime();
    this.#sharedBy = options.sharedBy;
    this.#streams = new SeededRandom(options.seed ?? 1);
    this.#limits = { ...defaultLimits, diskReserveBytes: 0, ...options.limits };
    this.#logSizes = options.logSizes;
    this.#machine = options.machine ?? (() => new MemoryMachine());
    this.ids = Array.from({ length: options.count }, (_, i) => nodeId(i + 1));
    this.#members = this.ids.map((id) => memberNamed(id, String(id)));
    for (const { id, incarnation } of this.#members) {
      const host = this.#newHost(id, incarnation);
      host.form({ clusterId: "c", members: this.#members });
      host.features = options.features ?? [];
      this.start(id);
    }
    this.time.clock().every(knockEveryMs, () => this.#knockAll());
  }

  host(id: NodeId): SimulatedHost {
    return must(this.#hosts.get(id), "there is such a node");
  }

  replica(id: NodeId): Replica {
    return must(this.host(id).replica, `node ${id} runs`);
  }

  start(id: NodeId): void {
    const host = this.host(id);
    const { files, snapshots, formed } = host.open();
    const shared = this.#sharedBy?.(id);
    const history = this.histories.get(id);
    host.replica = new Replica({
      ...(history && { history }),
      ...(shared && { shared }),
      self: id,
      incarnation: host.incarnation,
      features: host.features,
      formed: configuration(formed.members),
      limits: this.#limits,
      clock: this.time.clock(),
      random: this.#random(id),
      network: this.#network(id),
      log: files.log,
      syncsInBackground: () => this.syncsInBackground(id),
      isWatched: () => this.isWatched(id),
      quotaBytes: () => this.quotaBytes,
      hardState: files.hardState,
      machine: files.machine,
      repairs: files.note,
      snapshots,
      space: host.space,
      followedIndex: () => this.followedIndex(id),
      oldestCallMs: () => this.oldestCallMs(id),
      fatal: (error) => {
        host.died = error;
        this.crash(id);
      },
      leadershipChanged: () => {},
      configurationChanged: (now) => {
        files.members.update(now.committed);
        host.roster?.update(now);
      },
      inform: (text) => this.notices.push(text),
      warn: (text) => this.warnings.push(text),
    });
    host.meet(host.replica.configurations);
    host.replica.start();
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

  #newHost(id: NodeId, incarnation: string): SimulatedHost {
    const drawSalt = (): number => this.#streams.stream(`disk ${id}`).below(2 ** 32);
    const plan = [...this.ids].map((other) => memberNamed(other, ""));
    const host = new SimulatedHost({
      ...{ id, incarnation, plan, drawSalt, logSizes: this.#logSizes },
      machine: this.#machine(),
    });
    this.#hosts.set(id, host);
    return host;
  }

  /** Empty directories introduce themselves to those that have a cluster. */
  #knockAll(): void {
    const formed = [...this.#hosts.values()].filter(({ replica }) => replica !== null);
    for (const host of this.#hosts.values()) {
      if (host.isFormed) continue;
      for (const other of formed) {
        if (host.knockAt(other)) {
          this.start(host.id);
          break;
        }
      }
    }
  }

  #isConnected(from: NodeId, to: NodeId): boolean {
    const [a, b] = [this.host(from), this.#hosts.get(to)];
    return (
      b !== undefined && a.replica !== null && b.replica !== null && a.admits(b) && b.admits(a)
    );
  }

  /** As if `from` had sent it. */
  deliver(to: NodeId, from: NodeId, message: PeerMessage): void {
    this.host(to).replica?.receive(from, message, this.host(from).incarnation);
  }

  /** Power loss. */
  crash(id: NodeId): void {
    const host = this.host(id);
    host.replica?.stop();
    host.replica = null;
    host.disk.crash(() => this.fraction());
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

  #network(from: NodeId): Network {
    const { incarnation } = this.host(from);
    return {
      send: (to, message) => {
        if (this.#hosts.get(to)?.replica && !this.#isConnected(from, to)) return false;
        const fate = this.onMessage(from, to, message);
        const copies = fate === "lost" ? 0 : fate;
        const expected = this.#hosts.get(to)?.incarnation;
        for (let copy = 0; copy < copies; copy++) {
          this.time.at(this.time.nowMs + 1, () => {
            const host = this.#hosts.get(to);
            if (host?.incarnation === expected) host?.replica?.receive(from, message, incarnation);
          });
        }
        return fate !== 0;
      },
      flush: () => {},
      isConnected: (peer) => this.#isConnected(from, peer),
      identityOf: (peer) => (this.#isConnected(from, peer) ? this.host(peer).identity : null),
    };
  }

  /** Lehmer's generator: enough for election timeouts. */
  fraction(): number {
    return this.#streams.stream("faults").float();
  }

  #random(id: NodeId): Random {
    const stream = this.#streams.stream(`node ${id}`);
    return {
      fraction: () => stream.float(),
      bytes: (count) => new Uint8Array(count),
    };
  }
}
