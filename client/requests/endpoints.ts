/**
 * Decides which addresses get requests, and in which order.
 *
 * A *named* address was given by the user. A *learned* one comes from the member list of a node. Behind a
 * tunnel or a port mapping, another cluster may listen on a learned address, or nothing at all. So every
 * node says in its status which cluster it belongs to:
 *
 *   1. Before the first status, the client asks all named addresses.
 *   2. The first status decides which cluster the client uses.
 *   3. From then on the client asks an address only after a status that names this cluster.
 *   4. If a learned address does not answer, it has to prove its cluster again.
 *   5. If a named address changes to another cluster, and no address is left in the old one, the client
 *      follows. The nodes were started again without their data, or the address now leads to other nodes.
 */

import type { ClusterView, NodeStatus } from "./node-status.ts";
import { Rests } from "./rests.ts";

/** A longer member list does not come from a node. */
const membersMax = 64;
/** An address is asked for its status this long before its proof ends. */
const renewalMs = 5_000;
/** After this time, an address of another cluster is asked for its status again. */
const strangeMs = 30_000;
/** The time for which the order of the addresses is kept. Some of it depends on the time. */
const orderMs = 20;

/** The result of the last status request to an address. */
interface Proof {
  /** Null if the answer was not the status of a node. A proxy may hide the status. */
  readonly node: NodeStatus | null;
  readonly untilMs: number;
}

interface Order {
  readonly candidates: readonly string[];
  readonly count: number;
  readonly untilMs: number;
}

export interface EndpointsOptions {
  readonly nowMs: () => number;
  /** Called once for each address that belongs to another cluster. */
  readonly warn: (message: string) => void;
}

/** Identifies a call of `connect`. */
export interface ClientOrigin {
  /** Null until a node has told it. */
  readonly clusterId: () => string | null;
  /** Empty if the program routes the requests itself. */
  readonly addresses: readonly string[];
}

/** What the calls of one keyspace need. `Endpoints` itself chooses for the keyspace `default`. */
export type NodeChoice = Pick<
  Endpoints,
  | ("candidates" | "count" | "countBeside" | "absent" | "clusterId" | "clusterFor")
  | ("holders" | "answered" | "failed" | "hint")
>;

export class Endpoints {
  readonly #named: readonly string[];
  #scheme: "http" | "https";
  readonly #options: EndpointsOptions;
  /** Null until the first status of a node. */
  #clusterId: string | null = null;
  /** The newest member list of the cluster, and the member addresses by node id. */
  #view: ClusterView | null = null;
  #members = new Map<number, string>();
  #leaderId: number | null = null;
  #answeredLast: string | null = null;
  readonly #proofs = new Map<string, Proof>();
  readonly #rests: Rests;
  /** Addresses that have belonged to the cluster. */
  #homes = new Set<string>();
  readonly #told = new Set<string>();
  /** Null after a change. */
  #kept: Order | null = null;

  /** Throws a `TypeError` if an endpoint is neither `HOST:PORT` nor a URL of only that. */
  constructor(endpoints: string | readonly string[], options: EndpointsOptions) {
    const given: unknown = endpoints;
    const isText = (each: unknown): boolean => typeof each === "string";
    if (given !== undefined && ![given].flat().every(isText))
      throw new TypeError(
        'the first argument must be "HOST:PORT" or an array of such texts; options belong in the second argument',
      );
    // An environment variable that is not set gives undefined.
    if (given === undefined || endpoints.length === 0)
      throw new TypeError("there is no endpoint; give at least one HOST:PORT");
    const texts = typeof endpoints === "string" ? endpoints.split(",") : endpoints;
    this.#named = texts.map(originOf);
    // With both schemes, the cluster changes to HTTPS, and no learned address may get a request in the clear.
    this.#scheme = this.#named.some((url) => url.startsWith("https:")) ? "https" : "http";
    this.#options = options;
    this.#rests = new Rests(options.nowMs);
  }

  /** The addresses that can get requests, best first. Empty if every address has to prove its cluster first. */
  candidates(): readonly string[] {
    return this.#order.candidates;
  }

  /** The candidates that may have a replica. Every member has a replica of `default`. */
  holders(): readonly string[] {
    return this.candidates();
  }

  /** The number of candidates and of addresses that may become candidates with their first status. */
  get count(): number {
    return this.#order.count;
  }

  /** The part of `count` that is not in `asked`. A learned address that has failed is not in `count` any more. */
  countBeside(asked: ReadonlySet<string>): number {
    const { count, candidates } = this.#order;
    let left = count;
    for (const url of asked) if (candidates.includes(url)) left--;
    return left;
  }

