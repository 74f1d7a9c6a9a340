/** Addresses as text, `HOST:PORT`: in flags, between nodes, and in the replicated list of members. */

import { isIP } from "node:net";
import type { SocketAddress } from "./socket.ts";

/** The maximum length of a DNS name (RFC 1035 §2.3.4). */
const hostLengthMax = 253;

/**
 * Returns null if `text` is not an address. A host is an IPv4 address, an IPv6 address in brackets, or a
 * name of ASCII letters, digits, `.`, `-` and `_`. A port is a number from 1 to 65535 without
 * leading zeros, so that each port has one text only.
 */
export function parseAddress(text: string): SocketAddress | null {
  const match = /^(?:\[([0-9a-fA-F:.]+)\]|([\w.-]+)):([1-9]\d{0,4})$/.exec(text);
  if (match === null) return null;
  const [, ipv6, name = ""] = match;
  const port = Number(match[3]);
  if (port > 65_535 || (ipv6 ?? name).length > hostLengthMax) return null;
  if (ipv6 !== undefined && isIP(ipv6) !== 6) return null;
  return { host: ipv6 ?? name, port };
}

export const isAddressText = (text: string): boolean => parseAddress(text) !== null;

export const formatAddress = ({ host, port }: SocketAddress): string =>
  host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`;

/** Members whose peer addresses have the same host count as one machine. */
export const machineOf = (raft: string): string => parseAddress(raft)?.host.toLowerCase() ?? raft;
