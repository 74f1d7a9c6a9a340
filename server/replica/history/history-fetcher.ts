/**
 * The receiver's side of `history-exchange.ts`. A *search* begins when the replica starts or loses history. It consists of
 * *inquiries*: each asks the members for one generation, and copies the best offer. It ends when no member has more.
 */

import type { Limits } from "../../limits.ts";
import type { Clock, Network } from "../../ports.ts";
import type { Index, NodeId } from "../../raft/entry.ts";
import type { HistoryCopies, IncomingGeneration } from "../../state/history/copy-port.ts";
import {
  sendHistoryMessage,
  type HistoryMessageOf,
  type HistoryOffer,
} from "./history-messages.ts";

export interface HistoryFetcherOptions {
  readonly copies: HistoryCopies;
  readonly limits: Limits;
  readonly clock: Clock;
  readonly network: Network;
  /** The other members of the group. */
  readonly others: () => readonly NodeId[];
  /** Returns a number that no earlier process of this replica has used. */
  readonly nextId: () => number;
}

/** A member is not asked any more after this many failed copies, and only rarely after this many unanswered questions. */
const attemptsMax = 3;

interface Search {
  readonly lossCount: number;
  /** The members that have nothing to offer for the current floor. */
  readonly empty: Set<NodeId>;
  readonly failures: Map<NodeId, number>;
  /** The unanswered questions in a row. */
  readonly silences: Map<NodeId, { readonly count: number; readonly atMs: number }>;
  onlySource: NodeId | null;
}

interface Asking {
  readonly kind: "asking";
  readonly id: number;
  readonly through: Index;
  readonly beganMs: number;
  readonly awaited: Set<NodeId>;
  readonly offers: Map<NodeId, HistoryOffer>;
}

interface Reading {
  readonly kind: "reading";
  readonly from: NodeId;
  readonly offer: HistoryOffer;
  readonly incoming: IncomingGeneration;
  heardMs: number;
  /** When the next part was requested. */
  askedMs: number;
}

export class HistoryFetcher {
  readonly #options: HistoryFetcherOptions;
  #search: Search;
  #isSearchOver = false;
  #inquiry: Asking | Reading | null = null;

  constructor(options: HistoryFetcherOptions) {
    this.#options = options;
    this.#search = newSearch(options.copies.lossCount);
  }

  /** False also while the search waits for members that are down. */
  get isBusy(): boolean {
    return this.#inquiry !== null;
  }

  get onlySource(): NodeId | null {
    return this.isBusy ? this.#search.onlySource : null;
  }

