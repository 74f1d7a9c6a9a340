/** Limits and timings of the connections between nodes. */

import { membersMax } from "../../raft/configuration.ts";

const defaults = {
  /** Maximum frames and bytes of group 0 in the queue of one peer (`outbox.ts`). Further messages are dropped and counted. */
  outboxFramesMax: 4_096,
  outboxBytesMax: 32 << 20,
  /** Maximum bytes in one write to the socket. The next write waits until the kernel has taken them. */
  writeBytesMax: 1 << 20,
  /** Time limit of a handshake, including the connection. */
  handshakeMs: 2_000,
  /** Pause before the second attempt to connect. It doubles with each further attempt. */
  redialMinMs: 50,
  /** Longest pause. It is shorter than `formationListenMs`, so that members reach an empty node in time. */
  redialMaxMs: 250,
  /** Other addresses of a peer are dialed if the one in the list of members has not answered for this long. */
  otherAddressMs: 250,
  /** After a connection that lasted this long, pauses start again at `redialMinMs`. */
  stableMs: 1_000,
  /** Time between two pings on an idle connection. */
  pingMs: 1_000,
  /** This node closes a connection that it has dialed after this many unanswered pings. */
  unansweredPingsMax: 4,
  /** This node closes an inbound connection after this many ping intervals without a byte. */
  idlePingsMax: 10,
  /** A second connection of a peer replaces the first after this many ping intervals without a byte. */
  replacedPingsMin: 2,
  /** Maximum inbound connections whose handshake is not done. If there are more, one of them is closed. */
  strangersMax: 64,
  /** Maximum peers with an inbound connection: the members, and as many guests. */
  inboundPeersMax: 2 * membersMax,
  /** Maximum warnings in one ping interval. Further ones are only counted. */
  warningsMax: 10,
};

export type TransportLimits = Readonly<typeof defaults>;
export const defaultTransportLimits: TransportLimits = defaults;
