/**
 * Finds the address of a client behind proxies. Each proxy appends the address of its peer to `X-Forwarded-For`, and a
 * client can write anything before that. So the list is read from its end, and only as far as trusted proxies have written it.
 */

import { BlockList, isIP } from "node:net";
import { must } from "../../base/assert.ts";

type Family = "ipv4" | "ipv6";
type Subnet = { readonly address: string; readonly bits: number; readonly family: Family };

/** Null if `text` is not an IP address. The zone of an IPv6 address is rejected, because it is free text. */
function familyOf(text: string): Family | null {
  const version = text.includes("%") ? 0 : isIP(text);
  return version === 0 ? null : version === 4 ? "ipv4" : "ipv6";
}

/** Reads an address, or a network such as `10.0.0.0/24`. Null if `text` is neither. */
export function subnetIn(text: string): Subnet | null {
  const [, address = "", length] = /^([^/]+)(?:\/(\d{1,3}))?$/.exec(text) ?? [];
  const family = familyOf(address);
  const bitsMax = family === "ipv4" ? 32 : 128;
  const bits = Number(length ?? bitsMax);
  return family === null || bits > bitsMax ? null : { address, bits, family };
}

/** A socket that listens on both families reports the IPv4 address `1.2.3.4` as `::ffff:1.2.3.4`. */
export const unmapped = (address: string): string => address.replace(/^::ffff:(?=\d+\.)/i, "");

export class TrustedProxies {
  readonly #subnets = new BlockList();

  constructor(subnets: readonly string[]) {
    for (const text of subnets) {
      const { address, bits, family } = must(subnetIn(text), "the subnet of a proxy");
      this.#subnets.addSubnet(address, bits, family);
    }
  }

  /** `peer` is the other side of the connection. The result is `peer`, or an IP address from the header. */
  clientOf(peer: string, forwardedFor: string | null): string {
    const hops = forwardedFor?.split(",") ?? [];
    let client = peer;
    while (this.#has(client)) {
      const previous = hops.pop()?.trim() ?? "";
      if (familyOf(previous) === null) break;
      client = unmapped(previous);
    }
    return client;
  }

  #has(address: string): boolean {
    const family = familyOf(address);
    return family !== null && this.#subnets.check(address, family);
  }
}
