/**
 * Slows down guessing: each address may present a few wrong tokens in a minute. Right tokens are always accepted, so no
 * client can keep others out.
 */

import { isIPv6 } from "node:net";
import { hashOf } from "./token-text.ts";

const wrongMax = 20;
const periodMs = 60_000;
/** Further addresses replace the oldest ones. */
const addressesMax = 4_096;
const rememberedMax = 4_096;

interface Count {
  count: number;
  readonly untilMs: number;
}

export class WrongTokens {
  readonly #counts = new Map<string, Count>();
  /** The hashes of tokens that the newest state did not have. */
  readonly #remembered = new Set<string>();
  /** All wrong tokens since the start. */
  total = 0;

  /** Counts a wrong token. Returns the seconds to wait if there were too many, otherwise null. */
  add(address: string, nowMs: number): number | null {
    this.total++;
    const network = networkOf(address);
    let known = this.#counts.get(network);
    if (known === undefined || known.untilMs <= nowMs) {
      known = { count: 0, untilMs: nowMs + periodMs };
      this.#counts.delete(network);
      this.#counts.set(network, known);
      if (this.#counts.size > addressesMax) this.#dropOldest();
    }
    known.count++;
    return known.count <= wrongMax ? null : Math.ceil((known.untilMs - nowMs) / 1_000);
  }

  remember(text: string): void {
    if (this.#remembered.size >= rememberedMax) this.#remembered.clear();
    this.#remembered.add(hashOf(text).toString("hex"));
  }

  remembers(text: string): boolean {
    return this.#remembered.has(hashOf(text).toString("hex"));
  }

  /** The seconds to wait if the address has sent too many wrong tokens, otherwise null. */
  blockedSeconds(address: string, nowMs: number): number | null {
    const known = this.#counts.get(networkOf(address));
    const isBlocked = known !== undefined && known.count > wrongMax && known.untilMs > nowMs;
    return isBlocked ? Math.ceil((known.untilMs - nowMs) / 1_000) : null;
  }

  #dropOldest(): void {
    for (const oldest of this.#counts.keys()) {
      this.#counts.delete(oldest);
      return;
    }
  }
}

/** One client can use all IPv6 addresses of its network, which has 64 bits. */
function networkOf(address: string): string {
  if (!isIPv6(address) || address.startsWith("::ffff:")) return address;
  const [start = "", end] = address.split("::");
  const groups = start === "" ? [] : start.split(":");
  const rest = end === undefined || end === "" ? [] : end.split(":");
  const zeros = end === undefined ? [] : Array<string>(8 - groups.length - rest.length).fill("0");
  return [...groups, ...zeros, ...rest].slice(0, 4).join(":");
}
