/** Transports of nodes that know each other, for tests of the connections between them. */

import "../../server/app/domains.ts";
import type { BlockNotice } from "../../server/protocol/block-notice.ts";
import type { PeerIdentity } from "../../server/protocol/peer-identity.ts";
import type {
  PeerRejection,
  RejectedHandshake,
} from "../../server/replica/members/rejection-reasons.ts";
import type { PeerMessage } from "../../server/protocol/peer-message.ts";
import type { ReplicaRoute } from "../../server/ports.ts";
import { must } from "../../server/base/assert.ts";
import { nodeId, type NodeId } from "../../server/raft/entry.ts";
import { PeerTransport, type TransportOptions } from "../../server/replica/peers/transport.ts";
import type { Relay } from "../../server/replica/relay/relay.ts";
import { systemClock, systemRandom } from "../../node/process/system.ts";
import { identityOf } from "./peer-identities.ts";
import { untilHolds } from "./until-holds.ts";

/** A transport that writes down what happens to it. */
export class Station {
  readonly id: NodeId;
  readonly transport: PeerTransport;
  identity: PeerIdentity;
  readonly messages: PeerMessage[] = [];
  readonly replicaMessages: [from: NodeId, route: ReplicaRoute, message: PeerMessage][] = [];
  readonly senders = new Set<NodeId>();
  readonly connected: PeerIdentity[] = [];
  readonly disconnected: NodeId[] = [];
  readonly rejected: (RejectedHandshake & { peer: NodeId })[] = [];
  readonly notices: BlockNotice[] = [];
  readonly warnings: string[] = [];
  readonly bugs: unknown[] = [];
  verdict: PeerRejection | null = null;
  /** Gets the relay messages, if it is set. */
  relay: Relay | null = null;

  constructor(id: number, changes: Partial<TransportOptions> = {}) {
    this.id = nodeId(id);
    this.identity = identityOf(id);
    this.transport = new PeerTransport({
      self: this.id,
      listen: { host: "127.0.0.1", port: 0 },
      peers: new Map(),
      secrets: () => [],
      identity: () => this.identity,
      clock: systemClock,
      random: systemRandom,
      events: {
        admit: () => this.verdict,
        connected: (peer) => this.connected.push(peer),
        disconnected: (peer) => this.disconnected.push(peer),
        rejected: (peer, rejected) => this.rejected.push({ peer, ...rejected }),
        message: (from, message) => {
          this.senders.add(from);
          if (message.type === "relay" && this.relay) this.relay.receive(from, message);
          else this.messages.push(message);
        },
        replicaMessage: (...received) => this.replicaMessages.push(received),
        notice: (notice) => this.notices.push(notice),
        onBug: (error) => this.bugs.push(error),
        warn: (text) => this.warnings.push(text),
      },
      ...changes,
    });
    opened.push(this);
  }

  get port(): number {
    return must(this.transport.port, "the transport listens");
  }

  /** Knows `others` as its peers, at the ports they are open at. */
  knows(...others: { id: number; port: number }[]): void {
    this.transport.setPeers(
      new Map(others.map(({ id, port }) => [nodeId(id), [{ host: "127.0.0.1", port }]])),
    );
  }

  reaches(peer: number): Promise<void> {
    return untilHolds(`node ${this.id} reaches ${peer}`, () =>
      this.transport.isConnected(nodeId(peer)),
    );
  }

  say(to: number, message: PeerMessage): boolean {
    const isTaken = this.transport.send(nodeId(to), message);
    this.transport.flush();
    return isTaken;
  }
}

export const secretOf = (text: string) => () => [new TextEncoder().encode(text)];

const opened: Station[] = [];
/** Call it after each test. */
export function closeStations(): void {
  const stations = opened.splice(0);
  for (const { relay, transport } of stations) {
    relay?.close();
    transport.close();
  }
  for (const { bugs } of stations) if (bugs.length > 0) throw bugs[0];
}

export async function station(
  id: number,
  changes: Partial<TransportOptions> = {},
): Promise<Station> {
  const made = new Station(id, changes);
  await made.transport.start();
  return made;
}

/** Nodes 1 and 2, each connected to the other. */
export async function pair(changes: Partial<TransportOptions> = {}): Promise<[Station, Station]> {
  const one = await station(1, changes);
  const two = await station(2, changes);
  one.knows(two);
  two.knows(one);
  await one.reaches(2);
  await two.reaches(1);
  return [one, two];
}
