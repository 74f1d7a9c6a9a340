/**
 * Resolves host names without a cache. If a runtime's own sockets resolve a name, they may use a cached
 * answer for half a minute, and a node whose address has changed is unreachable for that time.
 */

import { lookup } from "node:dns/promises";

/** Resolves with the IP addresses of `host`. There are none if the lookup fails. Never rejects. */
export type LookUp = (host: string) => Promise<readonly string[]>;

/**
 * Each lookup occupies a thread of the runtime until the name server answers, and syncs of the disk need these threads too. So
 * calls for one host share a lookup, and at most `runningMax` lookups run at once.
 */
export function limitedLookUp(resolve: LookUp, runningMax: number): LookUp {
  const pending = new Map<string, Promise<readonly string[]>>();
  const waiting: (() => void)[] = [];
  const inTurn: LookUp = async (host) => {
    if (pending.size >= runningMax) await new Promise<void>((begin) => waiting.push(begin));
    const addresses = await resolve(host);
    pending.delete(host);
    waiting.shift()?.();
    return addresses;
  };
  return (host) => {
    const addresses = pending.get(host) ?? inTurn(host);
    pending.set(host, addresses);
    return addresses;
  };
}

export const lookUp: LookUp = limitedLookUp(addressesOf, 4);

async function addressesOf(host: string): Promise<readonly string[]> {
  try {
    const found = await lookup(host, { all: true });
    return found.map(({ address }) => address);
  } catch {
    return [];
  }
}
