/** Learns from the status of the nodes which cluster they belong to, and who its members are. No call waits for it. */

import { beginExchange, type Ways } from "./exchange.ts";
import type { Endpoints } from "./endpoints.ts";
import { statusIn, type NodeStatus } from "./node-status.ts";
import { requestHeaders } from "./request-parts.ts";
import type { TokenSource } from "./token.ts";
import { jsonOf } from "./reply.ts";

/** The maximum age of the member list while the client makes calls. */
const refreshMs = 30_000;
/** The minimum time between two checks of the addresses that have not proved their cluster. */
const lookMs = 500;
/** The minimum time between two such checks after failures. */
const hurryMs = 50;
/** The maximum age of the member list after failures. */
const refreshInHurryMs = 500;
/** The time limit for the status of one node. */
const statusMs = 2_000;

export interface DiscoveryOptions extends Ways {
  readonly endpoints: Endpoints;
  readonly token: TokenSource;
}

export class Discovery {
  readonly #options: DiscoveryOptions;
  /** The status requests that have no answer yet, by address. */
  readonly #asking = new Map<string, Promise<void>>();
  #hurriedMs = -Infinity;
  readonly #times: { lookedMs: number; refreshedMs: number };

  /** `earlier` has the same endpoints. What it has just asked for is not asked for again. */
  constructor(options: DiscoveryOptions, earlier: Discovery | null = null) {
    this.#options = options;
    this.#times =
      earlier === null ? { lookedMs: -Infinity, refreshedMs: -Infinity } : earlier.#times;
  }

  /** Called after every answer. */
  refresh(): void {
    const nowMs = performance.now();
    if (nowMs - this.#times.lookedMs < lookMs) return;
    const { endpoints } = this.#options;
    // A program that makes one call should not have to wait for silent addresses when it ends.
    const isFirst = this.#times.lookedMs === -Infinity;
    this.#times.lookedMs = nowMs;
    if (!isFirst) this.#askAll(endpoints.doubtful(false));
    this.#refreshMembers(nowMs, refreshMs);
  }

  /** Called after every failure, because the client may need other addresses at once, and the leader may have changed. */
  hurry(): void {
    const nowMs = performance.now();
    if (nowMs - this.#hurriedMs < hurryMs) return;
    this.#hurriedMs = nowMs;
    this.#askAll(this.#options.endpoints.doubtful(true));
    this.#refreshMembers(nowMs, refreshInHurryMs);
  }

  /** Resolves when every known address has answered or has timed out. */
  async finish(): Promise<void> {
    const { endpoints, signal } = this.#options;
    const asked = new Set<string>();
    while (!signal.aborted) {
      // The answers may name further addresses.
      const urls = endpoints.doubtful(true).filter((url) => !asked.has(url));
      if (urls.length === 0) return;
      for (const url of urls) asked.add(url);
      await Promise.all(urls.map((url) => this.#ask(url)));
    }
  }

  #refreshMembers(nowMs: number, everyMs: number): void {
    if (nowMs - this.#times.refreshedMs < everyMs) return;
    this.#times.refreshedMs = nowMs;
    const { endpoints, token } = this.#options;
    const candidates = endpoints.candidates();
    this.#askAll(candidates.slice(0, 1));
    if (token.current === null) return;
    // A learned address is asked without the token, so its response names no members.
    this.#askAll(candidates.filter((url) => endpoints.isNamed(url)).slice(0, 1));
  }

  #askAll(urls: readonly string[]): void {
    for (const url of urls) void this.#ask(url);
  }

  #ask(url: string): Promise<void> {
    const asking =
      this.#asking.get(url) ?? this.#learn(url).finally(() => this.#asking.delete(url));
    this.#asking.set(url, asking);
    return asking;
  }

  async #learn(url: string): Promise<void> {
    const { endpoints, signal: closing } = this.#options;
    // Another program may listen on a learned address, and must not get the token.
    const token = endpoints.isNamed(url) ? this.#options.token.current : null;
    try {
      const headers = requestHeaders({}, { token, cluster: null });
      endpoints.learn(url, await this.#status(url, headers));
    } catch {
      if (!closing.aborted) endpoints.failed(url, true);
    }
  }

  async #status(
    url: string,
    headers: Readonly<Record<string, string>>,
  ): Promise<NodeStatus | null> {
    const request = { method: "GET", path: "/v1/status", headers };
    const bounds = { repeatable: true, timeoutMs: statusMs };
    const ended = await beginExchange(this.#options, url, request, bounds).ended;
    if ("sent" in ended) throw new Error(ended.why, { cause: ended.cause });
    return statusIn(jsonOf(ended));
  }
}
