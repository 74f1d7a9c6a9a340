/**
 * The connection to one peer, at one of several addresses. The address in the list of members is dialed first. If it
 * does not answer soon, the others are dialed as well, because the peer may have moved. The first address that answers
 * is used.
 */

import type { PeerIdentity } from "../../protocol/peer-identity.ts";
import { type OutboundEvents, Outbound, type OutboundOptions } from "./outbound.ts";
import type { SubqueueName } from "./fair-subqueues.ts";
import type { DialFailure } from "./dial-failure.ts";
import type { FramePieces } from "./frame-queue.ts";
import type { Timer } from "../../ports.ts";
import { must } from "../../base/assert.ts";
import type { RejectedHandshake } from "../members/rejection-reasons.ts";
import type { NodeId } from "../../raft/entry.ts";
import type { SocketAddress } from "../../socket/socket.ts";

export interface PeerLinkOptions extends Omit<OutboundOptions, "address" | "events"> {
  /** At least one address. */
  readonly addresses: readonly SocketAddress[];
  readonly events: PeerLinkEvents;
}

/** Each event may call back into the link. */
export interface PeerLinkEvents extends Omit<OutboundEvents, "rejected"> {
  rejected(peer: NodeId, rejected: RejectedHandshake, at: SocketAddress): void;
}

const isSame = (a: SocketAddress, b: SocketAddress): boolean =>
  a.host === b.host && a.port === b.port;

export class PeerLink {
  readonly #options: PeerLinkOptions;
  /** One for each address, in the same order. */
  #outbounds: readonly Outbound[];
  /** The connection that is in use. */
  #current: Outbound | null = null;
  /** Runs until the other addresses are dialed. */
  #others: Timer | null = null;

  constructor(options: PeerLinkOptions) {
    this.#options = options;
    this.#outbounds = options.addresses.map((address) => this.#outboundTo(address));
  }

  get isConnected(): boolean {
    return this.#current !== null;
  }

  /** Identity of the connected peer; null if it is not connected. */
  get peer(): PeerIdentity | null {
    return this.#current?.peer ?? null;
  }

  /** Address of the connection; null if there is none. */
  get address(): SocketAddress | null {
    return this.#current?.address ?? null;
  }

  /** Why the last attempt has failed at each address. Empty while the peer is connected. */
  get failures(): readonly DialFailure[] {
    return this.isConnected ? [] : this.#outbounds.flatMap(({ failures }) => failures);
  }

  get outbox(): { readonly count: number; readonly bytes: number } {
    return (this.#current ?? this.#first).outbox;
  }

  /** Messages dropped since the start, because the outbox was full. */
  get dropped(): number {
    return this.#outbounds.reduce((sum, { dropped }) => sum + dropped, 0);
  }

  send(frame: FramePieces, subqueue: SubqueueName): boolean {
    return this.#current?.send(frame, subqueue) ?? false;
  }

  flush(): void {
    this.#current?.flush();
  }

  /** Call once every `pingMs`. */
  tick(): void {
    this.#current?.tick();
  }

  /** Connects at once, unless the peer is connected or being dialed. */
  dial(): void {
    if (this.#current !== null) return;
    this.#first.dial();
    this.#dialOthersSoon();
  }

  #dialOthersSoon(): void {
    if (this.#outbounds.length === 1 || this.#others !== null) return;
    const { clock, limits } = this.#options;
    this.#others = clock.after(limits.otherAddressMs, () => {
      this.#others = null;
      for (const outbound of this.#outbounds) if (this.#current === null) outbound.dial();
    });
  }

  /** Disconnects, and connects again at once. */
  redial(): void {
    (this.#current ?? this.#first).redial();
  }

  /** Connects again at once, unless the connection was made with a secret for which `isValid` returns true. */
  redialUnless(isValid: (secret: Uint8Array) => boolean): void {
    for (const outbound of this.#outbounds) outbound.redialUnless(isValid);
  }

  /** Replaces the addresses. A connection to an address that is still among them stays. */
  setAddresses(addresses: readonly SocketAddress[], isDialing: boolean): void {
    const before = this.#outbounds;
    this.#outbounds = addresses.map(
      (address) =>
        before.find((outbound) => isSame(outbound.address, address)) ?? this.#outboundTo(address),
    );
    for (const outbound of before) if (!this.#outbounds.includes(outbound)) outbound.close();
    if (isDialing) this.dial();
  }

  /** Disconnects for good. */
  close(): void {
    for (const outbound of this.#outbounds) outbound.close();
    this.#others?.cancel();
  }

  get #first(): Outbound {
    return must(this.#outbounds[0], "a peer has an address");
  }

  #outboundTo(address: SocketAddress): Outbound {
    const { addresses: _, events, ...options } = this.#options;
    const outbound: Outbound = new Outbound({
      ...options,
      address,
      events: {
        connected: (peer) => this.#connected(outbound, peer),
        disconnected: (peer) => {
          if (this.#current !== outbound) return;
          this.#current = null;
          events.disconnected(peer);
          // `outbound` dials its own address again, after a pause.
          this.#dialOthersSoon();
        },
        rejected: (peer, rejected) => events.rejected(peer, rejected, address),
      },
    });
    return outbound;
  }

  #connected(outbound: Outbound, peer: PeerIdentity): void {
    if (this.#current !== null) {
      outbound.hangUp();
      return;
    }
    this.#current = outbound;
    this.#others?.cancel();
    this.#others = null;
    for (const other of this.#outbounds) if (other !== outbound) other.hangUp();
    this.#options.events.connected(peer);
  }
}