  tick(): void {
    const { lossCount } = this.#options.copies;
    if (lossCount !== this.#search.lossCount) {
      this.#search = newSearch(lossCount);
      this.#isSearchOver = false;
      this.#inquiry = null;
    }
    if (this.#inquiry?.kind === "asking") this.#choose(this.#inquiry);
    if (this.#inquiry?.kind === "reading") this.#read(this.#inquiry);
    if (this.#inquiry === null && !this.#isSearchOver) this.#ask();
  }

  offered(from: NodeId, { round: id, offer }: HistoryMessageOf<"offer">): void {
    const inquiry = this.#inquiry;
    if (inquiry?.kind !== "asking" || inquiry.id !== id || !inquiry.awaited.delete(from)) return;
    this.#search.silences.delete(from);
    if (offer === null) this.#search.empty.add(from);
    else inquiry.offers.set(from, offer);
  }

  received(from: NodeId, part: HistoryMessageOf<"part">, data: Uint8Array): void {
    const inquiry = this.#inquiry;
    if (inquiry?.kind !== "reading" || inquiry.from !== from || inquiry.offer.id !== part.offerId)
      return;
    const { segment, offset } = inquiry.incoming.next;
    if (part.segment !== segment || part.offset !== offset) return;
    if (data.byteLength === 0) this.#end(inquiry, "failed");
    else this.#add(inquiry, data);
  }

  #ask(): void {
    const { copies, limits, network, nextId, others } = this.#options;
    const { empty, failures, silences } = this.#search;
    const through = copies.wantedThrough;
    const open = others().filter((id) => !empty.has(id) && (failures.get(id) ?? 0) < attemptsMax);
    this.#isSearchOver = through === null || open.length === 0;
    const isDue = (id: NodeId): boolean => {
      const { count = 0, atMs = 0 } = silences.get(id) ?? {};
      return count < attemptsMax || this.#nowMs() - atMs >= limits.snapshotKeptMs;
    };
    const due = open.filter((id) => network.isConnected(id) && isDue(id));
    if (through === null || due.length === 0) return;
    const [id, beganMs] = [nextId(), this.#nowMs()];
    const want = { kind: "want", round: id, through } as const;
    const awaited = new Set(due.filter((to) => sendHistoryMessage(network, to, want)));
    if (awaited.size === 0) return;
    this.#inquiry = { kind: "asking", id, through, beganMs, awaited, offers: new Map() };
  }

  #choose({ through, beganMs, awaited, offers }: Asking): void {
    const { copies, limits } = this.#options;
    const { empty, failures, silences } = this.#search;
    const nowMs = this.#nowMs();
    const isLate = nowMs - beganMs >= limits.snapshotRetryMs;
    const mayGoOn = (id: NodeId): boolean => offers.size > 0 && silences.has(id);
    if (!isLate && ![...awaited].every(mayGoOn)) return;
    for (const id of isLate ? awaited : [])
      silences.set(id, { count: (silences.get(id)?.count ?? 0) + 1, atMs: nowMs });
    this.#inquiry = null;
    if (copies.wantedThrough !== through) return;
    const failuresOf = (id: NodeId): number => failures.get(id) ?? 0;
    const best = [...offers].sort(
      ([a, ofA], [b, ofB]) => failuresOf(a) - failuresOf(b) || ofA.floor - ofB.floor,
    );
    for (const [from, offer] of best) {
      const incoming = copies.accept(offer);
      if (incoming !== null) {
        this.#search.onlySource = offers.size === 1 ? from : null;
        this.#inquiry = {
          kind: "reading",
          from,
          offer,
          incoming,
          heardMs: nowMs,
          askedMs: -Infinity,
        };
        return;
      }
      empty.add(from);
    }
  }

  /** One part at a time is in flight, and at most one is requested in a tick. So clients keep most of the node's time. */
  #read(inquiry: Reading): void {
    const { limits, network } = this.#options;
    const { from, offer, incoming } = inquiry;
    const nowMs = this.#nowMs();
    const isLost =
      !network.isConnected(from) || nowMs - inquiry.heardMs >= limits.snapshotTimeoutMs;
    if (offer.segments[incoming.next.segment]?.bytes === 0) this.#add(inquiry, new Uint8Array());
    else if (isLost) this.#end(inquiry, "failed");
    else if (nowMs - inquiry.askedMs >= limits.snapshotRetryMs) {
      inquiry.askedMs = nowMs;
      sendHistoryMessage(network, from, { kind: "read", offerId: offer.id, ...incoming.next });
    }
  }

  #add(inquiry: Reading, data: Uint8Array): void {
    const result = inquiry.incoming.add(data);
    inquiry.heardMs = this.#nowMs();
    inquiry.askedMs = -Infinity;
    if (result !== "more") this.#end(inquiry, result);
  }

  #end({ from, incoming }: Reading, result: "done" | "failed"): void {
    const { empty, failures } = this.#search;
    incoming.drop();
    if (result === "done") failures.delete(from);
    else failures.set(from, (failures.get(from) ?? 0) + 1);
    // A member that had nothing may have copied more meanwhile.
    empty.clear();
    this.#inquiry = null;
    this.#ask();
  }

  #nowMs(): number {
    return this.#options.clock.monotonicMs();
  }
}

const newSearch = (lossCount: number): Search => ({
  lossCount,
  empty: new Set(),
  failures: new Map(),
  silences: new Map(),
  onlySource: null,
});
