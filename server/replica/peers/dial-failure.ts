/** Why a connection to a peer could not be established. */

import { formatAddress } from "../../socket/address.ts";
import type { SocketAddress } from "../../socket/socket.ts";

export interface DialFailure {
  /** As the list of members has it. */
  readonly address: SocketAddress;
  /** The IP address that was dialed, or the name that could not be resolved. */
  readonly host: string;
  /** A key of `reasons`, or another error code of the system. */
  readonly cause: string;
}

const reasons: Readonly<Record<string, string>> = {
  unknownName: "the name cannot be resolved; check DNS and /etc/hosts",
  silentNameServer: "the name server does not respond",
  // Bun reports a missing route with this code too.
  ECONNREFUSED:
    "connection refused or no route; start that node, or check the address on which it listens",
  ETIMEDOUT:
    "no response in time; check the firewall, that the machine runs, and that this is its port for other nodes",
  ECONNRESET:
    "the other side has closed the connection; check that this is its port for other nodes",
  rejected: "the handshake was rejected; see the logs of both nodes",
};

export function dialFailureText({ address, host, cause }: DialFailure): string {
  const resolved = host === address.host ? "" : ` (${host})`;
  return `${formatAddress(address)}${resolved}: ${reasons[cause] ?? `${cause}; check the network`}`;
}
