/**
 * Decides whether a slow request would fare better on another node. Time alone cannot tell: if the whole cluster is slow, a
 * retry only adds to its load. So the client asks the nodes:
 *
 *   1. While a request is slow, each *pass* sends `/readyz?leader=true` to the nodes. All requests of a shard share these probes,
 *      one to six passes a second. A node without a replica has to relay a probe, so it gets one only while a request is at a sick node.
 *   2. If a ready node says that it leads, later calls go there. Of two such nodes, the newer term counts.
 *   3. The slow request follows only if its own node is also *sick*: it says so, is not ready, is in an older term, or stays silent
 *      for about a second.
 *
 * So a request never leaves a leader that is merely slow, or a healthy follower. If no node says that it leads,
 * the request keeps its share of the time (`request-loop.ts`).
 *
 * Silence is counted in passes, so a program that blocks its event loop does not blame the node.
 */

import type { Reply } from "./call.ts";
import type { Discovery } from "./discovery.ts";
import type { NodeChoice } from "./endpoints.ts";
import type { Exchange } from "./exchange.ts";
import type { NodeProbes } from "./node-probes.ts";
import { jsonOf } from "./reply.ts";
import type { Silence } from "../sockets/silence.ts";
import { afterQuietly } from "../values/time.ts";

/** A request is slow after one tick. */
const tickMs = 200;
/** The age of a request, in ticks, at which an election is likely to end. Each of these ticks begins a pass. */
const electionTicks = { first: 5, last: 12 };
/** The minimum time between two passes at that age, and at any other. */
const electionPassMs = 150;
const passMs = 1_000;
/** A node is silent if this many passes have begun since it got its probe. */
const silentPasses = 2;
/** The maximum number of candidates in a pass. The nodes with a replica come first. */
const probedMax = 9;

interface SlowRequest {
  readonly exchange: Exchange;
  readonly mayMove: boolean;
}

/** The state of the last probe of a node. `unclear`: a proxy has responded. */
type Probe =
  | { readonly kind: "pending"; readonly exchange: Exchange; readonly pass: number }
  | { readonly kind: "ready"; readonly term: number; readonly leaderId: number | null }
  | { readonly kind: "unready" | "unclear" };

export interface LeaderSearchOptions {
  readonly endpoints: NodeChoice;
  readonly discovery: Discovery | null;
}

export class LeaderSearch {
  readonly #options: LeaderSearchOptions;
  readonly #sender: NodeProbes;
  readonly #slow = new Set<SlowRequest>();
  /** By origin. A response counts even if its slow request has ended, because it guides later calls. */
  readonly #probes = new Map<string, Probe>();
  #pass = { number: 0, startMs: -Infinity };

  constructor(options: LeaderSearchOptions, sender: NodeProbes) {
    this.#options = options;
    this.#sender = sender;
  }

  /**
   * With `mayMove`, the request ends like one that has timed out if its node is sick. Otherwise only later calls avoid the node.
   * The request is not slow while the node may hold it for `waitMs`.
   */
  attend(exchange: Exchange, mayMove: boolean, waitMs = 0): void {
    if (this.#options.endpoints.count < 2) return;
    const request = { exchange, mayMove };
    let ticks = 0;
    const tick = (): void => {
      cancel = afterQuietly(tickMs, tick);
      this.#slow.add(request);
      const mayElect = ++ticks >= electionTicks.first && ticks <= electionTicks.last;
      const pauseMs = mayElect ? electionPassMs : passMs;
      if (performance.now() - this.#pass.startMs >= pauseMs) this.#beginPass();
    };
    let cancel = afterQuietly(waitMs + tickMs, tick);
    const ended = (): void => {
      cancel();
      if (this.#slow.delete(request) && this.#slow.size === 0) this.#end();
    };
    void exchange.ended.then(ended);
  }

  #beginPass(): void {
    const { endpoints, discovery } = this.#options;
    this.#pass = { number: this.#pass.number + 1, startMs: performance.now() };
    const candidates = endpoints.candidates();
    // A new client has not asked the other addresses for their cluster yet.
    if (candidates.length < endpoints.count) discovery?.refresh();
    const slowUrls = [...this.#slow].map(({ exchange }) => exchange.url);
    // The replicas may have moved since the client has loaded the map.
    const others = slowUrls.some((url) => this.#isSick(url, 0)) ? candidates : endpoints.holders();
    for (const [url, { kind }] of this.#probes) if (kind !== "pending") this.#probes.delete(url);
    for (const url of [...slowUrls, ...others.slice(0, probedMax)]) {
      if (!this.#probes.has(url)) void this.#probe(url);
    }
  }

  async #probe(url: string): Promise<void> {
    const exchange = this.#sender.askWhetherLeader(url);
    const pending = { kind: "pending", exchange, pass: this.#pass.number } as const;
    this.#probes.set(url, pending);
    const ended = await exchange.ended;
    if (this.#probes.get(url) !== pending) return;
    this.#probes.set(url, probeOf(ended));
    this.#judge();
  }

  #judge(): void {
    const { endpoints } = this.#options;
    const ready = endpoints.candidates().flatMap((url) => {
      const probe = this.#probes.get(url);
      return probe?.kind === "ready" ? { url, ...probe } : [];
    });
    const term = Math.max(...ready.map((each) => each.term));
    const leader = ready.find((each) => each.term === term && each.leaderId !== null);
    if (leader === undefined || leader.leaderId === null) return;
    endpoints.hint(leader.leaderId);
    for (const { exchange, mayMove } of this.#slow) {
      if (!this.#isSick(exchange.url, term)) continue;
      // A client without discovery knows no ids.
      endpoints.answered(leader.url);
      if (mayMove && !exchange.isAnswering) exchange.giveUp();
    }
  }

  #isSick(url: string, leaderTerm: number): boolean {
    const probe = this.#probes.get(url);
    if (probe?.kind === "pending") return this.#pass.number - probe.pass >= silentPasses;
    return probe?.kind === "ready" ? probe.term < leaderTerm : probe?.kind === "unready";
  }

  /** A pending probe keeps the process alive. It gets a little more time, because its timeout closes the free connections too. */
  #end(): void {
    for (const probe of this.#probes.values()) {
      if (probe.kind !== "pending") continue;
      const { exchange } = probe;
      void exchange.ended.then(afterQuietly(passMs, () => exchange.giveUp()));
    }
  }
}

function probeOf(ended: Reply | Silence): Probe {
  // A node that shuts down rejects new connections, but completes its requests.
  if ("sent" in ended) return { kind: "unclear" };
  if (ended.status >= 500) return { kind: "unready" };
  const { term, leadsAs, sick } = jsonOf(ended);
  if (sick === true) return { kind: "unready" };
  if (typeof term !== "number") return { kind: "unclear" };
  return { kind: "ready", term, leaderId: typeof leadsAs === "number" ? leadsAs : null };
}
