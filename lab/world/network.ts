/**
 * The simulated network. Each pair of nodes has two links, one in each direction. A link can be cut or slow while
 * the other one works. The rates of lost, duplicated and reordered messages apply to all links.
 */

import { PeerEncoder, decodePeerMessage } from "../../server/replica/peers/peer-codec.ts";
import type { PeerMessage } from "../../server/protocol/peer-message.ts";
import type { ReplicaRoute } from "../../server/ports.ts";
import { assert } from "../../server/base/assert.ts";
import { nodeId, type NodeId } from "../../server/raft/entry.ts";
import type { SeededRandom } from "./random.ts";
import type { SimTime } from "./time.ts";

interface Link {
  isCut: boolean;
  /** Factor by which a link is slower than usual. */
  slowness: number;
  lastArrivalMs: number;
  /** Number of resets of this link. At a reset, all messages on the way are lost. */
  epoch: number;
  /** Simulated time until which there is no connection, because of a reset. */
  downUntilMs: number;
  /**
   * An extra delay that grows: `factor` times the time from `sinceMs` until the message is sent. Null if there
   * is no extra delay.
   */
  lag: { readonly sinceMs: number; readonly factor: number } | null;
  /** The share of packets that are lost. As with TCP, a lost packet is sent again, and later messages wait for it. */
  packetLoss: number;
  /** No packet arrives before this simulated time. Unlike a cut, this loses no message. */
  heldUntilMs: number;
}

export interface Delivery {
  readonly from: NodeId;
  readonly to: NodeId;
  readonly message: PeerMessage;
  /** Names the data directory that the sender had when it sent the message. */
  readonly incarnation: string;
  /** Undefined for a message of group 0. */
  readonly route: ReplicaRoute | undefined;
}

/**
 * The incarnations of the data directories at both ends of a connection. A message is lost if the receiver has
 * another directory by the time the message arrives.
 */
interface Ends {
  readonly from: string;
  readonly to: string;
}

interface Sending {
  readonly message: PeerMessage;
  readonly sentAtMs: number;
  readonly ends: Ends;
  /** True if the message may overtake earlier messages, and later messages may overtake it. Default: false. */
  readonly isAlone?: boolean;
  /** Set for a message between the replicas of a shard. */
  readonly route?: ReplicaRoute | undefined;
}

export interface NetworkOptions {
  readonly time: SimTime;
  readonly random: SeededRandom;
  readonly nodeCount: number;
  readonly latencyMs: number;
  /** The incarnation of the node's current data directory. */
  readonly incarnationOf: (id: NodeId) => string;
  readonly deliver: (delivery: Delivery) => void;
}

/** One in this many messages is encoded and decoded by the real codec. The others skip it to save time. */
const codecEvery = 16;

/** Maximum number of messages of each sender that `sayAgain` can repeat. */
const rememberedMax = 6;

/** The shortest retransmission timeout of Linux. It doubles with each loss of the same packet. */
const firstResendMs = 200;
const lossesMax = 8;

export class SimNetwork {
  readonly #options: NetworkOptions;
  readonly #links: Link[];
  readonly #encoder = new PeerEncoder();
  #sent = 0;
  /** The last messages of each sender, oldest first. */
  readonly #last = new Map<
    NodeId,
    { readonly to: NodeId; readonly message: PeerMessage; readonly ends: Ends }[]
  >();
  dropRate = 0;
  duplicateRate = 0;
  reorderRate = 0;
  /**
   * Probability that an append is preceded by a different one that the leader could also have sent. The caller
   * of `send` applies this rate.
   */
  otherAppendRate = 0;
  /** Extra delay of the message with which a leader tells its successor to campaign. Later messages overtake it. */
  timeoutNowDelayMs = 0;

