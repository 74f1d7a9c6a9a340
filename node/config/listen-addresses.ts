/** Checks the addresses at which one node listens. */

import { isIP } from "node:net";
import { formatAddress } from "../../server/socket/address.ts";
import type { SocketAddress } from "../../server/socket/socket.ts";
import { UsageError } from "../process/exit.ts";

export interface ListenAddresses {
  readonly raftListen: SocketAddress;
  readonly httpListen: SocketAddress;
  readonly plainListen: SocketAddress | null;
}

/**
 * Throws a `UsageError` if the node would need one port for two purposes. Without this check, the node finds its own
 * port in use, and its error asks for the end of another process.
 */
export function requireOwnPorts({ raftListen, httpListen, plainListen }: ListenAddresses): void {
  const uses: readonly (readonly [flag: string, address: SocketAddress | null])[] = [
    ["--raft", raftListen],
    ["--http", httpListen],
    ["--plain-http", plainListen],
  ];
  for (const [at, [flag, address]] of uses.entries()) {
    const other = uses
      .slice(0, at)
      .find(([, earlier]) => earlier && address && overlap(earlier, address));
    if (!other || !address) continue;
    throw new UsageError(
      `${other[0]} and ${flag} both need ${formatAddress(address)}; use two different ports`,
    );
  }
}

/** Whether two listeners cannot exist at the same time. */
function overlap(a: SocketAddress, b: SocketAddress): boolean {
  if (a.port !== b.port) return false;
  const isEvery = (host: string): boolean => host === "0.0.0.0" || host === "::";
  const isOneFamily = isIP(a.host) !== 0 && isIP(a.host) === isIP(b.host);
  return a.host === b.host || (isOneFamily && (isEvery(a.host) || isEvery(b.host)));
}
