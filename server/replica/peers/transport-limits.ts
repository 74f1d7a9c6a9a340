/** Limits and timings of the connections between nodes. */

export interface TransportLimits {
  /** Maximum frames and bytes in the queue of one peer. Further messages are dropped and counted. */
  readonly outboxFramesMax: number;
  readonly outboxBytesMax: number;
  /** Maximum bytes in one write to the socket. The next write waits until the kernel has taken them. */
  readonly writeBytesMax: number;
  /** Time limit of a handshake, including the connection. */
  readonly handshakeMs: number;
  /** Pause before the second attempt to connect. It doubles with each further attempt. */
  readonly redialMinMs: number;
  /** Longest pause. It is shorter than `formationListenMs`, so that members reach an empty node in time. */
  readonly redialMaxMs: number;
  /** Other addresses of a peer are dialed if the one in the list of members has not answered for this long. */
  readonly otherAddressMs: number;
  /** After a connection that lasted this long, pauses start again at `redialMinMs`. */
  readonly stableMs: number;
  /** Time between two pings on an idle connection. */
  readonly pingMs: number;
  /** This node closes a connection that it has dialed after this many unanswered pings. */
  readonly unansweredPingsMax: number;
  /** This node closes an inbound connection after this many ping intervals without a byte. */
  readonly idlePingsMax: number;
  /** A second connection of a peer replaces the first after this many ping intervals without a byte. */
  readonly replacedPingsMin: number;
  /** Maximum inbound connections whose handshake is not done. If there are more, one of them is closed. */
  readonly strangersMax: number;
  /** Maximum peers with an inbound connection. */
  readonly inboundPeersMax: number;
  /** Maximum warnings in one ping interval. Further ones are only counted. */
  readonly warningsMax: number;
}

/**
 * How long an empty node waits for connections before it forms a cluster. If its data directory was lost, the members
 * of the old cluster connect in this time.
 */
export const formationListenMs = 400;

export const defaultTransportLimits: TransportLimits = {
  outboxFramesMax: 4_096,
  outboxBytesMax: 32 << 20,
  writeBytesMax: 1 << 20,
  handshakeMs: 2_000,
  redialMinMs: 50,
  redialMaxMs: 250,
  otherAddressMs: 250,
  stableMs: 1_000,
  pingMs: 1_000,
  unansweredPingsMax: 4,
  idlePingsMax: 10,
  replacedPingsMin: 2,
  strangersMax: 64,
  inboundPeersMax: 64,
  warningsMax: 10,
};
