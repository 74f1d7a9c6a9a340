/** Messages of the peers: queued until the next turn, then passed to `dispatcher.ts`. */

import type { PeerMessage } from "../../protocol/peer-message.ts";
import type { NodeId } from "../../raft/entry.ts";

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
