/**
 * Passes each message of a peer to its handler. The table `routes` names the handler and the permitted sender. The
 * messages of Raft have no route, because the core checks their senders itself.
 */

import { unreachable } from "../../base/assert.ts";
import type { HistoryExchange } from "../history/history-exchange.ts";
import type { Barriers } from "../members/barriers.ts";
import type { ClusterRequests } from "../members/cluster-requests.ts";
import type { NodeReports } from "../members/node-reports.ts";
import type { PeerMessage, SnapshotMessage } from "../../protocol/peer-message.ts";
import type { NodeId } from "../../raft/entry.ts";
import type { Message } from "../../raft/message.ts";
import { decodeEnclosed, type EnclosedMessage } from "./enclosed-message.ts";
import type { Received } from "./inbox.ts";
import type { LeasePromise } from "./lease-promise.ts";
import type { ReadLease } from "./read-lease.ts";
import type { WriteRouter } from "./write-router.ts";
import type { ReplicaParts } from "./replica-options.ts";

export interface DispatcherOptions extends Pick<
  ReplicaParts,
  "activity" | "comparison" | "groupSpace" | "maintenance" | "raft" | "tracer"
> {
  readonly router: WriteRouter;
  readonly clusterRequests: ClusterRequests;
  readonly barriers: Barriers;
  readonly historyExchange: HistoryExchange | null;
  readonly reports: NodeReports;
  readonly readLease: ReadLease;
  readonly promise: LeasePromise;
}

/**
 * - `anyPeer`: every node that has passed the handshake.
 * - `member`: only the data directory that the configuration names. A wiped node has the same id, but is no member.
 * - `leadingMember`: the member that this replica follows.
 * - `memberOrLeader`: for a replica that is left behind, and may not know that its leader is a member.
 */
type Sender = "anyPeer" | "member" | "leadingMember" | "memberOrLeader";

type Routed =
  | Exclude<PeerMessage, { type: Message["type"] | "ask" | "answer" | "relay" }>
  | EnclosedMessage;

type Of<Type> = Extract<Routed, { type: Type }>;

type Handler<Taken> = (parts: DispatcherOptions, message: Taken, from: NodeId) => void;

interface Route<Taken> {
  readonly sender: Sender;
  readonly handle: Handler<Taken>;
  /** Called if the sender is not permitted. By default, the message is dropped. */
  readonly reject?: Handler<Taken>;
}

const toMaintenance: Handler<SnapshotMessage> = ({ maintenance }, message, from) =>
  maintenance.receive(from, message);

const toGroupSpace: Handler<Of<"allowance" | "leave">> = ({ groupSpace }, { content }, from) =>
  groupSpace.receive(from, content);

const toClusterRequests: Handler<Of<"change" | "transfer" | "enable">> = (parts, message, from) =>
  parts.clusterRequests.asked(from, message.requestId, message.content);