  constructor(options: NetworkOptions) {
    this.#options = options;
    const size = (options.nodeCount + 1) ** 2;
    this.#links = Array.from({ length: size }, () => ({
      isCut: false,
      slowness: 1,
      lastArrivalMs: 0,
      epoch: 0,
      downUntilMs: 0,
      lag: null,
      packetLoss: 0,
      heldUntilMs: 0,
    }));
  }

  link(from: NodeId, to: NodeId): Link {
    return this.#links[from * (this.#options.nodeCount + 1) + to] as Link;
  }

  /** Sends a message. `sentAtMs` may be in the future, because a slow disk delays what a process sends. */
  send(from: NodeId, to: NodeId, sending: Pick<Sending, "message" | "sentAtMs" | "route">): void {
    const { random } = this.#options;
    if (this.link(from, to).isCut || random.float() < this.dropRate) return;
    this.#sent++;
    const message =
      this.#sent % codecEvery === 0 ? this.#throughCodec(sending.message) : sending.message;
    const delayMs = message.type === "timeoutNow" ? this.timeoutNowDelayMs : 0;
    const sentAtMs = sending.sentAtMs + delayMs;
    const ends = this.#ends(from, to);
    const carried = { message, sentAtMs, ends, isAlone: delayMs > 0, route: sending.route };
    this.#carry(from, to, carried);
    const last = this.#last.get(from) ?? [];
    this.#last.set(from, last);
    if (sending.route === undefined) last.push({ to, message, ends });
    if (last.length > rememberedMax) last.shift();
    if (random.float() < this.duplicateRate) this.#carry(from, to, carried);
  }

  /**
   * Sends the last messages of a node again, each after a random time of at most `afterMs`.
   *
   * Forwarded client commands are not repeated, because the leader could execute a late copy as a new
   * command. Real nodes do not have this problem: a connection delivers each message at most once.
   */
  sayAgain(from: NodeId, afterMs: number): void {
    const { time, random } = this.#options;
    for (const { to, message, ends } of this.#last.get(from) ?? []) {
      if (message.type === "forward") continue;
      const sentAtMs = time.nowMs + afterMs * random.float();
      this.#carry(from, to, { message, sentAtMs, ends, isAlone: true });
    }
  }

  /** Breaks the connection between two nodes for `downMs`. All messages on the way between them are lost. */
  reset(a: NodeId, b: NodeId, downMs: number): void {
    for (const link of [this.link(a, b), this.link(b, a)]) {
      link.epoch++;
      link.downUntilMs = this.#options.time.nowMs + downMs;
    }
  }

  /** Only nodes of one group reach each other. A node that no group names is alone. */
  partition(groups: readonly (readonly number[])[]): void {
    const ids = Array.from({ length: this.#options.nodeCount }, (_, at) => nodeId(at + 1));
    for (const from of ids) {
      const own = groups.find((group) => group.includes(from)) ?? [from];
      for (const to of ids) this.link(from, to).isCut = !own.includes(to);
    }
  }

  get hasCut(): boolean {
    return this.#links.some(({ isCut }) => isCut);
  }

  isUp(from: NodeId, to: NodeId): boolean {
    return this.link(from, to).downUntilMs <= this.#options.time.nowMs;
  }

  heal(): void {
    this.dropRate = 0;
    this.duplicateRate = 0;
    this.reorderRate = 0;
    this.otherAppendRate = 0;
    this.timeoutNowDelayMs = 0;
    for (const link of this.#links) {
      link.isCut = false;
      link.slowness = 1;
      link.downUntilMs = 0;
      link.lag = null;
      link.packetLoss = 0;
      link.heldUntilMs = 0;
    }
  }

  #ends(from: NodeId, to: NodeId): Ends {
    const { incarnationOf } = this.#options;
    return { from: incarnationOf(from), to: incarnationOf(to) };
  }

  #carry(from: NodeId, to: NodeId, sending: Sending): void {
    const { message, sentAtMs, ends, route, isAlone = false } = sending;
    const { time, random, latencyMs, deliver, incarnationOf } = this.#options;
    const link = this.link(from, to);
    const lagMs = link.lag ? (sentAtMs - link.lag.sinceMs) * link.lag.factor : 0;
    const leavesMs = Math.max(sentAtMs + this.#resendMs(link, sentAtMs), link.heldUntilMs);
    const arrivalMs = leavesMs + lagMs + latencyMs * link.slowness * (0.5 + random.float());
    const isOutOfOrder = random.float() < this.reorderRate || isAlone;
    const atMs = isOutOfOrder ? arrivalMs : Math.max(arrivalMs, link.lastArrivalMs);
    if (!isOutOfOrder) link.lastArrivalMs = atMs;
    const { epoch } = link;
    time.at(atMs, () => {
      if (link.epoch !== epoch || incarnationOf(to) !== ends.to) return;
      deliver({ from, to, message, incarnation: ends.from, route });
    });
  }

  /** The time until a packet gets through. Messages that wait for an earlier one share its packet. */
  #resendMs({ packetLoss, lastArrivalMs }: Link, sentAtMs: number): number {
    if (packetLoss === 0 || sentAtMs < lastArrivalMs) return 0;
    let losses = 0;
    while (losses < lossesMax && this.#options.random.float() < packetLoss) losses++;
    return firstResendMs * (2 ** losses - 1);
  }

  #throughCodec(message: PeerMessage): PeerMessage {
    const { head, tail } = this.#encoder.encode(message);
    this.#encoder.forgetEntries();
    const decoded = decodePeerMessage(tail === null ? head.slice() : Buffer.concat([head, tail]));
    assert(decoded.ok, "what we say can be understood");
    return decoded.message;
  }
}