  /** The addresses that are no candidates until they answer again: named ones, and those that have belonged to the cluster. */
  absent(): string[] {
    return this.#all().filter((url) => {
      const proof = this.#proofs.get(url);
      const isOurs =
        proof === undefined ? this.isNamed(url) : proof.node?.clusterId === this.#clusterId;
      return isOurs && !this.#isUsable(url);
    });
  }

  /** The order of the addresses. It is kept for a moment, because every call needs it. */
  get #order(): Order {
    const nowMs = this.#options.nowMs();
    if (this.#kept === null || nowMs >= this.#kept.untilMs) {
      const untilMs = nowMs + orderMs;
      this.#kept = { candidates: this.#candidates(), count: this.#count(), untilMs };
    }
    return this.#kept;
  }

  /** The candidates, in an order that does not depend on any answer. */
  usable(): string[] {
    const usable = this.#all().filter((url) => this.#isUsable(url));
    const members = usable.filter((url) => this.#isMember(url));
    // Only if there is no member: a node that was removed may still know the members.
    return members.length > 0 ? members : usable;
  }

  #candidates(): string[] {
    const usable = this.usable();
    const first = this.#leaderUrl(usable) ?? this.#answeredLast;
    const order = (url: string): number =>
      (this.#rests.isResting(url) ? 4 : 0) +
      (url === first ? 0 : url === this.#answeredLast ? 1 : 2);
    return usable.sort((a, b) => order(a) - order(b));
  }

  #count(): number {
    const isNew = (url: string): boolean => !this.#proofs.has(url) && !this.#rests.hasFailed(url);
    return this.#all().filter((url) => this.#isUsable(url) || isNew(url)).length;
  }

  /** The addresses whose status is missing or old. `isUrgent`: including those that have just failed. */
  doubtful(isUrgent: boolean): string[] {
    const soonMs = this.#options.nowMs() + renewalMs;
    return this.#all().filter(
      (url) =>
        (this.#proofs.get(url)?.untilMs ?? 0) < soonMs && (isUrgent || !this.#rests.isResting(url)),
    );
  }

  /** The addresses that the user gave. */
  get named(): readonly string[] {
    return this.#named;
  }

  /** Whether the user gave this address. Only such an address gets the token before it has proved its cluster. */
  isNamed(url: string): boolean {
    return this.#named.includes(url);
  }

  /** Null until the address has sent the status of a node. */
  nodeIdOf(url: string): number | null {
    return this.#proofs.get(url)?.node?.nodeId ?? null;
  }

  /**
   * Whether the address has not answered, and still rests or has sent no status since. After a rest alone, each shard that a
   * frozen node has led would wait for it once more.
   */
  isSilent(url: string): boolean {
    const lacksStatus = this.#proofs.get(url)?.untilMs === 0;
    return this.#rests.isLost(url) && (lacksStatus || this.#rests.isResting(url));
  }

  /** The cluster that the client uses. Null until the first status of a node. */
  get clusterId(): string | null {
    return this.#clusterId;
  }

  /** The value of the header `X-KV-Cluster` for this address. Null unless the address has sent the status of a node. */
  clusterFor(url: string): string | null {
    return this.#proofs.get(url)?.node ? this.#clusterId : null;
  }

  /** Called when the node at `url` has given a result. */
  answered(url: string): void {
    if (this.#rests.end(url) || this.#answeredLast !== url) this.#kept = null;
    this.#answeredLast = url;
    this.reached(url);
  }

  /** Called when the node at `url` has given a result for any keyspace. */
  reached(url: string): void {
    if (this.#rests.isLost(url) && this.#rests.end(url)) this.#kept = null;
    const node = this.#proofs.get(url)?.node;
    // The node has compared the cluster ids, so the answer proves the cluster again.
    if (node && node.clusterId === this.#clusterId) this.#prove(url, node);
  }

  /**
   * Called when the node at `url` has not given a result. `isLost`: it did not answer at all, or it belongs to
   * another cluster.
   */
  failed(url: string, isLost: boolean): void {
    this.#kept = null;
    this.#rests.begin(url, isLost);
    if (this.#answeredLast === url) this.#answeredLast = null;
    if (this.#proofs.get(url)?.node?.nodeId === this.#leaderId) this.#leaderId = null;
    const proof = this.#proofs.get(url);
    if (!isLost || proof === undefined) return;
    this.#proofs.set(url, { ...proof, untilMs: 0 });
    this.#follow();
  }

  /** Called when an error names the leader. */
  hint(leaderId: number): void {
    this.#kept = null;
    if (this.#members.has(leaderId)) this.#leaderId = leaderId;
  }

  /** Called with the status that `url` has sent. Null if the answer was not the status of a node. */
  learn(url: string, node: NodeStatus | null): void {
    this.#kept = null;
    // The cluster of this node has not formed yet.
    if (node !== null && node.clusterId === null) return void this.#proofs.delete(url);
    this.#clusterId ??= node?.clusterId ?? null;
    this.#prove(url, node);
    if (node === null) return;
    if (node.clusterId !== this.#clusterId) this.#follow();
    if (node.clusterId !== this.#clusterId) return this.#tell(url);
    this.#homes.add(url);
    // The user may have given the plain port of a node, which serves only its own machine.
    if (node.usesHttps) this.#scheme = "https";
    const { view } = node;
    if (view === null || view.members.length > membersMax) return;
    if (this.#view === null || !isOlder(view, this.#view)) this.#see(view);
  }

  // ------------------------------------------------------------------ reading the state

  #all(): string[] {
    return [...new Set([...this.#members.values(), ...this.#named])];
  }

  #isUsable(url: string): boolean {
    if (this.#clusterId === null) return true;
    const proof = this.#proofs.get(url);
    if (proof === undefined) return false;
    if (this.isNamed(url)) return proof.node === null || proof.node.clusterId === this.#clusterId;
    return this.#isProven(proof);
  }

  #isProven({ node, untilMs }: Proof): boolean {
    return node?.clusterId === this.#clusterId && untilMs > this.#options.nowMs();
  }

  /** An address that hides its status counts as a member, because it may be a proxy in front of the nodes. */
  #isMember(url: string): boolean {
    const node = this.#proofs.get(url)?.node ?? null;
    return node === null || this.#view === null || this.#members.has(node.nodeId);
  }

  #leaderUrl(urls: readonly string[]): string | undefined {
    if (this.#leaderId === null) return undefined;
    return urls.find((url) => this.#isMember(url) && this.nodeIdOf(url) === this.#leaderId);
  }

  // ------------------------------------------------------------------ changing the state

  #prove(url: string, node: NodeStatus | null): void {
    const isHome = node !== null && node.clusterId === this.#clusterId;
    // A node rejects requests that name another cluster, so its proof needs no renewal.
    const lastsMs = isHome ? Infinity : strangeMs;
    this.#proofs.set(url, { node, untilMs: this.#options.nowMs() + lastsMs });
  }

  #see(view: ClusterView): void {
    this.#view = view;
    this.#leaderId = view.leaderId;
    this.#members = new Map();
    for (const { id, http } of view.members) {
      const origin = originIn(`${this.#scheme}://${http}`);
      if (origin !== null) this.#members.set(id, origin);
    }
    const current = new Set(this.#all());
    this.#rests.keepOnly(current);
    for (const known of [this.#proofs, this.#homes, this.#told]) {
      for (const url of known.keys()) if (!current.has(url)) known.delete(url);
    }
  }

  /** Changes to another cluster if a named address has, and no address is left in the old cluster. */
  #follow(): void {
    // The client may have a proof of an address that it does not ask any more.
    const proofs = this.#all().flatMap((url) => this.#proofs.get(url) ?? []);
    if (proofs.some((proof) => this.#isProven(proof))) return;
    for (const url of this.#named) {
      if (!this.#homes.has(url)) continue;
      const { node = null, untilMs = 0 } = this.#proofs.get(url) ?? {};
      const isElsewhere = node !== null && node.clusterId !== this.#clusterId;
      if (!isElsewhere || untilMs <= this.#options.nowMs()) continue;
      this.#clusterId = node.clusterId;
      this.#view = null;
      this.#members = new Map();
      this.#homes = new Set([url]);
      this.#prove(url, node);
      return;
    }
  }

  #tell(url: string): void {
    // An address that belonged to our cluster may be the first one to change to a new cluster.
    if (this.#told.has(url) || this.#homes.has(url)) return;
    this.#told.add(url);
    const what = this.isNamed(url) ? "an endpoint that was given" : "the address of a member";
    this.#options.warn(
      `kv: ${url}, ${what}, leads to another cluster than the first endpoint that answered; ` +
        "the client does not use it",
    );
  }
}

function isOlder(view: ClusterView, than: ClusterView): boolean {
  if (view.term !== than.term) return view.term < than.term;
  return view.appliedIndex < than.appliedIndex;
}

function originOf(text: string): string {
  const trimmed = text.trim();
  const url = trimmed.includes("://") ? trimmed : `http://${trimmed}`;
  const origin = originIn(url);
  // Messages end up in logs, and these parts may be secret.
  const shown = /[@?]/.test(text) ? "an endpoint" : JSON.stringify(text);
  if (origin === null) throw new TypeError(`${shown} is not HOST:PORT or a URL`);
  const { href } = new URL(url);
  // The client would leave out the rest of the URL.
  if (href !== `${origin}/`) {
    const apart = href.startsWith(`${origin}/keyspaces/`) ? ", and the keyspace as an option" : "";
    throw new TypeError(`${shown} contains more than ${origin}; give only the address${apart}`);
  }
  return origin;
}

function originIn(url: string): string | null {
  if (!URL.canParse(url)) return null;
  const { origin, protocol } = new URL(url);
  return protocol === "http:" || protocol === "https:" ? origin : null;
}