const routes: { readonly [Type in Routed["type"]]: Route<Of<Type>> } = {
  forward: {
    sender: "member",
    handle: ({ router }, { commands }, from) => router.take(from, commands),
    // A node that was removed would never learn the result of its writes.
    reject: ({ router }, { commands }, from) => router.reject(from, "notLeader", commands),
  },
  forwardRefused: {
    sender: "anyPeer",
    handle: ({ router }, message) => router.rejectedBy(message),
  },

  leaseRequest: {
    sender: "anyPeer",
    handle: ({ promise }, message, from) => promise.grant(from, message),
  },
  leaseGrant: {
    sender: "member",
    handle: ({ readLease }, message, from) => readLease.granted(from, message),
  },

  snapshotOffer: { sender: "anyPeer", handle: toMaintenance },
  snapshotChunk: { sender: "anyPeer", handle: toMaintenance },
  snapshotProgress: { sender: "member", handle: toMaintenance },
  history: {
    sender: "member",
    handle: ({ historyExchange }, { content }, from) => historyExchange?.receive(from, content),
  },

  diskReport: {
    sender: "member",
    handle: ({ groupSpace }, { room }, from) => groupSpace.reported(from, room),
  },
  allowance: { sender: "memberOrLeader", handle: toGroupSpace },
  leave: { sender: "memberOrLeader", handle: toGroupSpace },

  compare: {
    sender: "leadingMember",
    handle: ({ comparison }, { content }, from) => comparison.asked(from, content.index),
  },
  marks: {
    sender: "member",
    handle: ({ comparison }, { content }, from) => comparison.heard(from, content),
  },
  verdict: {
    sender: "leadingMember",
    handle: ({ comparison }, { content }) => comparison.accept(content),
  },

  change: { sender: "anyPeer", handle: toClusterRequests },
  transfer: { sender: "anyPeer", handle: toClusterRequests },
  enable: { sender: "anyPeer", handle: toClusterRequests },
  clusterAnswer: {
    sender: "anyPeer",
    handle: ({ clusterRequests }, { requestId, content }) =>
      clusterRequests.answered(requestId, content),
  },

  barrier: {
    sender: "anyPeer",
    handle: ({ barriers }, { requestId, content }, from) =>
      barriers.asked(from, requestId, content.revision),
  },
  passed: {
    sender: "anyPeer",
    handle: ({ barriers }, { requestId }, from) => barriers.heard(from, requestId),
  },

  trace: {
    sender: "member",
    handle: ({ tracer }, { requestId, content }, from) => tracer.asked(from, requestId, content.at),
  },
  traceRecord: {
    sender: "anyPeer",
    handle: ({ tracer }, { requestId, content }, from) => tracer.heard(from, requestId, content),
  },

  // A guest (`../members/roster.ts`) may ask too. A replica that is left behind learns of no new members.
  askReport: {
    sender: "anyPeer",
    handle: ({ reports }, message, from) => reports.receive(from, message),
  },
  report: {
    sender: "member",
    handle: ({ reports }, message, from) => reports.receive(from, message),
  },
};

const hasRoute = (message: Routed | Message): message is Routed => message.type in routes;

/** Elections never raise a term this far at once. A single false term could use up all terms that are left. */
const termLeapMax = 2 ** 32;

export class Dispatcher {
  readonly #options: DispatcherOptions;

  constructor(options: DispatcherOptions) {
    this.#options = options;
  }

  deliver(received: Received): void {
    const { message } = received;
    if ("term" in message && message.term > this.#options.raft.term + termLeapMax) return;
    // The relay takes its messages before they reach a replica.
    if (message.type === "relay") return;
    const decoded =
      message.type === "ask" || message.type === "answer" ? decodeEnclosed(message) : message;
    if (decoded === null) return;
    if (hasRoute(decoded)) this.#route(decoded, received);
    else this.#step(decoded, received);
  }

  #route(message: Routed, received: Received): void {
    const { sender, handle, reject } = routes[message.type] as Route<Routed>;
    if (this.#isFrom(sender, received)) handle(this.#options, message, received.from);
    else reject?.(this.#options, message, received.from);
  }

  #isFrom(sender: Sender, { from, incarnation }: Received): boolean {
    const { raft } = this.#options;
    switch (sender) {
      case "anyPeer":
        return true;
      case "member":
        return raft.isMember(from, incarnation);
      case "leadingMember":
        return raft.isMember(from, incarnation) && from === raft.leaderId;
      case "memberOrLeader":
        return raft.isMember(from, incarnation) || from === raft.leaderId;
      default:
        return unreachable(sender);
    }
  }

  #step(message: Message, received: Received): void {
    const { activity, promise, raft } = this.#options;
    const { from, incarnation } = received;
    // While the disk is full, entries would pile up in memory. The leader sends them again.
    if (message.type === "append" && message.entries.length > 0 && raft.log.isHeld) return;
    if (message.type === "heartbeatResponse" || message.type === "appendAccepted") {
      if (raft.isMember(from, incarnation)) activity.responded(from);
    }
    if (!promise.holdsBack(received)) raft.step(from, message, incarnation);
  }
}
