/** Messages of the peers: queued until the next turn, then passed to the part of the node that handles their type. */

import type { HistoryExchange } from "../history/history-exchange.ts";
import type { Barriers } from "../members/barriers.ts";
import type { ClusterRequests } from "../members/cluster-requests.ts";
import type { NodeReports } from "../members/node-reports.ts";
import type { PeerMessage } from "../../protocol/peer-message.ts";
import type { NodeId } from "../../raft/entry.ts";
import type { LeasePromise } from "./lease-promise.ts";
import type { ReadLease } from "./read-lease.ts";
import type { WriteRouter } from "./write-router.ts";
import type { ReplicaParts } from "./replica-options.ts";

export interface Received {
  readonly from: NodeId;
  readonly message: PeerMessage;
  /** Names the data directory of the sender. */
  readonly incarnation: string;
}

export class Inbox {
  readonly #messagesMax: number;
  #messages: Received[] = [];

  constructor(messagesMax: number) {
    this.#messagesMax = messagesMax;
  }

  /**
   * Returns false, and drops the message, if the queue is full. Chunks of snapshots fill at most half of the
   * queue. They are sent again when they are lost, and must not push out the heartbeats of the leader.
   */
  add(received: Received): boolean {
    const isBulk = received.message.type === "snapshotChunk";
    const max = isBulk ? this.#messagesMax / 2 : this.#messagesMax;
    if (this.#messages.length >= max) return false;
    this.#messages.push(received);
    return true;
  }

  /** Returns the messages in the order in which they arrived. */
  takeAll(): readonly Received[] {
    if (this.#messages.length === 0) return nothing;
    const taken = this.#messages;
    this.#messages = [];
    return taken;
  }
}

const nothing: readonly Received[] = [];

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

/** Elections never raise a term this far at once. A single false term could use up all terms that are left. */
const termLeapMax = 2 ** 32;

export class Dispatcher {
  readonly #options: DispatcherOptions;

  constructor(options: DispatcherOptions) {
    this.#options = options;
  }

  deliver(received: Received): void {
    const { from, message, incarnation } = received;
    const {
      raft,
      router,
      groupSpace,
      comparison,
      clusterRequests,
      barriers,
      maintenance,
      historyExchange,
      activity,
      readLease,
      promise,
      tracer,
      reports,
    } = this.#options;
    if ("term" in message && message.term > raft.term + termLeapMax) return;
    switch (message.type) {
      case "forward":
        // A node that was removed would never learn the result of its writes.
        if (raft.isMember(from, incarnation)) router.take(from, message.commands);
        else router.reject(from, "notLeader", message.commands);
        break;
      case "diskReport":
        if (raft.isMember(from, incarnation)) groupSpace.reported(from, message.room);
        break;
      case "forwardRefused":
        router.rejectedBy(message);
        break;
      case "ask":
        if (raft.isMember(from, incarnation) && historyExchange?.receive(from, message.body)) break;
        if (raft.isMember(from, incarnation) && tracer.asked(from, message)) break;
        if (raft.isMember(from, incarnation) && comparison.receive(from, message.body)) break;
        // A replica that is left behind may not know that its leader is a member.
        if (raft.isMember(from, incarnation) || from === raft.leaderId) {
          if (groupSpace.receive(from, message.body)) break;
        }
        if (!barriers.receive(from, message)) clusterRequests.receive(from, message);
        break;
      case "answer":
        if (barriers.receive(from, message)) break;
        if (tracer.heard(from, message)) break;
        clusterRequests.receive(from, message);
        break;
      case "askReport":
        // A guest (`../members/roster.ts`) may ask too. A replica that is left behind learns of no new members.
        reports.receive(from, message);
        break;
      case "report":
        if (raft.isMember(from, incarnation)) reports.receive(from, message);
        break;
      case "leaseRequest":
        promise.grant(from, message);
        break;
      case "leaseGrant":
        if (raft.isMember(from, incarnation)) readLease.granted(from, message);
        break;
      case "snapshotOffer":
      case "snapshotChunk":
      case "snapshotProgress":
        // Only the directory that the configuration names counts: a wiped node has the same id.
        if (message.type === "snapshotProgress" && !raft.isMember(from, incarnation)) break;
        maintenance.receive(from, message);
        break;
      case "relay":
        // The relay takes its messages before they reach a replica.
        break;
      default:
        // While the disk is full, entries would pile up in memory. The leader sends them again.
        if (message.type === "append" && message.entries.length > 0 && raft.log.isHeld) break;
        if (message.type === "heartbeatResponse" || message.type === "appendAccepted") {
          if (raft.isMember(from, incarnation)) activity.responded(from);
        }
        if (!promise.holdsBack(received)) raft.step(from, message, incarnation);
    }
  }
}
